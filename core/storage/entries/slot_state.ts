/** The in-memory state of one slot. */

import { DATABASES, isKeySpace } from "../../keyspace/rows.ts";
import { KvError } from "../../platform/errors.ts";
import type { EncodedRecord } from "../log/record.ts";
import { type Damage, SlotLog } from "../log/slot_log.ts";
import type { CorruptRow } from "./corrupt_row.ts";
import { KeyIndex, mixedHash, type Places } from "./key_index.ts";
import { KeyOrder } from "./key_order.ts";
import { ClientSessions } from "./sessions.ts";

/** A slot remembers its last delete for this many buckets of keys. Powers of two. */
const DELETE_BUCKETS = { sharded: 256, singleSlot: 65_536 };

/** A slot's in-memory state: its log, and the entries and client sessions that its committed records have produced. */
export class SlotState extends SlotLog implements SlotView {
  /** The committed rows of space 0. */
  index: KeyIndex;
  /** By space: the rows sorted by key, once somebody has asked for that. */
  #orders: (KeyOrder | undefined)[] = [];
  /** The committed rows, by space. Those above 0 are created at first use. #indexes[0] === index */
  #indexes: (KeyIndex | undefined)[];
  rows = 0;
  keys = 0;
  collections = 0;
  readonly expiring: number[] = new Array(DATABASES).fill(0);
  expired = 0;
  bytes = 0;
  usedBytes = 0;
  digest = 0;
  readonly corruptRows = new Map<number, CorruptRow>();
  readonly sessions = new ClientSessions();
  fuzzyThroughLsn = 0;
  /** The LSN of the last delete in each bucket. Allocated with the first delete. */
  #deletes: Float64Array | undefined;
  /** Deletes through this LSN are not in the buckets, because they came with a checkpoint or snapshot. */
  #deletesUnknownThrough = 0;

  readonly #deleteBuckets: number;

  constructor(slot: number, places: Places, msn: number) {
    super(slot);
    this.#deleteBuckets = msn === 1 ? DELETE_BUCKETS.singleSlot : DELETE_BUCKETS.sharded;
    this.index = new KeyIndex(places);
    this.#indexes = [this.index];
  }

  /** Undefined if nobody has begun to sort the space. */
  orderOf(space: number): KeyOrder | undefined {
    return this.#orders[space];
  }

  orderFor(space: number): KeyOrder {
    return this.#orders[space] ??= new KeyOrder(this.indexFor(space));
  }

  /** Undefined if the space has never had a row. */
  indexOf(space: number): KeyIndex | undefined {
    return this.#indexes[space];
  }

  indexFor(space: number): KeyIndex {
    return this.#indexes[space] ??= new KeyIndex(this.index.places);
  }

  rowsIn(space: number): number {
    return this.#indexes[space]?.size ?? 0;
  }

  versionsIn(space: number): number[] {
    return this.#rowsOf(space).map((row) => this.index.places.version(row));
  }

  keysIn(space: number, hasVersion: (version: number) => boolean = () => true): string[] {
    const { places } = this.index;
    return this.#rowsOf(space).filter((row) => hasVersion(places.version(row))).map((row) => places.key(row));
  }

