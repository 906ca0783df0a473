/** Writes the node's write-ahead log: batches the records of all slots into groups, and syncs each group once. */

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
  rangeIn,
  reseed,
} from "./record.ts";
import { Histogram } from "../../platform/metrics.ts";
import { inMicrotask } from "../../platform/microtask.ts";
import type { SlotLog, Undo } from "./slot_log.ts";

/** If syncs take longer than this on average, none runs on the event loop. */
const SYNC_NOW_MS_MAX = 2;

/**
 * After this long without a write, the log gets an empty group of records, whose header shows that the previous group
 * was fsynced.
 */
const QUIET_MS = 50;

/**
 * Commit marks, which record each slot's committed LSN, are logged at least once in this many bytes of log. That bounds
 * the uncommitted tails after a restart.
 */
const COMMIT_MARKS_EVERY_BYTES = 4 << 20;

/**
 * Once a commit is this old, the next write to the log includes its commit mark, the record of the slot's committed
 * LSN. After a loss of data elsewhere, only the mark may show that a record was acknowledged, and must be quarantined
 * rather than truncated.
 */
const COMMIT_MARKS_AFTER_MS = 50;

/**
 * The delay before commit marks, which record each slot's committed LSN, are written again after the disk has refused
 * them. Each refusal costs a blocking sync.
 */
const COMMIT_MARKS_RETRY_MS = 1000;

/**
 * While the log is throttled so that compaction can catch up, it checks this often whether it may write the waiting
 * records.
 */
const THROTTLE_POLL_MS = 2;

export interface GroupLimits {
  /**
   * A write to the log of up to this many bytes is fsynced by a blocking call, which has far lower latency than the
   * thread pool under light load.
   */
  readonly syncNowBytesMax: number;
  /** The size at which a log segment is closed. */
  readonly segmentBytes: number;
}

interface GroupListener {
  /** Whether the next write to the log must wait, because writes are throttled until compaction has caught up. */
  mustWait(): boolean;
  /**
   * Called when these slots' records are in the log file and about to be synced. Followers can sync them in parallel.
   */
  written(slots: ReadonlySet<number>): void;
  /** Called when these slots' records are durable, and their durableLsn has been raised. */
  durable(slots: ReadonlySet<number>): void;
  /** Called when the slot's records from `fromLsn` on were reverted, as if they had never been appended. */
  rejected(slot: number, fromLsn: number, error: KvError): void;
  /** Called when the log has failed and accepts no more writes. */
  failed(error: Error): void;
}

