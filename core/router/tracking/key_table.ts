/** Which connections have read which keys. As in Redis, the databases share one namespace. */

import { trackedBytes } from "../../keyspace/redis/footprint.ts";
import type { TrackingOptions } from "../backend.ts";
import type { BudgetedTable, TrackingBudget } from "./budget.ts";
import type { Coverage } from "./coverage.ts";

/** What each connection adds to a key. */
const ITEM_BYTES = 48;

/** A connection in the table. */
export interface Reader {
  readonly options: TrackingOptions;
  /** Exactly those that list it. */
  readonly entries: Set<Entry>;
}

/** The key's owner reports its first change after `position`, unless the slot is lost. */
export interface Entry {
  readonly key: string;
  readonly slot: number;
  db: number;
  position: number;
  /** Never empty. */
  readers: Reader[];
}

/** A connection may close while it is told something, so the table always changes first. */
export class KeyTable implements BudgetedTable {
  items = 0;
  bytes = 0;
  /** Oldest first. */
  readonly #entries = new Map<string, Entry>();
  readonly #countsBySlot: number[] = [];

  constructor(private readonly coverage: Pick<Coverage, "report">, private readonly budget: TrackingBudget) {}

  get keys(): number {
    return this.#entries.size;
  }

  has(key: string): boolean {
    return this.#entries.has(key);
  }

  hasKeysIn(slot: number): boolean {
    return (this.#countsBySlot[slot] ?? 0) > 0;
  }

  readersIn(slots: ReadonlySet<number>): Set<Reader> {
    const found = new Set<Reader>();
    for (const { slot, readers } of this.#entries.values()) {
      if (slots.has(slot)) { for (const reader of readers) found.add(reader); }
    }
    return found;
  }

  add(reader: Reader, slot: number, db: number, key: string, position: number): void {
    let entry = this.#entries.get(key);
    if (entry === undefined) {
      this.#entries.set(key, entry = { key, slot, db, position: Infinity, readers: [] });
      this.#count(entry, 1);
    }
    // The reply of an older state may come later, from another node.
    if (db !== entry.db || position < entry.position) {
      [entry.db, entry.position] = [db, position];
      this.coverage.report(slot, key, db, position);
    }
    if (reader.entries.has(entry)) return;
    reader.entries.add(entry);
    this.#setReaders(entry, entry.readers.concat(reader));
  }

  /** Tells all readers of the key but one, and forgets it. */
  invalidate(key: string, silent?: Reader): void {
    const entry = this.#entries.get(key);
    if (entry === undefined) return;
    const { readers } = entry;
    for (const reader of readers) reader.entries.delete(entry);
    this.#setReaders(entry, []);
    for (const reader of readers) if (reader !== silent) reader.options.invalidated([key]);
  }

  evict(count: number): void {
    for (const key of this.#entries.keys().take(count)) this.invalidate(key);
  }

  /** Forgets what these have read, without telling them. */
  remove(readers: ReadonlySet<Reader>): void {
    for (const { entries } of readers) {
      for (const entry of entries) {
        const kept = entry.readers.filter((reader) => !readers.has(reader));
        if (kept.length < entry.readers.length) this.#setReaders(entry, kept);
      }
      entries.clear();
    }
  }

  #setReaders(entry: Entry, readers: Reader[]): void {
    const change = readers.length - entry.readers.length;
    entry.readers = readers;
    this.items += change;
    this.bytes += change * ITEM_BYTES;
    if (readers.length > 0) return;
    this.#entries.delete(entry.key);
    this.#count(entry, -1);
    // Also after the owner's invalidation: that may have crossed a newer report of the key.
    this.coverage.report(entry.slot, entry.key);
  }

  #count({ slot, key }: Entry, change: number): void {
    this.#countsBySlot[slot] = (this.#countsBySlot[slot] ?? 0) + change;
    this.bytes += change * trackedBytes(key);
    if (this.keys === 0) this.budget.tables.delete(this);
    else this.budget.tables.add(this);
  }
}
