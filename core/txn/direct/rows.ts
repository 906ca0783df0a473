/** The committed rows of the slots that this node serves or follows, for a read that runs in its turn or not at all. */

import { Abort, type ClockReading, type Context, type Databases } from "../../keyspace/context.ts";
import type { ForwardReason } from "../../keyspace/redis/direct_path.ts";
import { type KeyUse, rowName, RowType, Space } from "../../keyspace/rows.ts";
import { SINGLE_SLOT } from "../../platform/limits.ts";
import type { Caller } from "../../platform/ports.ts";
import type { SlotOwner } from "../../replication/slot_owner.ts";
import { slotOfHashed } from "../../ring/keys.ts";
import type { Entry } from "../../storage/entries/entries.ts";
import type { RowInfo } from "../../storage/entries/key_index.ts";
import { type PackedKey, packedKey } from "../../storage/packed_key.ts";
import type { Grantor } from "../delegation/grantor.ts";
import { readingOf } from "../delegation/grantor_clock.ts";
import { checkRight, isValid } from "../execution/key_checks.ts";
import { Overlay } from "../execution/overlay.ts";
import { RunDatabases } from "../execution/run_databases.ts";
import { isCurrent } from "../execution/peeker.ts";
import { isFileFree, type NodeParts, type SlotParts } from "../slot.ts";
import { type FoundRow, type RowPart, UnitRows } from "../unit_rows.ts";
import type { ClockReadings, FollowedSlots } from "./followed_slots.ts";

/** The exception that ends a direct read. One instance is shared, since it is thrown often and never shown. */
const NEEDS_BATCH = new Abort("the read needs a batch");
const NO_WRITES = new Overlay();
const NO_BYTES = new Uint8Array(0);

/** Aborts a direct read by throwing. The read has done nothing, and its front end sends it in a batch instead. */
export function giveUp(): never {
  throw NEEDS_BATCH;
}

/** A slot that this node serves. */
export interface OwnedSlot {
  readonly parts: SlotParts;
  readonly grantor: Grantor;
}

/** What `DirectRows` needs from the `DirectReader` that uses it. */
export interface Reading extends Pick<Context, "limits" | "following" | "notify" | "spend"> {
  readonly caller: Caller;
  readonly isReadOnly: true;
}

/**
 * The committed rows as a direct read sees them, without claims, an overlay or misses. It gives up at any effect, such
 * as an expiry, and wherever it would have to wait.
 */
export class DirectRows extends UnitRows {
  /** Why the current unit has given up, if it has. */
  reason: ForwardReason = "other";
  /** The owners whose slots the current unit has read without a lease that vouches for it; undefined if there are none. */
  unconfirmed: SlotOwner[] | undefined;
  /** The time of the current unit, read after it had arrived. The leases of all its slots are judged by it. */
  readonly #at: ClockReadings = { nowMs: Infinity, wallMs: Infinity };
  /** Whether the current unit counts as a use of its keys, for eviction. */
  #isUse = false;
  /** The slots that this node follows, or undefined if the current unit must not read them. */
  #followed: FollowedSlots | undefined;
  /** The followed slot whose lease the current unit has checked last, or -1. */
  #leasedSlot = -1;
  /**
   * The key that `#check` has passed last in the current unit: the user may read it, and this node has its latest
   * state. Most accesses repeat that key, and skip the check.
   */
  #key: string | undefined;
  #space = 0;
  #slot = 0;
  /** Whether this node only follows that key's slot. */
  #isFollowed = false;
  /** The clock reading of each slot that the current unit has used. A clock stands still during a unit. */
  #clocks: Map<number, { readonly offsetMs: number; readonly reading: ClockReading }> | undefined;

  constructor(
    private readonly parts: NodeParts,
    private readonly home: OwnedSlot | undefined,
    private readonly reader: Reading,
  ) {
    super(reader);
  }

  /** Resets the state for the next unit. If there is a home slot, the caller has checked that it is served at this time. */
  beginUnit(nowMs: number, wallMs: number, isUse: boolean, followed: FollowedSlots | undefined): void {
    this.reason = "other";
    this.#followed = followed;
    this.#leasedSlot = -1;
    this.#at.nowMs = nowMs;
    this.#at.wallMs = wallMs;
    this.#isUse = isUse;
    this.#key = undefined;
    this.#clocks = undefined;
    this.unconfirmed = undefined;
    if (this.home !== undefined) this.#relyOn(this.home.parts.owner);
  }

