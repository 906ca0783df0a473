/** The search indexes of a node: one for each definition and replica, kept up to date in the background. */

import { databaseOfFloor } from "../../keyspace/floors.ts";
import { type Catalog, type CatalogEntry, decodeCatalog } from "../../keyspace/redis/search/catalog.ts";
import { typeIndexedBy } from "../../keyspace/redis/search/documents.ts";
import type { Identified, IndexPort, IndexView } from "../../keyspace/redis/search/port.ts";
import { INDEXES_KEY } from "../../keyspace/redis/search/row.ts";
import { type Effect, Space } from "../../keyspace/rows.ts";
import { readBinary } from "../../platform/bytes.ts";
import { KvError, messageOf, OUT_OF_MEMORY } from "../../platform/errors.ts";
import { MEMORY_SHARES, SINGLE_SLOT } from "../../platform/limits.ts";
import { inMicrotask } from "../../platform/microtask.ts";
import { type Slice, SliceQueue } from "../../platform/polling.ts";
import type { Cancel, World } from "../../platform/ports.ts";
import { size } from "../../platform/quantities.ts";
import type { SlotClocks } from "../../replication/slot_clocks.ts";
import { slotOfKey } from "../../ring/keys.ts";
import { covers, type Definition, estimateBytes } from "../../keyspace/search/engine.ts";
import type { Engine } from "../../storage/engine.ts";
import { effectsOf } from "../../storage/log/effects.ts";
import type { LogRecord } from "../../storage/log/record.ts";
import { isLargeHolder } from "../../txn/delegation/holder_numbers.ts";
import { isWhole } from "../../txn/slot.ts";
import { CommittedRows, Meter } from "./committed.ts";
import { type Progress, SlotIndex } from "./slot_index.ts";

/** Indexing and searching let the event loop turn after this much work. */
const SLICE_FUEL = 3000;
/** Changes gather for this long, so that a key which is written several times is indexed once. */
const GATHER_MS = 20;
/**
 * The delay before a search index is tried again that cannot be updated now. After an error, the delay is `FAILED_MS`.
 */
export const BLOCKED_MS = 5;
const FAILED_MS = 1000;
/**
 * The fuel that a search within a unit first spends on updating the index. The unit then reads the keys that are still
 * not indexed itself, or waits if there are more than `UNIT_STALE_MAX`.
 */
const UNIT_FUEL = 3000;
const UNIT_STALE_MAX = 256;
/** A search within a unit also waits while this many expired keys of the index have yet to be deleted. */
const UNIT_DUE_MAX = 10_000;
/** An index is built anew at a full node if deletes have freed this share of the budget in it, over all slots. */
const REBUILT_FREE_SHARE = 0.1;
/** The size of a new index is estimated from about this many rows. */
const SAMPLED_ROWS = 2048;

interface Parts extends Pick<World, "clock" | "log" | "memoryGuard"> {
  readonly engine: Engine;
  readonly clocks: Pick<SlotClocks, "now">;
}

/** One search index at this node: its definition, and its data for each slot. */
export interface NodeIndex {
  readonly entry: CatalogEntry;
  readonly slots: readonly SlotIndex[];
}

/**
 * All search indexes of a node, and the background work that updates them. Without an index it looks at no record: the
 * storage only tells it when the catalog's row changes.
 */
export class Indexes implements IndexPort {
  readonly meter = new Meter();
  /** The queue in which the background work and all searches of the node wait for their next slices. */
  readonly slices: SliceQueue;
  /** The slot that stores the catalog: the row with the definitions of all search indexes. */
  readonly catalogSlot: number;
  readonly #rows: readonly CommittedRows[];
  /** The index of each definition, by `CatalogEntry.id`. */
  #indexes = new Map<string, NodeIndex>();
  /** The LSN as of which this node knows the index definitions, in the log of the slot that stores them. */
  #catalogLsn = 0;
  /** Whether this node's replica of the catalog's row may have changed since it was last read. */
  #isCatalogStale = true;
  /** The indexes that may have work to do. */
  readonly #busy = new Set<SlotIndex>();
  /** The bytes of each index that have been charged to the memory budget. */
  readonly #counted = new Map<SlotIndex, Pick<SlotIndex, "bytes" | "freeBytes">>();
  #cancel: Cancel | undefined;
  #isStopped = false;

