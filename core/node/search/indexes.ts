/** The search indexes of a node: one for each definition and replica, kept up to date in the background. */

import { databaseOfFloor } from "../../keyspace/floors.ts";
import { type Catalog, type CatalogEntry, decodeCatalog } from "../../keyspace/redis/search/catalog.ts";
import { typeIndexedBy } from "../../keyspace/redis/search/documents.ts";
import type { Identified, IndexPort, IndexView } from "../../keyspace/redis/search/port.ts";
import { INDEXES_KEY } from "../../keyspace/redis/search/row.ts";
import { type Effect, Space } from "../../keyspace/rows.ts";
import { beginSlice, type Slice } from "../../keyspace/sliced_work.ts";
import { readBinary } from "../../platform/bytes.ts";
import { KvError, messageOf, OUT_OF_MEMORY } from "../../platform/errors.ts";
import { MEMORY_SHARES, SINGLE_SLOT } from "../../platform/limits.ts";
import { inMicrotask } from "../../platform/microtask.ts";
import type { Cancel, World } from "../../platform/ports.ts";
import { size } from "../../platform/quantities.ts";
import type { SlotClocks } from "../../replication/slot_clocks.ts";
import { slotOfKey } from "../../ring/keys.ts";
import {
  addsFieldsTo,
  canRunOn,
  covers,
  type Definition,
  estimateBytes,
  type Plan,
} from "../../keyspace/search/engine.ts";
import type { Engine } from "../../storage/engine.ts";
import { effectsOf } from "../../storage/log/effects.ts";
import type { LogRecord } from "../../storage/log/record.ts";
import { isLargeHolder } from "../../txn/delegation/holder_numbers.ts";
import { isWhole } from "../../txn/slot.ts";
import { CommittedRows, Meter } from "./committed.ts";
import { KeptCursors } from "./cursors.ts";
import { admittedShare, type SampledKey } from "./filter_sample.ts";
import { LeftOutLog } from "./left_out.ts";
import { PrefixTable } from "./prefix_table.ts";
import { CopyBudget } from "./row_snapshot.ts";
import { NEARLY_FULL_SHARE, type Progress, SlotIndex } from "./slot_index.ts";
import { SlotScan } from "./slot_scan.ts";
import { Trouble } from "../../platform/troubles.ts";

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
/** A build that has taken less fuel than this is short, and even FT.INFO waits for it. So a small index is never seen half built. */
const SHORT_BUILD_FUEL = 12_000;
/** FT.INFO waits for stale keys that need no more fuel than this. So its counts are exact after ordinary writes. */
export const INFO_FUEL = 100_000;
/** The rows that are copied for running searches take at most this share of the memory budget, and this many bytes. */
const COPIES_SHARE = 1 / 8;
const COPIES_BYTES_MAX = 512 << 20;

interface Parts extends Pick<World, "clock" | "log" | "memoryGuard" | "random"> {
  readonly engine: Engine;
  readonly clocks: Pick<SlotClocks, "now">;
  /** The setting `searchApproximate`. */
  readonly isApproximate: boolean;
  /** Called when an index has come to use more memory. */
  readonly grown?: () => void;
}

/** One search index at this node: its definition, and its data for each slot. */
export interface NodeIndex {
  readonly entry: CatalogEntry;
  /** The item of a slot is replaced when its index is built anew beside the former one. */
  readonly slots: SlotIndex[];
}

/** An index that cannot serve searches at one replica. */
export interface IndexBuild {
  readonly name: string;
  readonly slot: number;
  readonly state: "building" | "failed";
  /** The share of the build that is done, from 0 to 1. */
  readonly share: number;
  /** Why it has failed. */
  readonly problem?: string | undefined;
}

/**
 * All search indexes of a node, and the background work that updates them. Without an index it looks at no record: the
 * storage only tells it when the catalog's row changes.
 */
export class Indexes implements IndexPort {
  readonly meter = new Meter();
  readonly cursors: KeptCursors;
  /** The slot that stores the catalog: the row with the definitions of all search indexes. */
  readonly catalogSlot: number;
  /** The fuel that all builds have spent. It rises as long as one makes progress. */
  buildWork = 0;
  /** The same for each definition. */
  readonly #buildFuel = new WeakMap<Definition, number>();
  readonly #rows: readonly CommittedRows[];
  readonly #scans: readonly SlotScan[];
  readonly #largeJobs = new Set<SlotIndex>();
  readonly #leftOutLog: LeftOutLog;
  #prefixes = new PrefixTable<NodeIndex>();
  /** The definitions that cannot be read, by `CatalogEntry.id`. */
  #invalid = new Map<string, IndexBuild>();
  /** The indexes whose last update has failed, with the reason. They are tried again after `FAILED_MS`. */
  readonly #failed = new Map<SlotIndex, string>();
  #cancelRetry: Cancel | undefined;
  /** The slots whose indexes have not changed since they were reset. A snapshot would reset them for each of its rows. */
  readonly #resetSlots = new Set<number>();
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
  readonly #unreadable: Trouble;
  #isStopped = false;

