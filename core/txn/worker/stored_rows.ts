/** The committed rows that a large run has fetched. It reads ahead, so that round trips are far fewer than rows. */

import type { ClockReading, SessionMark } from "../../keyspace/context.ts";
import {
  keyOfName,
  keyStartIn,
  type KeyUse,
  type RowName,
  rowName,
  Space,
  spaceOfName,
} from "../../keyspace/rows.ts";
import { ID_BYTES, pageName } from "../../keyspace/tree/names.ts";
import { decodeUint, NUMBER_BYTES, WIDE_LEAF } from "../../keyspace/tree/page.ts";
import { LruCache } from "../../platform/lru_cache.ts";
import type { Caller } from "../../platform/ports.ts";
import { fnv1a32Binary } from "../../ring/keys.ts";
import { SCAN_END, scanPositionOf } from "../../storage/entries/key_index.ts";
import { isValid, mayRead } from "../execution/key_checks.ts";
import { prefixName, slotOfName } from "../delegation/names.ts";
import { type CachedKey, KeyCache, LONG_VALUES_BYTES_MAX } from "./key_cache.ts";
import type { Query } from "./port.ts";
import { Prefixes } from "./prefixes.ts";
import type { Ask, Task } from "./protocol.ts";
import {
  type Answer,
  decodeAnswer,
  encodeQuestion,
  type Question,
  type StoredRow,
  type UsedKey,
} from "./queries.ts";

/**
 * When a large unit fetches a key, it prefetches further declared keys, until one slot has this many or their names
 * take `DECLARED_BYTES`. Its reports of used keys, for eviction, are split into messages of the same size.
 */
const DECLARED_PER_SLOT = 1000;
const DECLARED_BYTES = 128 << 10;
/**
 * When a large unit fetches a key under a prefix whose grant it holds, the owner also scans this many of the slot's
 * keys, to prefetch those with that prefix. That costs about as much as the round trip.
 */
const SWEPT_KEYS = 256;
const PAGES_AHEAD_MAX = 256;
/** A wide leaf is not long: a script that keeps reading the head of a queue would fetch it each time. */
const LONG_PAGE_BYTES_MIN = WIDE_LEAF.bytes + 1;

type Asked = Question & Omit<Query, "body">;

export interface SlotClock extends ClockReading {
  /** The slot's clock minus Unix time. */
  readonly offsetMs: number;
}

/**
 * What a caller needs of a key: its metadata (`head`), its `value`, or the `lsn` of its last change even if it is
 * absent.
 */
type Need = "head" | "value" | "lsn";

const ABSENT: CachedKey = {
  name: "",
  type: undefined,
  expiresAtMs: 0,
  changedLsn: Infinity,
  valueBytes: 0,
  value: undefined,
  place: 0,
  isUsed: false,
  isRead: false,
};

/** The result of one step of a scan in one slot. */
export type Scanned = Pick<Answer, "rows" | "next" | "visited" | "keyCount">;

const NOTHING_SCANNED: Scanned = { rows: [], next: 0, visited: 0, keyCount: 0 };

/** Fetches and caches the committed rows for a large run. Whatever it returns is locked, and so stays as it is. */
export class StoredRows {
  /** For each slot, a position in its log at which all fetched keys were as they are here. */
  readonly positions: number[] = [];
  readonly #keys: KeyCache;
  /** The result of the last call of {@link key}. A command asks for its key several times. */
  #last: { name: RowName | undefined; key: CachedKey } = { name: undefined, key: ABSENT };
  /** The cache of fetched pages, by slot and page name. */
  readonly #pages: LruCache<StoredRow>;
  #scannedBytes = 0;
  /** The number of pages that the last miss has asked for, by slot and collection ID. */
  readonly #pagesAhead = new Map<string, number>();
  /** How far each locked prefix has been scanned, by slot. Each of its keys below that scan position is in `#keys`. */
  readonly #swept: Map<RowName, number>[] = [];
  readonly #clocks: SlotClock[] = [];
  readonly #prefixes: Prefixes;
  /** By slot, the databases that the run has flushed. They are locked in all slots. */
  readonly #hidden: (Set<number> | undefined)[] = [];
  /** The number of declared keys that have been fetched so far. */
  #declaredAt = 0;

