import { assert, known } from "../platform/assert.ts";
import { Buffer } from "node:buffer";
import type { Steps } from "../keyspace/steps.ts";
import { readBinary } from "../platform/bytes.ts";
import { crc32 } from "../platform/checksum.ts";
import { KvError, messageOf } from "../platform/errors.ts";
import { ONE_STEP, Pacer } from "../platform/pacer.ts";
import { DiskError, type DiskFile, isRefusal, type World } from "../platform/ports.ts";
import {
  DATA_HEAD_BYTES,
  dataChecksum,
  type DataHead,
  dataRecordBytes,
  DataRecordEncoder,
  KEEP,
  readDataHead,
  RESULTS,
} from "./entries/data_record.ts";
import { STRETCH_BYTES } from "./entries/data_files.ts";
import { type Entries, STEP_ROWS } from "./entries/entries.ts";
import type { SlotState } from "./entries/slot_state.ts";
import { sessionsFromBytes, sessionsToBytes } from "./entries/sessions.ts";
import { spaceIn } from "./log/tags.ts";
import { bufferOf } from "./log/record.ts";
import { ROW_COST_BYTES } from "./entries/key_index.ts";
import type { MemoryBudget } from "./memory_budget.ts";
import { RowSet } from "./entries/row_set.ts";

/*
 * Sends and receives snapshots: a slot's committed state, in parts. A part holds records in the format of the data
 * files, but their position-dependent header checksum is ignored. PUT is an entry as it is stored on disk, KEEP names
 * an entry that the receiver already has, and RESULTS is a piece of the client sessions.
 */
const NO_PLACE = [0, 0] as const;
const NOTHING = new Uint8Array(0);

/** A snapshot sends the slot's deduplication state in pieces of this size, because all of it may exceed a message. */
const RESULTS_BYTES = 1 << 20;

/**
 * A fuzzy snapshot: clients keep writing while it is sent. Some entries may be newer than `lsn`, and entries deleted
 * since may be missing. Replaying the log after `lsn` makes both replicas equal.
 */
export class OutgoingSnapshot {
  readonly lsn: number;
  readonly epoch: number;
  /**
   * The snapshot's encoded records. Each is valid until the next one is read, and empty ones come while a large slot is
   * being sorted. Iterating throws KvError `damaged` if the slot cannot be read.
   */
  readonly records: Generator<Uint8Array>;
  /** The bytes of the keys and values that are not read yet, by the slot's size at the start. */
  #bytesLeft: number;
  /**
   * The order in which rows are sent: pairs of a row number and the region of the data files that has its record,
   * sorted by that region.
   */
  #order: Uint32Array = new Uint32Array(0);
  /** The sort that produces `#order`, until it is complete. */
  #ordering: Steps<Uint32Array> | undefined;
  #next = 0;

  /**
   * Starts a snapshot at the slot's committed LSN.
   *
   * @param since the receiver has all entries through this version, so they are sent without values
   * @param id unique in this process, and above 0
   */
  constructor(
    private readonly entries: Entries,
    private readonly slot: SlotState,
    readonly since: number,
    readonly id: number,
  ) {
    this.lsn = slot.committedLsn;
    this.epoch = slot.committedEpoch;
    this.#bytesLeft = slot.bytes;
    this.#ordering = inOrder(entries, slot);
    this.#orderMore();
    this.records = this.#encode(since, sessionsToBytes(slot.sessions));
  }

  /** An upper bound on the versions of the entries that were sent so far. */
  get newestLsn(): number {
    return Math.max(this.slot.committedLsn, this.slot.fuzzyThroughLsn);
  }

  /** The bytes that remain to be read. It is an estimate, because clients may change entries before they are read. */
  get bytesLeft(): number {
    return Math.max(0, this.#bytesLeft);
  }

  /**
   * The region of the data files in which the next record lies. Snapshots that are at the same one can share a disk
   * read.
   */
  get stretch(): number {
    return this.#order[this.#next + 1] ?? Infinity;
  }

  #orderMore(): void {
    const step = this.#ordering?.next();
    if (step?.done) {
      this.#order = step.value;
      this.#ordering = undefined;
    }
  }

  *#encode(since: number, results: Uint8Array): Generator<Uint8Array> {
    const { entries, slot } = this;
    const { places, files } = entries;
    const encoder = new DataRecordEncoder();
    const encode = (kind: number, version: number, key: string, value: Uint8Array, tag = 0) =>
      encoder.encode(kind, slot.slot, version, 0, key, value, ...NO_PLACE, tag);
    // Fails before gigabytes are sent in vain.
    for (const [row, { version }] of slot.corruptRows) {
      if (version > since) entries.recordAt(slot, row);
    }
    for (let at = 0; at < results.length; at += RESULTS_BYTES) {
      yield encode(RESULTS, 0, "", results.subarray(at, at + RESULTS_BYTES));
    }
    for (; this.#ordering !== undefined; this.#orderMore()) yield NOTHING;
    while (this.#next < this.#order.length) {
      const row = this.#order[this.#next]!;
      this.#next += 2;
      slot.checkUsable();
      if (!places.isOf(row, slot.slot)) continue;
      this.#bytesLeft -= places.keyBytes(row) + places.valueBytes(row);
      const version = places.version(row);
      yield version <= since
        ? encode(KEEP, version, places.key(row), NOTHING, places.tag(row))
        : entries.recordAt(slot, row, files.stretches.read);
    }
  }
}

