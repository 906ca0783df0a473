/** The rows as a large run sees them: its own writes, over the stored rows. A missing row blocks it, so it has no trials. */

import type { ClockReading, Context, Databases, Rows } from "../../keyspace/context.ts";
import { encodedEffect, encodedRow, isDraft, type Value } from "../../keyspace/drafts.ts";
import { KEY_MISS, Lookups } from "../../keyspace/lookups.ts";
import {
  type Effect,
  type Garbage,
  isCleanupSpace,
  type Row,
  type RowHead,
  type RowName,
  rowName,
  RowType,
  Space,
} from "../../keyspace/rows.ts";
import type { Caller } from "../../platform/ports.ts";
import { fnv1a32Binary, slotOf } from "../../ring/keys.ts";
import { checkLimits, checkRight, isValid } from "../key_checks.ts";
import { bytesOf } from "../slot.ts";
import { LargeDatabases } from "./databases.ts";
import type { Task } from "./protocol.ts";
import type { StoredRow } from "./queries.ts";
import { ROW_OVERHEAD_BYTES, type StoredRows } from "./stored_rows.ts";
import { discard, expireWholeHash, timerEffect } from "../../keyspace/timers.ts";

const UNREAD = new Uint8Array(0);
/** A draft takes more memory than the bytes that the run accounts for, so it keeps only this many. */
const DRAFTS_MAX = 256;

/** The net effects on one slot. */
export interface SlotEffects {
  /** All but the pages. */
  readonly effects: Map<RowName, Effect<Value>>;
  /** By their bare names, which V8 has hashed already. */
  readonly pages: Map<string, Effect<Value>>;
  bytes: number;
  growth: number;
}

/** What the rows need of their run. The functions throw at a limit. */
interface Hooks {
  readonly caller: Caller;
  readonly isReadOnly: boolean;
  spend(fuel: number): void;
  hold(bytes: number): void;
  readonly notify: Context["notify"];
}

/** Rows are stored with expiry times by their slot's clock, and shown in Unix time. */
export class LargeRows implements Rows {
  readonly #lookups = new Lookups((space, key) => this.run.notify(KEY_MISS, "keymiss", space, key));
  /** By slot. */
  readonly written = new Map<number, SlotEffects>();
  readonly #databases: LargeDatabases;
  #last = { space: -1, key: "", name: "" };
  #isExpiring = false;
  /** All written rows that are drafts. */
  readonly #drafts: { effects: SlotEffects["effects"]; name: string }[] = [];

  constructor(
    private readonly config: Task["config"],
    private readonly stored: StoredRows,
    private readonly run: Hooks,
  ) {
    this.#databases = new LargeDatabases(config.msn, stored, run.caller, run.spend);
  }

  lookups(): Lookups {
    return this.#lookups;
  }

  missCount(): number {
    return 0;
  }

  databases(): Databases {
    return this.#databases;
  }

  read(space: number, key: string): Row | undefined {
    return encodedRow(this.readDraft(space, key));
  }

  readDraft(space: number, key: string): Row<Value> | undefined {
    return this.#lookups.count(space, key, this.#keyRow(space, key, "value"));
  }

  head(space: number, key: string): RowHead | undefined {
    return this.#lookups.count(space, key, this.#keyRow(space, key, "head"));
  }

