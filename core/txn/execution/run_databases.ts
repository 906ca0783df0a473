/** Whole databases as an ordinary run sees them: the index of a single slot, its uncommitted records, and the overlay. */

import { meetsPrefix, prefixName } from "../delegation/names.ts";
import { Refusal, type ScannedKeys, type SessionMark } from "../../keyspace/context.ts";
import type { Plan } from "../../keyspace/search/engine.ts";
import type { Identified, IndexedDatabases, IndexPort } from "../../keyspace/redis/search/port.ts";
import { ALL_HIGH_DATABASES, type RowName, rowName, Space } from "../../keyspace/rows.ts";
import { assert } from "../../platform/assert.ts";
import { bytesFromBinary, readBinary } from "../../platform/bytes.ts";
import { KEYS_PER_SIZE_CHECK, SINGLE_SLOT } from "../../platform/limits.ts";
import { ALL_LOW_DATABASES, isDatabase, isHighDatabase } from "../../platform/spaces.ts";
import { rangeOf } from "../../ring/keys.ts";
import type { RowInfo } from "../../storage/entries/key_index.ts";
import type { Grantor } from "../delegation/grantor.ts";
import { isScanned, mayRead, refusalOfAll } from "./key_checks.ts";
import type { Overlay } from "./overlay.ts";
import { WrittenKeys } from "./written_keys.ts";
import type { SlotParts } from "../slot.ts";
import { isLargeFlush } from "./thresholds.ts";
import type { Caller } from "../../platform/ports.ts";
import { distinct, TextMap } from "../../platform/text_map.ts";

/** The most stored keys that one call returns. */
export const KEYS_MAX = 10_000;
/** The most keys that a database may have before KEYS with a prefix starts to build the sorted index. */
export const UNSORTED_MAX = 256;
/** The most rows that KEYS compares with its prefix one by one, while the sorted index is not built yet. */
const WALKED_MAX = 200_000;
const WALKED_ROWS_PER_FUEL = 16;

interface Hooks {
  readonly caller: Caller;
  spend(fuel: number): void;
  /**
   * Whether the index alone shows that a key has not expired. Only a direct read has this, since it sees nothing but
   * committed rows, and needs no claims on them.
   */
  readonly isLive?: (row: RowInfo) => boolean;
}

/**
 * Serves one unit's commands on whole databases, such as KEYS and DBSIZE. No key can appear or vanish unnoticed during
 * a scan: the run takes one turn, or is dropped when a key with a prefix in {@link scanned} changes. A unit for which
 * that cannot be ensured becomes large, and locks what it scans.
 */
export class RunDatabases implements IndexedDatabases {
  readonly slots: number;
  /** The key prefixes that the unit has scanned, each with its database. */
  readonly scanned = new Set<RowName>();
  readonly #written: WrittenKeys;
  /**
   * The number of the run's written rows that have been entered so far into `#written`, the index by which scans find
   * them.
   */
  #notedRows = 0;

  constructor(
    private readonly parts: SlotParts,
    private readonly grantor: Grantor,
    private readonly run: Hooks,
    private readonly rows: { readonly overlay: Overlay; pendingLsn: number },
  ) {
    this.slots = parts.config.msn;
    this.#written = new WrittenKeys((fuel) => run.spend(fuel));
  }

  refusalOfAll(kind: "read" | "write"): string | undefined {
    return refusalOfAll(this.run.caller, kind);
  }

  indexes(): IndexPort {
    const { indexes } = this.parts;
    return {
      cursors: indexes.cursors,
      view: (index, plan) => this.#view(index, plan),
      shortageFor: (definition) => indexes.shortageFor(definition),
    };
  }

