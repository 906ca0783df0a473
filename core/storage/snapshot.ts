import { assert, known } from "../platform/assert.ts";
import { Buffer } from "node:buffer";
import { readBinary } from "../platform/bytes.ts";
import { crc32 } from "../platform/checksum.ts";
import { KvError, messageOf } from "../platform/errors.ts";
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
import type { Entries, SlotState } from "./entries/entries.ts";
import { sessionsFromBytes, sessionsToBytes } from "./entries/sessions.ts";
import { bufferOf } from "./log/record.ts";

/*
 * A snapshot is a slot's committed state on its way to another node, in parts. A part has records like those
 * of data files, but valid at any place: nobody looks at the first of their checksums. PUT is an entry, as it
 * stands on the disk. KEEP is one that the other node has already, RESULTS a piece of the clients' results.
 */
const NO_PLACE = [0, 0] as const;
const NOTHING = new Uint8Array(0);

/** The clients' results go in pieces of this size: all of them may be more than a message holds. */
const RESULTS_BYTES = 1 << 20;

/**
 * A snapshot that is sent while clients write. So some entries may be newer than `lsn`, and deleted ones may be
 * missing. The log behind `lsn` has to follow, and makes both copies equal.
 */
export class OutgoingSnapshot {
  readonly lsn: number;
  readonly epoch: number;
  /** Each lasts until the next one is taken. Throws KvError damaged when the slot cannot be read. */
  readonly records: Generator<Uint8Array>;
  readonly #bytes: number;
  /** The rows in the order in which their records stand on the disk: pairs of a row and its stretch. */
  readonly #order: Uint32Array;
  #next = 0;

  /** @param since entries up to this version go without their values: the other node has them */
  constructor(private readonly entries: Entries, private readonly slot: SlotState, since: number) {
    this.lsn = slot.committedLsn;
    this.epoch = slot.committedEpoch;
    this.#bytes = slot.bytes;
    this.#order = entries.inOrder(slot);
    this.records = this.#encode(since, sessionsToBytes(slot.sessions));
  }

  /** No entry that was sent so far is newer than this. */
  get newestLsn(): number {
    return Math.max(this.slot.committedLsn, this.slot.blurredThroughLsn);
  }

  /** As if all entries had one size. */
  get bytesLeft(): number {
    const { length } = this.#order;
    return length === 0 ? 0 : Math.round(this.#bytes * (1 - this.#next / length));
  }

  /** Where the next record stands: of several snapshots, those that agree are best read together. */
  get stretch(): number {
    return this.#order[this.#next + 1] ?? Infinity;
  }

  *#encode(since: number, results: Uint8Array): Generator<Uint8Array> {
    const { entries, slot } = this;
    const { places, files } = entries;
    const encoder = new DataRecordEncoder();
    const encode = (kind: number, version: number, key: string, value: Uint8Array) =>
      encoder.encode(kind, slot.slot, version, 0, key, value, ...NO_PLACE);
    for (let at = 0; at < results.length; at += RESULTS_BYTES) {
      yield encode(RESULTS, 0, "", results.subarray(at, at + RESULTS_BYTES));
    }
    while (this.#next < this.#order.length) {
      const row = this.#order[this.#next]!;
      this.#next += 2;
      slot.checkUsable();
      if (!places.isOf(row, slot.slot)) continue;
      const version = places.version(row);
      yield version <= since
        ? encode(KEEP, version, places.key(row), NOTHING)
        : entries.recordAt(slot, row, files.stretches.read);
    }
  }
}

/** Calls `take` with each record of a part. Throws KvError `invalid` if one is incomplete, or `take` returns false. */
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

/** The state that a snapshot is of. */
interface SnapshotOf {
  readonly lsn: number;
  readonly epoch: number;
  /** Some entries may be as new as this. */
  readonly newestLsn: number;
}

/** The parts of the engine that {@link IncomingSnapshot} and `Rescue` use. */
export interface ReplacingParts extends Pick<World, "disk" | "clock"> {
  readonly entries: Entries;
  /** Throws KvError disk-full when there is no room for so much. */
  readonly admit: (bytes: number) => void;
  /** Notes that so much more of what was admitted is yet to be written, or less. */
  readonly owe: (bytes: number) => void;
  /** The disk has failed: nothing may be written any more. */
  readonly failed: (error: unknown) => void;
  /** Has `change` put something else in the place of the slot's copy; resolves when that is on stable storage. */
  readonly replace: (slot: SlotState, why: string, change: () => Promise<void>) => Promise<void>;
}

interface KeptPart {
  readonly length: number;
  readonly checksum: number;
}

/**
 * A snapshot that comes from another node. Its parts are kept in a file until all are here: so long the slot's present
 * copy stays as it is. The file is never synced, and is deleted when all of it is in place, or at the next start.
 */
