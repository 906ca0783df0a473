/**
 * What a row means to a unit, whatever the unit's size: limits, expiry, clocks, and the use of keys. `run_rows.ts` and
 * `worker/rows.ts` add only where the rows come from, and where the writes go.
 */

import type { ClockReading, Context, Databases, Rows } from "../keyspace/context.ts";
import { encodedRow, type Value } from "../keyspace/drafts.ts";
import { garbageOf } from "../keyspace/tree/garbage.ts";
import { KEY_MISS, Lookups } from "../keyspace/lookups.ts";
import {
  type Effect,
  type Garbage,
  type KeyUse,
  type Row,
  type RowHead,
  rowName,
  RowType,
  Space,
  storableExpiry,
} from "../keyspace/rows.ts";
import { expireWholeHash, timerEffect } from "../keyspace/tree/timers.ts";
import { hasDeadlines } from "../keyspace/tree/deadlines.ts";
import { FIRST_USE } from "../storage/entries/key_uses.ts";
import { checkLimits, isValid } from "./execution/key_checks.ts";
import { TextMap } from "../platform/text_map.ts";

/** A key's row, with its expiry time by the clock of its slot. */
export interface FoundRow {
  readonly row: Row<Value> | undefined;
  /** The LSN of the key's last change, or Infinity if this run has written the key. */
  readonly changedLsn: number;
  /** The size of the value, if the row has come without it. */
  readonly unreadBytes?: number;
}

/** How much of a row the caller needs: only its metadata, such as type and expiry time (`head`), or its `value` too. */
export type RowPart = "head" | "value";

const NEVER_WRITTEN: FoundRow = { row: undefined, changedLsn: 0 };
const EXPIRED: FoundRow = { row: undefined, changedLsn: Infinity };

/**
 * The base class of all views that units have of rows: it applies limits and expiry. Rows are stored with expiry times
 * by their slot's clock, and shown to units in Unix time.
 */
export abstract class UnitRows implements Rows {
  /** The most items that a script of the run has got in one long reply. */
  longestReply = 0;
  /** The idle times and frequencies that the current unit has set for keys, for eviction. */
  protected uses: TextMap<KeyUse> | undefined;
  /** Whether the code runs within {@link asExpiry}, where a write needs only the right to read. */
  protected isExpiring = false;
  readonly #lookups = new Lookups((space, key) => this.rules.notify(KEY_MISS, "keymiss", space, key));
  /** Whether the run has deleted any key for its TTL. */
  #hasExpired = false;

  constructor(private readonly rules: Pick<Context, "limits" | "following" | "notify">) {}

  /** Checks the right to read a valid key, and returns what the run has written, or else what is stored. */
  protected abstract find(space: number, key: string, part: RowPart): FoundRow;
  /** Checks the right to write the key, and returns its slot. */
  protected abstract slotToWrite(space: number, key: string): number;
  protected abstract slotOf(key: string): number;
  /** Returns what the run has written to the key, or undefined if it has not written it. */
  protected abstract written(slot: number, space: number, key: string): Effect<Value> | undefined;
  protected abstract set(slot: number, effect: Effect<Value>): void;
  /** The clock of the key's slot. */
  protected abstract reading(space: number, key: string): ClockReading;
  /** Returns the slot's clock minus Unix time. */
  protected abstract offsetMs(slot: number): number;
  /** Returns the key's idle time and frequency of use, as its owner knows them. */
  protected abstract storedUse(space: number, key: string): KeyUse | undefined;

  abstract missCount(): number;
  abstract databases(): Databases;
  abstract readPage(
    space: number,
    key: string,
    page: string,
    upcoming?: () => Iterable<string>,
  ): Value | undefined;
  abstract version(space: number, key: string): number;
  abstract position(space: number, key: string, isAwaited?: boolean): number;
  abstract isUnchangedSince(space: number, key: string, position: number): boolean;

  /**
   * Whether the given expiry time, that of the key which `find` has returned last, certainly lies beyond the end of the
   * run. If so, the clock of the key's slot need not be read.
   */
  protected isFarOff(_expiresAtMs: number): boolean {
    return false;
  }

  /**
   * Called when the key that was found last has expired. Returns true if this run cannot delete it, and so is only a
   * trial.
   */
  protected defersExpiry(): boolean {
    return false;
  }

  noteLongReply(items: number): void {
    this.longestReply = Math.max(this.longestReply, items);
  }

  lookups(): Lookups {
    return this.#lookups;
  }

  read(space: number, key: string): Row | undefined {
    return encodedRow(this.readDraft(space, key));
  }

  readDraft(space: number, key: string): Row<Value> | undefined {
    return this.#lookups.count(space, key, this.#inUnixTime(key, this.keyRow(space, key, "value").row));
  }

