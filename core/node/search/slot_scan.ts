/** The scan of a replica's keys, which all indexes that are being built share. */

import { SCAN_END } from "../../storage/entries/key_index.ts";
import type { CommittedRows } from "./committed.ts";
import type { RowType } from "../../keyspace/rows.ts";

/** One step of a scan lists this many rows. */
export const SCANNED_ROWS = 512;
/** An index that has this many keys to work on takes no more from the steps of others. That bounds their memory. */
export const FOUND_MAX = 1024;
/** One in this many steps serves the index that takes it, so that a stream of new indexes cannot hold it up. */
const OWN_STEP_PERIOD = 4;

/** How far the scan is for one index. */
export class ScanCursor {
  /** All keys before this position have been found. */
  position = 0;
  /** The keys that have been found, and that the index has not taken yet. */
  found: string[] = [];

  constructor(readonly type: RowType) {}

  /** The share of the slot's keys that have been scanned. Positions are hashes, so the keys are spread evenly. */
  get share(): number {
    return this.position / SCAN_END;
  }
}

/**
 * Lists the keys of one replica for its indexes. A step serves all whose cursors lie in its range. Most steps are taken
 * where the hindmost cursor is, so that those which have begun later, or have fallen behind, join the others.
 */
export class SlotScan {
  /** The cursors that have not reached the end. */
  readonly cursors = new Set<ScanCursor>();
  #steps = 0;

  /** @param cursorsOf returns the cursors of the indexes that cover a key; a built index has none */
  constructor(
    private readonly rows: CommittedRows,
    private readonly cursorsOf: (key: string) => readonly (ScanCursor | undefined)[],
  ) {}

  /** Takes a step for an index that needs more keys. The replica must be whole. */
  step(own: ScanCursor): void {
    const { engine, slot, meter } = this.rows;
    const hungry = [...this.cursors].filter(({ found }) => found.length < FOUND_MAX);
    const isOwn = ++this.#steps % OWN_STEP_PERIOD === 0;
    const from = isOwn ? own.position : Math.min(...hungry.map(({ position }) => position));
    const { rows, next } = engine.scans.scanRows(slot, 0, from, SCANNED_ROWS);
    const until = next === 0 ? SCAN_END : next;
    const served = new Set(hungry.filter(({ position }) => position >= from && position < until));
    meter.spend(1 + hungry.length / 8 + (engine.slot(slot).hasFloors ? SCANNED_ROWS : rows.length));
    for (const { key, type } of rows) {
      for (const cursor of this.cursorsOf(key)) {
        if (cursor?.type === type && served.has(cursor)) cursor.found.push(key);
      }
    }
    for (const cursor of served) {
      cursor.position = until;
      if (until === SCAN_END) this.cursors.delete(cursor);
    }
  }
}