  /**
   * Starts with an empty cache.
   *
   * @param hold charges bytes to the run's memory limit
   */
  constructor(
    private readonly task: Task,
    private readonly ask: Ask,
    private readonly caller: Caller,
    private readonly declared: readonly RowName[],
    hold: (bytes: number) => void,
  ) {
    this.#keys = new KeyCache(task.memoryBytesMax, hold);
    this.#prefixes = new Prefixes(caller, declared);
    this.#pages = new LruCache(task.memoryBytesMax / 8, (row) => row.value?.length ?? 0);
  }

  /**
   * Returns the key's committed row, and first locks and fetches it if necessary. With the need `lsn`, even an absent
   * key has its exact `changedLsn`.
   */
  key(slot: number, name: RowName, need: Need): CachedKey {
    const last = this.#last;
    if (name !== last.name || lacks(last.key, need)) {
      last.key = this.#lookUp(slot, name, need);
      last.name = name;
    }
    if (need === "value") this.#keys.noteRead(last.key);
    return last.key;
  }

  #lookUp(slot: number, name: RowName, need: Need): CachedKey {
    if (this.#hidden[slot]?.has(spaceOfName(name))) return ABSENT;
    const keys = this.#keys;
    keys.noteKey();
    let key = this.#known(slot, name);
    if (key !== undefined && !lacks(key, need)) return key;
    if (need === "value") keys.noteRead(undefined);
    if (key === undefined && this.#fetchDeclared()) key = this.#known(slot, name);
    if (key !== undefined && !lacks(key, need)) return key;
    const needsValue = need === "value";
    if (key === undefined) this.#fetchUndeclared(slot, name, needsValue);
    else {
      const ahead = needsValue ? keys.aheadOf(slot, key) : [];
      this.#fetchKeys([{ slot, keys: [], rows: [name, ...ahead], needsValue }]);
    }
    return keys.get(name)!;
  }

  /** The keys that exist, and that the run has marked as used. */
  usedKeys(): Iterable<CachedKey> {
    return this.#keys.used();
  }

  /**
   * Returns the value of a page, whose key must be locked. A miss also fetches the `upcoming` pages, or else those with
   * nearby numbers.
   */
  page(slot: number, page: string, upcoming?: () => Iterable<string>): Uint8Array | undefined {
    const row = this.#wholePage(slot, page) ?? this.#fetchPages(slot, page, upcoming);
    const isLongScan = upcoming !== undefined && row.valueBytes >= LONG_PAGE_BYTES_MIN &&
      (this.#scannedBytes += row.valueBytes) > LONG_VALUES_BYTES_MAX;
    if (isLongScan) this.#pages.set(inSlot(slot, page), { ...row, value: undefined });
    return row.value;
  }

  #wholePage(slot: number, page: string): StoredRow | undefined {
    const known = this.cachedPage(slot, page);
    return known?.type === undefined || known.value !== undefined ? known : undefined;
  }

  #fetchPages(slot: number, page: string, upcoming?: () => Iterable<string>): StoredRow {
    const id = page.slice(0, ID_BYTES);
    const number = decodeUint(page, ID_BYTES, NUMBER_BYTES);
    const count = Math.min(2 * (this.#pagesAhead.get(inSlot(slot, id)) ?? 4), PAGES_AHEAD_MAX);
    this.#pagesAhead.set(inSlot(slot, id), count);
    const likely = upcoming?.() ??
      Array.from({ length: count }, (_, i) => pageName(id, number - number % count + i));
    const ahead = Iterator.from(likely).take(count).filter((other) =>
      other !== page && !this.#wholePage(slot, other)
    );
    const names = [page, ...ahead].map((name) => rowName(Space.Pages, name));
    const { rows } = this.#fetch([{ slot, keys: [], rows: names, needsValue: true }])[0]!;
    for (const row of rows) {
      if (row.type === undefined || row.value !== undefined) {
        this.#pages.set(inSlot(slot, keyOfName(row.name)), row);
      }
    }
    return rows[0]!;
  }

  /** Returns the page if it is cached, perhaps without its value. */
  cachedPage(slot: number, page: string): StoredRow | undefined {
    return this.#pages.get(inSlot(slot, page));
  }

  /** Locks the prefix, and scans one step from each of the cursors. */
  scan(prefix: RowName, cursors: readonly { slot: number; from: number }[], count: number): Scanned[] {
    const shown = cursors.filter(({ slot }) => !this.#hidden[slot]?.has(spaceOfName(prefix)));
    if (shown.length === 0) return cursors.map(() => NOTHING_SCANNED);
    const locked = this.#prefixes.lockForScan(prefix);
    const values = this.#keys.hasRoomForValues;
    const steps = this.#fetchKeys(shown.map(({ slot, from }) => (
      { slot, keys: [], prefix: locked, isScan: true, rows: [], scan: { prefix, from, count, values } }
    )));
    const byCursor = new Map(shown.map((cursor, i) => [cursor, steps[i]!]));
    return cursors.map((cursor) => byCursor.get(cursor) ?? NOTHING_SCANNED);
  }