  constructor(private readonly parts: Parts) {
    const { engine } = parts;
    const { msn } = engine.options.settings;
    this.slices = new SliceQueue(parts);
    this.catalogSlot = slotOfKey(engine.options.settings, INDEXES_KEY);
    this.#rows = Array.from({ length: msn }, (_, slot) => new CommittedRows(engine, slot, this.meter));
    engine.observers.systemRow = (key) => key === INDEXES_KEY && this.#catalogChanged();
    engine.observers.replacing = (slot) => this.#replacing(slot);
    if (engine.slot(this.catalogSlot).keysIn(Space.System).includes(INDEXES_KEY)) this.#schedule(0);
  }

  get all(): readonly NodeIndex[] {
    return [...this.#indexes.values()];
  }

  /** The index with this ID, or undefined if the catalog has no such definition as far as this node knows. */
  find(id: string): NodeIndex | undefined {
    this.#readCatalog();
    return this.#indexes.get(id);
  }

  /**
   * Returns the text of the catalog, the row with all index definitions, from this node's replica. Throws KvError if
   * that cannot be read.
   */
  storedCatalog(): string {
    const row = this.parts.engine.readRow(this.catalogSlot, Space.System, INDEXES_KEY);
    return row === undefined ? "" : readBinary(row.value);
  }

  /**
   * Adopts the index definitions that were fetched from their slot's owner as of `lsn`. If this node's replica has
   * newer ones by now, those count.
   */
  adoptFetched(catalog: Catalog, lsn: number): void {
    this.#adopt(catalog, lsn);
    this.#isCatalogStale = true;
    this.#readCatalog();
  }

  /**
   * Switches to `catalog`, the definitions of all search indexes as of `lsn`. It keeps the indexes that are still
   * defined, drops the others, and begins to build the new ones.
   */
  #adopt(catalog: Catalog, lsn: number): void {
    const before = this.#indexes;
    this.#catalogLsn = lsn;
    this.#indexes = new Map(catalog.map((entry) => [entry.id, before.get(entry.id) ?? this.#begin(entry)]));
    for (const [id, { slots }] of before) {
      if (!this.#indexes.has(id)) slots.forEach((index) => this.#end(index));
    }
    const { observers } = this.parts.engine;
    // Grants have changed unseen while there was no index.
    if (observers.applying === undefined) this.#rows.forEach((rows) => rows.forgetGrants());
    observers.applying = catalog.length === 0 ? undefined : (slot, record) => this.#applying(slot, record);
  }

  #begin(entry: CatalogEntry): NodeIndex {
    const slots = this.#rows.map((rows) => new SlotIndex(entry.definition, rows));
    for (const index of slots) this.#wake(index);
    return { entry, slots };
  }

