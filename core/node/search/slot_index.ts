/** One index over one replica of a slot. It follows the committed records, a little behind them. */

import { typeIndexedBy } from "../../keyspace/redis/search/documents.ts";
import { type Effect, rowName, type RowType } from "../../keyspace/rows.ts";
import type { Steps } from "../../keyspace/steps.ts";
import { assert } from "../../platform/assert.ts";
import {
  covers,
  type Definition,
  type Document,
  DueKeys,
  SearchIndex,
} from "../../keyspace/search/engine.ts";
import { LargeMap } from "../../platform/large_map.ts";
import type { Slice } from "../../platform/polling.ts";
import { meetsPrefix, prefixName } from "../../txn/delegation/names.ts";
import { isWhole } from "../../txn/slot.ts";
import { type CommittedRows, dueTimeOf } from "./committed.ts";

/** The scan that first fills a search index from a slot's keys lists this many rows at a time. */
const SCANNED_ROWS = 512;
/**
 * When a write changes a document while searches are running, its old version is copied for them. This is the most fuel
 * that one such copy may cost.
 */
const KEPT_FUEL_MAX = 2000;
/**
 * The most fuel that one index spends in all on copying the old versions of documents that change while searches are
 * running. That is some 50 MB.
 */
const ALL_KEPT_FUEL_MAX = 100_000;
/** About what a stale key takes in memory. */
const ENTRY_BYTES = 80;

/**
 * How far an index is. A `current` one has all committed records. One that is `behind` needs more work. A `blocked` one
 * cannot work now, because of a query in flight, a large unit, or a replica that is not whole.
 */
export type Progress = "current" | "behind" | "blocked";

/**
 * A consistent view of a search index and its documents at one point in time. The searches that are running share it,
 * so later writes do not affect their results.
 */
export class Moment {
  readers = 0;
  /** Whether this state of the index and its documents can no longer be read, so that its queries must begin again. */
  isLost = false;
  /** The old versions of the documents that have changed since the running searches began, by key. */
  readonly kept = new Map<string, Document>();
  keptFuel = 0;
}

/**
 * One search index over one replica. Each committed key that it covers is either indexed as it is stored, or listed as
 * stale because it has changed since, or has yet to be reached by the scan that first fills the index.
 */
export class SlotIndex {
  /** The index itself. It is made at first use, since most slots of a sharded cluster have no key of a small index. */
  #index: SearchIndex | undefined;
  #due: DueKeys | undefined;
  #stale = new LargeMap<string, null>();
  /** The position at which the scan that first fills the index continues, or undefined when that has ended. */
  #scanFrom: number | undefined = 0;
  /** The changed key whose indexing has paused halfway, if any, and the work that remains. */
  #job: { readonly key: string; readonly steps: Steps<void> } | undefined;
  /**
   * The consistent view of the index and its documents that the running searches read, if there are any. The index does
   * not change meanwhile.
   */
  #moment: Moment | undefined;
  /** The stale keys that {@link shrink} has yet to look at in its current pass. */
  #unvisited: Iterator<string, undefined> | undefined;
  readonly #type: RowType;

  constructor(readonly definition: Definition, readonly rows: CommittedRows) {
    this.#type = typeIndexedBy(definition);
  }

  get index(): SearchIndex {
    return this.#index ??= new SearchIndex(this.definition);
  }

  get isEmpty(): boolean {
    return this.#index === undefined;
  }