  /**
   * Counts the keys of the databases whose row names begin with one of `starts`, after taking grants for all those
   * keys. Returns the counts by slot and database.
   */
  census(starts: readonly RowName[]): ReadonlyMap<number, number>[] {
    const keys = starts.map((start) => prefixName(this.#prefixes.lockForScan(start)));
    const asked = Array.from(
      { length: this.task.config.msn },
      (_, slot) => ({ slot, keys, rows: [], isCensus: true }),
    );
    return this.#fetch(asked).map(({ counts }) => counts!);
  }

  /** Treats all stored keys of the database in the slot as absent from here on, because the run has flushed them. */
  hide(slot: number, db: number): void {
    (this.#hidden[slot] ??= new Set()).add(db);
    this.#last.name = undefined;
  }

  /**
   * Returns a reading of the slot's clock. It is taken once, by a request that needs no grant: waiting for one would
   * lengthen the round trip, and so loosen the bounds on the difference from this node's wall clock.
   */
  clock(slot: number): SlotClock {
    if (this.#clocks[slot] !== undefined) return this.#clocks[slot];
    const { answers, sentMs, atMs } = this.ask("query", [{
      slot,
      keys: [],
      body: encodeQuestion({ rows: [] }),
    }]);
    const { nowMs, dueMs, offsetMs } = decodeAnswer(answers[0]!);
    const earliestMs = Math.floor(nowMs - offsetMs);
    const latestMs = Math.ceil(dueMs - offsetMs);
    const skew = { leastMs: earliestMs - Math.ceil(atMs), mostMs: latestMs - Math.floor(sentMs) };
    return this.#clocks[slot] = { earliestMs, latestMs, skew, offsetMs };
  }

  /** Returns the key's idle time and frequency of use, as its owner knows them. The key must be locked. */
  use(slot: number, name: RowName): KeyUse | undefined {
    return this.#fetch([{ slot, keys: [], rows: [name], needsUse: true }])[0]!.rows[0]!.use;
  }

  /** Tells the keys' owners that the run has used them, so that they are not the next ones to be evicted. */
  reportUses(keys: Iterable<UsedKey>): void {
    for (const bySlot of this.#batches(keys, ({ name }) => name)) {
      this.#fetch(Array.from(bySlot, ([slot, used]) => ({ slot, keys: [], rows: [], used })));
    }
  }

  /** Returns the marks that sessions have left on any of these keys, which must be locked. */
  sessionMarks(names: readonly RowName[]): SessionMark[] {
    const markOf = (name: RowName) => rowName(Space.Attached, name);
    return this.#batches(names, (name) => name)
      .flatMap((bySlot) =>
        this.#fetch(Array.from(bySlot, ([slot, some]) => ({ slot, keys: [], rows: some.map(markOf) })))
      )
      .flatMap(({ rows }) => rows.filter(({ type }) => type !== undefined))
      .map(({ name, changedLsn }) => ({ key: keyOfName(keyOfName(name)), version: changedLsn }))
      .toArray();
  }

  /** Splits items about keys into the batches of one round trip each, and those by slot. */
  *#batches<T>(items: Iterable<T>, nameOf: (item: T) => RowName): Generator<Map<number, T[]>> {
    let bySlot = new Map<number, T[]>();
    let bytes = 0;
    for (const item of items) {
      const name = nameOf(item);
      const slot = slotOfName(name, this.task.config);
      if (!bySlot.has(slot)) bySlot.set(slot, []);
      const count = bySlot.get(slot)!.push(item);
      bytes += name.length;
      if (count < DECLARED_PER_SLOT && bytes < DECLARED_BYTES) continue;
      yield bySlot;
      bySlot = new Map();
      bytes = 0;
    }
    if (bySlot.size > 0) yield bySlot;
  }

  #known(slot: number, name: RowName): CachedKey | undefined {
    const row = this.#keys.get(name);
    if (row !== undefined) return row;
    for (const [prefix, until] of this.#swept[slot] ?? []) {
      if (name.startsWith(prefix) && scanPositionOf(fnv1a32Binary(name, keyStartIn(name))) < until) {
        return ABSENT;
      }
    }
    return undefined;
  }

  /** Fetches the next declared keys. Returns whether any were left to fetch. */
  #fetchDeclared(): boolean {
    const asked = new Map<string, Asked & { rows: RowName[] }>();
    for (let bytes = 0; this.#declaredAt < this.declared.length && bytes < DECLARED_BYTES;) {
      const name = this.declared[this.#declaredAt++]!;
      const key = keyOfName(name);
      if (!isValid(key) || !mayRead(this.caller, key)) continue;
      const slot = slotOfName(name, this.task.config);
      const prefix = this.#prefixes.lockFor(name, true);
      const id = inSlot(slot, prefix ?? "");
      const rows = asked.get(id)?.rows ?? [];
      if (rows.length === 0) asked.set(id, { slot, prefix, rows, keys: prefix === undefined ? rows : [] });
      bytes += name.length;
      if (rows.push(name) === DECLARED_PER_SLOT) break;
    }
    if (asked.size > 0) this.#fetchKeys([...asked.values()]);
    return asked.size > 0;
  }

  #fetchUndeclared(slot: number, name: RowName, needsValue: boolean): void {
    const prefix = this.#prefixes.lockFor(name, false);
    const { hasRoomForKeys, hasRoomForValues: values } = this.#keys;
    const scan = prefix === undefined || !hasRoomForKeys
      ? undefined
      : { prefix, from: this.#swept[slot]?.get(prefix) ?? 0, count: SWEPT_KEYS, values };
    const keys = prefix === undefined ? [name] : [];
    this.#fetchKeys([{ slot, keys, prefix, rows: [name], needsValue, scan }]);
  }

  #fetchKeys(asked: readonly Asked[]): Answer[] {
    const skipsStrings = !this.#keys.wantsStrings;
    this.#keys.beginFetch();
    const answers = this.#fetch(asked.map((each) => ({ ...each, skipsStrings })));
    for (const [i, { slot, scan, needsValue = false }] of asked.entries()) {
      const { rows, next } = answers[i]!;
      for (const row of rows) this.#keys.add(slot, row, needsValue && row === rows[0]);
      if (scan === undefined || scan.count === 0 || scan.prefix !== asked[i]!.prefix) continue;
      const swept = this.#swept[slot] ??= new Map();
      if (scan.from === (swept.get(scan.prefix) ?? 0)) swept.set(scan.prefix, next || SCAN_END);
    }
    return answers;
  }

  #fetch(asked: readonly Asked[]): Answer[] {
    const queries = asked.map(({ slot, keys, prefix, isScan, ...rest }) => ({
      slot,
      keys,
      prefix,
      isScan,
      body: encodeQuestion(rest),
    }));
    return this.ask("query", queries).answers.map((bytes, i) => {
      const { slot, isCensus } = asked[i]!;
      const answer = decodeAnswer(bytes, isCensus);
      this.positions[slot] = Math.max(this.positions[slot] ?? 0, answer.committedLsn);
      return answer;
    });
  }
}

function lacks(key: CachedKey, need: Need): boolean {
  if (need === "value") return key.type !== undefined && key.value === undefined;
  return need === "lsn" && key === ABSENT;
}

/** Combines a slot and a name into one key for a map. */
function inSlot(slot: number, name: string): string {
  return String.fromCharCode(slot) + name;
}
