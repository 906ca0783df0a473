/** Reclaims the disk space of overwritten and deleted entries. */

import { known } from "../../platform/assert.ts";
import { throttleAfter } from "../../platform/own_time.ts";
import { type Cancel, DiskError, type World } from "../../platform/ports.ts";
import type { DiskBudget } from "../disk_budget.ts";
import type { DataFile } from "./data_file.ts";
import type { DataFiles, Partition } from "./data_files.ts";
import {
  DATA_HEAD_BYTES,
  dataChecksum,
  dataRecordBytes,
  DataScan,
  PUT,
  type ScannedData,
  settled,
} from "./data_record.ts";
import type { Entries } from "./entries.ts";
import type { SlotState } from "./slot_state.ts";
import { Trouble } from "../../platform/troubles.ts";

/** After a step, compaction pauses for up to this many times as long as the step took. */
const THROTTLE_FACTOR = 8;
/** Garbage that is due is found within this time, even if no checkpoint follows. */
const LOOK_DELAY_MS = 3000;
/** At most this much is copied between two syncs, so that no sync takes long. */
const SYNC_EVERY_BYTES = 1 << 20;
/**
 * Compaction searches the in-memory index for a file's live records, so that it can skip the obsolete ones, only if the
 * index has at most this many rows. That search takes a few milliseconds.
 */
const SEARCHED_ROWS_MAX = 1 << 18;

interface CompactionParts extends Pick<World, "clock" | "disk" | "log"> {
  readonly directory: string;
  readonly budget: DiskBudget;
  readonly compactStepBytes: number;
  readonly reserveBytes: number;
  readonly entries: Entries;
  readonly files: DataFiles;
  readonly slots: readonly SlotState[];
  readonly checkpoint: () => Promise<void>;
  /**
   * Called after each step of compaction, with the number of bytes that it has got through in the file being rewritten.
   */
  readonly progressed: (bytes: number) => void;
  readonly failed: (error: unknown) => void;
}

/**
 * Rewrites data files in the background, one at a time, the one with the most garbage first. The file gets a new
 * generation, which receives all appends from then on, and the live records of the older one are moved there in steps.
 * A checkpoint may name both generations. Recovery then reads the older one first, so the newer version of a key wins.
 *
 * Compaction starts when the garbage reaches half of the live data, and throttles itself less as the garbage grows.
 * If it falls behind all the same, the writers are throttled: see `write_throttle.ts`.
 */
export class Compaction {
  #running: Promise<void> | undefined;
  #stopped = false;
  #cancelLook: Cancel | undefined;

  readonly #trouble: Trouble;

  constructor(readonly parts: CompactionParts) {
    this.#trouble = new Trouble(parts, "compaction");
  }

  /** Starts compacting if a file is due and no compaction is in progress. */
  consider(): void {
    if (this.#stopped || this.#running !== undefined) return;
    if (this.#next() === undefined) return this.#trouble.resolve();
    this.#running = this.#run().finally(() => this.#running = undefined);
  }

  /** Calls {@link consider} in a few seconds, so that garbage does not wait for writes that may never come. */
  considerSoon(): void {
    if (this.#stopped) return;
    this.#cancelLook ??= this.parts.clock.after(LOOK_DELAY_MS, () => {
      this.#cancelLook = undefined;
      this.consider();
    });
  }

  get isRunning(): boolean {
    return this.#running !== undefined;
  }

  /** Stops after the current step. The progress so far is kept. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#cancelLook?.();
    await this.#running;
    this.#trouble.clear();
  }

  /** Resolves when no compaction is in progress. */
  async idle(): Promise<void> {
    while (this.#running !== undefined) await this.#running;
  }

  /**
   * Returns the urgency of compaction: the bytes of obsolete records in all data files, divided by the amount that is
   * tolerated. Compaction starts at 1, and runs unthrottled at 2.
   */
  #pressure(): number {
    const { liveBytes, garbageBytes } = this.parts.files.usage();
    return garbageBytes / this.parts.budget.garbageBytesMax(liveBytes);
  }

  /** Returns the data file to compact next, if one is due and there is disk space for it. */
  #next(): Partition | undefined {
    const isDue = this.#pressure() >= 1;
    let next: Partition | undefined = undefined;
    let most: number = 0;
    for (const partition of this.parts.files.partitions) {
      const priority = this.#priority(partition, isDue);
      if (priority > most && this.#hasSpace(partition)) {
        next = partition;
        most = priority;
      }
    }
    return next;
  }

  /**
   * Returns a data file's priority for compaction: the bytes of garbage that a rewrite would reclaim, Infinity if it is
   * urgent, and 0 if it is not due.
   */
  #priority({ older, current }: Partition, isDue: boolean): number {
    const file = older ?? current;
    if (file === undefined || file.size === 0 || this.#isEvidence(file)) return 0;
    // Removing a file without live records costs nothing, and frees the disk space of dropped slots.
    const isUrgent = file === older || file.damaged || file.liveBytes === 0;
    return isUrgent ? Infinity : isDue ? file.garbageBytes : 0;
  }

