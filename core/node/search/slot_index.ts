/** One index over one replica of a slot. It follows the committed records in passes, a little behind them. */

import { typeIndexedBy } from "../../keyspace/redis/search/documents.ts";
import { type Effect, type Row, rowName, type RowType } from "../../keyspace/rows.ts";
import type { Slice } from "../../keyspace/sliced_work.ts";
import type { Steps } from "../../keyspace/steps.ts";
import {
  covers,
  type Definition,
  DOCUMENT_SHARE,
  DueKeys,
  type IndexSnapshot,
  type LeftOut,
  SearchIndex,
} from "../../keyspace/search/engine.ts";
import { MEMORY_SHARES } from "../../platform/limits.ts";
import { meetsPrefix, prefixName } from "../../txn/delegation/names.ts";
import { isWhole } from "../../txn/slot.ts";
import { dueTimeOf } from "../../keyspace/tree/timers.ts";
import type { CommittedRows } from "./committed.ts";
import { type RowSnapshot, SnapshotLost } from "./row_snapshot.ts";
import { ScanCursor, type SlotScan } from "./slot_scan.ts";
import { StaleKeys } from "./stale_keys.ts";

/** During a build, a pass waits for this many keys. So a few busy documents cannot hold up the scan. */
const BUILD_PASS_KEYS = 128;
/** About what a stale key takes in memory. */
const ENTRY_BYTES = 80;
/** A document is large once its indexing has cost 1 fuel for this many bytes of the budget. A fuel reads about 128 bytes. */
const BUDGET_BYTES_PER_FUEL = 64 << 10;
const LARGE_FUEL_MIN = 2000;
/** At a node that is low on memory, deletes do not wait for their pass once they are this share of the documents. */
const URGENT_DELETES_SHARE = 1 / 32;
/** From this share of the memory budget on, an index frees memory even if searches must then wait. */
export const NEARLY_FULL_SHARE = 0.97;
/** An index is not built anew to save memory unless it has lost this many documents, or freed this many bytes. */
const THINNED_MIN = { documents: 64, bytes: 256 << 10 };
/** Nor is one that has fewer bytes than this for each key of the replica, since a build scans them all. */
const THINNED_BYTES_PER_KEY = 8;
/** An index that has work left never reports more than this share as done. */
const UNFINISHED_SHARE_MAX = 0.99;

/**
 * How far an index is. A `current` one has all committed records. One that is `behind` needs more work. A `blocked` one
 * cannot work now, because of a large unit, a replica that is not whole, or another index's large document.
 */
export type Progress = "current" | "behind" | "blocked";

/** An index and its documents as of one LSN. */
export interface Reading {
  /** Undefined if the slot has never had a document. */
  readonly index: IndexSnapshot | undefined;
  readonly rows: RowSnapshot;
  /** Keys that had expired by the reader's time, or had a field that had. */
  readonly due: readonly string[];
}

/** A search that waits for an index to have the records that are committed now, and then reads it. */
export class Reader implements Disposable {
  reading: Reading | undefined;

  /**
   * @param nowMs the time of the search, by the slot's clock
   * @param dueMax the most expired keys that it wants to know
   */
  constructor(readonly source: SlotIndex, readonly nowMs: number, readonly dueMax: number) {
    source.waiting.add(this);
  }

  [Symbol.dispose](): void {
    this.source.waiting.delete(this);
    this.reading?.index?.[Symbol.dispose]();
    this.reading?.rows[Symbol.dispose]();
    this.reading = undefined;
  }
}

/** Keys that are indexed as they were at one LSN. Later writes do not add to a pass, so it always ends. */
interface Pass {
  /** The keys that are left, and the position among them. */
  readonly keys: StaleKeys;
  readonly unvisited: Iterator<string, undefined>;
  readonly rows: RowSnapshot;
  /** The searches that read the index at the end of the pass. There are none once a key has been put off. */
  readers: readonly Reader[];
  /** The key that is being indexed, the work that remains, and the fuel spent so far. */
  job?: { readonly key: string; steps: Steps<void>; fuel: number } | undefined;
  /** The keys that are done, and the fuel that they have taken. */
  readonly done: { keys: number; fuel: number };
  /** The paused work of taking keys out of the index that were deleted after the pass began. */
  purge?: Steps<void> | undefined;
  /** Whether a key has been put off for lack of memory. */
  lacksRoom?: boolean;
  /** Why a document could not be read. */
  error?: unknown;
}