/** Group commit: records appended during a sync go into the next group. At most one group is in progress. */
export class GroupCommit {
  readonly syncTimes = new Histogram();
  #open = new Group();
  /** The group being written, until its listeners have been notified. */
  #inProgress: Group | undefined;
  #running = false;
  /**
   * The promise on which calls of `flush` wait until the log has nothing left to write. It is undefined while none
   * waits.
   */
  #idle: PromiseWithResolvers<void> | undefined;
  #failed = false;
  #closed = false;
  #syncMs = 0;
  /** The size of the largest recent write to the log. It decays with each later write. */
  #largestBytes = 0;
  #bytesSinceMarks = 0;
  /** The slots whose committedLsn has risen, and is not yet recorded in the log by a commit mark. */
  readonly #unmarked = new Map<number, SlotLog>();
  /**
   * The time by which the log must record the committed LSNs of the slots in `#unmarked`. It is Infinity exactly if
   * there are none.
   */
  #marksDueMs = Infinity;
  /** Work that needs a quiescent log: no group in progress, and all records synced. */
  readonly #quiescentWork: {
    readonly run: () => Promise<void>;
    readonly reject: (error: unknown) => void;
  }[] = [];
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
    if (this.#open.records.length === 0) this.#open.sinceMs = this.clock.recentMs();
    this.#open.records.push(record);
    this.#open.slots.add(record.slot);
    this.#open.undos.push(undo);
    this.#open.bytes += record.byteLength;
    this.#wake();
  }

  /**
   * Calls `done` when all added records are durable or rejected, which may be at once. Never calls it after a failure.
   */
  whenSynced(done: () => void): void {
    if (this.#failed) return;
    const last = this.#open.records.length > 0 ? this.#open : this.#inProgress;
    if (last === undefined) done();
    else last.waiting.push(done);
  }

  /** The age of the oldest record that is neither durable nor rejected; 0 if there is none. */
  oldestMs(): number {
    const oldest = this.#inProgress ?? this.#open;
    return oldest.records.length === 0 ? 0 : this.clock.monotonicMs() - oldest.sinceMs;
  }

  /** Notes that the slot's committedLsn has risen, so that the log soon records it in a commit mark. */
  committed(slot: SlotLog): void {
    if (this.#unmarked.size === 0) this.#marksDueMs = this.clock.recentMs() + COMMIT_MARKS_AFTER_MS;
    this.#unmarked.set(slot.slot, slot);
    // A follower may hear of a commit long after its last group.
    this.#awaitQuiet();
  }

  /**
   * Runs `work` while no write to the log is in progress. If it throws, the log fails, unless the error is only that
   * the disk is full or busy.
   */
  atRest<T>(work: () => T | Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.#failed || this.#closed) return reject(new KvError("unavailable", "the storage is closed"));
      const run = async () => {
        try {
          const done = await work();
          // If a commit failed meanwhile, it applied only some of its records.
          if (this.#failed) throw new KvError("unavailable", "the storage has failed");
          resolve(done);
        } catch (error) {
          reject(error);
          if (!isRefusal(error)) this.fail(error);
        }
      };
      this.#quiescentWork.push({ run, reject });
      this.#wake();
    });
  }

  /** Resolves when all that was appended is durable, rejected, or lost to a failure. */
  async flush(): Promise<void> {
    while (!this.#failed && this.#running) await (this.#idle ??= Promise.withResolvers()).promise;
  }

  /** Writes a final empty group, whose header shows how far the log was fsynced, and closes the file. */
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
    for (const { reject } of this.#quiescentWork.splice(0)) reject(cause);
    this.#endFlushes();
    const error = cause instanceof Error ? cause : new Error(messageOf(cause));
    this.listener.failed(error);
  }

  #wake(): void {
    if (this.#running) return;
    this.#running = true;
    inMicrotask(() => void this.#run());
  }

  async #run(): Promise<void> {
    while (!this.#closed) {
      if (this.#quiescentWork.length > 0) await this.#runQuiescentWork();
      if (this.#failed || (this.#open.records.length === 0 && this.#quiescentWork.length === 0)) break;
      if (this.#open.records.length === 0) continue;
      if (this.listener.mustWait()) {
        // The wait may be for a checkpoint, so quiescent work goes on meanwhile.
        await this.clock.sleep(THROTTLE_POLL_MS);
        continue;
      }
      if (this.writer.segmentBytes >= this.limits.segmentBytes) await this.#roll();
      if (this.#failed) break;
      const group = this.#inProgress = this.#open;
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
    this.#endFlushes();
    this.#awaitQuiet();
  }

  #endFlushes(): void {
    this.#idle?.resolve();
    this.#idle = undefined;
  }

  async #runQuiescentWork(): Promise<void> {
    for (const { run } of this.#quiescentWork.splice(0)) await run();
  }

  /** Starts a new log segment. If the disk has no space for one, the log stays in the current one. */
  async #roll(): Promise<void> {
    try {
      await this.writer.roll();
    } catch (error) {
      if (!isRefusal(error)) this.fail(error);
    }
  }

  /** Writes the group to the log, without syncing it. Returns false if it could not be written. */
  #write(group: Group): boolean {
    try {
      this.#bytesSinceMarks += group.bytes;
      if (this.#areMarksDue()) this.#writeWithMarks(group.records);
      else this.writer.write(group.records);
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

  /**
   * Whether the group gets a blocking sync on the event loop. A small group among large ones does not: under such load
   * the loop has other work, and a slower sync lets more small writes share it.
   */
  #syncsNow(group: Group): boolean {
    this.#largestBytes = Math.max(group.bytes, this.#largestBytes * 7 / 8);
    return this.#largestBytes <= this.limits.syncNowBytesMax && this.#syncMs < SYNC_NOW_MS_MAX;
  }

  #durable(group: Group): void {
    for (const record of group.records) this.slots[record.slot]!.settled(record);
    for (const slot of group.slots) this.slots[slot]!.check();
    this.listener.durable(group.slots);
    this.#finish(group);
  }

  /**
   * Undoes the appends of a group of records for which the disk had no room, and reports them as rejected. Nothing has
   * been appended since the group was closed, so they are the last records of their slots.
   */
  #reject(group: Group, cause: DiskError): void {
    for (const undo of group.undos.reverse()) undo();
    const error = new KvError("disk-full", `the write was not executed: ${cause.message}`, {}, { cause });
    for (const slot of group.slots) {
      this.listener.rejected(slot, this.slots[slot]!.lastLsn + 1, error);
    }
    this.#finish(group);
  }

  #finish(group: Group): void {
    this.#inProgress = undefined;
    for (const done of group.waiting) done();
  }

  #awaitQuiet(delayMs: number = QUIET_MS): void {
    if (this.#quietTimer !== undefined || this.#failed || this.#closed) return;
    const groups = this.#groups;
    this.#quietTimer = this.clock.after(delayMs, () => {
      this.#quietTimer = undefined;
      if (this.#failed || this.#closed) return;
      if (this.#running || this.#groups !== groups) return this.#awaitQuiet();
      const hasCommits = this.#unmarked.size > 0;
      this.#mark();
      if (this.#unmarked.size > 0) return this.#awaitQuiet(COMMIT_MARKS_RETRY_MS);
      if (hasCommits) this.#syncMarks();
    });
  }

  /**
   * Fsyncs the commit marks, which record each slot's committed LSN, while the log is idle. The next write waits for
   * that, and a failure stops the log like any failed sync.
   */
  #syncMarks(): void {
    const sync = () => this.writer.sync().catch((error: unknown) => this.fail(error));
    this.atRest(sync).catch(() => {});
  }

  #areMarksDue(): boolean {
    return this.#bytesSinceMarks >= COMMIT_MARKS_EVERY_BYTES || this.clock.recentMs() >= this.#marksDueMs;
  }

  /**
   * Writes a group without any client's write. It shows that the previous group was fsynced, and records the committed
   * LSNs that have risen.
   */
  #mark(): void {
    try {
      this.#writeWithMarks([]);
    } catch (error) {
      if (!isRefusal(error)) this.fail(error);
    }
  }

  /**
   * Writes the records as one group, together with the commit marks of the slots whose committed LSN has risen. If this
   * throws, the marks stay pending. The next groups go without them, so a small delete may still fit.
   */
  #writeWithMarks(records: readonly EncodedRecord[]): void {
    const marks: EncodedRecord[] = [];
    for (const slot of this.#unmarked.values()) {
      // The replica may have been replaced, which bypasses the log.
      if (slot.busy !== undefined) continue;
      marks.push(encoded(bareRecord(COMMIT_MARK, slot.slot, slot.committedEpoch, slot.committedLsn)));
    }
    this.#bytesSinceMarks = 0;
    try {
      this.writer.write([...marks, ...records]);
    } catch (error) {
      if (this.#unmarked.size > 0) this.#marksDueMs = this.clock.monotonicMs() + COMMIT_MARKS_RETRY_MS;
      throw error;
    }
    this.#unmarked.clear();
    this.#marksDueMs = Infinity;
  }
}

