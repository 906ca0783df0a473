import { assert, known } from "../../platform/assert.ts";
import { placeSeed } from "../../platform/checksum.ts";
import { KvError, messageOf } from "../../platform/errors.ts";
import {
  type Cancel,
  type Clock,
  type Disk,
  type DiskError,
  type DiskFile,
  isRefusal,
} from "../../platform/ports.ts";
import {
  bareRecord,
  type Buffer,
  bufferOf,
  COMMIT_MARK,
  copyRecords,
  encoded,
  type EncodedRecord,
  encodeGroupHead,
  GROUP_HEAD_BYTES,
  reseed,
} from "./record.ts";
import { Histogram } from "../../platform/metrics.ts";
import type { SlotLog, Undo } from "./slot_log.ts";

/** On a disk whose syncs take longer than this the event loop is never held up. */
const SYNC_NOW_MS_MAX = 2;

/** After this long without a group, a mark covers the last one. */
const QUIET_MS = 50;

/** At least every so many bytes, marks tell how far the slots are committed, which bounds a restarted node's tail. */
const COMMIT_MARKS_EVERY_BYTES = 4 << 20;

export interface GroupLimits {
  /** Groups of up to this are synced on the event loop's own time: quicker by far, while little waits. */
  readonly syncNowBytesMax: number;
  /** A log segment is closed when it has reached this. */
  readonly segmentBytes: number;
}

interface GroupListener {
  /** The records of these slots stand in the log's file, and are about to be synced. Others can sync them at the same time. */
  written(slots: ReadonlySet<number>): void;
  /** The records of these slots are on stable storage; the slots' durableLsn has been raised. */
  durable(slots: ReadonlySet<number>): void;
  /** The records were taken out of the slots again, as if never appended. */
  rejected(slot: number, fromLsn: number, error: KvError): void;
  /** Nothing will ever be written again. */
  failed(error: Error): void;
}

/**
 * Group commit: what is appended while a sync runs goes out with the next one. At most one group is under way.
 */
export class GroupCommit {
  readonly syncTimes = new Histogram();
  #open = new Group();
  /** Being written, until all have been told of it. */
  #underWay: Group | undefined;
  #running = false;
  #failed = false;
  #closed = false;
  #syncMs = 0;
  /** The size of the largest recent group; it fades with each further one. */
  #largestBytes = 0;
  #bytesSinceMarks = 0;
  /** Slots that were committed further since the last commit marks. */
  readonly #unmarked = new Map<number, SlotLog>();
  /** Work that needs the log at rest: nothing under way, all that was written synced. */
  readonly #atRest: { readonly run: () => Promise<void>; readonly reject: (error: unknown) => void }[] = [];
  #quietTimer: Cancel | undefined;
  #groups = 0;

  constructor(
    readonly writer: LogWriter,
    readonly clock: Clock,
    readonly limits: GroupLimits,
    readonly slots: readonly SlotLog[],
    readonly listener: GroupListener,
  ) {}