/**
 * One search index over one replica. Each committed key that it covers is indexed as it is stored, or is stale because it
 * has changed since, or has yet to come from the scan that first fills the index.
 */
export class SlotIndex {
  readonly type: RowType;
  /** The searches that wait for the end of a pass. */
  readonly waiting = new Set<Reader>();
  /**
   * The index from before an FT.ALTER, or a thinned one that this one replaces. It is built, and serves its fields while
   * this one is not.
   */
  former: SlotIndex | undefined;
  /** The index's place in the scan. It is undefined once the index is built. */
  cursor: ScanCursor | undefined;
  /** The index itself. It is made at first use, since most slots of a multi-slot cluster have no key of a small index. */
  #index: SearchIndex | undefined;
  #due: DueKeys | undefined;
  /** The stale keys that wait for the next pass. */
  #changed = new StaleKeys();
  #pass: Pass | undefined;
  /** During a build, passes of changed keys take turns with those of the scan. */
  #isTurnOfScan = true;
  /** The paused work of freeing old versions of documents. */
  #sweep: Steps<void> | undefined;
  /** Whether searches have lost their pass because its documents did not fit, and no pass has been short since. */
  #hasOverflowed = false;
  /** The freed memory that the build itself has left, and that another would leave again. */
  #builtFreeBytes = 0;

  /**
   * @param largeJobs the node's indexes that have met a large document, in that order. Only the first works on its
   * document, so that their memory does not add up
   */
  constructor(
    readonly definition: Definition,
    readonly rows: CommittedRows,
    private readonly scan: SlotScan,
    private readonly largeJobs: Set<SlotIndex>,
    private readonly isApproximate: boolean,
  ) {
    this.type = typeIndexedBy(definition);
    this.reset();
  }