  /**
   * Whether a file with corrupt bytes must be kept unchanged for now. It must while any slot is marked as corrupt, or a
   * row in this file is. Once those are repaired, nothing needs the corrupt bytes, and the file is rewritten.
   */
  #isEvidence(file: DataFile): boolean {
    return file.damaged &&
      this.parts.slots.some(({ damage, corruptRows }) =>
        damage !== undefined || corruptRows.values().some((row) => row.file === file.path)
      );
  }

  async #run(): Promise<void> {
    const { failed, checkpoint, budget } = this.parts;
    try {
      // Only a checkpoint deletes the old generations. Several small files share one.
      let rewrittenBytes = 0;
      for (let next = this.#next(); next !== undefined; next = this.#next()) {
        const { size } = known(next.older ?? next.current, "the file to be rewritten");
        if (!await this.#compact(next)) break;
        rewrittenBytes += size;
        if (rewrittenBytes < budget.compactBytesMin) continue;
        await checkpoint();
        rewrittenBytes = 0;
      }
      if (rewrittenBytes > 0) await checkpoint();
      this.#trouble.resolve();
    } catch (error) {
      if (error instanceof DiskError && error.fault === "io") failed(error);
      else this.#trouble.report(error);
    }
  }

  /**
   * Whether the disk has room for a copy of the file's live records. Compaction must leave only a quarter of
   * `reserveBytes` free, for the checkpoint. That is less than deletes must leave, or else a disk that puts and deletes
   * have filled would stay full.
   */
  #hasSpace({ older, current }: Partition): boolean {
    const { disk, directory, reserveBytes } = this.parts;
    const bytes = (older ?? current)?.liveBytes ?? 0;
    return bytes === 0 || disk.freeBytes(directory) > bytes + reserveBytes / 4;
  }

  /** Rewrites one data file. Returns false if the work was postponed; the next run continues it. */
  async #compact(partition: Partition): Promise<boolean> {
    const { files, clock, entries, slots, budget, progressed } = this.parts;
    const older = partition.older ?? files.renew(partition);
    const current = files.currentOf(partition);
    const scan = new DataScan(older);
    const live = this.#liveOffsets(older);
    while (older.liveBytes > 0) {
      const startOffset = scan.offset;
      skipGarbage(scan, live);
      await scan.prefetch(this.parts.compactStepBytes);
      // Check at every step, because clients keep writing.
      if (this.#stopped || !this.#hasSpace(partition)) return false;
      const startMs = clock.monotonicMs();
      const more = await partition.lock.writing(() => this.#step(partition, scan, live));
      progressed(scan.offset - startOffset);
      if (current.unsyncedBytes >= SYNC_EVERY_BYTES) await current.sync();
      if (!more) break;
      await throttleAfter(clock, startMs, budget.isBehind ? 0 : THROTTLE_FACTOR * (2 - this.#pressure()));
    }
    if (older.liveBytes > 0) {
      // Some live records could not be read, so the file stays.
      entries.markRangeCorrupt(slots, older);
      return false;
    }
    // Sync before taking the lock, so that gets and puts wait only for the sync of the last few appends.
    await current.sync();
    await partition.lock.writing(async () => {
      await current.sync();
      files.dropOlder(partition);
    });
    return true;
  }

  /**
   * Returns the offsets of the file's live records in descending order, so that garbage can be skipped. It returns none
   * if the index is too large to search, or the file is mostly live.
   */
  #liveOffsets({ id, liveBytes, garbageBytes }: DataFile): number[] {
    const { places } = this.parts.entries;
    if (places.end > SEARCHED_ROWS_MAX || liveBytes === 0 || garbageBytes < liveBytes) return [];
    return places.rowsWhere((row) => places.file(row) === id).map((row) => places.offset(row)).sort((a, b) =>
      b - a
    );
  }

  /**
   * Reads the next few records of the file being compacted, and moves the live ones to the new file. Returns false at
   * the end of the file.
   */
  #step(partition: Partition, scan: DataScan, live: number[]): boolean {
    const until = scan.offset + this.parts.compactStepBytes;
    while (scan.offset < until) {
      const record = scan.next();
      if (record === undefined) return false;
      if (record.kind === PUT) this.#move(partition, scan.file, record);
      skipGarbage(scan, live);
    }
    return true;
  }

  #move(partition: Partition, older: DataFile, record: ScannedData): void {
    const { entries, slots, files } = this.parts;
    const slot = slots[record.slot];
    if (slot === undefined) return;
    const row = entries.liveRow(slot, older, record);
    if (row < 0) return;
    const length = dataRecordBytes(record.keyBytes, record.valueBytes);
    let { bytes } = record;
    if (bytes.length === 0) older.fillReadable(bytes = new Uint8Array(length), record.offset);
    if (dataChecksum(bytes) !== record.checksum) return;
    const current = files.currentOf(partition);
    const offset = current.append(
      settled(bytes, DATA_HEAD_BYTES + record.keyBytes, current.seed, current.size),
    );
    entries.leaving(slot, row);
    entries.places.move(row, current.id, offset);
    older.addLive(-length);
    current.addLive(length);
  }
}

/**
 * Advances the scan to the next of the `live` offsets, if there is one. Skipping is safe: in a file that is being
 * compacted, garbage never becomes live again.
 */
function skipGarbage(scan: DataScan, live: number[]): void {
  while (live.length > 0 && live.at(-1)! < scan.offset) live.pop();
  scan.offset = live.at(-1) ?? scan.offset;
}
