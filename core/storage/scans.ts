/** Walks the committed rows in the order of the index. Flushed rows are left out. */

import type { Disk } from "../platform/ports.ts";
import type { Entries } from "./entries/entries.ts";
import { type RowInfo, SCAN_END } from "./entries/key_index.ts";
import { RowScan, type ScannedSpaces } from "./entries/row_scan.ts";
import type { SlotState } from "./entries/slot_state.ts";
import { spaceIn } from "./log/tags.ts";

/** The number of cells of a slot's hash index that `Scans.rowKeys` reads at a time. */
const WALKED_CELLS = 64;

/** The name of a row. */
export interface RowAddress {
  readonly slot: number;
  readonly space: number;
  readonly key: string;
}

/**
 * The scans over a node's committed rows. A method that names a slot throws KvError if that replica is corrupt or busy.
 */
export class Scans {
  constructor(
    private readonly entries: Entries,
    private readonly disk: Disk,
    private readonly slots: readonly SlotState[],
    private readonly intact: (slot: number) => SlotState,
  ) {}

  /** The keys of the space's committed rows that have the prefix, in any order. The iterator is valid until the next commit. */
  *rowKeys(slot: number, space: number, prefix = ""): Generator<string> {
    const state = this.intact(slot);
    if (state.rowsIn(space) === 0) return;
    const { places } = this.entries;
    for (const rows of state.indexFor(space).walk(WALKED_CELLS)) {
      for (const row of rows) {
        const matches = places.keyBytes(row) >= prefix.length && places.hasAt(row, 0, prefix);
        if (matches && !state.isFlushed(row)) yield places.key(row);
      }
    }
  }

  /**
   * About `count` committed rows of the space, from scan position `from` on, and the position to continue at; 0 at the
   * end. A scan from 0 to the end finds each row that exists throughout exactly once, even if it changes replicas.
   */
  scanRows(
    slot: number,
    space: number,
    from: number,
    count: number,
  ): { readonly rows: (RowInfo & { readonly key: string })[]; readonly next: number } {
    const { rows, next } = this.#scan(slot, space, from, count);
    const found = rows.map((row) => {
      // Spelled out: a spread would be a third of a scan's cost.
      const { version, type, expiresAtMs, valueBytes } = this.entries.places.info(row);
      return { key: this.entries.places.key(row), version, type, expiresAtMs, valueBytes };
    });
    return { rows: found, next: next % SCAN_END };
  }

  #scan(slot: number, space: number, from: number, count: number): { rows: number[]; next: number } {
    const state = this.intact(slot);
    if (state.rowsIn(space) === 0) return { rows: [], next: SCAN_END };
    const { rows, next } = state.indexFor(space).scan(from, count);
    return { rows: state.hasFloors ? rows.filter((row) => !state.isFlushed(row)) : rows, next };
  }

  /** The expiry times of about `count` rows. A scan goes by hash, so its first rows are a fair sample. */
  sampleExpiries(slot: number, space: number, count: number): number[] {
    return this.#scan(slot, space, 0, count).rows.map((row) => this.entries.places.expiresAtMs(row));
  }

  /**
   * Searches the index from row `from` on for rows of any space that have expired by `nowMs`. It reads about `max` rows,
   * and skips those that cannot be due. Also returns the row to continue at, which is 0 at the end.
   *
   * @param slots the slots whose rows are wanted. By default, all
   */
  expiredKeys(
    from: number,
    max: number,
    nowMs: number,
    slots?: Pick<ReadonlySet<number>, "has">,
  ): { readonly keys: RowAddress[]; readonly next: number } {
    const { places } = this.entries;
    const { rows, next } = places.expiries.due(from, places.end, nowMs, max);
    const visible = rows.filter((row) => !this.slots[places.slot(row)]!.isFlushed(row));
    const keys = visible.filter((row) => slots?.has(places.slot(row)) ?? true).map((row) => ({
      slot: places.slot(row),
      space: spaceIn(places.tag(row)),
      key: places.key(row),
    }));
    return { keys, next: next < places.end ? next : 0 };
  }

  /** False if no row has expired by `nowMs`. It reads no row, so it may be true although none has. */
  mayHaveExpired(nowMs: number): boolean {
    return this.entries.places.expiries.mayBeDue(nowMs);
  }

  /** How often a row has been given a TTL, in any slot. */
  get ttlsAssigned(): number {
    return this.entries.places.expiries.assignments;
  }

  /** Begins or resumes a scan of all rows of these spaces. */
  rowScan(slot: number, spaces: ScannedSpaces, cursor = 0): RowScan {
    return new RowScan(this.entries, this.disk, this.intact(slot), spaces, cursor);
  }
}
