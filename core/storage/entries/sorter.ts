/** Schedules the builds of the slots' sorted indexes, so that they never block the event loop for long. */

import { Pacer } from "../../platform/pacer.ts";
import type { Clock } from "../../platform/ports.ts";
import type { SlotState } from "./slot_state.ts";

/** The sort yields to the event loop after this long. A yield costs a timer, about 2 ms, so shorter turns slow it down. */
const TURN_MS = 8;
/** The sort reads the clock after this much work, in units of about one comparison of two short keys. */
const COST_PER_READING = 4000;

/**
 * Builds the slots' sorted indexes of keys in the background, one slot at a time. That bounds the scratch memory, and
 * keeps the slot's keys in the CPU cache.
 */
export class Sorter {
  /** Resolves when all queued slots are done. */
  #queue = Promise.resolve();
  /** A slice carries over between slots, because one listing of keys may need many small slots sorted. */
  readonly #pacer: Pacer;

  constructor(clock: Clock) {
    this.#pacer = new Pacer(clock, TURN_MS);
  }

  /**
   * Queues the build of a space's sorted index of keys. It is skipped if `isWanted` returns false when its turn comes.
   * A build that has begun is finished, so that callers with short timeouts make progress too.
   */
  sort(slot: SlotState, space: number, isWanted: () => boolean): Promise<void> {
    if (slot.orderOf(space)?.isComplete) return Promise.resolve();
    return this.#queue = this.#queue.then(async () => {
      while (!slot.orderOf(space)?.isComplete && isWanted()) await this.#build(slot, space);
    });
  }

  /** Builds a sorted index, yielding to the event loop. It gives up if the slot's replica is replaced meanwhile. */
  async #build(slot: SlotState, space: number): Promise<void> {
    const order = slot.orderFor(space);
    let unread = COST_PER_READING;
    for (const cost of order.build()) {
      if ((unread += cost) < COST_PER_READING) continue;
      unread = 0;
      if (!this.#pacer.isDue) continue;
      await this.#pacer.pause();
      if (slot.orderOf(space) !== order) return;
    }
  }
}