  head(space: number, key: string): RowHead | undefined {
    return this.#lookups.count(space, key, this.#inUnixTime(key, this.keyRow(space, key, "head").row));
  }

  write(space: number, key: string, row: Row<Value> | undefined): void {
    if (row === undefined && !isValid(key)) return;
    if (row !== undefined && !this.isExpiring) checkLimits(this.rules.limits, space, key, row);
    const slot = this.slotToWrite(space, key);
    if (row !== undefined && row.expiresAtMs !== 0) {
      row = withExpiry(row, storableExpiry(row.expiresAtMs + this.clockOffsetMs(space, key)));
    }
    // This write replaces the expiry in the record, so its notification must be sent here.
    if (this.#hasExpired && this.written(slot, space, key)?.expired) {
      this.rules.notify("x", "expired", space, key);
    }
    this.set(slot, { space, key, row, expired: false });
  }

  writePage(space: number, key: string, page: string, value: Value | undefined): void {
    this.#setInner(this.slotToWrite(space, key), Space.Pages, page, value);
  }

  writeGarbage(space: number, key: string, { name, value }: Garbage): void {
    this.#setInner(this.slotToWrite(space, key), Space.Garbage, name, value);
  }

  writeTimer(space: number, key: string, atMs: number): void {
    this.set(this.slotToWrite(space, key), timerEffect(space, key, atMs));
  }

  asExpiry(_space: number, _key: string, work: () => void): void {
    this.isExpiring = true;
    try {
      work();
    } finally {
      this.isExpiring = false;
    }
  }

  shareSlot(a: string, b: string): boolean {
    return this.slotOf(a) === this.slotOf(b);
  }

  clock(space: number, key: string): ClockReading {
    const reading = this.reading(space, key);
    return this.rules.following === undefined ? reading : { ...reading, earliestMs: 0 };
  }

  clockOffsetMs(space: number, key: string): number {
    // The offset of another slot's clock comes with its reading.
    this.reading(space, key);
    return this.offsetMs(this.slotOf(key));
  }

  useOf(space: number, key: string): KeyUse | undefined {
    return this.uses?.get(rowName(space, key)) ?? this.storedUse(space, key);
  }

  setUse(space: number, key: string, use: Partial<KeyUse>): void {
    (this.uses ??= new TextMap()).set(rowName(space, key), { ...FIRST_USE, ...use });
  }

  /** Returns the key's row. If the key has expired, it is deleted first, and reads as absent. */
  protected keyRow(space: number, key: string, part: RowPart): FoundRow {
    if (!isValid(key)) return NEVER_WRITTEN;
    const found = this.find(space, key, part);
    const { row } = found;
    if (row === undefined) return found;
    if (hasDeadlines(row) && expireWholeHash(this, this.rules.notify, space, key, row)) return EXPIRED;
    if (row.expiresAtMs === 0) return found;
    const slot = this.slotOf(key);
    const expiresAtMs = row.expiresAtMs - this.offsetMs(slot);
    if (this.isFarOff(expiresAtMs) || expiresAtMs > this.clock(space, key).earliestMs) return found;
    if (this.defersExpiry()) return EXPIRED;
    // Only the value of a collection tells where its pages are.
    this.#expire(slot, space, key, row.type === RowType.String ? row : this.find(space, key, "value").row!);
    return EXPIRED;
  }

  /**
   * Deletes an expired key as an effect of the run. Nobody may see the key gone before that is logged, since the clock
   * of the next owner may be behind.
   */
  #expire(slot: number, space: number, key: string, row: Row<Value>): void {
    this.set(slot, { space, key, row: undefined, expired: true });
    const garbage = garbageOf(row);
    if (garbage !== undefined) this.#setInner(slot, Space.Garbage, garbage.name, garbage.value);
    if (hasDeadlines(row)) this.set(slot, timerEffect(space, key, Infinity));
    this.#hasExpired = true;
  }

  #inUnixTime(key: string, row: Row<Value> | undefined): Row<Value> | undefined {
    if (row === undefined || row.expiresAtMs === 0) return row;
    return withExpiry(row, Math.ceil(row.expiresAtMs - this.offsetMs(this.slotOf(key))));
  }

  #setInner(slot: number, space: number, key: string, value: Value | undefined): void {
    const row = value && { type: RowType.String, value, expiresAtMs: 0 };
    this.set(slot, { space, key, row, expired: false });
  }
}

/**
 * Returns a copy of the row with another expiry time. The fields are spelled out, since V8 takes a slow path to spread
 * an object with a float.
 */
function withExpiry({ type, value }: Row<Value>, expiresAtMs: number): Row<Value> {
  return { type, value, expiresAtMs };
}
