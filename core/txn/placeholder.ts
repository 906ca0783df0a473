/** Keeps the place of a closed connection's writes at one slot, so that no later write to their keys comes first. */

import type { RowName } from "../keyspace/rows.ts";
import { MSN_MAX } from "../platform/limits.ts";
import type { TextSet } from "../platform/text_map.ts";
import type { KeyAccess } from "./access.ts";
import type { KeptPlace } from "./batch.ts";
import { priorityOf } from "./pins.ts";
import type { SlotParts } from "./slot.ts";
import type { PollOutcome, Waiting } from "./waiters.ts";

/** A placeholder is lost if its front end has not renewed it for this long. */
const LEASE_MS = 3000;
/** The interval at which a placeholder recalls those of its keys that other slots have borrowed. */
const RECALL_MS = 100;

/**
 * Pins keys for writes that are still to come, through all their attempts. Those writes are at least as old as the
 * placeholder, so they pass its pins. Whatever reaches the node after it is younger, and waits.
 */
export class Placeholder implements KeptPlace, Waiting {
  pinned: TextSet | undefined;
  /** Only `kept` pins anything. `used` follows the run of the last write, and `lost` any other end. Both are final. */
  #state: "kept" | "used" | "lost" = "kept";
  readonly #keys: RowName[] = [];
  #leaseLeftMs = LEASE_MS;
  #polledMs: number;

  constructor(
    private readonly parts: SlotParts & { readonly access: KeyAccess },
    public placeholderAge: number,
  ) {
    this.#polledMs = parts.clock.monotonicMs();
  }

  /** It is the last of its age, since its own writes may run at any slot. */
  get priority(): number {
    return priorityOf(this.placeholderAge, MSN_MAX - 1);
  }

  get isLost(): boolean {
    return this.#state === "lost";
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

  poll(nowMs: number): PollOutcome {
    if (this.#state === "kept" && nowMs - this.#polledMs >= RECALL_MS) {
      // A longer time is a stall of this node, in which it could take no renewal.
      this.#leaseLeftMs -= RECALL_MS;
      this.#polledMs = nowMs;
      if (this.#leaseLeftMs > 0) this.#recall();
      else this.end("lost");
    }
    return this.#state === "kept" ? "waiting" : "done";
  }

  /** A holder would let younger units write a key that it has borrowed, since it does not see these pins. */
  #recall(): void {
    const { grantor } = this.parts.access;
    for (const key of grantor.isEmpty ? [] : this.#keys) {
      const delegation = grantor.delegationOf(key);
      if (delegation !== undefined) grantor.recall(delegation, this.priority);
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
