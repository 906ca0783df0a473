/** Reads one file of a node's `aside/` directory, as `core/storage/rescue.ts` has written it. */

import type { Stored } from "../collections/stored.ts";
import { bytesField, expiryField, FieldError, type Fields, fromLine, integerField } from "../json.ts";
import { LONG_STRING, type RowName, rowName, Space } from "../../keyspace/rows.ts";
import { isCollectionType } from "../../keyspace/transit/parts.ts";
import { readBinary } from "../../platform/bytes.ts";
import { isDatabase, SPACE_NUMBER_MAX, spaceWithNumber } from "../../platform/spaces.ts";
import type { Line } from "../../platform/text_input.ts";

export interface OldKey {
  readonly db: number;
  readonly key: Uint8Array;
}

/** The last write of a key in a quarantined replica. Without `value` and `collection`, the key was deleted. */
export interface OldWrite extends OldKey {
  readonly value: Uint8Array | undefined;
  readonly collection: Stored | undefined;
  /** The key's expiry as a Unix time, or undefined if it has no TTL. */
  readonly expiresMs: number | undefined;
  readonly version: number;
  /** The epoch in which the replica's log ended. */
  readonly lastEpoch: number;
  /**
   * The LSN after which the quarantined replica's log has diverged from the cluster's. Infinity means that the file
   * does not say, so the ring must be consulted.
   */
  readonly sharedLsn: number;
}

export class QuarantineFile {
  /**
   * The slot whose quarantined replica is in the file. Undefined if the file holds no replica, or its name no longer
   * shows the slot.
   */
  readonly slot: number | undefined;
  /** The holder that sent the file's write-backs, if the file has only write-backs that a slot has refused. */
  readonly refusedHolder: number | undefined;
  readonly lastEpoch: number;
  readonly lastLsn: number;
  readonly sharedLsn: number;
  /**
   * The last write of each key in the file. A collection is read only from this file's pages, since another file's
   * pages date from another time.
   */
  readonly writes = new Map<RowName, OldWrite>();
  readonly unreadable = new Map<RowName, OldKey>();
  /** The internal spaces that have an unreadable row. */
  readonly corruptSpaces = new Set<number>();
  /** The rows outside the databases, by space and key. */
  readonly #spaces = new Map<number, Map<string, Uint8Array>>();
  /** The version at which each key was last put in a session. */
  readonly #attachedAt = new Map<RowName, number>();

  /**
   * Reads a file from its lines. `name` is the file's name without the directory.
   *
   * @throws KvError `invalid` for a file of another kind
   */
  constructor(name: string, lines: Iterable<Line>) {
    this.slot = numberIn(name, /slot-(\d+)-epoch-/);
    this.refusedHolder = numberIn(name, /slot-\d+-from-(\d+)-/);
    // If the file was renamed, more keys count as changed since.
    this.lastEpoch = numberIn(name, /-epoch-(\d+)-/) ?? 0;
    this.lastLsn = numberIn(name, /-lsn-(\d+)/) ?? 0;
    this.sharedLsn = numberIn(name, /-shared-(\d+)/) ?? Infinity;
    for (const line of lines) {
      if (/\S/.test(line.text())) fromLine(line, (fields) => this.#take(fields));
    }
    // Nothing would delete the key of a session that is brought back.
    for (const [name, version] of this.#attachedAt) {
      if (this.writes.get(name)?.version === version) this.writes.delete(name);
    }
  }

  /** The readable rows of an internal space. */
  rowsIn(space: number): ReadonlyMap<string, Uint8Array> {
    return this.#spaces.get(space) ?? new Map();
  }

  #take(fields: Fields): void {
    const space = "space" in fields ? spaceWithNumber(integerField(fields, "space", 1, SPACE_NUMBER_MAX)) : 0;
    const key = bytesField(fields, space === 0 ? "key" : "row");
    const version = integerField(fields, "version", 0, Number.MAX_SAFE_INTEGER);
    const isThere = fields["deleted"] !== true && fields["unreadable"] !== true;
    const isCollection = isThere && "type" in fields && isDatabase(space);
    const value = isThere && !isCollection ? bytesField(fields, "value") : undefined;
    if (!isDatabase(space)) {
      if (fields["unreadable"] === true) this.corruptSpaces.add(space);
      if (space === Space.Attached && isThere) this.#attachedAt.set(readBinary(key), version);
      return this.#takeInternal(space, readBinary(key), value);
    }
    const name = rowName(space, readBinary(key));
    if (fields["unreadable"] === true) return void this.unreadable.set(name, { db: space, key });
    const collection = isCollection ? collectionOf(fields, this.#page) : undefined;
    const expiresMs = expiryField(fields);
    const { lastEpoch, sharedLsn } = this;
    keepNewest(this.writes, name, {
      db: space,
      key,
      value,
      collection,
      expiresMs,
      version,
      lastEpoch,
      sharedLsn,
    });
  }

  /** Records a write or delete of a row outside the databases. The lines of a row are in the order of its writes. */
  #takeInternal(space: number, key: string, value: Uint8Array | undefined): void {
    const rows = this.#spaces.get(space) ?? new Map<string, Uint8Array>();
    this.#spaces.set(space, rows);
    if (value === undefined) rows.delete(key);
    else rows.set(key, value);
  }

  readonly #page: Stored["page"] = (name) => this.rowsIn(Space.Pages).get(name);
}

export function keepNewest(writes: Map<RowName, OldWrite>, name: RowName, write: OldWrite): void {
  if (write.version >= (writes.get(name)?.version ?? 0)) writes.set(name, write);
}

function numberIn(name: string, pattern: RegExp): number | undefined {
  const digits = pattern.exec(name)?.[1];
  return digits === undefined ? undefined : Number(digits);
}

function collectionOf(fields: Fields, page: Stored["page"]): Stored {
  const { type } = fields;
  if (type !== LONG_STRING && !isCollectionType(type)) {
    throw new FieldError('"type" is not that of a collection');
  }
  return { type, root: bytesField(fields, "root"), page };
}
