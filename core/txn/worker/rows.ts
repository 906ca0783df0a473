/** The rows as a large run sees them: its own writes, over the stored rows. A missing row blocks it, so it has no trials. */

import type { ClockReading, Context, Databases } from "../../keyspace/context.ts";
import { encodedEffect, isDraft, type Value } from "../../keyspace/drafts.ts";
import { raisedFloor } from "../../keyspace/floors.ts";
import {
  type Effect,
  isKeySpace,
  keyOfName,
  type KeyUse,
  type Row,
  type RowName,
  rowName,
  RowType,
  Space,
} from "../../keyspace/rows.ts";
import type { KeyLayout } from "../../platform/limits.ts";
import type { Caller } from "../../platform/ports.ts";
import { TextMap } from "../../platform/text_map.ts";
import { slotOfKey } from "../../ring/keys.ts";
import { checkRight, isValid } from "../execution/key_checks.ts";
import { NewIds } from "../execution/scratch_pages.ts";
import { bytesOf, mayGrow } from "../slot.ts";
import { type FoundRow, type RowPart, UnitRows } from "../unit_rows.ts";
import { type FlushedWrites, LargeDatabases } from "./databases.ts";
import { ROW_OVERHEAD_BYTES } from "./key_cache.ts";
import type { Task } from "./protocol.ts";
import type { StoredRow, UsedKey } from "./queries.ts";
import type { StoredRows } from "./stored_rows.ts";

const UNREAD = new Uint8Array(0);
/**
 * The most written values that a large run keeps as drafts, not yet encoded. A draft takes more memory than the bytes
 * that the run accounts for.
 */
const DRAFTS_MAX = 256;

/** The net effects on one slot. */
export interface SlotEffects {
  /** The effects by row name, except for the pages, the floors, and the deletes that go before the floors. */
  readonly effects: TextMap<Effect<Value>>;
  /** The effects on pages, by the bare page names, which V8 has hashed already. */
  readonly pages: TextMap<Effect<Value>>;
  /**
   * The deletes of keys that are applied before the floors of the run's flushes. The run has discarded or moved the
   * pages of these keys itself, so the keys must be gone before a floor hides them.
   */
  readonly deletedFirst: Effect<Value>[];
  readonly floors: Effect[];
  bytes: number;
  growth: number;
}

/** What `LargeRows` needs from its run. The functions throw when a limit is reached. */
interface Hooks {
  readonly caller: Caller;
  readonly isReadOnly: boolean;
  spend(fuel: number): void;
  hold(bytes: number): void;
  readonly notify: Context["notify"];
}

/**
 * The rows as a large unit sees them: its own writes over the committed rows. The unit holds a grant for each row that
 * this returns, so nobody else can change it.
 */
export class LargeRows extends UnitRows implements FlushedWrites {
  /** The run's net effects on each slot. */
  readonly effects = new Map<number, SlotEffects>();
  readonly #layout: KeyLayout;
  readonly #databases: LargeDatabases;
  /** The row name of the last key. Most accesses repeat that key, and V8 would flatten and hash each new string. */
  readonly #lastName = { space: -1, key: "", name: "" };
  readonly #lastSlot: { key: string | undefined; slot: number } = { key: undefined, slot: 0 };
  /** The written rows whose values are drafts, which are not encoded yet. */
  readonly #drafts: { effects: SlotEffects["effects"]; name: string }[] = [];
  readonly newIds = new NewIds();

  constructor(
    task: Pick<Task, "config" | "following" | "memoryBytesMax">,
    private readonly stored: StoredRows,
    private readonly run: Hooks,
  ) {
    super({ limits: task.config, following: task.following, notify: run.notify });
    this.#layout = task.config;
    this.#databases = new LargeDatabases(task, stored, this, run);
  }

  missCount(): number {
    return 0;
  }

  databases(): Databases {
    return this.#databases;
  }

  keysIn(slot: number, db: number): string[] {
    const all = [...this.effects.get(slot)?.effects.values() ?? []];
    this.run.spend(all.length / 8);
    return all.filter(({ space, row }) => space === db && row !== undefined).map(({ key }) => key);
  }

