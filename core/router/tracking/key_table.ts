/** Which connections have read which keys. As in Redis, the databases share one namespace. */

import { trackedBytes } from "../../keyspace/redis/footprint.ts";
import type { Clock } from "../../platform/ports.ts";
import type { TrackingOptions } from "../backend.ts";
import type { BudgetedTable, TrackingBudget } from "./budget.ts";
import type { Coverage } from "./coverage.ts";

/** What each connection adds to a key. */
const ITEM_BYTES = 48;
/** So many keys of dropped caches are removed in one turn. All at once would cost a node in this process its leases. */
const SWEEP_KEYS = 2000;

/** A connection in the table. */
export interface Reader {
  readonly options: TrackingOptions;
}

/** What a connection has read since it last dropped its cache. */
interface Cache {
  /** Undefined once it is dropped. */
  reader: Reader | undefined;
  /** Exactly those that list it. */
  readonly entries: Set<Entry>;
  /** No count is 0. */
  readonly countsBySlot: Map<number, number>;
}

/** Unless all its caches are dropped, the key's owner reports its first change after `position`. */
interface Entry {
  readonly key: string;
  readonly slot: number;
  db: number;
  position: number;
  /** Never empty. */
  caches: Cache[];
}

/** A connection may close while it is told something, so the table always changes first. */
export class KeyTable implements BudgetedTable {
  items = 0;
  bytes = 0;
  /** Oldest first. */
  readonly #entries = new Map<string, Entry>();
  readonly #countsBySlot = new Map<number, number>();
  readonly #caches = new Map<Reader, Cache>();
  readonly #dropped = new Set<Cache>();
  #isSweepDue = false;

  constructor(
    private readonly coverage: Pick<Coverage, "report">,
    private readonly budget: TrackingBudget,
    private readonly clock: Clock,
  ) {}

  get keys(): number {
    return this.#entries.size;
  }

  has(key: string): boolean {
    return this.#entries.has(key);
  }

  hasKeysIn(slot: number): boolean {
    return this.#countsBySlot.has(slot);
  }

  readersIn(slots: ReadonlySet<number>): Set<Reader> {
    const concerned = this.#caches.entries().filter(([, { countsBySlot }]) =>
      !slots.isDisjointFrom(countsBySlot)
    );
    return new Set(concerned.map(([reader]) => reader));
  }

  add(reader: Reader, slot: number, db: number, key: string, position: number): void {
    let entry = this.#entries.get(key);
    let cache = this.#caches.get(reader);
    if (cache === undefined) {
      this.#caches.set(reader, cache = { reader, entries: new Set(), countsBySlot: new Map() });
    }
    if (entry === undefined) {
      this.#entries.set(key, entry = { key, slot, db, position, caches: [] });
      this.#countKey(entry, 1);
    }
    const isReported = entry.caches.some(({ reader }) => reader !== undefined);
    // The reply of an older state may come later, from another node.
    if (!isReported || db !== entry.db || position < entry.position) {
      entry.db = db;
      entry.position = position;
      this.coverage.report(slot, key, db, position);
    }
    if (cache.entries.has(entry)) return;
    cache.entries.add(entry);
    entry.caches = entry.caches.concat(cache);
    this.#countItem(entry, cache, 1);
  }

  /** Tells all readers of the key but one, and forgets it. */
  invalidate(key: string, silent?: Reader): void {
    const entry = this.#entries.get(key);
    if (entry === undefined) return;
    const { caches } = entry;
    this.#unlink(entry, () => true);
    for (const { reader } of caches) if (reader !== silent) reader?.options.invalidated([key]);
  }

  evict(count: number): void {
    if (this.#dropped.size > 0) return this.#sweep();
    for (const key of this.#entries.keys().take(count)) this.invalidate(key);
  }

  /** Forgets what these have read, without telling them. */
  drop(readers: Iterable<Reader>): void {
    for (const reader of readers) {
      const cache = this.#caches.get(reader);
      if (cache === undefined) continue;
      cache.reader = undefined;
      this.#caches.delete(reader);
      this.#dropped.add(cache);
    }
    this.#sweepInTurns();
  }

  #sweepInTurns(): void {
    if (this.#isSweepDue || this.#dropped.size === 0) return;
    this.#isSweepDue = true;
    this.#sweep();
    this.clock.after(0, () => {
      this.#isSweepDue = false;
      this.#sweepInTurns();
    });
  }

  #sweep(): void {
    const untilItems = this.items - SWEEP_KEYS;
    for (const cache of this.#dropped) {
      for (const entry of cache.entries) {
        if (this.items <= untilItems) return;
        this.#unlink(entry, ({ reader }) => reader === undefined);
      }
      this.#dropped.delete(cache);
    }
  }

  #unlink(entry: Entry, leaves: (cache: Cache) => boolean): void {
    for (const cache of entry.caches.filter(leaves)) {
      cache.entries.delete(entry);
      this.#countItem(entry, cache, -1);
    }
    entry.caches = entry.caches.filter((cache) => !leaves(cache));
    if (entry.caches.length > 0) return;
    this.#entries.delete(entry.key);
    this.#countKey(entry, -1);
    // Also after the owner's invalidation: that may have crossed a newer report of the key.
    this.coverage.report(entry.slot, entry.key);
  }

  #countItem({ slot }: Entry, { countsBySlot }: Cache, change: number): void {
    addTo(countsBySlot, slot, change);
    this.items += change;
    this.bytes += change * ITEM_BYTES;
  }

  #countKey({ slot, key }: Entry, change: number): void {
    addTo(this.#countsBySlot, slot, change);
    this.bytes += change * trackedBytes(key);
    if (this.keys === 0) this.budget.tables.delete(this);
    else this.budget.tables.add(this);
  }
}

function addTo(counts: Map<number, number>, slot: number, change: number): void {
  const count = (counts.get(slot) ?? 0) + change;
  if (count === 0) counts.delete(slot);
  else counts.set(slot, count);
}