  /**
   * Returns a view of a search index for this run. The index covers only committed records, so the keys that
   * uncommitted records or this run have written are added to the view's set `stale`.
   */
  #view(index: Identified, plan: Plan | undefined): ReturnType<IndexPort["view"]> {
    const view = this.slots === SINGLE_SLOT ? this.parts.indexes.view(index, plan) : undefined;
    if (view === undefined || view instanceof Promise) return view;
    for (const prefix of index.definition.prefixes) {
      for (const key of this.#uncommitted(0, prefix).keys()) view.stale.add(key);
      for (const key of this.#writtenKeys(0, prefix, 0, 0)) view.stale.add(key);
    }
    return view;
  }

  count(db: number): number {
    const { engine, owner: { slot } } = this.parts;
    const written = this.#uncommitted(db, "");
    for (const { space, key, row } of this.rows.overlay.effectsFrom(0)) {
      this.run.spend(1 / 8);
      if (space === db) written.set(key, row !== undefined);
    }
    let count = engine.rowCount(slot, db);
    for (const [key, exists] of written) {
      count += Number(exists) - Number(engine.rowInfo(slot, db, key) !== undefined);
    }
    return count;
  }

  filled(which: number | "all"): number[] {
    const candidates = which === "all" ? [...ALL_LOW_DATABASES, ...this.#highDatabases()] : [which];
    return candidates.filter((db) => this.count(db) > 0);
  }

  /**
   * Returns the databases from 16 up that may have keys. The unit then depends on all databases from 16 up, so a write
   * even to an empty one makes a paused run begin again.
   */
  #highDatabases(): Set<number> {
    const { grantor, rows, parts: { engine, owner } } = this;
    const isDelegated = grantor.delegationsIn({}).some((delegation) =>
      meetsPrefix(delegation.name, prefixName(ALL_HIGH_DATABASES)) && !grantor.hasEnded(delegation)
    );
    if (isDelegated) throw needsLocks();
    this.scanned.add(ALL_HIGH_DATABASES);
    const found = new Set(engine.slot(owner.slot).highDatabases());
    const note = ({ space }: { readonly space: number }) => {
      this.run.spend(1 / 8);
      if (isHighDatabase(space)) found.add(space);
    };
    for (let record = owner.appender.pending.oldest; record !== undefined; record = record.next) {
      record.rows?.forEach(note);
    }
    for (const effect of rows.overlay.effectsFrom(0)) note(effect);
    return found;
  }

  /**
   * Flushes a database by calling `remove` for each key. If it has many keys, or the slot has a corrupt row, this
   * throws instead so that the unit becomes large. Only a large unit can flush by a floor, which alone removes a
   * collection whose row is corrupt.
   */
  clear(db: number, remove: (key: string) => void): void {
    const { engine, config, owner: { slot } } = this.parts;
    const needsFloor = isLargeFlush(config, this.count(db)) || engine.slot(slot).corruptRows.size > 0;
    if (needsFloor) throw needsLocks();
    for (const key of this.keys(db, "")) remove(key);
  }

  scan(db: number, prefix: string, slot: number, from: number, count: number): ScannedKeys {
    const { engine } = this.parts;
    const uncommitted = this.#uncommitted(db, prefix);
    const { isLive } = this.run;
    // A direct read goes by small steps, so that it gives up before it has copied many long keys.
    const asked = Math.min(count, isLive === undefined ? KEYS_MAX + 1 : KEYS_PER_SIZE_CHECK);
    const { rows, next } = engine.scans.scanRows(slot, db, from, asked);
    // The scan may have skipped as many flushed rows as it was asked for.
    if (engine.slot(slot).hasFloors) this.run.spend(asked / 8);
    const added = [
      ...uncommitted.keys().filter((key) => isScanned(key, from, next)),
      ...this.#writtenKeys(db, prefix, from, next),
    ];
    const keys = this.#merged(rows.map(({ key }) => key), added, prefix);
    const page = { keys, next, visited: rows.length };
    if (isLive === undefined || !rows.every(isLive)) return page;
    assert(added.length === 0, "a direct read sees only committed rows");
    const shown = keys.length === rows.length ? rows : rows.filter(({ key }) => this.#shows(key, prefix));
    return { ...page, types: shown.map(({ type }) => type) };
  }

  keys(db: number, prefix: string): string[] {
    const added = [...this.#uncommitted(db, prefix).keys(), ...this.#writtenKeys(db, prefix, 0, 0)];
    return this.#merged([...this.#storedKeys(db, prefix).take(KEYS_MAX + 1)], added, prefix);
  }

  sessionMarks(db: number, keys: readonly string[]): SessionMark[] {
    this.run.spend(keys.length / 8);
    return keys.flatMap((key) => {
      const { row, changedLsn } = this.parts.owner.appender.head(Space.Attached, rowName(db, key));
      return row === undefined ? [] : { key, version: changedLsn };
    });
  }

  #storedKeys(db: number, prefix: string): Generator<string> {
    const { engine, owner: { slot } } = this.parts;
    if (engine.sorted.isOrdered(slot, db)) return engine.sorted.keysFrom(slot, prefix, endOf(prefix), db);
    const count = engine.rowCount(slot, db);
    const walked = count === 0 ? 0 : count + engine.slot(slot).flushedIn(db);
    // If that fails, the next call tries again.
    if (prefix !== "" && count > UNSORTED_MAX) engine.sorted.order(slot, undefined, db).catch(() => {});
    if (walked > WALKED_MAX || (prefix === "" && count > KEYS_MAX)) throw needsLocks();
    this.run.spend(walked / WALKED_ROWS_PER_FUEL);
    return engine.scans.rowKeys(slot, db, prefix);
  }

  #merged(stored: readonly string[], added: readonly string[], prefix: string): string[] {
    if (stored.length > KEYS_MAX) throw needsLocks();
    this.run.spend(1 + stored.length / 2);
    const all = added.length === 0 ? stored : distinct([...stored, ...added]);
    return all.filter((key) => this.#shows(key, prefix));
  }

  #shows(key: string, prefix: string): boolean {
    return key.startsWith(prefix) && mayRead(this.run.caller, key);
  }

  /** Returns the keys with the prefix that this run has written, between two scan cursors. */
  #writtenKeys(db: number, prefix: string, from: number, next: number): string[] {
    const { overlay } = this.rows;
    this.run.spend((overlay.size - this.#notedRows) / 8);
    for (const { space, key } of overlay.effectsFrom(this.#notedRows)) {
      if (isDatabase(space)) this.#written.add(rowName(space, key));
    }
    this.#notedRows = overlay.size;
    return this.#written.between(rowName(db, prefix), from, next);
  }

  /**
   * Notes the prefix as scanned, and returns the keys under it that uncommitted records have written, each with whether
   * it now exists. Every scan or count begins with this. The reply will wait for those records.
   */
  #uncommitted(db: number, prefix: string): TextMap<boolean> {
    const { grantor, rows, parts: { owner } } = this;
    const written = new TextMap<boolean>();
    if (this.slots !== SINGLE_SLOT) throw needsLocks();
    const delegations = grantor.delegationsIn({ space: db, from: prefix, until: endOf(prefix) });
    if (delegations.some((delegation) => !grantor.hasEnded(delegation))) throw needsLocks();
    this.scanned.add(rowName(db, prefix));
    const note = (space: number, key: string, exists: boolean) => {
      this.run.spend(1 / 8);
      if (space === db && key.startsWith(prefix)) written.set(key, exists);
    };
    for (let record = owner.appender.pending.oldest; record !== undefined; record = record.next) {
      if (record.key !== "") note(0, record.key, record.exists);
      for (const { space, key, row } of record.rows ?? []) note(space, key, row !== undefined);
      rows.pendingLsn = Math.max(rows.pendingLsn, record.lsn);
    }
    return written;
  }
}

function endOf(prefix: string): string {
  return readBinary(rangeOf(bytesFromBinary(prefix)).until);
}

/** Returns the refusal that makes a unit large, so that it can lock a database. */
function needsLocks(): Refusal {
  return new Refusal("too-large", "this command on a whole database can only run as a large command");
}