  #end(index: SlotIndex): void {
    index.reset();
    this.#count(index);
    this.#counted.delete(index);
    this.#busy.delete(index);
  }

  #catalogChanged(): void {
    this.#isCatalogStale = true;
    // The record has yet to be applied. The timer serves a replica that cannot be read even then.
    inMicrotask(() => this.#isStopped || this.#readCatalog());
    this.#schedule(GATHER_MS);
  }

  /**
   * Reloads the definitions of the search indexes from this node's replica of their slot, if they may have changed. A
   * replica that lags, or that the node does not have, must not undo newer definitions that were fetched from that
   * slot's owner.
   */
  #readCatalog(): void {
    const { engine, log } = this.parts;
    if (!this.#isCatalogStale || !isWhole(engine, this.catalogSlot, 0)) return;
    this.#isCatalogStale = false;
    const { committedLsn } = engine.slot(this.catalogSlot);
    if (committedLsn < this.#catalogLsn && this.#rows.length !== SINGLE_SLOT) return;
    try {
      this.#adopt(decodeCatalog(this.storedCatalog()), committedLsn);
    } catch (error) {
      log("error", "the definitions of the search indexes cannot be read", { error: messageOf(error) });
    }
  }

  #applying(slot: number, record: LogRecord): void {
    for (const effect of effectsOf(record)) {
      if (effect.space === 0 || effect.space === Space.Floors || effect.space === Space.Grants) {
        for (const { slots } of this.#indexes.values()) this.#changing(slots[slot]!, effect);
      }
    }
  }

  #changing(index: SlotIndex, effect: Effect): void {
    const { space, key, row } = effect;
    if (space === 0) {
      if (index.changing(effect)) this.#wake(index);
    } else if (space === Space.Grants) {
      if (!isLargeHolder(Number(key), this.#rows.length)) return;
      index.rows.forgetGrants();
      index.grantsChanging();
    } else if (row !== undefined && databaseOfFloor(key) === 0) {
      index.reset();
      this.#wake(index);
    }
  }

  /** Resets the slot's indexes, because its rows are about to change without a record. */
  #replacing(slot: number): void {
    if (slot === this.catalogSlot) this.#isCatalogStale = true;
    this.#rows[slot]!.forgetGrants();
    for (const { slots } of this.#indexes.values()) {
      slots[slot]!.reset();
      this.#busy.add(slots[slot]!);
    }
    if (this.#indexes.size > 0) this.#schedule(GATHER_MS);
  }

  #wake(index: SlotIndex): void {
    this.#busy.add(index);
    this.#schedule(GATHER_MS);
  }

  #schedule(delayMs: number): void {
    if (this.#isStopped || this.#cancel !== undefined) return;
    const work = () => void this.slices.next().then(() => this.#isStopped || this.#work());
    if (delayMs > 0) this.#cancel = this.parts.clock.after(delayMs, work);
    else {
      this.#cancel = () => {};
      work();
    }
  }

  /** Begins a slice of indexing or searching. */
  beginSlice(fuel = SLICE_FUEL): Slice {
    return this.slices.begin(this.meter, fuel);
  }

  /** Updates the search indexes that are behind their slots' keys, in rotation, for one slice. */
  #work(): void {
    this.#readCatalog();
    this.#cancel = undefined;
    const slice = this.beginSlice();
    let delayMs = this.#isCatalogStale ? FAILED_MS : Infinity;
    for (const index of [...this.#busy]) {
      if (slice.isOver()) return this.#schedule(0);
      const progress = this.#tryAdvance(index, slice);
      this.#busy.delete(index);
      if (progress === "current") continue;
      this.#busy.add(index);
      delayMs = Math.min(delayMs, { behind: 0, blocked: GATHER_MS, failed: FAILED_MS }[progress]);
    }
    if (delayMs < Infinity) this.#schedule(delayMs);
  }

  /**
   * Updates the search index until the slice is over, and only logs a failure. A search meets the same failure, and
   * reports it to its client.
   */
  #tryAdvance(index: SlotIndex, slice: Slice): Progress | "failed" {
    try {
      return this.advance(index, slice);
    } catch (error) {
      this.parts.log("debug", "a search index cannot be updated", { error: messageOf(error) });
      return "failed";
    }
  }

  /**
   * Works on the index until the slice is over, and charges its memory to the budget. Throws KvError `disk-full` if it
   * would have to outgrow that budget, or the largest size of an index.
   */
  advance(index: SlotIndex, slice: Slice): Progress {
    const { memory } = this.parts.engine;
    if (this.#isWorthRebuilding(index)) {
      index.reset();
      this.#count(index);
      this.#wake(index);
    }
    // Writes are refused by now, but those that are not indexed yet could add any amount.
    const mayGrow = memory.share < MEMORY_SHARES.overfull && !index.isFull;
    try {
      const progress = mayGrow ? index.advance(slice) : index.shrink(slice);
      if (progress !== "full") return progress;
    } finally {
      this.#count(index);
    }
    const problem = index.isFull
      ? "has reached the largest size for one shard; index fewer fields or keys, or use more shards"
      : `does not fit into a node's memory budget; ${WAY_OUT}`;
    const message = `${OUT_OF_MEMORY}: the index ${index.definition.name} ${problem}`;
    throw new KvError("disk-full", message, { reason: "out-of-memory" });
  }

  /** Whether room is short, and deletes have freed much of the index's memory. Only building it anew gives that back. */
  #isWorthRebuilding(index: SlotIndex): boolean {
    if (index.isFull) return index.index.hasShrunk;
    const { share, bytesMax } = this.parts.engine.memory;
    if (share < MEMORY_SHARES.full) return false;
    const isMuchFree = index.freeBytes > REBUILT_FREE_SHARE * bytesMax / this.#rows.length;
    return isMuchFree && index.index.hasShrunk;
  }

  #count(index: SlotIndex): void {
    const { memory } = this.parts.engine;
    const { bytes, freeBytes } = index;
    const before = this.#counted.get(index);
    memory.searchBytes += bytes - (before?.bytes ?? 0);
    memory.searchFreeBytes += freeBytes - (before?.freeBytes ?? 0);
    this.#counted.set(index, { bytes, freeBytes });
  }

  view({ id }: Identified): IndexView | Promise<void> | undefined {
    const { clock, clocks } = this.parts;
    const index = this.find(id)?.slots[0];
    if (index === undefined) return undefined;
    this.#tryAdvance(index, this.beginSlice(UNIT_FUEL));
    if (!index.isComplete || index.stale.size > UNIT_STALE_MAX) return clock.sleep(BLOCKED_MS);
    // The unit reads the clock a little later.
    const due = index.dueAt(clocks.now(0) + GATHER_MS, UNIT_DUE_MAX);
    if (due.length === UNIT_DUE_MAX) return clock.sleep(BLOCKED_MS);
    return { index: index.index, stale: new Set([...index.stale.keys(), ...due]) };
  }

  shortageFor(definition: Definition): string | undefined {
    const { engine } = this.parts;
    const { usedBytes, bytesMax } = engine.memory;
    if (bytesMax === Infinity) return undefined;
    let documents = 0;
    let documentBytes = 0;
    for (const { slot } of this.#rows.filter(({ slot }) => isWhole(engine, slot, 0))) {
      const { rows } = engine.scans.scanRows(slot, 0, 0, Math.ceil(SAMPLED_ROWS / this.#rows.length));
      const covered = rows.filter(({ key, type }) =>
        type === typeIndexedBy(definition) && covers(definition, key)
      );
      if (covered.length === 0) continue;
      const weight = engine.rowCount(slot, 0) / rows.length;
      // The pages of large documents are not in the sample, so each key counts with the slot's mean size.
      const meanBytes = engine.slot(slot).bytes / engine.slot(slot).keys;
      documents += weight * covered.length;
      documentBytes += weight * covered.length * meanBytes;
    }
    const bytes = documents === 0 ? 0 : estimateBytes(definition, Math.ceil(documents), documentBytes);
    if (bytes === 0 || usedBytes + bytes < MEMORY_SHARES.full * bytesMax) return undefined;
    return `the index needs about ${size(bytes)}, and ${size(usedBytes)} of ${
      size(bytesMax)
    } are in use; ${WAY_OUT}`;
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancel?.();
  }
}

const WAY_OUT = "index fewer fields or keys, or add memory (memoryBytesMax)";
