/** Whole databases as a large run sees them: the stored keys under a locked prefix, and those that it has created. */

import type { Databases, ScannedKeys, SessionMark } from "../../keyspace/context.ts";
import { ALL_HIGH_DATABASES, keyOfName, type RowName, rowName } from "../../keyspace/rows.ts";
import type { Caller } from "../../platform/ports.ts";
import { mayRead, refusalOfAll } from "../execution/key_checks.ts";
import { WrittenKeys } from "../execution/written_keys.ts";
import type { Task } from "./protocol.ts";
import type { Scanned, StoredRows } from "./stored_rows.ts";
import { ALL_LOW_DATABASES, isHighDatabase } from "../../platform/spaces.ts";

/** The number of keys that one round trip of a scan looks at, in all slots together. */
const PAGE_KEYS = 4096;
/**
 * A large unit's SCAN takes the grants of several slots at once: at most this many for each slot that it has already
 * scanned to its end.
 */
const AHEAD_FACTOR = 16;

interface Cursor {
  readonly slot: number;
  readonly from: number;
}

interface Hooks {
  readonly caller: Caller;
  spend(fuel: number): void;
}

/** The access that a large unit's FLUSHDB or FLUSHALL needs to that unit's own uncommitted writes. */
export interface FlushedWrites {
  /** The keys of the database in this slot that the run has written, and not deleted. */
  keysIn(slot: number, db: number): string[];
  /**
   * Flushes the database in one slot by a floor, which hides its `storedKeys` stored keys. The run's writes so far go
   * before the floor.
   */
  raiseFloor(slot: number, db: number, storedKeys: number): void;
}

export class LargeDatabases implements Databases {
  readonly slots: number;
  /** For each slot, the keys that the run has created: it has written them, and they did not exist before. */
  readonly #created: WrittenKeys[] = [];
  /** The number of stored keys by database and slot, once they are counted. */
  readonly #counts: (readonly number[])[] = [];
  /** By database and slot, the net number of keys that the run has added or removed. */
  readonly #changes = new Map<number, number[]>();
  /** For each slot, the first step of a scan of the given prefix, fetched ahead of need. */
  readonly #ahead = new Map<number, { readonly prefix: RowName; readonly step: Scanned }>();
  /**
   * The number of slots that the run has scanned to their end, and the sum of the keys that the last call in each has
   * visited. From them a SCAN estimates how many further slots it will need, and takes their grants at once.
   */
  readonly #passed = { slots: 0, keys: 0 };

  constructor(
    task: Pick<Task, "config">,
    private readonly stored: StoredRows,
    private readonly writes: FlushedWrites,
    private readonly run: Hooks,
  ) {
    this.slots = task.config.msn;
  }