  #relyOn(owner: SlotOwner): void {
    if (owner.mayReadAt(this.#at.nowMs, this.#at.wallMs)) return;
    if (this.unconfirmed === undefined) this.unconfirmed = [owner];
    else if (!this.unconfirmed.includes(owner)) this.unconfirmed.push(owner);
  }

  /** Returns why the current unit cannot read this slot as its follower, or undefined if it can. */
  whyNotFollowed(slot: number): ForwardReason | undefined {
    if (slot === this.#leasedSlot) return undefined;
    const reason = this.#followed === undefined ? "no_lease" : this.#followed.whyNotSlot(slot, this.#at);
    if (reason === undefined) this.#leasedSlot = slot;
    return reason;
  }

  nextCommand(): void {
    this.#key = undefined;
  }

  missCount(): number {
    return 0;
  }

  readPage(space: number, key: string, page: string): Uint8Array | undefined {
    this.#check(space, key);
    return this.#entry(Space.Pages, page)?.value;
  }

  position(space: number, key: string, isAwaited = true): number {
    const { engine } = this.parts;
    const { row } = this.keyRow(space, key, "head");
    if (!isValid(key)) return 0;
    // Only the owner tracks the deletes of an awaited key by themselves.
    if (isAwaited && this.#isFollowed) this.#giveUpFor("command");
    if (isAwaited && row === undefined) engine.watch(this.slotOf(key), space, key);
    return engine.slot(this.slotOf(key)).committedLsn;
  }

  isUnchangedSince(space: number, key: string, position: number): boolean {
    return this.keyRow(space, key, "head").changedLsn <= position;
  }

  databases(): Databases {
    const { parts, grantor } = this.home ?? this.#giveUpFor("command");
    const { caller, spend } = this.reader;
    if (parts.config.msn !== SINGLE_SLOT || !parts.owner.idle) giveUp();
    const isLive = (row: RowInfo) => this.#isLive(parts.owner.slot, row);
    return new RunDatabases(parts, grantor, { caller, spend, isLive }, { overlay: NO_WRITES, pendingLsn: 0 });
  }

  /** Whether the row has certainly not expired. A hash also does with its last field, which the index does not show. */
  #isLive(slot: number, { type, expiresAtMs }: RowInfo): boolean {
    if (type === RowType.Hash && this.parts.engine.rowCount(slot, Space.Timers) > 0) return false;
    if (expiresAtMs === 0) return true;
    const { offsetMs, reading } = this.#clockOf(slot);
    return expiresAtMs - offsetMs > reading.earliestMs;
  }

  readonly version = giveUp;
  protected readonly slotToWrite = giveUp;
  protected readonly written = giveUp;
  protected readonly set = giveUp;

  protected find(space: number, key: string, part: RowPart): FoundRow {
    const { engine } = this.parts;
    this.#check(space, key);
    const info = part === "head" ? engine.rowInfo(this.#slot, space, key) : undefined;
    const entry = info?.type === RowType.String
      ? { value: NO_BYTES, version: info.version, expiresAtMs: info.expiresAtMs, type: info.type }
      : this.#entry(space, key);
    const row = entry && { type: entry.type, value: entry.value, expiresAtMs: entry.expiresAtMs };
    if (this.#isFollowed && row !== undefined && this.#followed!.mayBeDue(this.#slot, row)) {
      this.#giveUpFor("expiry");
    }
    return { row, changedLsn: entry?.version ?? engine.changedLsn(this.#slot, space, key) };
  }

  protected slotOf(key: string): number {
    return key === this.#key ? this.#slot : slotOfHashed(this.parts.config, key, packedKey(key).hash);
  }

  protected reading(space: number, key: string): ClockReading {
    this.#check(space, key);
    return this.#clockOf(this.#slot).reading;
  }

  protected offsetMs(slot: number): number {
    return this.#clockOf(slot).offsetMs;
  }

  protected storedUse(space: number, key: string): KeyUse | undefined {
    return this.parts.engine.victims.useOf(this.slotOf(key), space, key);
  }

  #clockOf(slot: number): { readonly offsetMs: number; readonly reading: ClockReading } {
    const known = this.#clocks?.get(slot);
    if (known !== undefined) return known;
    const offsetMs = this.parts.ownership.clocks.offsetMs(slot);
    const clock = { offsetMs, reading: readingOf(this.parts, slot, offsetMs) };
    (this.#clocks ??= new Map()).set(slot, clock);
    return clock;
  }

  /** Checks the user's right, and that this node has the key's latest state. */
  #check(space: number, key: string): void {
    if (key === this.#key && space === this.#space) return;
    const { parts, home, reader } = this;
    const packed = packedKey(key);
    const slot = slotOfHashed(parts.config, key, packed.hash);
    checkRight(reader, space, key, false);
    this.#isFollowed = false;
    if (slot === home?.parts.owner.slot) {
      if (!isSettled(home, space, key)) giveUp();
    } else if (slot === this.#leasedSlot || !parts.ownership.owners.has(slot)) {
      this.#checkFollowed(slot, space, packed);
    } else {
      if (!isCurrent(parts, rowName(space, key), slot, this.#at.nowMs)) giveUp();
      this.#relyOn(parts.ownership.owners.get(slot)!);
    }
    if (this.#isUse) parts.engine.victims.touch(slot, space, packed);
    this.#key = key;
    this.#space = space;
    this.#slot = slot;
  }

  #checkFollowed(slot: number, space: number, key: PackedKey): void {
    const reason = this.whyNotFollowed(slot) ?? this.#followed!.whyNotKey(slot, space, key);
    if (reason !== undefined) this.#giveUpFor(reason);
    if (this.#isUse) this.#followed!.noteUse(slot, space, key.text);
    this.#isFollowed = true;
  }

  #giveUpFor(reason: ForwardReason): never {
    this.reason = reason;
    return giveUp();
  }

  /**
   * Reads a row in the slot of the key that was checked last. It gives up if the row is cold, or its file is locked.
   */
  #entry(space: number, key: string): Entry | undefined {
    const { engine } = this.parts;
    // An owner loads a cold row in the read's batch. A follower gets no batch, so it must start the load here.
    if (this.#isFollowed && engine.cold.mayExist) engine.cold.require(this.#slot, [rowName(space, key)]);
    if (engine.cold.find(this.#slot, space, key) >= 0 || !isFileFree(engine, key, "read")) {
      this.#giveUpFor("storage");
    }
    const entry = engine.readRow(this.#slot, space, key);
    this.reader.spend(2 + ((entry?.value.length ?? 0) >> 11));
    return entry;
  }
}

/**
 * Whether a key of the slot has no uncommitted write, and is not lent out. As in Redis, a read sees a write that has
 * arrived before it, even if that has no reply yet, so it must wait for the commit.
 */
function isSettled({ parts: { owner }, grantor }: OwnedSlot, space: number, key: string): boolean {
  if (owner.appender.pending.lastOfRow(space, key) !== undefined) return false;
  return grantor.isEmpty || grantor.delegationOf(rowName(space, key)) === undefined;
}
