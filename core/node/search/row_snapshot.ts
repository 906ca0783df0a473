/** Lets long work read documents as they were at one LSN, while writes go on. */

import { type Effect, type Row, type RowHead, RowType, Space } from "../../keyspace/rows.ts";
import type { Document } from "../../keyspace/search/engine.ts";
import { decodeHead, lacksId } from "../../keyspace/tree/collection.ts";
import { ID_BYTES } from "../../keyspace/tree/names.ts";
import { stubIn } from "../../keyspace/tree/stub.ts";
import { bytesFromBinary, readBinary } from "../../platform/bytes.ts";
import { LargeMap } from "../../platform/large_map.ts";
import type { Engine } from "../../storage/engine.ts";
import type { Entry } from "../../storage/entries/entries.ts";

/** About what a copy of a row takes in memory, beyond its key and value. */
const COPY_BYTES = 128;

/** Thrown when a row has changed, and its snapshot has no copy. The work must begin again with a new snapshot. */
export class SnapshotLost extends Error {
  override name = "SnapshotLost";
}

/** What a snapshot needs of its replica. `CommittedRows` describes the members. */
interface SnapshotSource {
  readonly engine: Engine;
  readonly slot: number;
  readonly snapshots: Set<RowSnapshot>;
  readonly copyBudget: CopyBudget;
  readonly heldByLargeUnits: readonly unknown[];
  read(space: number, key: string): Entry | undefined;
  document(row: Row, read: (page: string) => Uint8Array | undefined): Document;
}

/** The memory of the copies in all snapshots of a node. */
export class CopyBudget {
  readonly #bytes = new Map<RowSnapshot, number>();
  #totalBytes = 0;

  constructor(private readonly bytesMax: number) {}

  /** Counts a copy. Beyond the limit, the snapshot with the most bytes loses its copies, and so harms no other. */
  charge(snapshot: RowSnapshot, bytes: number): void {
    this.#bytes.set(snapshot, (this.#bytes.get(snapshot) ?? 0) + bytes);
    this.#totalBytes += bytes;
    if (this.#totalBytes <= this.bytesMax) return;
    const [largest] = this.#bytes.entries().reduce((most, each) => each[1] > most[1] ? each : most);
    largest.dropCopies();
  }

  release(snapshot: RowSnapshot): void {
    this.#totalBytes -= this.#bytes.get(snapshot) ?? 0;
    this.#bytes.delete(snapshot);
  }
}

/** The rows that have changed since a snapshot was taken, as they were. Values are binary strings, which are compact. */
class Copies {
  /** The rows of keys. Null stands for a key that held no document. */
  readonly keys = new LargeMap<string, Row<string> | null>();
  readonly pages = new LargeMap<string, string>();
  /** The IDs in the names of the pages and pieces that the copied rows lead to. */
  readonly ids = new LargeMap<string, null>();
}

/**
 * Some documents of a replica, as of one LSN. It copies each row just before a record first changes it, so a small
 * change of a large document costs a few pages. A row's version shows whether it has changed, so a missing copy can
 * make a read fail, but never makes it wrong.
 */
export class RowSnapshot implements Disposable {
  readonly lsn: number;
  #copies: Copies | undefined;
  /** `copying` while it has all copies, and `void` once even the versions of rows prove nothing. */
  #state: "copying" | "incomplete" | "void" = "copying";
  #users = 1;

  /** @param wants tells whether a key that is about to change may still be read */
  constructor(private readonly rows: SnapshotSource, private readonly wants: (key: string) => boolean) {
    this.lsn = rows.engine.slot(rows.slot).committedLsn;
    rows.snapshots.add(this);
  }

  /** Adds a user, who must dispose of the snapshot too. */
  share(): this {
    this.#users++;
    return this;
  }

  /** The row of a key in database 0, if it had this type. Throws {@link SnapshotLost}. */
  row(key: string, type: RowType): Row | undefined {
    const copy = this.#copies?.keys.get(key);
    if (copy !== undefined) {
      return copy?.type === type ? { ...copy, value: bytesFromBinary(copy.value) } : undefined;
    }
    return this.#unchanged(key)?.type === type ? this.rows.read(0, key) : undefined;
  }