  raiseFloor(slot: number, db: number, storedKeys: number): void {
    const written = this.#writtenTo(slot);
    this.#encodeDrafts();
    for (const [name, effect] of written.effects) {
      if (effect.space !== db) continue;
      written.effects.delete(name);
      written.deletedFirst.push(effect);
    }
    written.floors.push(raisedFloor(db));
    // Each key has a size of at least 1.
    written.growth -= storedKeys;
  }

  readPage(_: number, key: string, page: string, upcoming?: () => Iterable<string>): Value | undefined {
    const slot = this.slotOf(key);
    const written = this.effects.get(slot)?.pages.get(page);
    this.run.spend(2);
    return written === undefined ? this.stored.page(slot, page, upcoming) : written.row?.value;
  }

  override writePage(
    space: number,
    key: string,
    page: string,
    value: Value | undefined,
    hasNewId = false,
  ): void {
    if (hasNewId) this.newIds.note(page);
    super.writePage(space, key, page, value);
  }

  /** Takes the scratch pages and their garbage rows out of the effects. Call it when the run has ended. */
  dropScratch(): void {
    for (const written of this.newIds.isEmpty ? [] : this.effects.values()) {
      const { pages, effects, deletedFirst } = written;
      const isScratch = this.newIds.scratchAmong([...pages.values(), ...effects.values(), ...deletedFirst]);
      if (isScratch === undefined) continue;
      for (const rows of [pages, effects]) {
        for (const [name, effect] of rows) {
          if (!isScratch(effect)) continue;
          rows.delete(name);
          written.bytes -= bytesOf(effect);
          if (mayGrow(effect)) written.growth -= sizeOf(effect);
        }
      }
    }
  }

  protected reading(space: number, key: string): ClockReading {
    const slot = this.slotOf(key);
    if (isValid(key)) {
      checkRight(this.run, space, key, false);
      // The wait for the lock must not count against a TTL.
      this.stored.key(slot, this.#nameOf(space, key), "head");
    }
    return this.stored.clock(slot);
  }

  protected offsetMs(slot: number): number {
    return this.stored.clock(slot).offsetMs;
  }

  version(space: number, key: string): number {
    const { row, changedLsn } = this.keyRow(space, key, "head");
    return row === undefined ? 0 : changedLsn;
  }

  position(space: number, key: string): number {
    this.keyRow(space, key, "head");
    return isValid(key) ? this.stored.positions[this.slotOf(key)]! : 0;
  }

  isUnchangedSince(space: number, key: string, position: number): boolean {
    this.keyRow(space, key, "head");
    return !isValid(key) || this.#changedLsn(space, key) <= position;
  }

  protected storedUse(space: number, key: string): KeyUse | undefined {
    return this.stored.use(this.slotOf(key), this.#nameOf(space, key));
  }

  /**
   * The keys whose owners must be told that the run has used them. A write resets a key's idle time by itself, so
   * written keys are among them only if frequencies count.
   */
  *usedKeys(countsFrequencies: boolean): Generator<UsedKey> {
    for (const { name } of this.stored.usedKeys()) {
      const written = this.#effect(this.slotOf(keyOfName(name)), name);
      const isTold = written === undefined || (countsFrequencies && written.row !== undefined);
      if (isTold && !this.uses?.has(name)) yield { name, use: undefined };
    }
    for (const [name, use] of this.uses ?? []) yield { name, use };
  }

  #changedLsn(space: number, key: string): number {
    const slot = this.slotOf(key);
    const name = this.#nameOf(space, key);
    return this.#effect(slot, name) === undefined ? this.stored.key(slot, name, "lsn").changedLsn : Infinity;
  }

  protected find(space: number, key: string, part: RowPart): FoundRow {
    checkRight(this.run, space, key, false);
    const slot = this.slotOf(key);
    const name = this.#nameOf(space, key);
    this.run.spend(1);
    const written = this.#effect(slot, name);
    if (written !== undefined) return { row: written.row, changedLsn: Infinity };
    let stored = this.stored.key(slot, name, part);
    // Only its header tells whether a hash has any field left.
    if (stored.type === RowType.Hash) stored = this.stored.key(slot, name, "value");
    if (stored.type !== undefined) stored.isUsed = true;
    return { row: rowOf(stored), changedLsn: stored.changedLsn };
  }

  protected slotToWrite(space: number, key: string): number {
    checkRight(this.run, space, key, !this.isExpiring);
    return this.slotOf(key);
  }

  protected written(slot: number, space: number, key: string): Effect<Value> | undefined {
    return this.#effect(slot, this.#nameOf(space, key));
  }

  protected set(slot: number, effect: Effect<Value>): void {
    const { space, key } = effect;
    if (isKeySpace(space)) this.#setKey(slot, effect);
    else if (space !== Space.Pages) this.#set(slot, rowName(space, key), effect, undefined);
    else {
      const isWritten = this.effects.get(slot)?.pages.has(key);
      this.#set(slot, key, effect, isWritten ? undefined : this.stored.cachedPage(slot, key));
    }
  }

  #effect(slot: number, name: RowName): Effect<Value> | undefined {
    return this.effects.get(slot)?.effects.get(name);
  }