  created(slot: number, name: RowName): void {
    (this.#created[slot] ??= new WrittenKeys(this.run.spend)).add(name);
  }

  changeCount(slot: number, db: number, by: number): void {
    const changes = this.#changes.get(db) ?? this.#changes.set(db, []).get(db)!;
    changes[slot] = (changes[slot] ?? 0) + by;
  }

  refusalOfAll(kind: "read" | "write"): string | undefined {
    return refusalOfAll(this.run.caller, kind);
  }

  count(db: number): number {
    return this.#storedCounts(db).reduce((sum, _, slot) => sum + this.#countAt(slot, db), 0);
  }

  #countAt(slot: number, db: number): number {
    return (this.#storedCounts(db)[slot] ?? 0) + (this.#changes.get(db)?.[slot] ?? 0);
  }

  #storedCounts(db: number): readonly number[] {
    return this.#counts[db] ??= this.stored.scan(rowName(db, ""), this.#starts(), 0).map(({ keyCount }) =>
      keyCount
    );
  }

  /**
   * Returns the databases that have keys, among the one given or all. It takes the grants for all their keys together,
   * so that nobody else can write to them.
   */
  filled(which: number | "all", slot?: number): number[] {
    const hasKeys = (db: number) => (slot === undefined ? this.count(db) : this.#countAt(slot, db)) > 0;
    const named = which === "all" ? ALL_LOW_DATABASES : [which];
    const takesHigh = which === "all";
    const uncounted = named.filter((db) => this.#counts[db] === undefined);
    const starts = uncounted.map((db) => rowName(db, "")).concat(takesHigh ? [ALL_HIGH_DATABASES] : []);
    if (starts.length === 0) return named.filter(hasKeys);
    const bySlot = this.stored.census(starts);
    const withKeys = bySlot.flatMap((counts) => [...counts.keys()]).concat([...this.#changes.keys()]);
    const high = takesHigh ? new Set(withKeys.filter(isHighDatabase)) : [];
    for (const db of [...uncounted, ...high]) {
      this.#counts[db] ??= bySlot.map((counts) => counts.get(db) ?? 0);
    }
    return [...named, ...high].filter(hasKeys);
  }

  /**
   * Flushes the database, in all slots or `only` in one. The keys that the run has written itself are removed one by one, since it may have moved
   * their pages to other keys.
   */
  clear(db: number, remove: (key: string) => void, only?: number): void {
    const counts = [...this.#storedCounts(db)];
    const slots = [...counts.keys()].filter((slot) => slot === (only ?? slot));
    for (const key of slots.flatMap((slot) => this.writes.keysIn(slot, db))) remove(key);
    const changes = this.#changes.get(db) ?? [];
    for (const slot of slots) {
      if (counts[slot]! > 0) this.writes.raiseFloor(slot, db, counts[slot]!);
      this.stored.hide(slot, db);
      counts[slot] = 0;
      changes[slot] = 0;
    }
    this.#ahead.clear();
    this.#counts[db] = counts;
  }

  scan(db: number, prefix: string, slot: number, from: number, count: number): ScannedKeys {
    const start = rowName(db, prefix);
    const known = from === 0 ? this.#ahead.get(slot) : undefined;
    const step = known?.prefix === start
      ? known.step
      : this.#scanAhead(start, slot, from, Math.min(count, PAGE_KEYS));
    if (step.next === 0) {
      this.#passed.slots++;
      this.#passed.keys += step.visited;
    }
    return this.#withCreated(start, { slot, from }, step);
  }

  /**
   * Scans about `count` keys of the slot, and prefetches the first keys of the following slots. Each wait for grants
   * costs commits, so a scan over small slots takes the grants of as many at once as it is likely to need.
   */
  #scanAhead(prefix: RowName, slot: number, from: number, count: number): Scanned {
    const { slots, keys } = this.#passed;
    const likely = from > 0 ? 1 : Math.ceil(Math.min(count * slots / (keys + 1), AHEAD_FACTOR * slots));
    const width = Math.max(1, Math.min(likely, this.slots - slot));
    const cursors = Array.from({ length: width }, (_, i) => ({ slot: slot + i, from }));
    const [first, ...others] = this.stored.scan(
      prefix,
      cursors,
      Math.min(count, Math.ceil(PAGE_KEYS / width)),
    );
    this.#ahead.clear();
    for (const [i, step] of others.entries()) this.#ahead.set(slot + 1 + i, { prefix, step });
    return first!;
  }

  keys(db: number, prefix: string): string[] {
    const start = rowName(db, prefix);
    const pages: ScannedKeys[] = [];
    for (let cursors = this.#starts(); cursors.length > 0;) {
      const steps = this.stored.scan(start, cursors, Math.ceil(PAGE_KEYS / cursors.length));
      pages.push(...steps.map((step, i) => this.#withCreated(start, cursors[i]!, step)));
      cursors = cursors.map(({ slot }, i) => ({ slot, from: steps[i]!.next })).filter(({ from }) => from > 0);
    }
    return pages.flatMap(({ keys }) => keys);
  }

  sessionMarks(db: number, keys: readonly string[]): SessionMark[] {
    this.run.spend(keys.length / 8);
    return this.stored.sessionMarks(keys.map((key) => rowName(db, key)));
  }

  #starts(): Cursor[] {
    return Array.from({ length: this.slots }, (_, slot) => ({ slot, from: 0 }));
  }

  #withCreated(prefix: RowName, { slot, from }: Cursor, { rows, next, visited }: Scanned): ScannedKeys {
    const created = this.#created[slot]?.between(prefix, from, next) ?? [];
    this.run.spend(visited / 8);
    const keys = rows.map(({ name }) => keyOfName(name)).concat(created);
    return {
      keys: keys.filter((key) => mayRead(this.run.caller, key)),
      next,
      visited: visited + created.length,
    };
  }
}