  write(space: number, key: string, row: Row<Value> | undefined): void {
    if (row === undefined && !isValid(key)) return;
    if (row !== undefined && !this.#isExpiring) checkLimits(this.config, space, key, row);
    checkRight(this.run, space, key, !this.#isExpiring);
    const slot = this.#slotOf(key);
    if (row !== undefined && row.expiresAtMs !== 0) {
      row = { ...row, expiresAtMs: Math.max(1, row.expiresAtMs + this.stored.clock(slot).offsetMs) };
    }
    this.#setKey(slot, { space, key, row, expired: false });
  }

  readPage(_: number, key: string, page: string, upcoming?: () => Iterable<string>): Value | undefined {
    const slot = this.#slotOf(key), written = this.written.get(slot)?.pages.get(page);
    this.run.spend(2);
    return written === undefined ? this.stored.page(slot, page, upcoming) : written.row?.value;
  }

  writePage(space: number, key: string, page: string, value: Value | undefined): void {
    checkRight(this.run, space, key, !this.#isExpiring);
    this.#setInner(this.#slotOf(key), Space.Pages, page, value);
  }

  writeGarbage(space: number, key: string, { name, value }: Garbage): void {
    checkRight(this.run, space, key, !this.#isExpiring);
    this.#setInner(this.#slotOf(key), Space.Garbage, name, value);
  }

  writeTimer(space: number, key: string, atMs: number): void {
    checkRight(this.run, space, key, !this.#isExpiring);
    const effect = timerEffect(space, key, atMs);
    this.#set(this.#slotOf(key), rowName(effect.space, effect.key), effect, undefined);
  }

  asExpiry(_space: number, _key: string, work: () => void): void {
    this.#isExpiring = true;
    try {
      work();
    } finally {
      this.#isExpiring = false;
    }
  }

  clockOffsetMs(space: number, key: string): number {
    this.clock(space, key);
    return this.stored.clock(this.#slotOf(key)).offsetMs;
  }

  shareSlot(a: string, b: string): boolean {
    return this.#slotOf(a) === this.#slotOf(b);
  }

  clock(space: number, key: string): ClockReading {
    const slot = this.#slotOf(key);
    if (isValid(key)) {
      checkRight(this.run, space, key, false);
      // The wait for the lock must not count against a TTL.
      this.stored.key(slot, rowName(space, key), "head");
    }
    return this.stored.clock(slot);
  }

  version(space: number, key: string): number {
    return this.head(space, key) === undefined ? 0 : this.#changedLsn(space, key);
  }

  position(space: number, key: string): number {
    this.head(space, key);
    return isValid(key) ? this.stored.positions[this.#slotOf(key)]! : 0;
  }

  isUnchangedSince(space: number, key: string, position: number): boolean {
    this.head(space, key);
    return !isValid(key) || this.#changedLsn(space, key) <= position;
  }

  #changedLsn(space: number, key: string): number {
    const slot = this.#slotOf(key), name = this.#nameOf(space, key);
    return this.#effect(slot, name) === undefined ? this.stored.key(slot, name, "lsn").changedLsn : Infinity;
  }

  /** A key that has expired is deleted first. */
  #keyRow(space: number, key: string, need: "head" | "value"): Row<Value> | undefined {
    if (!isValid(key)) return undefined;
    checkRight(this.run, space, key, false);
    const slot = this.#slotOf(key), name = this.#nameOf(space, key), row = this.#row(slot, name, need);
    this.run.spend(1);
    if (row !== undefined && expireWholeHash(this, this.run.notify, space, key, row)) return undefined;
    if (row === undefined || row.expiresAtMs === 0) return row;
    const { offsetMs, earliestMs } = this.stored.clock(slot), expiresAtMs = row.expiresAtMs - offsetMs;
    if (expiresAtMs > earliestMs) return { ...row, expiresAtMs: Math.ceil(expiresAtMs) };
    if (row.type !== RowType.String) {
      this.asExpiry(space, key, () => discard(this, space, key, this.#row(slot, name, "value")!));
    }
    this.#setKey(slot, { space, key, row: undefined, expired: true });
    return undefined;
  }

  #row(slot: number, name: RowName, need: "head" | "value"): Row<Value> | undefined {
    const written = this.#effect(slot, name);
    if (written !== undefined) return written.row;
    const { type, expiresAtMs, value = UNREAD } = this.stored.key(slot, name, need);
    // Only its header tells whether a hash has any field left.
    if (type === RowType.Hash && value === UNREAD && need === "head") return this.#row(slot, name, "value");
    return type === undefined ? undefined : { type, value, expiresAtMs };
  }

  #effect(slot: number, name: RowName): Effect<Value> | undefined {
    return this.written.get(slot)?.effects.get(name);
  }

  #setKey(slot: number, effect: Effect<Value>): void {
    const name = this.#nameOf(effect.space, effect.key), stored = this.stored.key(slot, name, "head");
    const before = this.#set(slot, name, effect, stored);
    // No record will tell of that expiry.
    if (before?.expired) this.run.notify("x", "expired", effect.space, effect.key);
    const existed = (before === undefined ? stored.type : before.row) !== undefined;
    if (before === undefined && !existed) this.#databases.created(slot, name);
    this.#databases.changeCount(effect.space, Number(effect.row !== undefined) - Number(existed));
  }

  #setInner(slot: number, space: number, key: string, value: Value | undefined): void {
    const row = value && { type: RowType.String, value, expiresAtMs: 0 };
    const isPage = space === Space.Pages, isWritten = isPage && this.written.get(slot)?.pages.has(key);
    const stored = isWritten ? undefined : this.stored.cachedPage(slot, key);
    this.#set(slot, isPage ? key : rowName(space, key), { space, key, row, expired: false }, stored);
  }

  /** Returns the effect that it replaces. */
  #set(
    slot: number,
    name: RowName,
    effect: Effect<Value>,
    stored: StoredRow | undefined,
  ): Effect<Value> | undefined {
    if (!this.written.has(slot)) {
      this.written.set(slot, { effects: new Map(), pages: new Map(), bytes: 0, growth: 0 });
    }
    const written = this.written.get(slot)!;
    const effects = effect.space === Space.Pages ? written.pages : written.effects,
      before = effects.get(name);
    const bytes = bytesOf(effect) - (before === undefined ? 0 : bytesOf(before));
    const storedSize = stored?.type === undefined ? 0 : 1 + stored.valueBytes;
    effects.set(name, effect);
    if (isDraft(effect.row?.value) && !isDraft(before?.row?.value)) this.#noteDraft(effects, name);
    written.bytes += bytes;
    if (!isCleanupSpace(effect.space)) {
      written.growth += sizeOf(effect) - (before ? sizeOf(before) : storedSize);
    }
    this.run.spend(2 + (sizeOf(effect) >> 11));
    this.run.hold(bytes + (before === undefined ? ROW_OVERHEAD_BYTES : 0));
    return before;
  }

  #noteDraft(effects: SlotEffects["effects"], name: string): void {
    if (this.#drafts.push({ effects, name }) < DRAFTS_MAX) return;
    for (const { effects, name } of this.#drafts.splice(0)) {
      effects.set(name, encodedEffect(effects.get(name)!));
    }
  }

  /** Most accesses repeat the last key, and V8 would flatten and hash each new string. */
  #nameOf(space: number, key: string): RowName {
    if (this.#last.key !== key || this.#last.space !== space) {
      this.#last = { space, key, name: rowName(space, key) };
    }
    return this.#last.name;
  }

  #slotOf(key: string): number {
    return slotOf(fnv1a32Binary(key), this.config.msn);
  }
}

function sizeOf({ row }: Effect<Value>): number {
  return row === undefined ? 0 : 1 + row.value.byteLength;
}