  get index(): SearchIndex {
    return this.#index ??= new SearchIndex(
      this.definition,
      DOCUMENT_SHARE * this.rows.engine.memory.bytesMax,
      this.isApproximate,
    );
  }

  get isEmpty(): boolean {
    return this.#index === undefined;
  }

  get bytes(): number {
    return (this.#index?.bytes ?? 0) + (this.#due?.bytes ?? 0) + ENTRY_BYTES * this.backlog;
  }

  /** The part of `bytes` that deletes have freed. */
  get freeBytes(): number {
    return this.#index?.freeBytes ?? 0;
  }

  /** The part of `bytes` that is in use. */
  get liveBytes(): number {
    return this.bytes - this.freeBytes;
  }

  /** The number of deleted keys and old versions whose memory has not been freed yet. */
  get unfreedKeys(): number {
    return this.#changed.removals + (this.#pass?.keys.removals ?? 0) + (this.#index?.oldVersions ?? 0);
  }

  /**
   * The number of documents for which eviction must make room before they are indexed. Their size is only a guess, so
   * there are none until that has proved necessary.
   */
  get expectedKeys(): number {
    return this.#hasOverflowed ? this.#changed.additions + (this.#pass?.keys.additions ?? 0) : 0;
  }

  /** The mean memory that a document takes in the index. */
  get documentBytes(): number {
    const index = this.#index;
    if (index === undefined) return 0;
    return (index.bytes - index.freeBytes) / Math.max(1, index.statistics().documents + index.oldVersions);
  }

  /** Whether the index has reached the largest size of one slot's index, whatever the memory budget. */
  get isFull(): boolean {
    return this.#index?.tables.arena.isFull ?? false;
  }

  /**
   * Whether a new build would about halve the index's memory, and is worth its work. Deletes free blocks for later
   * documents, but shrink no table.
   */
  get isThinned(): boolean {
    const { bytes, rows: { engine, slot } } = this;
    if (this.#index === undefined || bytes < THINNED_BYTES_PER_KEY * engine.slot(slot).rowsIn(0)) {
      return false;
    }
    const { size, end } = this.#index.tables.keys;
    if (this.#index.hasShrunk && end - size > THINNED_MIN.documents) return true;
    return this.freeBytes - this.#builtFreeBytes > Math.max(THINNED_MIN.bytes, bytes / 2);
  }

  /** Whether this index is built only to replace a thinned one, which answers all queries meanwhile. */
  get isRenewing(): boolean {
    return this.former?.definition === this.definition;
  }

  get leftOut(): LeftOut | undefined {
    return this.isRenewing ? this.former!.leftOut : this.#index?.leftOut;
  }

  get hasGarbage(): boolean {
    return this.#sweep !== undefined || this.#index?.hasGarbage === true;
  }

  get isBuilding(): boolean {
    return this.cursor !== undefined;
  }

  /** An estimate of the share of the build that is done, or undefined if the index is built. */
  get builtShare(): number | undefined {
    return this.isBuilding && !this.isRenewing ? this.indexedShare : undefined;
  }

  /** An estimate of the share of its documents that an index with work left has. It is below 1. */
  get indexedShare(): number {
    const done = 1 + (this.#index?.statistics().documents ?? 0);
    return Math.min(UNFINISHED_SHARE_MAX, (this.cursor?.share ?? 1) * done / (done + this.backlog));
  }

  /** The number of keys that wait to be indexed. */
  get backlog(): number {
    return this.#changed.size + (this.#pass?.keys.size ?? 0) + (this.cursor?.found.length ?? 0);
  }

  /** An estimate of the fuel that the backlog needs, from what the current pass has taken so far. */
  get backlogFuel(): number {
    if (this.#pass === undefined) return 0;
    const { done, job } = this.#pass;
    return (job?.fuel ?? 0) + this.backlog * done.fuel / Math.max(1, done.keys);
  }

  /** Whether a document is half indexed, and will not be stale once that is done. */
  get isFinishingDocument(): boolean {
    const key = this.#pass?.job?.key;
    return key !== undefined && !this.#changed.has(key);
  }

  staleKeys(): string[] {
    return [...this.#changed.keys(), ...this.#pass?.keys.keys() ?? []];
  }

  /** Whether the committed rows of its keys are those of whole commands. */
  get isReadable(): boolean {
    const { engine, slot } = this.rows;
    return isWhole(engine, slot, 0) && !this.isLocked;
  }

  /** Whether a large unit has locked keys of the index. */
  get isLocked(): boolean {
    return this.rows.heldByLargeUnits.some((name) =>
      this.definition.prefixes.some((prefix) => meetsPrefix(name, prefixName(rowName(0, prefix))))
    );
  }

  /** At most `count` indexed keys that have expired by this time of the slot's clock, or have an expired field. */
  dueAt(nowMs: number, count: number): string[] {
    return this.#due?.at(nowMs, count) ?? [];
  }

  /**
   * Notes an effect on a covered key that is about to be applied. Returns whether it concerns the index.
   *
   * @param effects all effects of the same record
   */
  changing(effect: Effect, effects: readonly Effect[]): boolean {
    const { key, row } = effect;
    const isStale = this.#changed.has(key) || this.#pass?.keys.has(key) === true;
    if (row?.type !== this.type) {
      if (!isStale && !this.#index?.has(key) && !this.#index?.hasLeftOut(key)) {
        // A document that the filter excludes has an expiry time too. If that outlived its key, searches would wait for it forever.
        this.#noteExpiry(key, undefined);
        return false;
      }
    } else if (!isStale && this.rows.changesOnlyTtl(effect, effects)) {
      this.#noteExpiry(key, row);
      return true;
    }
    this.#markStale(key, row?.type === this.type);
    return true;
  }

  /** Enters a key for the next pass. Call it again when the index has gained or lost that key. */
  #markStale(key: string, isStored: boolean): void {
    const isIndexed = this.#index?.has(key) === true;
    this.#pass?.keys.discount(key);
    if (isStored === isIndexed) this.#changed.set(key, "keeps");
    else this.#changed.set(key, isStored ? "adds" : "removes");
  }

  /** Forgets everything, and begins with a new scan. */
  reset(): void {
    this.close();
    this.cursor = new ScanCursor(this.type);
    this.scan.cursors.add(this.cursor);
  }

  /** Gives up all memory. Searches that have their snapshots go on. */
  close(): void {
    if (this.cursor !== undefined) this.scan.cursors.delete(this.cursor);
    this.largeJobs.delete(this);
    this.#pass?.rows[Symbol.dispose]();
    this.cursor = undefined;
    this.#index = undefined;
    this.#due = undefined;
    this.#changed = new StaleKeys();
    this.#pass = undefined;
    this.#sweep = undefined;
    this.#hasOverflowed = false;
  }

  /**
   * Works until the slice is over. Throws at the end of a pass if a document cannot be read; its key then stays stale.
   *
   * @param mayGrow if it is false, only deleted keys are handled, and the result is `full` if that is not enough
   */
  advance(slice: Slice, mayGrow = true): Progress | "full" {
    if (!this.isReadable) {
      this.largeJobs.delete(this);
      return "blocked";
    }
    if (this.waitsForLargeJob) return "blocked";
    for (;;) {
      const pass = this.#pass;
      if (pass?.keys.size === 0) {
        this.#endPass(pass);
        if (pass.error !== undefined) throw pass.error;
        if (pass.lacksRoom && !this.hasGarbage) return "full";
        continue;
      }
      if (pass === undefined && this.cursor?.share === 1 && this.cursor.found.length === 0) {
        this.cursor = undefined;
        this.#builtFreeBytes = this.freeBytes;
      }
      const isIdle = !this.isBuilding && this.backlog === 0 && this.waiting.size === 0;
      if (isIdle && !this.hasGarbage) return "current";
      if (slice.isOver()) return this.#pause();
      this.rows.meter.spend(1);
      if (pass !== undefined) this.#stepPass(pass, mayGrow);
      else if (this.hasGarbage && (isIdle || !mayGrow)) this.#stepSweep();
      else if (this.cursor !== undefined && mayGrow) this.#stepBuild(this.cursor);
      else if (this.isBuilding && this.#changed.size === 0) return "full";
      else this.#takeChanged();
    }
  }

  /** Whether its large document must wait for that of another index. */
  get waitsForLargeJob(): boolean {
    return this.largeJobs.has(this) && this.largeJobs.values().next().value !== this;
  }

  /** Ends a slice. A large document that must wait for another gives up what it has read, and begins again later. */
  #pause(): Progress {
    const pass = this.#pass;
    const largeFuel = Math.max(LARGE_FUEL_MIN, this.rows.engine.memory.bytesMax / BUDGET_BYTES_PER_FUEL);
    if (pass?.job === undefined || pass.job.fuel < largeFuel) return "behind";
    this.largeJobs.add(this);
    if (!this.waitsForLargeJob) return "behind";
    pass.job.steps = this.#refresh(pass.job.key, pass.rows);
    return "blocked";
  }

  #stepSweep(): void {
    this.#sweep ??= this.index.sweep(this.rows.meter);
    if (this.#sweep.next().done) this.#sweep = undefined;
  }

  #stepBuild(cursor: ScanCursor): void {
    if (!this.#isTurnOfScan && this.#changed.size >= BUILD_PASS_KEYS) {
      this.#isTurnOfScan = true;
      return this.#takeChanged();
    }
    if (cursor.share < 1 && cursor.found.length < BUILD_PASS_KEYS) return this.scan.step(cursor);
    const keys = new StaleKeys();
    for (const key of cursor.found.splice(0)) keys.set(key, "adds");
    this.#isTurnOfScan = false;
    this.#beginPass(keys, []);
  }

  #takeChanged(): void {
    if (this.#changed.size < BUILD_PASS_KEYS) this.#hasOverflowed = false;
    this.#beginPass(this.#changed, this.isBuilding ? [] : [...this.waiting]);
    this.#changed = new StaleKeys();
  }

  #beginPass(keys: StaleKeys, readers: readonly Reader[]): void {
    // Without readers, a key that changes again before its turn is left to the next pass, and needs no copy.
    const wants = (key: string) =>
      pass.readers.length > 0 ? covers(this.definition, key) : key === pass.job?.key;
    const rows = this.rows.snapshot(wants);
    const pass: Pass = { keys, unvisited: keys.keys(), readers, rows, done: { keys: 0, fuel: 0 } };
    this.#pass = pass;
  }

  #stepPass(pass: Pass, mayGrow: boolean): void {
    if (pass.job === undefined && this.#hasUrgentDeletes(pass)) pass.purge ??= this.#purge(pass);
    if (pass.purge !== undefined) {
      if (pass.purge.next().done) pass.purge = undefined;
      return;
    }
    if (pass.job === undefined) {
      const key = pass.unvisited.next().value!;
      if (pass.readers.length === 0 && this.#changed.has(key)) return this.#putOff(pass, key);
      if (!mayGrow && this.rows.has(key, this.type)) {
        pass.lacksRoom = true;
        return this.#putOff(pass, key);
      }
      pass.job = { key, steps: this.#refresh(key, pass.rows), fuel: 0 };
    }
    const { key, steps } = pass.job;
    try {
      const fuelBefore = this.rows.meter.spent();
      const { done } = steps.next();
      pass.job.fuel += this.rows.meter.spent() - fuelBefore;
      if (!done) return;
      pass.done.keys++;
      pass.done.fuel += pass.job.fuel;
      pass.keys.delete(key);
    } catch (error) {
      if (!(error instanceof SnapshotLost)) pass.error = error;
      this.#putOff(pass, key);
    }
    pass.job = undefined;
    this.largeJobs.delete(this);
  }

  /** Whether eviction makes room for a long pass, which would outgrow the budget if the deletes waited for its end. */
  #hasUrgentDeletes({ keys, readers }: Pass): boolean {
    const { removals } = this.#changed;
    if (removals === 0 || keys.removals > 0 || keys.size < BUILD_PASS_KEYS) return false;
    const urgentShare = readers.length > 0 ? NEARLY_FULL_SHARE : MEMORY_SHARES.low;
    return this.rows.engine.memory.share >= urgentShare &&
      removals >= URGENT_DELETES_SHARE * this.index.statistics().documents;
  }

  /** Takes the deleted keys out of the index. They stay stale, and the readers wait for the next pass. */
  *#purge(pass: Pass): Steps<void> {
    this.#hasOverflowed ||= pass.readers.length > 0;
    pass.readers = [];
    for (const key of this.#changed.removedKeys()) {
      yield* this.index.delete(this.rows.meter, key);
      this.#markStale(key, this.rows.has(key, this.type));
      yield;
    }
  }

  /** Leaves a key to the next pass, and with it the readers. */
  #putOff(pass: Pass, key: string): void {
    if (!this.#changed.has(key)) this.#changed.set(key, pass.keys.get(key)!);
    pass.keys.delete(key);
    pass.readers = [];
  }

  #endPass(pass: Pass): void {
    using rows = pass.rows;
    this.#pass = undefined;
    for (const reader of pass.readers) {
      if (!this.waiting.delete(reader)) continue;
      const due = this.dueAt(reader.nowMs, reader.dueMax);
      reader.reading = { index: this.#index?.snapshot(), rows: rows.share(), due };
    }
  }

  *#refresh(key: string, rows: RowSnapshot): Steps<void> {
    const row = rows.row(key, this.type);
    const { meter } = this.rows;
    if (row !== undefined) yield* this.index.put(meter, key, rows.open(row));
    else if (this.#index !== undefined) yield* this.#index.delete(meter, key);
    if (this.#changed.has(key)) this.#markStale(key, this.rows.has(key, this.type));
    // The time is noted for a document that has failed too: it may be accepted once its bad field has expired.
    this.#noteExpiry(key, row);
  }

  #noteExpiry(key: string, row: Row | undefined): void {
    const dueMs = row === undefined ? Infinity : dueTimeOf(row);
    if (dueMs < Infinity) this.#due ??= new DueKeys();
    this.#due?.set(key, dueMs);
    if (this.#due?.size === 0) this.#due = undefined;
  }
}
