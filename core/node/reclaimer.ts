/** Holds writes back, instead of refusing them, while data that has expired or was deleted still fills the memory. */

import { MEMORY_SHARES } from "../platform/limits.ts";
import type { Clock } from "../platform/ports.ts";
import type { Ownership } from "../replication/ownership.ts";
import type { SlotOwner } from "../replication/slot_owner.ts";
import type { Engine } from "../storage/engine.ts";
import type { Ages } from "../txn/pins.ts";
import type { SparedGarbage } from "../txn/staged/spared_garbage.ts";
import type { Expiry } from "./expiry.ts";
import type { Indexes } from "./search/indexes.ts";

/**
 * How long writes wait for what this node's sweep cannot hasten: the sweeps of other owners, the return of delegated
 * keys, and a follower's next report of its memory.
 */
const PATIENCE_MS = 500;
const POLL_MS = 10;

interface ReclaimerParts {
  readonly engine: Engine;
  readonly ownership: Pick<Ownership, "owners">;
  readonly expiry: Pick<Expiry, "mayHaveDue" | "sweep" | "deletedMs">;
  readonly indexes: Pick<Indexes, "all">;
  readonly sparedGarbage: SparedGarbage;
  readonly ages: Ages;
  readonly clock: Clock;
}

/** Decides whether a write that finds the memory full is refused. It does nothing while there is room. */
export class Reclaimer {
  /** Writes up to this age (arrival number) are refused: an attempt that began after them has not made room. */
  #refusedAge = 0;
  #isRunning = false;

  constructor(private readonly parts: ReclaimerParts) {}

  /** Returns the age of a write that arrives now, and has none yet. */
  newAge(): number {
    return this.parts.ages.stamp();
  }

  /**
   * Whether the write of this age should be tried again, because the slot's memory is full but may not stay so. If so,
   * this sees to it that the memory is freed.
   */
  holdsBack(owner: SlotOwner, age: number): boolean {
    if (age <= this.#refusedAge || !isFull(owner)) return false;
    if (!this.#isRunning && this.#mayFree) void this.#attempt();
    return this.#isRunning;
  }

  async #attempt(): Promise<void> {
    const { expiry, engine: { memory }, ages: { now: age }, clock } = this.parts;
    this.#isRunning = true;
    await expiry.sweep();
    let untilMs = clock.monotonicMs() + PATIENCE_MS;
    while (this.#isFull && this.#mayFree && clock.monotonicMs() < untilMs) {
      const { liveBytes } = memory;
      await clock.sleep(POLL_MS);
      if (this.#awaitsCleanup && memory.liveBytes < liveBytes) untilMs = clock.monotonicMs() + PATIENCE_MS;
      await expiry.sweep();
    }
    if (this.#isFull) this.#refusedAge = age;
    this.#isRunning = false;
  }

  get #isFull(): boolean {
    return this.parts.ownership.owners.values().some(isFull);
  }

  get #mayFree(): boolean {
    const { expiry, clock } = this.parts;
    const mayBeUnreported = clock.monotonicMs() - expiry.deletedMs < PATIENCE_MS;
    return expiry.mayHaveDue || this.#awaitsCleanup || (mayBeUnreported && this.#hasFullFollower);
  }

  get #hasFullFollower(): boolean {
    return this.parts.ownership.owners.values().some(({ inSync }) =>
      inSync.memoryShare >= MEMORY_SHARES.full
    );
  }

  /**
   * Whether a memory budget is full, and keys that are gone still have pages, or entries in search indexes. Those do
   * not count against `maxmemory`.
   */
  get #awaitsCleanup(): boolean {
    const { engine, ownership: { owners }, indexes, sparedGarbage } = this.parts;
    if (engine.memory.share < MEMORY_SHARES.full && !this.#hasFullFollower) return false;
    return owners.keys().some((slot) => sparedGarbage.hasCollectable(slot)) ||
      indexes.all.some(({ slots }) => slots.some(({ unfreedKeys }) => unfreedKeys > 0));
  }
}

function isFull({ memoryShare }: SlotOwner): boolean {
  return memoryShare >= MEMORY_SHARES.full;
}