/** Records that are written and synced together. */
class Group {
  readonly records: EncodedRecord[] = [];
  /** The slots that the records belong to. */
  readonly slots = new Set<number>();
  /** The functions that revert the appends, one for each record. */
  readonly undos: Undo[] = [];
  bytes = 0;
  /** When the first record was appended. */
  sinceMs = 0;
  /** Called when the group is durable or rejected. */
  readonly waiting: (() => void)[] = [];
}

export const KEPT_BUFFER_BYTES = 8 << 20;

/**
 * A segment is preallocated in steps of this size, or at once if it is smaller. A sync is faster if the file's length
 * has not changed.
 */
const STEP_BYTES_MAX = 512 << 10;
const ZEROS = new Uint8Array(STEP_BYTES_MAX);

/** The number of old segments that are kept for reuse. */
const SPARES_MAX = 2;
const SPARE = ".spare";

/** Runs one step of background disk work, and may throttle afterwards so that the log gets the disk. */
export type Step = (work: () => Promise<void>) => Promise<void>;

/**
 * Writes groups of records to the log's newest segment file. Each group must be synced before the next one is written.
 * An empty group (a mark) needs no sync of its own, because the next group's sync covers it.
 */
export class LogWriter {
  #buffer: Buffer = bufferOf(new Uint8Array(64 << 10));
  #file: DiskFile;
  /** The next segment, if its directory could not be synced yet. */
  #next: DiskFile | undefined;
  #segment: number;
  /**
   * The log position at which the current segment starts. #position is where the next write goes, and #synced <=
   * #position is the end of the durable part.
   */
  #start: number;
  #position: number;
  #synced: number;
  /**
   * Whether the headers in the log may report this process's fsyncs, by saying up to which position the log is durable.
   * An earlier process may have left records that exist only in the page cache. So this turns true with the first
   * checkpoint that needs none of that process's segment files.
   */
  #vouching = false;
  /**
   * Old segments, durably zeroed for reuse. Overwriting allocated blocks changes no file system metadata, so the sync
   * does not wait for the journal entries of other files.
   */
  readonly #spares: string[] = [];
  /** The bytes written to each segment that this process has closed, until it is released. */
  readonly #closedBytes = new Map<number, number>();
  /**
   * The length of the current segment file. It is preallocated, and holds zeros beyond the last write. #position -
   * #start <= #fileBytes
   */
  #fileBytes = 0;
  readonly #stepBytes: number;