  #setKey(slot: number, effect: Effect<Value>): void {
    const name = this.#nameOf(effect.space, effect.key);
    const stored = this.stored.key(slot, name, "head");
    const before = this.#set(slot, name, effect, stored);
    const existed = (before === undefined ? stored.type : before.row) !== undefined;
    if (before === undefined && !existed) this.#databases.created(slot, name);
    this.#databases.changeCount(slot, effect.space, Number(effect.row !== undefined) - Number(existed));
  }

  /** Stores an effect and accounts for its size. Returns the earlier effect on that row which it replaces, if any. */
  #set(
    slot: number,
    name: RowName,
    effect: Effect<Value>,
    stored: StoredRow | undefined,
  ): Effect<Value> | undefined {
    const written = this.#writtenTo(slot);
    const effects = effect.space === Space.Pages ? written.pages : written.effects;
    const before = effects.get(name);
    const bytes = bytesOf(effect) - (before === undefined ? 0 : bytesOf(before));
    const storedSize = stored?.type === undefined ? 0 : 1 + stored.valueBytes;
    effects.set(name, effect);
    if (isDraft(effect.row?.value) && !isDraft(before?.row?.value)) this.#noteDraft(effects, name);
    written.bytes += bytes;
    if (mayGrow(effect)) {
      written.growth += sizeOf(effect) - (before ? sizeOf(before) : storedSize);
    }
    this.run.spend(2 + (sizeOf(effect) >> 11));
    this.run.hold(bytes + (before === undefined ? ROW_OVERHEAD_BYTES : 0));
    return before;
  }

  #writtenTo(slot: number): SlotEffects {
    if (!this.effects.has(slot)) {
      this.effects.set(slot, {
        effects: new TextMap(),
        pages: new TextMap(),
        deletedFirst: [],
        floors: [],
        bytes: 0,
        growth: 0,
      });
    }
    return this.effects.get(slot)!;
  }

  #noteDraft(effects: SlotEffects["effects"], name: string): void {
    if (this.#drafts.push({ effects, name }) >= DRAFTS_MAX) this.#encodeDrafts();
  }

  #encodeDrafts(): void {
    for (const { effects, name } of this.#drafts.splice(0)) {
      effects.set(name, encodedEffect(effects.get(name)!));
    }
  }

  #nameOf(space: number, key: string): RowName {
    const last = this.#lastName;
    if (last.key !== key || last.space !== space) {
      last.space = space;
      last.key = key;
      last.name = rowName(space, key);
    }
    return last.name;
  }

  protected slotOf(key: string): number {
    const last = this.#lastSlot;
    if (last.key !== key && this.#layout.msn > 1) {
      last.key = key;
      last.slot = slotOfKey(this.#layout, key);
    }
    return last.slot;
  }
}

function rowOf({ type, expiresAtMs, value = UNREAD }: StoredRow): Row | undefined {
  return type === undefined ? undefined : { type, value, expiresAtMs };
}

function sizeOf({ row }: Effect<Value>): number {
  return row === undefined ? 0 : 1 + row.value.byteLength;
}
