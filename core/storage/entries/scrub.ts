import { known } from "../../platform/assert.ts";
import { type Cancel, isRefusal, type World } from "../../platform/ports.ts";
import type { DataFile } from "./data_file.ts";
import type { DataFiles } from "./data_files.ts";
import { type BrokenData, dataChecksum, DataScan, PUT, type ScannedData, whyBroken } from "./data_record.ts";
import type { Entries, SlotState } from "./entries.ts";

const STEP_BYTES = 64 << 10;
const WINDOW_BYTES = 256 << 10;
/** The time between two passes. A node with little data need not read it again all the time. */
const REST_MS = 10_000;

interface ScrubParts extends Pick<World, "clock" | "log"> {
  /** 0: nothing is scrubbed. */
  readonly scrubBytesPerSecond: number;
  readonly files: DataFiles;
  readonly slots: readonly SlotState[];
  readonly entries: Entries;
}

/** A file that is to be read in this pass: as much of it as there was when the pass began. */
interface Part {
  readonly file: DataFile;
  readonly size: number;
}

/**
 * Reads the data files in the background, again and again, and compares each live record with its checksum. So it finds
 * rot while there are other copies. It does not read the log, which is soon removed. What the page cache has does not
 * come from the disk.
 *
 * At the end of a pass, the scrub has met every live record on the disk. So the digest that is compared with other
 * copies is that of the disk.
 */
export class Scrub {
  /** Finished so far. */
  passes = 0;
  #timer: Cancel | undefined;
  /** Left to be read in this pass, by id of the file. */
  readonly #left = new Map<number, Part>();
  #scan: DataScan | undefined;
  /**
   * By slot, the digest of the records that were live when the pass began. Each one that is met, or let go of, is taken
   * out.
   */
  #unmet: number[] = [];
  /** No file was passed over in this pass. */
  #whole = false;
  readonly #memory = new Uint8Array(WINDOW_BYTES);

  constructor(readonly parts: ScrubParts) {}

  start(): void {
    if (this.parts.scrubBytesPerSecond === 0) return;
    this.parts.entries.leaving = (slot, row) => this.#leaves(slot, row);
    this.#turnAfter(REST_MS);
  }

  stop(): void {
    this.#timer?.();
  }

  #turnAfter(delayMs: number): void {
    this.#timer = this.parts.clock.after(delayMs, () => {
      const bytes = this.#step();
      this.#turnAfter(bytes === undefined ? REST_MS : bytes * 1000 / this.parts.scrubBytesPerSecond);
    });
  }

  /** Looks at some more bytes; returns how many, undefined between two passes. */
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
        this.#look(scan.file, each);
      }
    } catch (error) {
      if (!isRefusal(error)) throw error;
      // The next pass looks at everything again.
      this.#left.clear();
      this.#whole = false;
      return undefined;
    }
    for (const range of scan.broken.splice(0)) this.#broken(scan.file, range);
    void scan.prefetch(STEP_BYTES);
    return scan.offset - from;
  }

  #begin(): void {
    for (const file of this.parts.files.files()) this.#left.set(file.id, { file, size: file.size });
    this.#unmet = this.parts.slots.map(({ digest }) => digest);
    this.#whole = true;
  }

  /** Whatever is unmet should be on the disk, and is not. */
  #end(): void {
    this.passes++;
    if (!this.#whole) return;
    const { slots, entries, files } = this.parts;
    const damage = { file: files.folder, offset: 0, reason: "records are not in the files" };
    for (const slot of slots) if (this.#unmet[slot.slot] !== 0) entries.damaged(slot, damage);
  }

  /** Where to go on. Files that are known to be damaged wait to be rewritten; others may have been let go of. */
  #current(): Part | undefined {
    for (const part of this.#left.values()) {
      const { file, size } = part;
      if (this.#scan?.file !== file) this.#scan = new DataScan(file, this.#memory);
      if (file.damaged) this.#whole = false;
      else if (this.parts.files.byId(file.id) === file && this.#scan.offset < size) return part;
      this.#left.delete(file.id);
    }
    this.#scan = undefined;
    return undefined;
  }

  /** The entry of the row is about to be replaced, removed or moved. */
  #leaves(slot: SlotState, row: number): void {
    const { places } = this.parts.entries;
    const part = this.#left.get(places.file(row));
    if (part === undefined || places.offset(row) >= part.size) return;
    if (this.#scan?.file === part.file && places.offset(row) < this.#scan.offset) return;
    this.#meet(slot, row);
  }

  #meet({ slot }: SlotState, row: number): void {
    this.#unmet[slot] = (this.#unmet[slot]! - this.parts.entries.places.checksum(row)) >>> 0;
  }

  #look(file: DataFile, record: ScannedData): void {
    const { entries, slots } = this.parts;
    const slot = slots[record.slot];
    if (slot === undefined || record.kind !== PUT) return;
    const row = entries.liveRow(slot, file, record);
    if (row < 0) return;
    const { bytes } = record;
    // The bytes of long values are not there.
    const intact = bytes.length > 0
      ? dataChecksum(bytes) === entries.places.checksum(row)
      : entries.isIntact(row);
    if (intact) return this.#meet(slot, row);
    file.damaged = true;
    const reason = "the checksum of a record does not match";
    entries.damaged(slot, { file: file.path, offset: record.offset, reason });
  }

  /** Live records may begin in the range. */
  #broken(file: DataFile, range: BrokenData): void {
    const { entries, slots, log } = this.parts;
    const { offset, end } = range;
    log("warn", `broken data file: ${whyBroken(range)}`, { file: file.path, offset });
    entries.damagedIn(slots, file, offset, end);
  }
}