  constructor(private readonly parts: Parts) {
    this.#unreadable = new Trouble(parts, "index-definitions");
    const { engine } = parts;
    const { msn } = engine.options.settings;
    this.catalogSlot = slotOfKey(engine.options.settings, INDEXES_KEY);
    this.cursors = new KeptCursors({
      ...parts,
      memory: engine.memory,
      definitionOf: (name) => this.#named(name)?.entry.definition,
    });
    this.#leftOutLog = new LeftOutLog(parts, (name) => this.#named(name)?.slots ?? []);
    const copies = new CopyBudget(Math.min(COPIES_BYTES_MAX, COPIES_SHARE * engine.memory.bytesMax));
    this.#rows = Array.from(
      { length: msn },
      (_, slot) => new CommittedRows(engine, slot, this.meter, copies),
    );
    this.#scans = this.#rows.map((rows) =>
      new SlotScan(rows, (key) => this.#prefixes.find(key).map(({ slots }) => slots[rows.slot]!.cursor))
    );
    engine.observers.systemRow = (key) => key === INDEXES_KEY && this.#catalogChanged();
    engine.observers.replacing = (slot) => this.#replacing(slot);
    if (engine.slot(this.catalogSlot).keysIn(Space.System).includes(INDEXES_KEY)) this.#schedule(0);
  }

  get all(): readonly NodeIndex[] {
    return [...this.#indexes.values()];
  }

  #named(name: string): NodeIndex | undefined {
    return this.all.find(({ entry }) => entry.name === name);
  }

  /** Whether eviction must make room for documents that are not indexed yet. */
  get expectsKeys(): boolean {
    return this.#busy.values().some(({ expectedKeys }) => expectedKeys > 0);
  }

  /** Lists what cannot serve searches. An altered index whose old fields are served is not listed. */
  builds(): IndexBuild[] {
    this.#readCatalog();
    const builds = [...this.#invalid.values()];
    for (const index of new Set([...this.#busy, ...this.#failed.keys()])) {
      const problem = this.#failed.get(index);
      if (problem === undefined && (!index.isBuilding || index.former !== undefined)) continue;
      const state = problem === undefined ? "building" : "failed";
      builds.push({
        name: index.definition.name,
        slot: index.rows.slot,
        state,
        share: index.builtShare ?? 1,
        problem,
      });
    }
    return builds;
  }

  /** Whether the index is being built, and will not be done in a moment. */
  #isInLongBuild(index: SlotIndex): boolean {
    if (!index.isBuilding) return false;
    return this.#failed.has(index) || !index.isReadable ||
      (this.#buildFuel.get(index.definition) ?? 0) > SHORT_BUILD_FUEL;
  }

  /** Whether the index is in a long build, or cannot index its stale keys with this much fuel. */
  isFarBehind(index: SlotIndex, fuel: number): boolean {
    if (index.isBuilding) return this.#isInLongBuild(index);
    return index.backlog > 0 && (this.#failed.has(index) || index.backlogFuel > fuel);
  }

  /** Returns the index that answers a query, or FT.INFO if there is no plan: this one, or its former one. */
  sourceFor(index: SlotIndex, plan: Plan | undefined): SlotIndex {
    const { former } = index;
    if (former === undefined) return index;
    if (index.isRenewing) return former;
    if (!this.#isInLongBuild(index)) return index;
    return plan === undefined || canRunOn(plan, former.definition) ? former : index;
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
    const ids = new Set(catalog.map(({ id }) => id));
    const dropped = this.all.filter(({ entry }) => !ids.has(entry.id));
    const before = this.#indexes;
    this.#unreadable.resolve();
    this.#catalogLsn = lsn;
    this.#indexes = new Map();
    this.#prefixes = new PrefixTable();
    this.#invalid = new Map(this.#invalid.entries().filter(([id]) => ids.has(id)));
    for (const entry of catalog) {
      const index = before.get(entry.id) ?? this.#begin(entry);
      if (index === undefined) continue;
      this.#indexes.set(entry.id, index);
      for (const prefix of index.entry.definition.prefixes) this.#prefixes.add(prefix, index);
    }
    for (const index of dropped) this.#retire(index);
    this.cursors.keepOnly(new Set(catalog.map(({ name }) => name)));
    if (catalog.length === 0) this.#rows.forEach((rows) => rows.invalidateSnapshots());
    const { observers } = this.parts.engine;
    // Grants have changed unseen while there was no index.
    if (observers.applying === undefined) this.#rows.forEach((rows) => rows.forgetGrants());
    observers.applying = catalog.length === 0 ? undefined : (slot, record) => this.#applying(slot, record);
  }

  /** Begins to build an index. Returns undefined if its definition cannot be read. */
  #begin(entry: CatalogEntry): NodeIndex | undefined {
    const { id, name, problem } = entry;
    if (this.#invalid.has(id)) return undefined;
    if (problem !== undefined) {
      const cause = `its definition cannot be read (${problem})`;
      this.#invalid.set(id, { name, slot: this.catalogSlot, state: "failed", share: 0, problem: cause });
      this.parts.log("error", "the definition of a search index cannot be read; drop it", { name, problem });
      return undefined;
    }
    if (entry.definition.temporarySeconds !== undefined) {
      this.parts.log("warn", "TEMPORARY has no effect: kv keeps an idle search index and its documents", {
        name,
      });
    }
    return { entry, slots: this.#rows.map((rows) => this.#beginSlot(entry.definition, rows)) };
  }

  #beginSlot(definition: Definition, rows: CommittedRows): SlotIndex {
    const { isApproximate } = this.parts;
    const index = new SlotIndex(definition, rows, this.#scans[rows.slot]!, this.#largeJobs, isApproximate);
    this.#wake(index);
    return index;
  }

  /** Ends an index that has left the catalog. If it has only gained fields, it serves until its successor is built. */
  #retire({ entry, slots }: NodeIndex): void {
    const successor = this.all.find((each) =>
      each.entry.name === entry.name && addsFieldsTo(each.entry.definition, entry.definition)
    );
    for (const index of slots) {
      const next = successor?.slots[index.rows.slot];
      if (next !== undefined) {
        next.former = index.isBuilding ? index.former : index;
        index.former = undefined;
      }
      if (next?.former !== index) this.#end(index);
    }
  }

  #end(index: SlotIndex): void {
    this.#endFormer(index);
    index.close();
    this.#count(index);
    this.#counted.delete(index);
    this.#busy.delete(index);
    this.#failed.delete(index);
  }

  #endFormer(index: SlotIndex): void {
    if (index.former !== undefined) this.#end(index.former);
    index.former = undefined;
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
    const { engine } = this.parts;
    if (!this.#isCatalogStale || !isWhole(engine, this.catalogSlot, 0)) return;
    this.#isCatalogStale = false;
    const { committedLsn } = engine.slot(this.catalogSlot);
    if (committedLsn < this.#catalogLsn && this.#rows.length !== SINGLE_SLOT) return;
    try {
      this.#adopt(decodeCatalog(this.storedCatalog()), committedLsn);
    } catch (error) {
      this.#unreadable.report(error);
    }
  }

  #applying(slot: number, record: LogRecord): void {
    const rows = this.#rows[slot]!;
    const effects = effectsOf(record);
    if (rows.snapshots.size > 0) rows.snapshots.forEach((snapshot) => snapshot.preserve(effects));
    let changesGrants = false;
    for (const effect of effects) {
      const { space, key, row } = effect;
      if (space === 0) {
        for (const { slots } of this.#prefixes.find(key)) this.#changing(slots[slot]!, effect, effects);
      } else if (space === Space.Grants) changesGrants ||= isLargeHolder(Number(key), this.#rows.length);
      else if (space === Space.Floors && row !== undefined && databaseOfFloor(key) === 0) {
        this.#resetSlot(slot);
      }
    }
    if (changesGrants) rows.forgetGrants();
  }

  #changing(index: SlotIndex, effect: Effect, effects: readonly Effect[]): void {
    this.#resetSlots.delete(index.rows.slot);
    if (index.changing(effect, effects)) this.#wake(index);
    if (index.former !== undefined) this.#changing(index.former, effect, effects);
  }

  /** Resets the slot's indexes, because its rows are about to change without a record. */
  #replacing(slot: number): void {
    if (slot === this.catalogSlot) this.#isCatalogStale = true;
    this.#rows[slot]!.forgetGrants();
    this.#resetSlot(slot);
  }

  #resetSlot(slot: number): void {
    this.#rows[slot]!.invalidateSnapshots();
    if (this.#resetSlots.has(slot)) return;
    this.#resetSlots.add(slot);
    for (const { slots } of this.#indexes.values()) this.#reset(slots[slot]!);
  }

  #reset(index: SlotIndex): void {
    this.#endFormer(index);
    index.reset();
    this.#count(index);
    this.#failed.delete(index);
    this.#wake(index);
  }

  /** Frees, in the background, the old versions that a search has held until now. */
  sweep(index: SlotIndex): void {
    if (index.hasGarbage) this.#wake(index);
  }

  #wake(index: SlotIndex): void {
    if (this.#failed.has(index)) return;
    this.#busy.add(index);
    this.#schedule(GATHER_MS);
  }

  #schedule(delayMs: number): void {
    if (this.#isStopped || this.#cancel !== undefined) return;
    const work = () => void this.parts.clock.nextSlice().then(() => this.#isStopped || this.#work());
    if (delayMs > 0) this.#cancel = this.parts.clock.after(delayMs, work);
    else {
      this.#cancel = () => {};
      work();
    }
  }

  /** Begins a slice of indexing or searching. */
  beginSlice(fuel = SLICE_FUEL): Slice {
    return beginSlice(this.parts.clock, this.meter, fuel);
  }

  /** Updates the search indexes that are behind their slots' keys, in rotation, for one slice. */
  #work(): void {
    this.#readCatalog();
    this.#cancel = undefined;
    const slice = this.beginSlice();
    let delayMs = this.#isCatalogStale ? FAILED_MS : Infinity;
    // An index that is still busy moves to the end of the set, and waits for the next call.
    for (const index of this.#busy.values().take(this.#busy.size)) {
      if (slice.isOver()) return this.#schedule(0);
      const progress = this.#tryAdvance(index, slice);
      this.#busy.delete(index);
      if (progress === "current" && index.isThinned) this.#renew(index);
      if (progress === "current" || progress === "failed") continue;
      this.#busy.add(index);
      delayMs = Math.min(delayMs, progress === "behind" ? 0 : GATHER_MS);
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
      this.#failed.set(index, messageOf(error));
      this.#cancelRetry ??= this.parts.clock.after(FAILED_MS, () => this.#retry());
      return "failed";
    }
  }

  #retry(): void {
    this.#cancelRetry = undefined;
    for (const index of this.#failed.keys()) this.#busy.add(index);
    this.#schedule(0);
  }

  /**
   * Works on the index until the slice is over, and charges its memory to the budget. Throws KvError `disk-full` if it
   * would have to outgrow that budget, or the largest size of an index.
   */
  advance(index: SlotIndex, slice: Slice): Progress {
    const { memory } = this.parts.engine;
    this.#resetSlots.delete(index.rows.slot);
    if (index.former?.isBuilding) this.#endFormer(index);
    this.#shedFormer(index);
    if (this.#isWorthRebuilding(index)) this.#reset(index);
    const { isBuilding, definition, leftOut } = index;
    const fuelBefore = this.meter.spent();
    // Writes are refused by now, but those that are not indexed yet could add any amount.
    const mayGrow = memory.share < MEMORY_SHARES.overfull && !index.isFull;
    try {
      const progress = index.advance(slice, mayGrow);
      if (isBuilding && mayGrow) {
        const fuel = this.meter.spent() - fuelBefore;
        this.buildWork += fuel;
        this.#buildFuel.set(definition, (this.#buildFuel.get(definition) ?? 0) + fuel);
      }
      const hasRecovered = progress === "current" || (progress === "behind" && mayGrow);
      if (hasRecovered && this.#failed.delete(index)) this.#wake(index);
      if (progress !== "full") return progress;
    } finally {
      if ((index.leftOut?.documents ?? 0) > (leftOut?.documents ?? 0)) {
        this.#leftOutLog.grown(definition.name);
      }
      if (!index.isBuilding) this.#endFormer(index);
      this.#count(index);
      this.#shedFormer(index);
    }
    const problem = index.isFull
      ? "has reached the largest size for one shard; index fewer fields or keys, or use more shards"
      : `does not fit into a node's memory budget; ${WAY_OUT}`;
    const message = `${OUT_OF_MEMORY}: the index ${index.definition.name} ${problem}`;
    throw new KvError("disk-full", message, { reason: "out-of-memory" });
  }

  /**
   * Builds a thinned index anew, if there is memory for both copies. As after FT.ALTER, the former one serves searches
   * meanwhile.
   */
  #renew(index: SlotIndex): void {
    const { usedBytes, bytesMax } = this.parts.engine.memory;
    const slots = this.#named(index.definition.name)?.slots;
    const { slot } = index.rows;
    if (slots?.[slot] !== index || usedBytes + index.liveBytes >= NEARLY_FULL_SHARE * bytesMax) return;
    slots[slot] = this.#beginSlot(index.definition, index.rows);
    slots[slot].former = index;
  }

  /** Drops the former index if the two copies are about to make the node refuse writes. */
  #shedFormer(index: SlotIndex): void {
    if (this.parts.engine.memory.share >= NEARLY_FULL_SHARE) this.#endFormer(index);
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
    const { liveBytes } = memory;
    memory.searchBytes += bytes - (before?.bytes ?? 0);
    memory.searchFreeBytes += freeBytes - (before?.freeBytes ?? 0);
    this.#counted.set(index, { bytes, freeBytes });
    if (memory.liveBytes > liveBytes) this.parts.grown?.();
  }

  view({ id }: Identified, plan: Plan | undefined): IndexView | Promise<void> | undefined {
    const { clock, clocks } = this.parts;
    const target = this.find(id)?.slots[0];
    if (target === undefined) return undefined;
    const index = this.sourceFor(target, plan);
    this.#tryAdvance(index, this.beginSlice(UNIT_FUEL));
    if (plan === undefined && this.isFarBehind(index, INFO_FUEL)) {
      return { index: index.index, stale: new Set(), indexedShare: target.indexedShare };
    }
    if (index.isBuilding || !index.isReadable || index.backlog > UNIT_STALE_MAX) {
      return clock.sleep(BLOCKED_MS);
    }
    // That document may be too large for the unit to index it itself.
    if (index.isFinishingDocument) return clock.sleep(BLOCKED_MS);
    // The unit reads the clock a little later.
    const due = index.dueAt(clocks.now(0) + GATHER_MS, UNIT_DUE_MAX);
    if (due.length === UNIT_DUE_MAX) return clock.sleep(BLOCKED_MS);
    return {
      index: index.index,
      stale: new Set([...index.staleKeys(), ...due]),
      indexedShare: target.builtShare,
    };
  }

  shortageFor(definition: Definition): string | undefined {
    const { engine } = this.parts;
    const { usedBytes, bytesMax } = engine.memory;
    if (bytesMax === Infinity) return undefined;
    let documents = 0;
    let documentBytes = 0;
    const sample: SampledKey[] = [];
    for (const { slot } of this.#rows.filter(({ slot }) => isWhole(engine, slot, 0))) {
      const { rows } = engine.scans.scanRows(slot, 0, 0, Math.ceil(SAMPLED_ROWS / this.#rows.length));
      const covered = rows.filter(({ key, type }) =>
        type === typeIndexedBy(definition) && covers(definition, key)
      );
      if (covered.length === 0) continue;
      for (const { key } of covered) sample.push({ rows: this.#rows[slot]!, key });
      const weight = engine.rowCount(slot, 0) / rows.length;
      // The pages of large documents are not in the sample, so each key counts with the slot's mean size.
      const meanBytes = engine.slot(slot).bytes / engine.slot(slot).keys;
      documents += weight * covered.length;
      documentBytes += weight * covered.length * meanBytes;
    }
    const share = admittedShare(definition, sample);
    documents *= share;
    documentBytes *= share;
    const bytes = documents === 0
      ? 0
      : estimateBytes(definition, Math.ceil(documents), documentBytes, this.parts.isApproximate);
    if (bytes === 0 || usedBytes + bytes < MEMORY_SHARES.full * bytesMax) return undefined;
    return `the index needs about ${size(bytes)}, and ${size(usedBytes)} of ${
      size(bytesMax)
    } are in use; ${WAY_OUT}`;
  }

  stop(): void {
    this.#isStopped = true;
    this.cursors.keepOnly(new Set());
    this.#cancel?.();
    this.#cancelRetry?.();
    this.#leftOutLog.stop();
    this.#unreadable.clear();
  }
}

const WAY_OUT = "index fewer fields or keys, or add memory (memoryBytesMax)";