  /**
   * Creates the file of `segment`, which starts at `position` of the log.
   *
   * @param synced the position through which the log is known to be durable. Bytes that were merely read back from the
   * page cache do not count: their loss would be mistaken for corruption.
   */
  constructor(
    readonly disk: Disk,
    readonly directory: string,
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
    this.#file = disk.open(segmentPath(directory, segment), "new");
    disk.syncDirectoryNow(directory);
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

  /** The bytes in the segments that have not been released. */
  get heldBytes(): number {
    return this.#closedBytes.values().reduce((sum, bytes) => sum + bytes, this.segmentBytes);
  }

  /**
   * Writes the records to the log as one group, or only a group header if there are none. After a DiskError `full`,
   * nothing has been written.
   */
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
      this.#preallocate(offset + bytes);
      this.#file.write(rangeIn(buffer, 0, bytes), offset);
    } catch (error) {
      // Sync the truncation. Otherwise, after a power loss, parts of this group could pass for parts of the next one.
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

  /**
   * Lets group headers report this process's fsyncs from here on. Call it once a durable checkpoint needs no segment of
   * an earlier process, which may never have been fsynced.
   */
  vouch(): void {
    this.#vouching = true;
  }

  /** Syncs the segment in the thread pool. Nothing may be written until the promise resolves. */
  async sync(): Promise<void> {
    await this.#file.sync();
    if (this.#vouching) this.#synced = this.#position;
  }

  /** Starts a new segment file. All groups that have records must be synced, and nothing may be written meanwhile. */
  async roll(): Promise<void> {
    if (this.#synced !== this.#position) await this.sync();
    const file = this.#next ??= this.#openNext();
    await this.disk.syncDirectory(this.directory);
    this.#next = undefined;
    this.#file.close();
    this.#file = file;
    this.#fileBytes = file.sizeBytes();
    this.#closedBytes.set(this.#segment++, this.segmentBytes);
    this.#start = this.#position;
  }

  /** The path of a segment that somebody else has deleted, and that no checkpoint has made up for yet. */
  deletedSegment(): string | undefined {
    if (this.#file.isDeleted()) return this.#file.path;
    const closed = this.#closedBytes.keys().map((segment) => segmentPath(this.directory, segment));
    return closed.find((path) => !this.disk.exists(path));
  }

  /** Removes segments that the log no longer needs. Some are kept as spares, as long as those are wanted. */
  async release(segments: readonly number[], wantsSpares: () => boolean, step: Step): Promise<void> {
    this.#forgetDeletedSpares();
    for (const segment of this.#closedBytes.keys()) {
      if (!this.disk.exists(segmentPath(this.directory, segment))) this.#closedBytes.delete(segment);
    }
    const sparesMax = wantsSpares() ? SPARES_MAX : 0;
    for (const spare of this.#spares.splice(sparesMax)) this.disk.remove(spare);
    const pathOf = (segment: number) => segmentPath(this.directory, segment);
    const own = segments.filter((each) => this.#closedBytes.has(each) && !this.disk.isShared(pathOf(each)));
    const kept = own.slice(0, sparesMax - this.#spares.length);
    for (const segment of segments) if (!kept.includes(segment)) this.disk.remove(pathOf(segment));
    const lengths = kept.map((each) => known(this.#closedBytes.get(each), "the length of an ended segment"));
    for (const segment of segments) this.#closedBytes.delete(segment);
    for (const [index, path] of kept.map(pathOf).entries()) {
      if (await this.#zero(path, lengths[index]!, wantsSpares, step) === "given up") {
        this.disk.remove(path);
        continue;
      }
      this.disk.renameNow(path, path + SPARE);
      this.#spares.push(path + SPARE);
    }
  }

  close(): void {
    this.#file.close();
    this.#next?.close();
  }

  #forgetDeletedSpares(): void {
    const left = this.#spares.filter((path) => this.disk.exists(path));
    this.#spares.splice(0, Infinity, ...left);
  }

  #openNext(): DiskFile {
    this.#forgetDeletedSpares();
    if (!this.disk.exists(this.directory)) {
      this.disk.makeDirectory(this.directory);
      this.disk.syncDirectoryNow(this.directory.slice(0, this.directory.lastIndexOf("/")));
    }
    const path = segmentPath(this.directory, this.#segment + 1);
    const spare = this.#spares.pop();
    if (spare !== undefined) this.disk.renameNow(spare, path);
    return this.disk.open(path, "if-missing");
  }

  /** Durably overwrites the first `bytes` of the file with zeros, unless that ceases to be wanted. */
  async #zero(
    path: string,
    bytes: number,
    isWanted: () => boolean,
    step: Step,
  ): Promise<"zeroed" | "given up"> {
    const file = this.disk.open(path, "never");
    const zeros = ZEROS.subarray(0, this.#stepBytes);
    try {
      for (let at = 0; at < bytes; at += zeros.length) {
        if (!isWanted()) return "given up";
        await step(() => {
          file.write(zeros.subarray(0, bytes - at), at);
          return file.sync();
        });
      }
      return "zeroed";
    } finally {
      file.close();
    }
  }

  #preallocate(bytes: number): void {
    if (bytes <= this.#fileBytes) return;
    const fileBytes = Math.ceil(bytes / this.#stepBytes) * this.#stepBytes;
    try {
      // Writing zeros allocates the blocks now, not in later syncs. The first and last step are seldom used up.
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

/** The path of a segment in the log directory. */
export function segmentPath(directory: string, segment: number): string {
  return `${directory}/${String(segment).padStart(10, "0")}.log`;
}

/** Whether this is the file name of an old log segment that is kept for reuse. */
export function isSpare(name: string): boolean {
  return name.endsWith(SPARE);
}

/** The number of the segment with this file name; undefined for other files. */
export function segmentOf(name: string): number | undefined {
  const match = /^(\d{10})\.log$/.exec(name);
  return match === null ? undefined : Number(match[1]);
}