/**
 * Returns the slot's rows in disk order, as pairs of a row number and the region of the data files in which its record
 * starts. Rows that are added meanwhile may be missing: the log has them.
 */
function* inOrder({ places }: Entries, slot: SlotState): Steps<Uint32Array> {
  const byStretch = new Map<number, number[]>();
  let count = 0;
  for (const rows of slot.walkRows(STEP_ROWS)) {
    for (const row of rows) {
      const stretch = (2 ** 20 * places.file(row) + places.offset(row) / STRETCH_BYTES) >>> 0;
      if (byStretch.get(stretch)?.push(row) === undefined) byStretch.set(stretch, [row]);
    }
    if ((count += rows.length) >= STEP_ROWS) yield;
  }
  const pairs = new Uint32Array(2 * count);
  let i = 0;
  for (const stretch of Uint32Array.from(byStretch.keys()).sort()) {
    for (const row of Uint32Array.from(byStretch.get(stretch)!).sort()) {
      pairs[i++] = row;
      pairs[i++] = stretch;
      if (i % (2 * STEP_ROWS) === 0) yield;
    }
  }
  return pairs;
}

/**
 * Calls `take` for each record in one message of a snapshot. Throws KvError `invalid` if a record is incomplete or
 * `take` returns false.
 */
function readPart(
  part: Uint8Array,
  take: (head: DataHead, from: number, to: number) => boolean | void,
): void {
  const buffer = bufferOf(part);
  for (let at = 0; at < part.length;) {
    const head = readDataHead(buffer, at);
    const end = at + dataRecordBytes(head?.keyBytes ?? 0, head?.valueBytes ?? 0);
    if (head === undefined || end > part.length || take(head, at, end) === false) {
      throw new KvError("invalid", `a part of a snapshot is broken at byte ${at} of ${part.length}`);
    }
    at = end;
  }
}

/** The log position that a snapshot represents. */
interface SnapshotOf {
  readonly lsn: number;
  readonly epoch: number;
  /** An upper bound on the versions of the snapshot's entries, which may be above `lsn`. */
  readonly newestLsn: number;
}

/** The parts of the engine that {@link IncomingSnapshot} and `Rescue` use. */
export interface ReplacingParts extends Pick<World, "disk" | "clock"> {
  readonly entries: Entries;
  /** Throws KvError `disk-full` if there is no disk space for this many bytes. */
  readonly admit: (bytes: number) => void;
  readonly memory: MemoryBudget;
  /** Reserves disk space for admitted bytes that must still be copied. A negative number releases it. */
  readonly owe: (bytes: number) => void;
  /** Reports a disk failure, which stops all writes. */
  readonly failed: (error: unknown) => void;
  /** Lets `change` replace the slot's replica, and resolves when the result is durable. */
  readonly replace: (slot: SlotState, why: string, change: () => Promise<void>) => Promise<void>;
}

interface SpooledPart {
  readonly length: number;
  readonly checksum: number;
}

/**
 * A snapshot from another node. Its parts are spooled to a file until all have arrived, and the current replica stays
 * untouched meanwhile. The file is never synced. It is deleted after the installation, or at the next start.
 */
export class IncomingSnapshot {
  #file: DiskFile | undefined;
  /** The length and checksum of each message of the snapshot that has been written to the temporary file, in order. */
  readonly #spooled: SpooledPart[] = [];
  #bytes = 0;
  /** The bytes installed so far. #installed <= #bytes */
  #installed = 0;
  #isInstalling = false;
  #rows = 0;
  /** The index memory that the snapshot needs beyond that of the current replica, because it has more rows. */
  #addedBytes = 0;

  /**
   * Starts to receive a snapshot. The current replica has all entries through the version `since`, which is 0 if none
   * of it is reused.
   */
  constructor(
    private readonly parts: ReplacingParts,
    private readonly slot: SlotState,
    readonly since: number,
    private readonly path: string,
  ) {}

  get partCount(): number {
    return this.#spooled.length;
  }

