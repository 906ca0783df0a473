/** Keeps the place of a closed connection's writes at one slot, so that no later write to their keys comes first. */

import { keyOfName, type RowName, spaceOfName } from "../keyspace/rows.ts";
import { bytesFromBinary } from "../platform/bytes.ts";
import { MSN_MAX } from "../platform/limits.ts";
import type { Caller } from "../platform/ports.ts";
import { isDatabase } from "../platform/spaces.ts";
import type { TextSet } from "../platform/text_map.ts";
import type { KeyAccess } from "./access.ts";
import type { KeptPlace } from "./batch.ts";
import { type GrantScope, isGroup, isPrefix } from "./delegation/names.ts";
import { priorityOf, type WidePinner } from "./pins.ts";
import type { SlotParts } from "./slot.ts";
import type { PollOutcome, Waiting } from "./waiters.ts";

/** A placeholder is lost if its front end has not renewed it for this long. */
const LEASE_MS = 3000;
/** The interval at which a placeholder recalls those of its keys that other slots have borrowed. */
const RECALL_MS = 100;
/** A wide placeholder is lost once it has held up another write for this long. That write may not concern it at all. */
const WIDE_HOLD_MS_MAX = 1000;

/** How far a placeholder reaches, and how firmly it holds. */
export interface PlaceTerms {
  /** The user of the closed connection. */
  readonly caller: Caller;
  /** Whether it pins all keys that the user may write, since those of the connection's writes are not known. */
  readonly isWide: boolean;
  /** Whether it is lost as soon as it holds up another write. */
  readonly givesWay: boolean;
}

/**
 * Pins keys for writes that are still to come, through all their attempts. Those writes are at least as old as the
 * placeholder, so they pass its pins. Whatever reaches the node after it is younger, and waits.
 */
export class Placeholder implements KeptPlace, Waiting, WidePinner {
  pinned: TextSet | undefined;
  /** Only `kept` pins anything. `used` follows the run of the last write, and `lost` any other end. Both are final. */
  #state: "kept" | "used" | "lost" = "kept";
  readonly #keys: RowName[] = [];
  #leaseLeftMs = LEASE_MS;
  #polledMs: number;
  /** When it is lost for holding up another write. It is Infinity until it does. */
  #givesWayMs = Infinity;
  /** The end of the slot's log when it began. */
  readonly #lsn: number;

  constructor(
    private readonly parts: SlotParts & { readonly access: KeyAccess },
    public placeholderAge: number,
    private readonly terms: PlaceTerms,
  ) {
    this.#polledMs = parts.clock.monotonicMs();
    this.#lsn = parts.owner.lastLsn;
    if (terms.isWide) parts.pins.addWide(this);
  }

  /** It is the last of its age, since its own writes may run at any slot. */
  get priority(): number {
    return priorityOf(this.placeholderAge, MSN_MAX - 1);
  }

  get isLost(): boolean {
    return this.#state === "lost";
  }

  get isWide(): boolean {
    return this.terms.isWide;
  }

  /**
   * Extends the lease, and pins further keys of this slot.
   *
   * @param age that of the connection's only write, or 0. The placeholder becomes as old.
   */
  renew(keys: readonly RowName[], age: number): void {
    if (this.#state !== "kept") return;
    const { pins, owner } = this.parts;
    this.#leaseLeftMs = LEASE_MS;
    if (age > 0) this.placeholderAge = Math.min(this.placeholderAge, age);
    for (const key of keys) {
      this.#keys.push(key);
      pins.add(this, key, owner.slot);
    }
    if (keys.length > 0) this.#recall();
  }

  covers(name: GrantScope): boolean {
    if (!isDatabase(spaceOfName(name))) return false;
    return isPrefix(name) || isGroup(name) ||
      this.terms.caller.refusal("write", bytesFromBinary(keyOfName(name))) === undefined;
  }

  heldUp(): void {
    const { isWide, givesWay } = this.terms;
    if (this.#givesWayMs < Infinity || !(isWide || givesWay)) return;
    this.#givesWayMs = this.parts.clock.monotonicMs() + (givesWay ? 0 : WIDE_HOLD_MS_MAX);
  }

  extendTo(key: RowName, slot: number, isWrittenByRun: boolean): boolean {
    if (this.#state !== "kept") return false;
    if (this.isWide || this.pinned?.has(key)) return true;
    if (isWrittenByRun || !this.isUnchanged(key, slot)) return false;
    this.#keys.push(key);
    this.parts.pins.add(this, key, slot);
    return true;
  }

  isUnchanged(key: RowName, slot: number): boolean {
    const { owner } = this.parts;
    return slot === owner.slot && owner.appender.changedLsn(spaceOfName(key), keyOfName(key)) <= this.#lsn;
  }

  poll(nowMs: number): PollOutcome {
    if (nowMs >= this.#givesWayMs) this.end("lost");
    if (this.#state === "kept" && nowMs - this.#polledMs >= RECALL_MS) {
      // A longer time is a stall of this node, in which it could take no renewal.
      this.#leaseLeftMs -= RECALL_MS;
      this.#polledMs = nowMs;
      if (this.#leaseLeftMs > 0) this.#recall();
      else this.end("lost");
    }
    return this.#state === "kept" ? "waiting" : "done";
  }

  /** Recalls the keys that are lent out. A recall also tells the holder of this placeholder, so none is held back. */
  #recall(): void {
    const { grantor } = this.parts.access;
    if (grantor.isEmpty) return;
    for (const delegation of new Set(this.#keys.map((key) => grantor.delegationOf(key)))) {
      if (delegation !== undefined) grantor.recall(delegation, this.priority, 0);
    }
  }

  fail(): void {
    this.end("lost");
  }

  end(state: "used" | "lost"): void {
    if (this.#state !== "kept") return;
    this.#state = state;
    this.parts.pins.release(this);
    this.parts.wake();
  }
}
