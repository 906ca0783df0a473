/** The committed state of the slots: keys in memory, values in the data files. */

import { KvError } from "../../platform/errors.ts";
import { DiskError, isRefusal, type Log } from "../../platform/ports.ts";
import { fnv1a32Binary } from "../../ring/keys.ts";
import type { DataFile } from "./data_file.ts";
import { type DataFiles, STRETCH_BYTES } from "./data_files.ts";
import {
  CLEAR,
  DATA_HEAD_BYTES,
  dataChecksum,
  type DataHead,
  dataRecordBytes,
  DataRecordEncoder,
  PUT,
  settled,
  TOMBSTONE,
} from "./data_record.ts";
import { KeyIndex, Places } from "./key_index.ts";
import { KeyOrder } from "./key_order.ts";
import { type EncodedRecord, type LogRecord, RecordKind } from "../log/record.ts";
import { type Damage, SlotLog } from "../log/slot_log.ts";
import { ClientSessions } from "./sessions.ts";
import { Listeners } from "../../platform/listeners.ts";

const NOTHING = new Uint8Array(0);

/**
 * The committed entries of all slots. Applying records is deterministic, so replicas with the same log have the same
 * state.
 */
export class Entries {
  readonly #encoder = new DataRecordEncoder();
  /** Called before a row's record is overwritten, deleted or moved. */
  leaving: (slot: SlotState, row: number) => void = () => {};

  /** Fires once for each slot that is found to be corrupt. */
  readonly damages = new Listeners<[slot: number, damage: Damage]>();

  constructor(readonly files: DataFiles, readonly places: Places, readonly log: Log) {}

  /** Marks the slot as corrupt. Listeners run in a microtask, so that the current operation finishes first. */
  damaged(slot: SlotState, damage: Damage): void {
    if (slot.damage !== undefined) return;
    slot.damage = damage;
    this.log("error", `slot ${slot.slot} is corrupt: ${damage.reason}`, { ...damage });
    queueMicrotask(() => this.damages.tell(slot.slot, damage));
  }

  /** Marks as corrupt every slot with a live record that starts in this range of the file. */
  damagedIn(slots: readonly SlotState[], file: DataFile, from = 0, end = Infinity): void {
    const { places } = this;
    file.damaged = true;
    const isLost = (row: number) =>
      places.file(row) === file.id && places.offset(row) >= from && places.offset(row) < end;
    for (const slot of slots) {
      const row = slot.index.rows().find(isLost);
      if (row === undefined) continue;
      this.damaged(slot, { file: file.path, offset: places.offset(row), reason: "a record cannot be read" });
    }
  }

  apply(slot: SlotState, record: LogRecord): void {
    if (record.kind === RecordKind.Put) {
      this.put(slot, this.#append(slot, PUT, record), record.hash);
    } else if (record.kind === RecordKind.Delete && this.#isOlder(slot, record)) {
      this.#append(slot, TOMBSTONE, record);
      this.remove(slot, record.key);
    }
    slot.sessions.apply(record);
  }

  /** Whether the key exists with a version below the record's LSN. A fuzzy snapshot may have brought a newer one. */
  #isOlder(slot: SlotState, { key, hash, lsn }: LogRecord): boolean {
    const version = this.versionOf(slot, key, hash);
    return version > 0 && version < lsn;
  }

  /** Stores an entry of an incoming snapshot. */
  addSent(
    slot: SlotState,
    record: Uint8Array,
    key: string,
    { version, dueMs, valueBytes, checksum }: DataHead,
  ): number {
    const hash = fnv1a32Binary(key);
    const file = this.files.currentOf(this.files.shardOf(hash));
    const offset = file.append(settled(record, DATA_HEAD_BYTES + key.length, file.seed, file.size));
    return this.put(slot, { key, version, dueMs, file, offset, valueBytes, checksum }, hash);
  }

  /** Deletes an entry that a snapshot does not have, or that cannot be read. */
  drop(slot: SlotState, row: number): void {
    const [key, lsn] = [this.places.key(row), this.places.version(row)];
    this.#append(slot, TOMBSTONE, { key, lsn, hash: 0, value: NOTHING, dueMs: 0 });
    this.remove(slot, key);
  }