  get bytes(): number {
    return (this.#index?.bytes ?? 0) + (this.#due?.bytes ?? 0) + ENTRY_BYTES * this.#stale.size;
  }

  /** The part of `bytes` that deletes have freed. */
  get freeBytes(): number {
    return this.#index?.freeBytes ?? 0;
  }

  /** Whether the index has reached the largest size of one slot's index, whatever the memory budget. */
  get isFull(): boolean {
    return this.#index?.tables.arena.isFull ?? false;
  }

  /** Whether the scan that first fills the index from the slot's keys is still under way. */
  get isScanning(): boolean {
    return this.#scanFrom !== undefined;
  }

  get stale(): Pick<LargeMap<string, null>, "size" | "keys"> {
    return this.#stale;
  }

  /**
   * Whether every key that the index should cover is either indexed or listed as stale, and a query may read the index
   * in this turn.
   */
  get isComplete(): boolean {
    const isChanging = this.#job !== undefined || this.#index?.isChanging === true;
    return this.#scanFrom === undefined && !isChanging && this.#isReadable();
  }

  /** At most `count` indexed keys that have expired by this time of the slot's clock, or have an expired field. */
  dueAt(nowMs: number, count: number): string[] {
    return this.#due?.at(nowMs, count) ?? [];
  }

  /** Notes an effect on database 0 that is about to be applied. Returns whether it concerns the index. */
  changing({ key, row }: Effect): boolean {
    if (!covers(this.definition, key)) return false;
    if (this.#job?.key === key) this.#job = undefined;
    if (this.#stale.has(key)) return true;
    const isIndexed = this.#index?.has(key) === true;
    // A failed document has an expiry time too. If that outlived its key, searches would wait for its expiry forever.
    if (!isIndexed) this.#due?.set(key, Infinity);
    if (row?.type !== this.#type && !isIndexed) return false;
    if (isIndexed && this.#moment !== undefined) this.#keep(this.#moment, key);
    this.#stale.set(key, null);
    return true;
  }

  /** Forgets everything, and begins with a new scan. */
  reset(): void {
    // A snapshot calls this for each of its rows.
    if (this.#scanFrom === 0 && this.isEmpty && this.#stale.size === 0) return;
    this.loseMoment();
    this.#index = undefined;
    this.#job = undefined;
    this.#due = undefined;
    this.#unvisited = undefined;
    this.#stale = new LargeMap();
    this.#scanFrom = 0;
  }

  /** Gives up the consistent view of the documents that the running searches read, so that they must begin again. */
  loseMoment(): void {
    if (this.#moment !== undefined) this.#moment.isLost = true;
    this.#moment = undefined;
  }

  /** Restarts the queries in flight and the paused work, because a large unit is locking or releasing keys. */
  grantsChanging(): void {
    this.loseMoment();
    this.#job = undefined;
  }

  /** Works until the slice is over. Throws if a document cannot be read; its key then stays stale. */
  advance(slice: Slice): Progress {
    if (!this.#isReadable()) return "blocked";
    // One iterator serves the whole call, since a new one would pass all deleted entries again.
    let keys = this.#stale.keys();
    while (this.#stale.size > 0 || this.#scanFrom !== undefined) {
      if (this.#moment !== undefined) return "blocked";
      if (slice.isOver()) return "behind";
      if (this.#stale.size === 0) {
        this.#scan(this.#scanFrom!);
        keys = this.#stale.keys();
      } else this.#step(this.#job ?? this.#newJob(keys.next().value!));
    }
    return "current";
  }

  /**
   * Works like {@link advance}, but only takes deleted keys out of the index, which frees memory. Says `full` if the index
   * would have to grow to become current.
   */
  shrink(slice: Slice): Progress | "full" {
    const { meter } = this.rows;
    if (!this.#isReadable()) return "blocked";
    while (this.#stale.size > 0) {
      if (this.#moment !== undefined) return "blocked";
      if (slice.isOver()) return "behind";
      if (this.#job !== undefined) {
        this.#step(this.#job);
        continue;
      }
      const { value: key } = (this.#unvisited ??= this.#stale.keys()).next();
      if (key === undefined) {
        this.#unvisited = undefined;
        return "full";
      }
      meter.spend(1);
      if (!this.rows.has(key, this.#type)) this.#job = this.#newJob(key);
    }
    this.#unvisited = undefined;
    return this.isScanning ? "full" : "current";
  }

  #isReadable(): boolean {
    const { engine, slot } = this.rows;
    return isWhole(engine, slot, 0) && !this.isLocked;
  }

  /** Whether a large unit has locked keys of the index. */
  get isLocked(): boolean {
    return this.rows.heldByLargeUnits.some((name) =>
      this.definition.prefixes.some((prefix) => meetsPrefix(name, prefixName(rowName(0, prefix))))
    );
  }

  #scan(from: number): void {
    const { engine, slot, meter } = this.rows;
    const { rows, next } = engine.scans.scanRows(slot, 0, from, SCANNED_ROWS);
    meter.spend(1 + (engine.slot(slot).hasFloors ? SCANNED_ROWS : rows.length));
    for (const { key, type } of rows) {
      if (type === this.#type && covers(this.definition, key)) this.#stale.set(key, null);
    }
    this.#scanFrom = next === 0 ? undefined : next;
  }

  #newJob(key: string) {
    return { key, steps: this.#refresh(key) };
  }

  #step(job: { readonly key: string; readonly steps: Steps<void> }): void {
    this.#job = undefined;
    this.rows.meter.spend(1);
    if (job.steps.next().done) this.#stale.delete(job.key);
    else this.#job = job;
  }

  *#refresh(key: string): Steps<void> {
    const row = this.rows.row(key, this.#type);
    const { meter } = this.rows;
    if (row === undefined) {
      if (this.#index !== undefined) yield* this.#index.delete(meter, key);
    } else yield* this.index.put(meter, key, yield* this.rows.document(row, this.definition));
    // The time is noted for a document that has failed too: it may be accepted once its bad field has expired.
    const dueMs = row === undefined ? Infinity : dueTimeOf(row);
    if (dueMs < Infinity) this.#due ??= new DueKeys();
    this.#due?.set(key, dueMs);
  }

  /**
   * Registers a search, and returns the consistent view of the documents that it reads. The index must be up to date.
   * The caller must call {@link leave} when it is done.
   */
  enter(): Moment {
    assert(this.#stale.size === 0 && this.isComplete, "a query begins at an index that is current");
    const moment = this.#moment ??= new Moment();
    moment.readers++;
    return moment;
  }

  leave(moment: Moment): void {
    if (--moment.readers === 0 && this.#moment === moment) this.#moment = undefined;
  }

  /** Reads the key's document as it was when the query began, which `moment` stands for. */
  *load(moment: Moment, key: string): Steps<Document | undefined> {
    const row = moment.kept.has(key) ? undefined : this.rows.row(key, this.#type);
    const steps = row && this.rows.document(row);
    while (steps !== undefined && !moment.kept.has(key)) {
      const step = steps.next();
      if (step.done) return step.value;
      yield;
    }
    return moment.kept.get(key);
  }

  #keep(moment: Moment, key: string): void {
    const { meter } = this.rows;
    const before = meter.spent();
    try {
      const steps = this.load(moment, key);
      while (meter.spent() - before < KEPT_FUEL_MAX && moment.keptFuel < ALL_KEPT_FUEL_MAX) {
        const step = steps.next();
        if (!step.done) continue;
        if (step.value !== undefined) moment.kept.set(key, step.value);
        moment.keptFuel += meter.spent() - before;
        return;
      }
    } catch {
      // The record must be applied all the same. A query that needs the document finds the fault again.
    }
    this.loseMoment();
  }
}