  add(record: EncodedRecord, undo: Undo): void {
    if (this.#open.records.length === 0) this.#open.sinceMs = this.clock.monotonicMs();
    this.#open.records.push(record);
    this.#open.slots.add(record.slot);
    this.#open.undos.push(undo);
    this.#open.bytes += record.byteLength;
    this.#wake();
  }

  /** Calls back when all that was added is durable or rejected: at once when it is. Never after a failure. */
  whenSynced(done: () => void): void {
    if (this.#failed) return;
    const last = this.#open.records.length > 0 ? this.#open : this.#underWay;
    if (last === undefined) done();
    else last.waiting.push(done);
  }

  /** How long the oldest record that is neither durable nor rejected has been waiting; 0 when there is none. */
  oldestMs(): number {
    const oldest = this.#underWay ?? this.#open;
    return oldest.records.length === 0 ? 0 : this.clock.monotonicMs() - oldest.sinceMs;
  }

  /** Notes that the slot was committed further, for the next marks. */
  committed(slot: SlotLog): void {
    this.#unmarked.set(slot.slot, slot);
  }

  /** Notes that a checkpoint tells how far the slots are committed. */
  checkpointed(): void {
    this.#unmarked.clear();
    this.#bytesSinceMarks = 0;
  }

  /** Runs `work` between two groups. A DiskError of its own fails the log, unless it is a refusal. */
  atRest<T>(work: () => T | Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.#failed || this.#closed) return reject(new KvError("unavailable", "the storage is closed"));
      const run = async () => {
        try {
          const done = await work();
          // A commit that failed meanwhile has left out some of its records.
          if (this.#failed) throw new KvError("unavailable", "the storage has failed");
          resolve(done);
        } catch (error) {
          reject(error);
          if (!isRefusal(error)) this.fail(error);
        }
      };
      this.#atRest.push({ run, reject });
      this.#wake();
    });
  }

  /** Resolves when all that was appended is durable, rejected, or lost to a failure. */
  async flush(): Promise<void> {
    while (!this.#failed && (this.#open.records.length > 0 || this.#running)) {
      await this.atRest(() => {}).catch(() => {});
    }
  }

  /** Writes a mark and lets go of the file. */
  close(): void {
    this.#quietTimer?.();
    if (!this.#failed && !this.#closed) this.#mark();
    this.#closed = true;
    this.writer.close();
  }

  fail(cause: unknown): void {
    if (this.#failed) return;
    this.#failed = true;
    this.#quietTimer?.();
    this.#open = new Group();
    for (const { reject } of this.#atRest.splice(0)) reject(cause);
    const error = cause instanceof Error ? cause : new Error(messageOf(cause));
    this.listener.failed(error);
  }

  #wake(): void {
    if (this.#running) return;
    this.#running = true;
    queueMicrotask(() => this.#run());
  }

  async #run(): Promise<void> {
    while (!this.#closed) {
      for (const { run } of this.#atRest.splice(0)) await run();
      if (this.#failed || (this.#open.records.length === 0 && this.#atRest.length === 0)) break;
      if (this.#open.records.length === 0) continue;
      if (this.writer.segmentBytes >= this.limits.segmentBytes) await this.#roll();
      if (this.#failed) break;
      const group = this.#underWay = this.#open;
      this.#open = new Group();
      if (!this.#write(group)) continue;
      const startMs = this.clock.monotonicMs();
      try {
        if (this.#syncsNow(group)) this.writer.syncNow();
        else await this.writer.sync();
      } catch (error) {
        this.fail(error);
      }
      const tookMs = this.clock.monotonicMs() - startMs;
      this.#syncMs += (tookMs - this.#syncMs) / 8;
      this.syncTimes.observe(tookMs);
      if (this.#failed) break;
      this.#durable(group);
    }
    this.#running = false;
    if (!this.#failed && !this.#closed) this.#awaitQuiet();
  }

  /** Without room for a new segment the present one goes on. */
  async #roll(): Promise<void> {
    try {
      await this.writer.roll();
    } catch (error) {
      if (!isRefusal(error)) this.fail(error);
    }
  }

  /** False: the group could not be written. */
  #write(group: Group): boolean {
    try {
      this.#bytesSinceMarks += group.bytes;
      const marks = this.#bytesSinceMarks >= COMMIT_MARKS_EVERY_BYTES ? this.#takeMarks() : [];
      this.writer.write(marks.length > 0 ? [...marks, ...group.records] : group.records);
      this.#groups++;
      for (const record of group.records) this.slots[record.slot]!.written(record);
      this.listener.written(group.slots);
      return true;
    } catch (error) {
      if (isRefusal(error)) this.#reject(group, error);
      else this.fail(error);
      return false;
    }
  }

  /** Not between large groups either: the event loop has other work then, and small ones can share a sync. */
  #syncsNow(group: Group): boolean {
    this.#largestBytes = Math.max(group.bytes, this.#largestBytes * 7 / 8);
    return this.#largestBytes <= this.limits.syncNowBytesMax && this.#syncMs < SYNC_NOW_MS_MAX;
  }

  #durable(group: Group): void {
    for (const record of group.records) this.slots[record.slot]!.settled(record);
    for (const slot of group.slots) this.slots[slot]!.check();
    this.listener.durable(group.slots);
    this.#told(group);
  }

  /** Nothing was appended since the group was closed, so it holds the last records of its slots. */
  #reject(group: Group, cause: DiskError): void {
    for (const undo of group.undos.reverse()) undo();
    const error = new KvError("disk-full", `the write was not executed: ${cause.message}`, {}, { cause });
    for (const slot of group.slots) {
      this.listener.rejected(slot, this.slots[slot]!.lastLsn + 1, error);
    }
    this.#told(group);
  }

  #told(group: Group): void {
    this.#underWay = undefined;
    for (const done of group.waiting) done();
  }

  #awaitQuiet(): void {
    if (this.#quietTimer !== undefined) return;
    const groups = this.#groups;
    this.#quietTimer = this.clock.after(QUIET_MS, () => {
      this.#quietTimer = undefined;
      if (this.#failed || this.#closed) return;
      if (this.#running || this.#groups !== groups) return this.#awaitQuiet();
      this.#mark();
    });
  }

  /** Covers the last group; nobody waits for it, so it is not synced. */
  #mark(): void {
    try {
      this.writer.write(this.#takeMarks());
    } catch (error) {
      if (!isRefusal(error)) this.fail(error);
    }
  }

  #takeMarks(): EncodedRecord[] {
    const marks: EncodedRecord[] = [];
    for (const slot of this.#unmarked.values()) {
      // The copy may have been replaced, which the log does not know of.
      if (slot.busy !== undefined) continue;
      marks.push(encoded(bareRecord(COMMIT_MARK, slot.slot, slot.committedEpoch, slot.committedLsn)));
    }
    this.checkpointed();
    return marks;
  }
}

/** Records that are written and synced together. */
class Group {
  readonly records: EncodedRecord[] = [];
  /** The slots of these. */
  readonly slots = new Set<number>();
  /** For each record how to take it back. */
  readonly undos: Undo[] = [];
  bytes = 0;
  /** When its first record was appended. */
  sinceMs = 0;
  /** To be called when it is durable or rejected. */
  readonly waiting: (() => void)[] = [];
}

const KEPT_BUFFER_BYTES = 1 << 20;

/**
 * The file grows by steps of this size, or of a whole segment if that is smaller. A sync is faster if the file has
 * kept its length.
 */
const STEP_BYTES_MAX = 512 << 10;
const ZEROS = new Uint8Array(STEP_BYTES_MAX);

/** At most two former segments are kept, to be written again. */
const SPARES_MAX = 2;
const SPARE = ".spare";

/** Does a step of work that the log has to share the disk with, and may rest behind it. */
export type Step = (work: () => Promise<void>) => Promise<void>;

/**
 * Writes groups to the newest segment. One group at a time: the next is written after the last one was synced. A mark
 * needs no sync: the next group's covers it.
 */
export class LogWriter {
  #buffer: Buffer = bufferOf(new Uint8Array(64 << 10));
  #file: DiskFile;
  /** The next segment, if its folder could not be synced yet. */
  #next: DiskFile | undefined;
  #segment: number;
  /** Where the segment begins, where the next group goes, and how far all is on stable storage. synced <= position. */
  #start: number;
  #position: number;
  #synced: number;
  /**
   * Whether groups may tell that more is synced than was known at the start. Earlier processes may have left records
   * that are only in the page cache. That ends with a checkpoint that needs none of their segments.
   */
  #vouching = false;
  /**
   * Former segments with nothing but zeros, on stable storage. To write what a file has had before is quicker: the file
   * system has nothing to note, and so waits for no other file.
   */
  readonly #spares: string[] = [];
  /** How far each segment was written that this process has ended. */
  readonly #ended = new Map<number, number>();
  /** Length of the file; what is behind `#position` is zeros. #position - #start <= #fileBytes */
  #fileBytes = 0;
  readonly #stepBytes: number;

  /**
   * Begins `segment`, a new file, at `position` of the log. `synced`: how far what stands before it is known to be on
   * stable storage. What was only read back from the page cache is not: its loss would be taken for damage.
   */
  constructor(
    readonly disk: Disk,
    readonly folder: string,
    readonly salt: number,
    segment: number,
    position: number,
    synced: number,
    private readonly segmentBytesMax: number,
  ) {
    this.#segment = segment;
    this.#stepBytes = Math.min(STEP_BYTES_MAX, segmentBytesMax);
    this.#start = this.#position = position;
    this.#synced = synced;
    this.#file = disk.open(segmentPath(folder, segment), "new");
    disk.syncFolderNow(folder);
  }

  get segment(): number {
    return this.#segment;
  }

  get position(): number {
    return this.#position;
  }

  get segmentBytes(): number {
    return this.#position - this.#start;
  }

  /** Writes the records as one group; none: a mark. On a DiskError `full` nothing has been written. */
  write(records: readonly EncodedRecord[]): void {
    let bytes = GROUP_HEAD_BYTES;
    for (const { byteLength } of records) bytes += byteLength;
    const buffer = this.#bufferFor(bytes);
    const position = this.#position;
    assert(this.#synced <= position, "synced <= position");
    const { salt } = this;
    const bodyBytes = bytes - GROUP_HEAD_BYTES;
    const head = { position, synced: this.#synced, bodyBytes, count: records.length };
    encodeGroupHead(head, buffer, 0, salt);
    let at = GROUP_HEAD_BYTES;
    copyRecords(records, buffer.bytes, at);
    for (const { byteLength } of records) {
      reseed(buffer, at, placeSeed(salt, position + at));
      at += byteLength;
    }
    const offset = position - this.#start;
    try {
      this.#makeRoom(offset + bytes);
      this.#file.write(buffer.bytes.subarray(0, bytes), offset);
    } catch (error) {
      // Synced, or after a power loss parts of this group could pass for parts of the next at its place.
      this.#file.truncate(offset);
      this.#fileBytes = offset;
      this.#file.syncNow();
      throw error;
    }
    this.#position += bytes;
    assert(this.segmentBytes <= this.#fileBytes, "position - start <= fileBytes");
  }

  syncNow(): void {
    this.#file.syncNow();
    if (this.#vouching) this.#synced = this.#position;
  }

  /** A checkpoint is durable that needs nothing of the log before this process's own segments. */
  vouch(): void {
    this.#vouching = true;
  }

  /** Nothing may be written until it resolves. */
  async sync(): Promise<void> {
    await this.#file.sync();
    if (this.#vouching) this.#synced = this.#position;
  }

  /** Begins a new segment. All that was written must be synced, but for marks. Nothing may be written meanwhile. */
  async roll(): Promise<void> {
    if (this.#synced !== this.#position) await this.sync();
    const file = this.#next ??= this.#openNext();
    await this.disk.syncFolder(this.folder);
    this.#next = undefined;
    this.#file.close();
    this.#file = file;
    this.#fileBytes = file.sizeBytes();
    this.#ended.set(this.#segment++, this.segmentBytes);
    this.#start = this.#position;
  }

  /** The log needs these segments no more: some become spares. With `allRoom`, nothing is kept. */
  async release(segments: readonly number[], allRoom: boolean, step: Step): Promise<void> {
    const sparesMax = allRoom ? 0 : SPARES_MAX;
    for (const spare of this.#spares.splice(sparesMax)) this.disk.remove(spare);
    const pathOf = (segment: number) => segmentPath(this.folder, segment);
    const own = segments.filter((each) => this.#ended.has(each) && !this.disk.isShared(pathOf(each)));
    const kept = own.slice(0, sparesMax - this.#spares.length);
    for (const segment of segments) if (!kept.includes(segment)) this.disk.remove(pathOf(segment));
    for (const segment of kept) {
      const path = pathOf(segment);
      await this.#clear(path, known(this.#ended.get(segment), "the length of an ended segment"), step);
      this.disk.renameNow(path, path + SPARE);
      this.#spares.push(path + SPARE);
    }
    for (const segment of segments) this.#ended.delete(segment);
  }

  close(): void {
    this.#file.close();
    this.#next?.close();
  }

  #openNext(): DiskFile {
    const path = segmentPath(this.folder, this.#segment + 1);
    const spare = this.#spares.pop();
    if (spare !== undefined) this.disk.renameNow(spare, path);
    return this.disk.open(path, "if-missing");
  }

  /** Fills what was written of the file with zeros, on stable storage. */
  async #clear(path: string, bytes: number, step: Step): Promise<void> {
    const file = this.disk.open(path, "never");
    const zeros = ZEROS.subarray(0, this.#stepBytes);
    try {
      for (let at = 0; at < bytes; at += zeros.length) {
        await step(() => {
          file.write(zeros.subarray(0, bytes - at), at);
          return file.sync();
        });
      }
    } finally {
      file.close();
    }
  }

  #makeRoom(bytes: number): void {
    if (bytes <= this.#fileBytes) return;
    const fileBytes = Math.ceil(bytes / this.#stepBytes) * this.#stepBytes;
    try {
      // Zeros take their room now, so that later syncs need not note it. A first or last step is seldom used up.
      if (this.#fileBytes > 0 && fileBytes <= this.segmentBytesMax) {
        this.#file.write(ZEROS.subarray(0, fileBytes - bytes), bytes);
      }
    } catch (error) {
      if (!isRefusal(error)) throw error;
      this.#file.truncate(bytes);
    }
    this.#file.truncate(fileBytes);
    this.#fileBytes = fileBytes;
  }

  #bufferFor(bytes: number): Buffer {
    if (bytes <= this.#buffer.bytes.length) return this.#buffer;
    const buffer = bufferOf(new Uint8Array(2 ** Math.ceil(Math.log2(bytes))));
    if (buffer.bytes.length <= KEPT_BUFFER_BYTES) this.#buffer = buffer;
    return buffer;
  }
}

/** Path of the segment in the log's folder. */
export function segmentPath(folder: string, segment: number): string {
  return `${folder}/${String(segment).padStart(10, "0")}.log`;
}

/** Whether a former segment has this file name. */
export function isSpare(name: string): boolean {
  return name.endsWith(SPARE);
}

/** Number of the segment with this file name; undefined for other files. */
export function segmentOf(name: string): number | undefined {
  const match = /^(\d{10})\.log$/.exec(name);
  return match === null ? undefined : Number(match[1]);
}