  /** Deletes all of the slot's entries, including unreadable ones. That also clears its corruption. */
  clear(slot: SlotState): void {
    slot.damage = undefined;
    for (const shard of this.files.shards) {
      if ((shard.older?.size ?? 0) + (shard.current?.size ?? 0) === 0) continue;
      const file = this.files.currentOf(shard);
      file.append(this.#encoder.encode(CLEAR, slot.slot, 0, 0, "", NOTHING, file.seed, file.size));
    }
    for (const row of slot.index.rows()) {
      this.#discount(slot, this.places.keyBytes(row), row);
      this.places.release(row);
    }
    slot.index = new KeyIndex(this.places);
    slot.order = new KeyOrder(slot.index);
  }

  /** The committed version of the key; 0 if it does not exist. */
  versionOf(slot: SlotState, key: string, hash?: number): number {
    const row = this.rowOf(slot, key, hash);
    return row < 0 ? 0 : this.places.version(row);
  }

  /** The value must not be modified. Throws KvError `damaged` if the record is corrupt. */
  read(slot: SlotState, key: string, hash?: number, read = copied): Entry | undefined {
    const row = this.rowOf(slot, key, hash);
    if (row < 0) return undefined;
    const { places } = this;
    const value = this.recordAt(slot, row, read).subarray(DATA_HEAD_BYTES + key.length);
    return { value, version: places.version(row), dueMs: places.dueMs(row) };
  }

  /** See {@link DataFile.prefetch}. */
  prefetch(row: number): Promise<void> | undefined {
    return this.files.byId(this.places.file(row)).prefetch(this.places.offset(row), this.#recordBytes(row));
  }

  #recordBytes(row: number): number {
    return dataRecordBytes(this.places.keyBytes(row), this.places.valueBytes(row));
  }

  /** Verifies the row's record on disk. It bypasses the cache, which may still hold a good copy. */
  isIntact(row: number): boolean {
    const { places } = this;
    const length = this.#recordBytes(row);
    try {
      const record = this.files.byId(places.file(row)).readAside(places.offset(row), length);
      return dataChecksum(record) === places.checksum(row);
    } catch (error) {
      if (!(error instanceof DiskError) || isRefusal(error)) throw error;
      return false;
    }
  }

  /** The key's row in `places`; -1 if it does not exist. */
  rowOf(slot: SlotState, key: string, hash = 0): number {
    return slot.index.get(key, hashOf(key, hash));
  }

  /** The key's row if it points to this record; otherwise -1. */
  liveRow(slot: SlotState, file: DataFile, { key, offset }: Pick<StoredRecord, "key" | "offset">): number {
    const row = this.rowOf(slot, key);
    const isLive = row >= 0 && this.places.file(row) === file.id && this.places.offset(row) === offset;
    return isLive ? row : -1;
  }

  /** Returns pairs of a row and the stretch in which its record starts, sorted by stretch. */
  inOrder({ index }: SlotState): Uint32Array {
    const order = new BigUint64Array(index.size);
    const pairs = new Uint32Array(order.buffer);
    let i = 0;
    for (const row of index.rows()) {
      pairs[i++] = row;
      pairs[i++] = 2 ** 20 * this.places.file(row) + this.places.offset(row) / STRETCH_BYTES;
    }
    order.sort();
    return pairs;
  }

  /**
   * Points the index to a put record, and returns the key's row. Puts of one key must arrive in order, also in
   * recovery.
   */
  put(slot: SlotState, stored: StoredRecord, knownHash = 0): number {
    const { key, version, dueMs, file, offset, valueBytes, checksum } = stored;
    const hash = hashOf(key, knownHash);
    let row = slot.index.get(key, hash);
    if (row < 0) {
      row = this.places.add(key, slot.slot);
      slot.index.add(hash, row);
      slot.order.add(key, row);
    } else {
      this.#discount(slot, key.length, row);
    }
    this.places.set(row, version, dueMs, file.id, offset, valueBytes, checksum);
    file.addLive(dataRecordBytes(key.length, valueBytes));
    slot.bytes += key.length + valueBytes;
    slot.digest = (slot.digest + checksum) >>> 0;
    return row;
  }

  /** Removes the key from the index. */
  remove(slot: SlotState, key: string): void {
    const row = slot.index.delete(key, fnv1a32Binary(key));
    if (row < 0) return;
    slot.order.delete(key, row);
    this.#discount(slot, key.length, row);
    this.places.release(row);
  }

  /** Removes from the index the slot's keys that are stored in the data file with this number. */
  removeIn(slot: SlotState, fileIndex: number): void {
    const { files, places } = this;
    const rows = slot.index.rows().filter((row) => files.byId(places.file(row)).index === fileIndex);
    for (const row of rows) this.remove(slot, places.key(row));
  }

  #discount(slot: SlotState, keyBytes: number, row: number): void {
    this.leaving(slot, row);
    const valueBytes = this.places.valueBytes(row);
    this.files.byId(this.places.file(row)).addLive(-dataRecordBytes(keyBytes, valueBytes));
    slot.bytes -= keyBytes + valueBytes;
    slot.digest = (slot.digest - this.places.checksum(row)) >>> 0;
  }