  /**
   * Appends one message of the snapshot to the temporary file. Throws KvError `invalid` if it is corrupt, and
   * `disk-full` or `unavailable` if it cannot be stored.
   */
  add(part: Uint8Array): void {
    const { disk, admit, owe, failed, memory } = this.parts;
    readPart(part, ({ slot, checksum, kind, keyBytes }, from, to) => {
      if (kind !== RESULTS && ++this.#rows > this.slot.rows) this.#addedBytes += ROW_COST_BYTES + keyBytes;
      return slot === this.slot.slot && dataChecksum(part, from, to) === checksum;
    });
    memory.admitSnapshot(this.#addedBytes);
    admit(part.length);
    try {
      this.#file ??= disk.open(this.path, "new");
      this.#file.write(part, this.#bytes);
    } catch (error) {
      if (!isRefusal(error)) failed(error);
      const isFull = isRefusal(error) && error.fault === "full";
      throw new KvError(isFull ? "disk-full" : "unavailable", messageOf(error), {}, { cause: error });
    }
    this.#spooled.push({ length: part.length, checksum: crc32(part) });
    this.#bytes += part.length;
    owe(part.length);
  }

  /** Resolves when the snapshot has durably replaced the current replica. */
  async install(of: SnapshotOf): Promise<void> {
    this.#isInstalling = true;
    try {
      await this.parts.replace(this.slot, "a newer copy takes its place", () => this.#replaceEntries(of));
    } finally {
      this.#isInstalling = false;
      this.discard();
    }
  }

  /** Deletes the spool file, unless the snapshot is being installed. */
  discard(): void {
    if (this.#isInstalling || this.#file === undefined) return;
    this.parts.owe(this.#installed - this.#bytes);
    this.#file.close();
    this.#file = undefined;
    this.parts.disk.remove(this.path);
  }

  async #replaceEntries({ lsn, epoch, newestLsn }: SnapshotOf): Promise<void> {
    const { slot, parts: { entries, clock, owe } } = this;
    if (this.since === 0) await new Pacer(clock, ONE_STEP).run(entries.clear(slot));
    const sent = new RowSet();
    const results: Uint8Array[] = [];
    const take = (head: DataHead, record: Uint8Array) => {
      const keyEnd = DATA_HEAD_BYTES + head.keyBytes;
      const key = readBinary(record, DATA_HEAD_BYTES, keyEnd);
      if (head.kind === RESULTS) return void results.push(record.subarray(keyEnd));
      const row = head.kind === KEEP ? this.#keep(key, head) : entries.addSent(slot, record, key, head);
      if (row >= 0) sent.add(row);
    };
    for (const { length, checksum } of this.#spooled) {
      const part = this.#read(this.#installed, { length, checksum });
      readPart(part, (head, from, to) => take(head, part.subarray(from, to)));
      this.#installed += length;
      assert(this.#installed <= this.#bytes, "installed <= bytes");
      owe(-length);
      // Yield to the event loop between parts. The sender keeps them small while clients write.
      if (this.#installed < this.#bytes) await clock.nextSlice();
    }
    if (this.since > 0) await new Pacer(clock, ONE_STEP).run(this.#dropAllBut(sent));
    slot.sessions.replace(sessionsFromBytes(Buffer.concat(results)));
    slot.fuzzyThroughLsn = newestLsn;
    slot.resetTo(lsn, epoch);
    // The checkpoint may need the spool file's disk space.
    this.#isInstalling = false;
    this.discard();
  }

  *#dropAllBut(sent: RowSet): Steps<void> {
    const { slot, parts: { entries } } = this;
    let seen = 0;
    let dropped = 0;
    for (const rows of slot.walkRows(STEP_ROWS)) {
      for (const row of rows) {
        if (++seen % (16 * STEP_ROWS) === 0) yield;
        if (sent.has(row)) continue;
        entries.drop(slot, row);
        if (++dropped % (STEP_ROWS / 4) === 0) yield;
      }
    }
  }

  /**
   * Reads one message of the snapshot back from the temporary file. If it is corrupt there, it marks the slot as
   * corrupt and returns no bytes.
   */
  #read(at: number, { length, checksum }: SpooledPart): Uint8Array {
    const part = new Uint8Array(length);
    try {
      known(this.#file, "the file with the parts").read(part, at);
      if (crc32(part) === checksum) return part;
      this.#markCorrupt(at, "a part of a snapshot is broken");
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      this.#markCorrupt(at, error.message);
    }
    return NOTHING;
  }

  /**
   * Handles an entry that the snapshot names without its value, because this replica must have it already. Returns its
   * row number.
   */
  #keep(key: string, { tag, version }: DataHead): number {
    const { slot, parts: { entries } } = this;
    const row = entries.rowOf(slot, spaceIn(tag), key);
    const found = row < 0 ? 0 : entries.places.version(row);
    if (found !== version) {
      this.#markCorrupt(0, `the copy has version ${found} of a key instead of version ${version}`);
    }
    return row;
  }

  #markCorrupt(offset: number, reason: string): void {
    this.parts.entries.markSlotCorrupt(this.slot, { file: this.path, offset, reason });
  }
}
