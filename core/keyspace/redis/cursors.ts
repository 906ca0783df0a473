/**
 * The cursors that clients see. Scans go by 32-bit positions, but much client code keeps a cursor in a signed 32-bit
 * integer, which is enough for Redis.
 */

import { reversedBits } from "../../platform/bits.ts";
import { SCAN_STEP } from "../tree/member_map.ts";

/** The exclusive upper bound on a scan position, the number that says how far a SCAN has come within one slot. */
export const POSITIONS = 2 ** 32;

/** The place at which a SCAN continues. The scan has ended if there is no such slot. */
export interface ScanPlace {
  readonly slot: number;
  readonly position: number;
}

/**
 * Converts between a SCAN cursor and the slot and position at which the scan continues. A reply ends at a bucket of the
 * slot's hash table, and the position with its bits reversed is that bucket's number. So a cursor is below the size of
 * all tables together, as in Redis. Its low bits have the slot.
 */
export class KeyCursors {
  readonly #slotValues: number;

  constructor(private readonly slots: number) {
    this.#slotValues = 2 ** Math.ceil(Math.log2(slots));
  }

  placeOf(cursor: number): ScanPlace {
    const cell = Math.floor(cursor / this.#slotValues);
    return { slot: cell < POSITIONS ? cursor % this.#slotValues : this.slots, position: reversedBits(cell) };
  }

  cursorOf({ slot, position }: ScanPlace): number {
    if (slot >= this.slots) return 0;
    return reversedBits(position) * this.#slotValues + slot;
  }
}

/** Returns the cursor that continues an HSCAN, SSCAN or ZSCAN at this hash code of members: its upper 24 bits. */
export function memberCursorOf(hash: number): number {
  return hash / SCAN_STEP;
}

/** The inverse of {@link memberCursorOf}. */
export function hashAt(cursor: number): number {
  return cursor * SCAN_STEP;
}
