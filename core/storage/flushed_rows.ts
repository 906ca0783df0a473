/** Finds the rows that a flush has hidden from all other reads, so that their owner can delete them. */

import type { RowType } from "../keyspace/rows.ts";
import type { Entries, Entry } from "./entries/entries.ts";
import { SCAN_END } from "./entries/key_index.ts";
import type { SlotState } from "./entries/slot_state.ts";
import { typeIn } from "./log/tags.ts";

/** Access to the rows that the committed floors hide. Its methods throw KvError if the replica cannot be read. */
export class FlushedRows {
  constructor(private readonly entries: Entries, private readonly intact: (slot: number) => SlotState) {}

  /** Returns the type of the key's flushed row, or undefined if it has none. */
  typeOf(slot: number, db: number, key: string): RowType | undefined {
    const state = this.intact(slot);
    const row = this.entries.rowOf(state, db, key);
    return state.isFlushed(row) ? typeIn(this.entries.places.tag(row)) : undefined;
  }

  /** Reads the key's flushed row, which must exist. Throws a `LostValue` if it is corrupt. */
  read(slot: number, db: number, key: string): Entry {
    return this.entries.read(this.intact(slot), db, key, "alone")!;
  }

  /** The flushed keys among about `count` from a scan position on, and the position to continue at; 0 at the end. */
  scan(slot: number, db: number, from: number, count: number): { keys: string[]; next: number } {
    const state = this.intact(slot);
    const { rows, next } = state.indexFor(db).scan(from, count);
    const keys = rows.filter((row) => state.isFlushed(row)).map((row) => this.entries.places.key(row));
    return { keys, next: next % SCAN_END };
  }
}
