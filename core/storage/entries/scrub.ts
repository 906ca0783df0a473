/** Finds bit rot in the data files before a read does. */

import { known } from "../../platform/assert.ts";
import { type Cancel, isRefusal, type World } from "../../platform/ports.ts";
import type { DataFile } from "./data_file.ts";
import type { DataFiles } from "./data_files.ts";
import { type BrokenData, dataChecksum, DataScan, PUT, type ScannedData, whyBroken } from "./data_record.ts";
import type { Entries } from "./entries.ts";
import type { SlotState } from "./slot_state.ts";

const STEP_BYTES = 64 << 10;
const WINDOW_BYTES = 256 << 10;
/** The pause between two scrubs of all data files, so that a node with little data does not reread it constantly. */
const PASS_PAUSE_MS = 10_000;

interface ScrubParts extends Pick<World, "clock" | "log"> {
  /** How fast the scrub reads the data files, or 0 to disable it. */
  readonly scrubBytesPerSecond: number;
  readonly files: DataFiles;
  readonly slots: readonly SlotState[];
  readonly entries: Entries;
}

/**
 * A data file for the scrub to verify, with the size that it had when the scrub began its current pass over all files.
 */
interface Part {
  readonly file: DataFile;
  readonly size: number;
}

/**
 * Reads the data files in the background, pass after pass, and verifies the checksum of each live record. That finds
 * bit rot while other replicas can still repair it. It skips the log, which is short-lived. It cannot check the disk
 * under blocks that are in the page cache.
 *
 * By the end of a pass it has seen every live record. So the digest that replicas compare also holds for the files.
 */
export class Scrub {
  /** How many times the scrub has gone through all data files. */
  passes = 0;
  #timer: Cancel | undefined;
  /** The files that remain in this pass, by ID. */
  readonly #left = new Map<number, Part>();
  #scan: DataScan | undefined;
  /**
   * For each slot, the sum of the checksums of the live records that the current pass over the files has yet to find. A
   * record is subtracted when it is verified, overwritten or deleted.
   */
  #unseen: number[] = [];
  /** Whether the scrub has skipped no data file in its current pass over all of them. */
  #isFullPass = false;
  readonly #memory = new Uint8Array(WINDOW_BYTES);

  constructor(readonly parts: ScrubParts) {}

  start(): void {
    if (this.parts.scrubBytesPerSecond === 0) return;
    this.parts.entries.leaving = (slot, row) => this.#onSuperseded(slot, row);
    this.#stepAfter(PASS_PAUSE_MS);
  }

  stop(): void {
    this.#timer?.();
  }

  #stepAfter(delayMs: number): void {
    this.#timer = this.parts.clock.after(delayMs, () => {
      const bytes = this.#step();
      this.#stepAfter(bytes === undefined ? PASS_PAUSE_MS : bytes * 1000 / this.parts.scrubBytesPerSecond);
    });
  }

  /** Verifies the next few records. Returns the bytes read, or undefined between two passes. */
  #step(): number | undefined {
    const part = this.#current();
    if (part === undefined) {
      this.#end();
      this.#begin();
      return undefined;
    }
    const scan = known(this.#scan, "how far the file was read");
    const from = scan.offset;
    const until = Math.min(part.size, from + STEP_BYTES);
    try {
      for (let each = scan.next(until); each !== undefined; each = scan.next(until)) {
        this.#verify(scan.file, each);
      }
    } catch (error) {
      if (!isRefusal(error)) throw error;
      // The next pass starts over.
      this.#left.clear();
      this.#isFullPass = false;
      return undefined;
    }
    for (const range of scan.broken.splice(0)) this.#broken(scan.file, range);
    // A prefetch opens the file in a thread, which costs as much as a step. So one serves a whole window.
    const isInNewWindow = Math.floor(scan.offset / WINDOW_BYTES) > Math.floor(from / WINDOW_BYTES);
    if (from === 0 || isInNewWindow) void scan.prefetch(WINDOW_BYTES);
    return scan.offset - from;
  }

  #begin(): void {
    for (const file of this.parts.files.files()) this.#left.set(file.id, { file, size: file.size });
    this.#unseen = this.parts.slots.map(({ digest }) => digest);
    this.#isFullPass = true;
  }

  /** Ends a pass. A slot with a live record that the pass has not found in the files is marked as corrupt. */
  #end(): void {
    this.passes++;
    if (!this.#isFullPass) return;
    const { slots, entries, files } = this.parts;
    const damage = {
      file: files.directory,
      offset: 0,
      reason: "live records are missing from the data files",
    };
    for (const slot of slots) if (this.#unseen[slot.slot] !== 0) entries.markSlotCorrupt(slot, damage);
  }

  /** The file to continue with. Skips files that are known to be corrupt, or that were compacted away. */
  #current(): Part | undefined {
    for (const part of this.#left.values()) {
      const { file, size } = part;
      if (this.#scan?.file !== file) this.#scan = new DataScan(file, this.#memory);
      if (file.damaged) this.#isFullPass = false;
      else if (this.parts.files.byId(file.id) === file && this.#scan.offset < size) return part;
      this.#left.delete(file.id);
    }
    this.#scan = undefined;
    return undefined;
  }

  /** Called before the row's entry is overwritten, deleted or moved. */
  #onSuperseded(slot: SlotState, row: number): void {
    const { places } = this.parts.entries;
    const part = this.#left.get(places.file(row));
    if (part === undefined || places.offset(row) >= part.size) return;
    if (this.#scan?.file === part.file && places.offset(row) < this.#scan.offset) return;
    this.#markSeen(slot, row);
  }

  #markSeen({ slot }: SlotState, row: number): void {
    this.#unseen[slot] = (this.#unseen[slot]! - this.parts.entries.places.checksum(row)) >>> 0;
  }

  #verify(file: DataFile, record: ScannedData): void {
    const { entries, slots } = this.parts;
    const slot = slots[record.slot];
    if (slot === undefined || record.kind !== PUT) return;
    const row = entries.liveRow(slot, file, record);
    if (row < 0) return;
    const { bytes } = record;
    // The scan does not load long values.
    const intact = bytes.length > 0
      ? dataChecksum(bytes) === entries.places.checksum(row)
      : entries.isIntact(row);
    if (intact) return this.#markSeen(slot, row);
    file.damaged = true;
    if (entries.supersededRows(slot).has(row)) return;
    entries.markRowCorrupt(slot, row, "the checksum of a record does not match");
  }

  /** Reports a corrupt range, and marks the live records in it. */
  #broken(file: DataFile, range: BrokenData): void {
    const { entries, slots, log } = this.parts;
    const { offset, end } = range;
    log("warn", `corrupt data file: ${whyBroken(range)}`, { file: file.path, offset });
    entries.markRangeCorrupt(slots, file, offset, end);
  }
}