  #append(slot: SlotState, kind: number, record: EntryRecord): StoredRecord {
    const { key, lsn: version, dueMs, value } = record;
    const hash = hashOf(key, record.hash);
    const file = this.files.currentOf(this.files.shardOf(hash));
    const bytes = this.#encoder.encode(kind, slot.slot, version, dueMs, key, value, file.seed, file.size);
    const offset = file.append(bytes);
    return { key, version, dueMs, file, offset, valueBytes: value.length, checksum: this.#encoder.checksum };
  }

  /**
   * Fetches the row's record with `read`. Throws KvError `damaged` if it is corrupt, or `unavailable` if the disk is
   * busy.
   */
  recordAt(slot: SlotState, row: number, read: ReadRecord): Uint8Array {
    const { places } = this;
    const file = this.files.byId(places.file(row));
    const offset = places.offset(row);
    let reason = "the checksum of a record does not match";
    try {
      const record = read(file, offset, this.#recordBytes(row));
      if (dataChecksum(record) === places.checksum(row)) return record;
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      if (isRefusal(error)) throw new KvError("unavailable", error.message, {}, { cause: error });
      reason = `a record cannot be read (${error.message})`;
    }
    file.damaged = true;
    this.damaged(slot, { file: file.path, offset, reason });
    throw new KvError("damaged", `slot ${slot.slot} is corrupt: ${reason} (${file.path}, byte ${offset})`, {
      slot: slot.slot,
    });
  }
}

type ReadRecord = (file: DataFile, offset: number, length: number) => Uint8Array;

const copied: ReadRecord = (file, offset, length) => file.read(offset, length);
/** Bypasses the cache. */
export const aside: ReadRecord = (file, offset, length) => file.readAside(offset, length);

/** Returns the key's hash. A `hash` of 0 means that it has to be computed. */
function hashOf(key: string, hash: number): number {
  return hash === 0 ? fnv1a32Binary(key) : hash;
}

/** An entry to write. `lsn` is its version, and `hash` is 0 if it is not known. */
type EntryRecord = Pick<LogRecord, "key" | "lsn" | "value" | "hash" | "dueMs">;

/** A committed entry. `value` must not be modified. */
export interface Entry {
  readonly value: Uint8Array;
  readonly version: number;
  /** When the key expires, by the slot clock; 0 if it has no TTL. */
  readonly dueMs: number;
}

/** A record of a data file, as the index needs it. */
interface StoredRecord {
  readonly key: string;
  readonly version: number;
  readonly dueMs: number;
  readonly file: DataFile;
  readonly offset: number;
  readonly valueBytes: number;
  readonly checksum: number;
}

/** A slot's in-memory state: its log, and the entries and client sessions that its committed records have produced. */
export class SlotState extends SlotLog implements SlotView {
  /** The rows of the committed keys. */
  index: KeyIndex;
  /** The same rows, sorted by key. */
  order: KeyOrder;
  bytes = 0;
  digest = 0;
  readonly sessions = new ClientSessions();
  blurredThroughLsn = 0;

  constructor(slot: number, places: Places) {
    super(slot);
    this.index = new KeyIndex(places);
    this.order = new KeyOrder(this.index);
  }

  get keys(): number {
    return this.index.size;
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
      this.keys === 0;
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
  /** Set while the replica is being replaced or quarantined. It can be neither read nor appended to. */
  readonly busy: string | undefined;
  /** The number of committed keys, and the total bytes of their keys and values. */
  readonly keys: number;
  readonly bytes: number;
  /**
   * After a fuzzy snapshot, entries may be as new as this LSN. The state is consistent once committedLsn reaches it.
   */
  readonly blurredThroughLsn: number;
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
  readonly keys: number;
  /** The sum of the entries' checksums, modulo 2^32. The scrub verifies that the data files match it. */
  readonly entries: number;
  /** The digest of the client sessions. */
  readonly results: number;
}
