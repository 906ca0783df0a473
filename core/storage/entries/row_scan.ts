/**
 * Visits all rows of some spaces of a slot, over many turns, for a reader of their values.
 *
 * Only scan positions mean the same at every replica, but in their order each value would take a disk read of its own. So
 * it goes in rounds: each takes a range of positions, and visits its rows region by region of the data files.
 */

import type { Entries } from "./entries.ts";
import { SCAN_END } from "./key_index.ts";
import type { SlotState } from "./slot_state.ts";
import type { Disk } from "../../platform/ports.ts";
import { DATABASES_MAX, isDatabase, isHighDatabase, LOW_DATABASES } from "../../platform/spaces.ts";
import { STRETCH_BYTES } from "./data_files.ts";

/**
 * A scan of a slot collects at most one in this many of its rows at a time, and then reads them grouped by their place
 * on disk. A scan that is interrupted and resumed repeats only those.
 */
const ROUNDS = 8;
const ROUND_ROWS_MAX = 1 << 21;
const STEP_ROWS = 256;
const REGION_BYTES = 256 << 10;
/** A region of a file is prefetched whole if it has at least this many rows to visit. */
const DENSE_ROWS = 16;
const STEP_REGIONS = 32;

/**
 * The spaces that a scan visits: those `listed`, in that order, and then all databases from 16 up if `hasHighDatabases`
 * is set.
 */
export interface ScannedSpaces {
  readonly listed: readonly number[];
  readonly hasHighDatabases: boolean;
}

/**
 * A resumable scan of a slot. It yields each row that exists throughout, and perhaps others. The replica must not be
 * replaced meanwhile.
 */
export class RowScan {
  /** The pending prefetch of the next values, while threads read them. */
  prefetching: Promise<unknown> | undefined;
  /** Whether the present rows lie so close together on disk that one read should fetch several. */
  isDense = false;
  /** The value that `cursor` gets once the rows that have been collected so far are read. */
  #next: number;
  #gathered = 0;
  #byRegion = new Map<number, number[]>();
  /**
   * The collected rows that have yet to be read, grouped by region of a data file. It is undefined while rows are still
   * being collected.
   */
  #regions: Iterator<number[], undefined> | undefined;
  #rows: number[] = [];
  /**
   * The databases from 16 up that the scan has yet to visit, highest first. They are those that had keys when the scan
   * reached database 16.
   */
  #highDatabases: number[] | undefined;

  /**
   * Starts or resumes a scan at `cursor`, which is valid at any replica. It is `i * SCAN_END + position`, for the
   * `i`-th of the scanned spaces and a position in the hash order of its keys.
   */
  constructor(
    private readonly entries: Entries,
    private readonly disk: Pick<Disk, "isCold">,
    private readonly slot: SlotState,
    private readonly spaces: ScannedSpaces,
    public cursor: number,
  ) {
    this.#next = cursor;
  }

  /** The space of the key that was returned last, or undefined if the scan is complete. */
  get space(): number | undefined {
    const { listed, hasHighDatabases } = this.spaces;
    const index = Math.floor(this.cursor / SCAN_END);
    if (index < listed.length || !hasHighDatabases) return listed[index];
    const db = LOW_DATABASES + index - listed.length;
    return isDatabase(db) ? db : undefined;
  }

  /** Moves the cursor on. At the start of a high database, it skips those that have no keys. */
  #advance(): void {
    this.cursor = this.#next;
    const { space } = this;
    if (space === undefined || !isHighDatabase(space) || this.cursor % SCAN_END > 0) return;
    this.#highDatabases ??= this.slot.highDatabases().sort((a, b) => b - a);
    while ((this.#highDatabases.at(-1) ?? Infinity) < space) this.#highDatabases.pop();
    const next = this.#highDatabases.at(-1) ?? DATABASES_MAX;
    this.#next += (next - space) * SCAN_END;
    this.cursor = this.#next;
  }

  /**
   * Does a bounded amount of work, and returns the next key if it has found one. Throws KvError if the replica is
   * corrupt.
   */
  step(): string | undefined {
    const { space, slot, entries: { places } } = this;
    const row = this.#rows.pop();
    slot.checkUsable();
    if (row !== undefined) return places.isOf(row, slot.slot) ? places.key(row) : undefined;
    if (this.#regions !== undefined) this.#takeRegions(this.#regions);
    else if (space !== undefined) this.#gather(space);
  }

  #gather(space: number): void {
    const { places } = this.entries;
    const index = this.slot.indexOf(space);
    const position = this.#next % SCAN_END;
    const { rows, next } = index?.scan(position, STEP_ROWS) ?? { rows: [], next: SCAN_END };
    for (const row of rows) {
      const region = (2 ** 20 * places.file(row) + places.offset(row) / REGION_BYTES) | 0;
      if (this.#byRegion.get(region)?.push(row) === undefined) this.#byRegion.set(region, [row]);
    }
    this.#next += next - position;
    this.#gathered += rows.length;
    if (next < SCAN_END && this.#gathered < Math.min(ROUND_ROWS_MAX, this.slot.rows / ROUNDS)) return;
    this.#regions = this.#byRegion.values();
    this.#byRegion = new Map();
    this.#gathered = 0;
  }

  #takeRegions(regions: Iterator<number[], undefined>): void {
    const taken: number[][] = [];
    for (
      let count = 0, rows;
      count < STEP_ROWS && taken.length < STEP_REGIONS && (rows = regions.next().value);
      count += rows.length
    ) {
      taken.push(rows);
    }
    this.isDense = taken.every(({ length }) => length >= DENSE_ROWS);
    this.#rows = this.isDense ? taken.flatMap((rows) => this.#byStretch(rows)) : taken.flat();
    if (taken.length === 0) {
      this.#advance();
      this.#regions = undefined;
    } else if (this.disk.isCold()) {
      this.prefetching = Promise.all(taken.flatMap((rows) => this.#prefetch(rows))).then(() =>
        this.prefetching = undefined
      );
    }
  }

  /** Orders the rows of a region so that those which one read fetches follow each other. */
  #byStretch(region: readonly number[]): number[] {
    const { places } = this.entries;
    const stretches = Array.from({ length: REGION_BYTES / STRETCH_BYTES }, (): number[] => []);
    for (const row of region) {
      if (!places.isOf(row, this.slot.slot)) continue;
      stretches[Math.floor(places.offset(row) % REGION_BYTES / STRETCH_BYTES)]!.push(row);
    }
    return stretches.flat();
  }

  #prefetch(region: readonly number[]): (Promise<void> | undefined)[] {
    const { entries, entries: { places, files } } = this;
    const rows = region.filter((row) => places.isOf(row, this.slot.slot));
    if (rows.length < DENSE_ROWS) return rows.map((row) => entries.prefetch(row));
    const offset = places.offset(rows[0]!);
    return [files.byId(places.file(rows[0]!)).prefetch(offset - offset % REGION_BYTES, REGION_BYTES)];
  }
}