  #rowsOf(space: number): number[] {
    const index = this.#indexes[space];
    return index === undefined ? [] : Array.from(index.rows());
  }

  /** Counts a row that was added (1) or removed (-1). */
  count(space: number, change: 1 | -1): void {
    this.rows += change;
    if (space < DATABASES) this.keys += change;
  }

  /** A copy of the rows of all spaces, in ascending order. */
  allRows(): Uint32Array {
    return KeyIndex.rowsOf(this.#indexes.filter((index) => index !== undefined));
  }

  /** The rows of all spaces, in batches of at most `max`. Writes may go on in between: see {@link KeyIndex.walk}. */
  *walkRows(max: number): Generator<number[]> {
    for (const index of this.#indexes) if (index !== undefined) yield* index.walk(max);
  }

  /** Empties the indexes. The caller has released their rows. */
  resetIndexes(): void {
    this.index = new KeyIndex(this.index.places);
    this.#orders = [];
    this.#indexes = [this.index];
    this.rows = this.keys = this.collections = 0;
  }

  /** Remembers a committed delete, whether or not it found a row. */
  noteDelete(space: number, hash: number, lsn: number): void {
    if (isKeySpace(space)) {
      (this.#deletes ??= new Float64Array(this.#deleteBuckets))[this.#deleteBucket(space, hash)] = lsn;
    }
  }

  /** No committed delete of this row has a higher LSN. */
  lastDeleteLsn(space: number, hash: number): number {
    if (!isKeySpace(space)) return Math.max(this.committedLsn, this.fuzzyThroughLsn);
    return Math.max(this.#deletes?.[this.#deleteBucket(space, hash)] ?? 0, this.#deletesUnknownThrough);
  }

  #deleteBucket(space: number, hash: number): number {
    return mixedHash(hash) + space & this.#deleteBuckets - 1;
  }

  /** Call it when the rows have come from a checkpoint or snapshot, which do not say what was deleted. */
  forgetDeletes(): void {
    this.#deletes = undefined;
    this.#deletesUnknownThrough = Math.max(this.committedLsn, this.fuzzyThroughLsn);
  }

  override resetTo(lsn: number, epoch: number): void {
    super.resetTo(lsn, epoch);
    this.forgetDeletes();
  }

  /** Throws KvError `damaged` or `unavailable` if the replica can be neither read nor appended to. */
  checkUsable(): void {
    const { slot, damage } = this;
    if (damage !== undefined) {
      const { file, offset, reason } = damage;
      throw new KvError("damaged", `slot ${slot} is corrupt: ${reason} (${file}, byte ${offset})`, { slot });
    }
    this.checkIdle();
  }

  /** Throws KvError `unavailable` while an operation on the whole replica is in progress. */
  checkIdle(): void {
    const { slot, busy } = this;
    if (busy !== undefined) {
      throw new KvError("unavailable", `slot ${slot} cannot be used now: ${busy}`, { slot });
    }
  }

  /** Whether the node has no state for the slot. */
  get blank(): boolean {
    return this.logged().durableLsn === 0 && this.committedLsn === 0 && this.damage === undefined &&
      this.rows === 0;
  }
}

/** A read-only view of a slot. committedLsn <= durableLsn <= lastLsn */
export interface SlotView {
  readonly slot: number;
  /** The LSN and epoch of the last appended record, or of the installed snapshot; 0 if there is none. */
  readonly lastLsn: number;
  readonly lastEpoch: number;
  /** All records through this LSN are in the log file, so a full disk can no longer revert them. */
  readonly writtenLsn: number;
  /** All records through this LSN are durable. */
  readonly durableLsn: number;
  /** All records through this LSN are applied. */
  readonly committedLsn: number;
  readonly committedEpoch: number;
  readonly damage: Damage | undefined;
  /** By row. Each stays until it is mended, overwritten or deleted. */
  readonly corruptRows: ReadonlyMap<number, CorruptRow>;
  /** Set while the replica is being replaced or quarantined. It can be neither read nor appended to. */
  readonly busy: string | undefined;
  /** The number of committed rows in the databases, which are spaces 0 to 15. */
  readonly keys: number;
  /** The number of committed rows in all spaces. keys <= rows */
  readonly rows: number;
  /** The number of committed rows in one space. */
  rowsIn(space: number): number;
  /** The versions of the committed rows of a small space, in any order. It works for a corrupt replica too. */
  versionsIn(space: number): number[];
  /** Likewise their keys, or only those of the rows with certain versions. */
  keysIn(space: number, hasVersion?: (version: number) => boolean): string[];
  /** The number of rows in space 0 that are not strings. */
  readonly collections: number;
  /** By database: the number of rows with a TTL. */
  readonly expiring: readonly number[];
  /** The expiries of keys that this process has applied. */
  readonly expired: number;
  /** The bytes of the keys and values of all rows, except those of terms. */
  readonly bytes: number;
  /** What counts against `maxmemory`: the rows of the databases and their pages, with their places in the index. */
  readonly usedBytes: number;
  /**
   * After a fuzzy snapshot, entries may be as new as this LSN. The state is consistent once committedLsn reaches it.
   */
  readonly fuzzyThroughLsn: number;
  /** The sum of the committed entries' checksums, modulo 2^32. Equal states have equal digests. */
  readonly digest: number;
  /** The records above committedLsn, in order. */
  readonly tail: readonly EncodedRecord[];
  /** The first record of the tail whose LSN is at least `lsn`. */
  recordFrom(lsn: number): EncodedRecord | undefined;
}

/** A digest of a slot's committed state; equal states have equal digests. */
export interface SlotDigest {
  readonly lsn: number;
  /** The number of rows in all spaces. */
  readonly keys: number;
  /** The sum of the entries' checksums, modulo 2^32. The scrub verifies that the data files match it. */
  readonly entries: number;
  /** The digest of the client sessions. */
  readonly results: number;
}
