/** What a load reads: a file, or another database. A source never writes to its database. */

import type { Selection } from "./selection.ts";
import type { StoredIndex } from "../keyspace/redis/search/catalog.ts";
import type { Part } from "../keyspace/transit/parts.ts";

export interface Source extends Disposable {
  /** Yields every key in groups, for the check before anything is written. Values may be left out. */
  inspect(): AsyncIterable<readonly SourceKey[]>;
  /** Yields every key, in groups of bounded size. A key has its value if `fits` holds for it. */
  read(fits: (key: SourceKey) => boolean): AsyncIterable<readonly SourceKey[]>;
  /** Returns the share of the source that the present pass has read, from 0 to 1, if the source knows it. */
  share?(): number;
  /** Returns the code of the source's function libraries, once the keys have been inspected. */
  libraries?(): readonly string[];
  /** Returns the source's search indexes, once the keys have been inspected. */
  indexes?(): readonly StoredIndex[];
  /**
   * Returns the memory that the keys took in Redis, once they have been inspected, or undefined if that is not known.
   */
  redisBytes?(): number | undefined;
  /** Returns what has narrowed the export that the keys are from, once they have been inspected. */
  selection?(): Selection | undefined;
  /** The `maxmemory` of each master, if the source is a Redis Cluster. It is 0 if there is none, or it is not known. */
  readonly masterLimits?: readonly number[] | undefined;
}

export interface SourceKey {
  /** The key's database in kv. Default: 0. */
  readonly space?: number | undefined;
  readonly key: Uint8Array;
  /** The size of a string's value; 0 for a collection. */
  readonly valueBytes: number;
  /**
   * A batch of members, if the key is a collection. The key is yielded once for each batch. The batches may end early,
   * if the key cannot be stored or has been deleted.
   */
  readonly part?: Part | undefined;
  readonly value?: Uint8Array | undefined;
  /** The key's expiry time by this machine's wall clock. For a collection, that of the last part counts. */
  readonly expiresMs?: number | undefined;
  /** How the copy will differ from the key, if it will. Only the last part of a collection has it. */
  readonly difference?: string | undefined;
  /** Returns where the key stands in a file, for messages. Without it, they name the key. */
  readonly place?: () => string;
  /** Why no kv cluster can store the key, whatever its limits. */
  readonly obstacle?: string | undefined;
}

export interface SourceOptions {
  /** How long the database may stay silent. */
  readonly timeoutMs: number;
  readonly copiesUsers?: boolean;
  /** True if the database's writers are taken to have stopped, so that reads need not guard against them. */
  readonly isStill?: boolean;
  /** Prints a warning, but each text only once. */
  warn(text: string): void;
  /** Warns that keys may be missed. It throws instead if those would be deleted in the target. */
  warnOfMissedKeys(text: string): void;
}