export class IncomingSnapshot {
  #file: DiskFile | undefined;
  /** The parts in the file, in order. */
  readonly #kept: KeptPart[] = [];
  #bytes = 0;
  /** How much of it is in place. #placed <= #bytes */
  #placed = 0;
  #isWhole = false;

  /** @param since the present copy has all entries up to this version; 0: nothing of it is needed */
  constructor(
    private readonly parts: ReplacingParts,
    private readonly slot: SlotState,
    readonly since: number,
    private readonly path: string,
  ) {}

  /** Keeps a part. Throws KvError `invalid` when it is not as it was sent, `disk-full`, and `unavailable`. */
  add(part: Uint8Array): void {
    const { disk, admit, owe, failed } = this.parts;
    readPart(
      part,
      ({ slot, checksum }, from, to) => slot === this.slot.slot && dataChecksum(part, from, to) === checksum,
    );
    admit(part.length);
    try {
      this.#file ??= disk.open(this.path, "new");
      this.#file.write(part, this.#bytes);
    } catch (error) {
      if (!isRefusal(error)) failed(error);
      const isFull = isRefusal(error) && error.fault === "full";
      throw new KvError(isFull ? "disk-full" : "unavailable", messageOf(error), {}, { cause: error });
    }
    this.#kept.push({ length: part.length, checksum: crc32(part) });
    this.#bytes += part.length;
    owe(part.length);
  }

  /** Resolves when the snapshot has taken the place of the present copy, on stable storage. */
  async install(of: SnapshotOf): Promise<void> {
    this.#isWhole = true;
    try {
      await this.parts.replace(this.slot, "a newer copy takes its place", () => this.#putInPlace(of));
    } finally {
      this.#isWhole = false;
      this.discard();
    }
  }

  /** Gives the snapshot up, unless all of it is here. */
  discard(): void {
    if (this.#isWhole || this.#file === undefined) return;
    this.parts.owe(this.#placed - this.#bytes);
    this.#file.close();
    this.#file = undefined;
    this.parts.disk.remove(this.path);
  }

  async #putInPlace({ lsn, epoch, newestLsn }: SnapshotOf): Promise<void> {
    const { slot, parts: { entries, clock, owe } } = this;
    if (this.since === 0) entries.clear(slot);
    const former = slot.index.rows();
    /** By row. Rows behind the last former one are new. */
    const stays = new Uint8Array((former.at(-1) ?? -1) + 1);
    const results: Uint8Array[] = [];
    const take = (head: DataHead, record: Uint8Array) => {
      const keyEnd = DATA_HEAD_BYTES + head.keyBytes;
      const key = readBinary(record, DATA_HEAD_BYTES, keyEnd);
      if (head.kind === RESULTS) return void results.push(record.subarray(keyEnd));
      const isKept = head.kind === KEEP;
      stays[isKept ? this.#keep(key, head.version) : entries.addSent(slot, record, key, head)] = 1;
    };
    for (const { length, checksum } of this.#kept) {
      const part = this.#read(this.#placed, { length, checksum });
      readPart(part, (head, from, to) => take(head, part.subarray(from, to)));
      this.#placed += length;
      assert(this.#placed <= this.#bytes, "placed <= bytes");
      owe(-length);
      // Others have their turn between two parts, which are small while clients write.
      if (this.#placed < this.#bytes) await clock.sleep(0);
    }
    for (const row of former) if (stays[row] === 0) entries.drop(slot, row);
    slot.sessions.replace(sessionsFromBytes(Buffer.concat(results)));
    slot.blurredThroughLsn = newestLsn;
    slot.goOnBehind(lsn, epoch);
    // The checkpoint may need its room.
    this.#isWhole = false;
    this.discard();
  }

  /** Returns a part in the file. If the file has rotted, the slot is damaged, and the part is empty. */
  #read(at: number, { length, checksum }: KeptPart): Uint8Array {
    const part = new Uint8Array(length);
    try {
      known(this.#file, "the file with the parts").read(part, at);
      if (crc32(part) === checksum) return part;
      this.#damaged(at, "a part of a snapshot is broken");
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      this.#damaged(at, error.message);
    }
    return NOTHING;
  }

  /** Returns the row of an entry that the slot has already. */
  #keep(key: string, version: number): number {
    const { slot, parts: { entries } } = this;
    const row = entries.rowOf(slot, key);
    const found = row < 0 ? 0 : entries.places.version(row);
    if (found !== version) {
      this.#damaged(0, `the copy has version ${found} of a key instead of version ${version}`);
    }
    return row;
  }

  #damaged(offset: number, reason: string): void {
    this.parts.entries.damaged(this.slot, { file: this.path, offset, reason });
  }
}
