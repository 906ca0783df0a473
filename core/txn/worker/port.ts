/** What runs a large unit, and what it needs of the unit's holder. */

import { KEY_MISS } from "../../keyspace/lookups.ts";
import type { RowName } from "../../keyspace/rows.ts";
import type { KeyLayout } from "../../platform/limits.ts";
import type { Caller } from "../../platform/ports.ts";
import type { Message, Subscribers } from "../batch.ts";
import type { ErrorDetail } from "../../../proto/gen/kv/v1/kv.ts";
import type { WriteLimits } from "../execution/write_limits.ts";
import type { Following } from "../../../proto/gen/kv/v1/ring.ts";

export interface LargeUnit {
  /** The unit's request: an encoded `RedisUnit`, in pieces of any size. The worker gets a copy. */
  readonly request: readonly Uint8Array[];
  readonly caller: Caller;
  /** Whether the unit only reads, and so has no effects but expiries. */
  readonly isReadOnly: boolean;
  readonly following?: Following | undefined;
  readonly ringLevel?: number | undefined;
  /**
   * Whether the unit has looked at a whole database, as KEYS does. It may then be large only because it needs a grant
   * for all those keys, and be short enough to run without a thread.
   */
  readonly mayBeBrief?: boolean | undefined;
  /** Whether eviction goes by how often keys are used. A write alone does not raise that count. */
  readonly countsFrequencies?: boolean | undefined;
  readonly config: WriteLimits & KeyLayout;
  /**
   * The most rows in one part of the effects. A part also ends at `partBytes`, which is the size of the reply's chunks
   * too.
   */
  readonly partRows: number;
  readonly partBytes: number;
}

/**
 * A large unit's request to the owner of one slot, for rows or a scan. It lists the keys and key prefixes whose grants
 * the unit must hold before the request is sent.
 */
export interface Query {
  readonly slot: number;
  /** The keys whose grants the unit needs. An element made by `prefixName` stands for all keys with that prefix. */
  readonly keys: readonly RowName[];
  /**
   * A key prefix, with its database, for which the unit needs a grant: nobody else may then use any key that begins
   * with it. The prefix may be empty. The user need not have a right to all those keys.
   */
  readonly prefix?: RowName | undefined;
  /**
   * Whether the grant for `prefix` is wanted for a scan of this slot alone. Otherwise the unit is likely to need it
   * from all slots.
   */
  readonly isScan?: boolean | undefined;
  /** The encoded `Question`, which `answerQuery` answers at the slot's owner. */
  readonly body: Uint8Array;
}

/**
 * The interface through which a large unit in a worker gets its rows from the node. The unit must request every key
 * here before it reads or writes it, by name or by a prefix, since that takes the key's grant.
 */
export interface RowSource {
  /**
   * Takes the grants for the query's keys and prefix, which last until the unit ends. Resolves with the encoded
   * `Answer` of the slot's owner. Several calls may be in flight. A rejection ends the run with that error.
   */
  query(query: Query): Promise<Uint8Array>;
  readonly subscribers: Pick<Subscribers, "count" | "wants">;
}

export interface KeyEvent {
  readonly kind: string;
  readonly event: string;
  readonly db: number;
  readonly key: string;
}

/**
 * One chunk of a large unit's result, as its worker hands it to the node. The effects come first, in the order of
 * `PART_ORDER`, then the reply, then the messages.
 */
export type Output =
  /**
   * A part of the effects, as an encoded `Outbox` without a position. Expiry times go by the slot's clock. `isUnlinked`
   * says that it has only new pages, to which no stored row refers.
   */
  | { readonly kind: "part"; readonly slot: number; readonly bytes: Uint8Array; readonly isUnlinked: boolean }
  /** A chunk of the reply. Joined, the chunks are `CommandResult.done`. An empty result has none. */
  | { readonly kind: "reply"; readonly bytes: Uint8Array }
  | { readonly kind: "messages"; readonly messages: readonly (Message | KeyEvent)[] };

export interface Done {
  readonly kind: "done";
  /** For each slot with parts: about their size, and by how much they grow its data, which may be negative. */
  readonly slots: ReadonlyMap<number, { readonly bytes: number; readonly growth: number }>;
  readonly replyBytes: number;
  /** The number of published messages and keyspace events, without `keymiss`, which needs no record. */
  readonly messageCount: number;
}

export type Ending =
  | Done
  | { readonly kind: "needs-script"; readonly call?: string | undefined }
  /** The unit was refused, with the error for `CommandResult.refused`. */
  | { readonly kind: "refused"; readonly error: ErrorDetail };

/** The exclusive use of one worker thread and its memory, for one large unit. The caller must close it. */
export interface Worker {
  /** Runs the unit from its start. An earlier run is dropped, and its promises never settle. */
  run(unit: LargeUnit, source: RowSource): Promise<Ending>;
  /**
   * Returns the next piece of a finished run's result, or undefined after the last. Make one call at a time. Rejects
   * with a KvError if the worker has died.
   */
  next(): Promise<Output | undefined>;
  /** Gives the worker back, and drops its run if one is in progress. */
  close(): void;
}

/** The workers of a node. */
export interface Workers {
  /** The most fuel that a large unit may spend. */
  readonly fuelMax: number;
  /** Takes a free worker, or returns undefined while all are taken. */
  take(): Worker | undefined;
  close(): void;
}

/** Counts the messages that need a record. A `keymiss` notification is no effect, so it needs none. */
export function countEffective(messages: readonly (Message | KeyEvent)[]): number {
  return messages.filter((each) => "channel" in each || each.kind !== KEY_MISS).length;
}