  /** When the key's document was to expire, or Infinity. Throws {@link SnapshotLost}. */
  expiryOf(key: string): number {
    const copy = this.#copies?.keys.get(key);
    return (copy === undefined ? this.#unchanged(key) : copy)?.expiresAtMs || Infinity;
  }

  #unchanged(key: string): RowHead | undefined {
    const info = this.rows.engine.rowInfo(this.rows.slot, 0, key);
    this.#check(info?.version);
    return info;
  }

  /** Opens the key's document, if it had this type. Each read of it may throw {@link SnapshotLost}. */
  document(key: string, type: RowType): Document | undefined {
    const row = this.row(key, type);
    return row && this.open(row);
  }

  /** Opens the document in a row that {@link row} has returned. */
  open(row: Row): Document {
    return this.rows.document(row, (name) => this.#page(name));
  }

  #page(name: string): Uint8Array | undefined {
    const copy = this.#copies?.pages.get(name);
    if (copy !== undefined) return bytesFromBinary(copy);
    const row = this.rows.read(Space.Pages, name);
    this.#check(row?.version);
    return row?.value;
  }

  /** Throws unless a row without a copy is still as it was. `version` is undefined if the row is absent. */
  #check(version: number | undefined): void {
    const isUnchanged = version === undefined ? this.#state === "copying" : version <= this.lsn;
    if (!isUnchanged || this.#state === "void") throw new SnapshotLost();
  }

  /** Copies the rows that these effects of one record are about to change. */
  preserve(effects: readonly Effect[]): void {
    try {
      for (const { space, key } of effects) {
        if (space === 0 && this.#state === "copying" && this.wants(key)) this.#copyKey(key);
      }
      // A large unit may change a page in an earlier record than its key's row.
      const takesAll = this.rows.heldByLargeUnits.length > 0;
      // A page that is a stub adds the ID of its pieces, which may have come before it.
      for (let known = takesAll ? -1 : 0; known < (this.#copies?.ids.size ?? 0);) {
        known = this.#copies?.ids.size ?? 0;
        for (const { space, key } of effects) {
          if (space !== Space.Pages || this.#state !== "copying") continue;
          if (takesAll || this.#copies?.ids.has(key.slice(0, ID_BYTES))) this.#copyPage(key);
        }
      }
    } catch {
      // The record must be applied all the same. Work that needs the damaged row begins again.
      this.dropCopies();
    }
  }

  #copyKey(key: string): void {
    const { engine, slot, copyBudget } = this.rows;
    const { keys, ids } = this.#copies ??= new Copies();
    if (keys.has(key)) return;
    const type = engine.rowInfo(slot, 0, key)?.type;
    const row = type === RowType.Hash || type === RowType.Json ? this.rows.read(0, key) : undefined;
    if (row === undefined) keys.set(key, null);
    else {
      this.#check(row.version);
      keys.set(key, { type: row.type, expiresAtMs: row.expiresAtMs, value: readBinary(row.value) });
      if (!lacksId(row.value)) ids.set(decodeHead(row.value).id, null);
    }
    copyBudget.charge(this, COPY_BYTES + key.length + (row?.value.length ?? 0));
  }

  #copyPage(name: string): void {
    const { engine, slot, copyBudget } = this.rows;
    if ((engine.rowInfo(slot, Space.Pages, name)?.version ?? Infinity) > this.lsn) return;
    const { pages, ids } = this.#copies ??= new Copies();
    if (pages.has(name)) return;
    const { value } = this.rows.read(Space.Pages, name)!;
    pages.set(name, readBinary(value));
    const stub = stubIn(value);
    if (stub !== undefined) ids.set(stub.id, null);
    copyBudget.charge(this, COPY_BYTES + value.length);
  }

  /** Frees the copies, and makes no more. The rows that have not changed can still be read. */
  dropCopies(): void {
    if (this.#state === "copying") this.#state = "incomplete";
    this.#copies = undefined;
    this.rows.copyBudget.release(this);
  }

  /** Makes all further reads fail. */
  invalidate(): void {
    this.dropCopies();
    this.#state = "void";
    this.rows.snapshots.delete(this);
  }

  [Symbol.dispose](): void {
    if (--this.#users === 0) this.invalidate();
  }
}
