/** Everything that waits at one slot: batches, native operations, lists, and the pins that outlast a batch. */

import type { RowName } from "../keyspace/rows.ts";
import type { Caller } from "../platform/ports.ts";
import { ageOf, type Pinner, type Pins } from "./pins.ts";

/** What a poll has found: the waiter has ended, or it must be polled again. */
export type PollOutcome = "done" | "waiting";

/** Something that waits at a slot, and may pin keys meanwhile. */
export interface Waiting extends Pinner {
  /** Set if this waiter only keeps keys pinned for the next attempt of a unit. It ends when that attempt arrives. */
  readonly isReservation?: true;
  /** Whether this is a long MULTI that only waits for its turn to run with precedence. */
  readonly isQueued?: boolean;
  /** Checks what the waiter waits for, repeats its requests, and goes on if it can. */
  poll(nowMs: number): PollOutcome;
  /** Ends the waiter with an error, as when the slot is no longer served here. */
  fail(error: Error): void;
  /** Ends the waiter if it is a long script that this caller may kill. */
  killScript?(caller: Caller): PollOutcome;
}

/**
 * Everything that waits at one slot. The waiters are polled oldest first, so that what one releases goes to the next
 * oldest.
 */
export class Waiters {
  /** The waiters in the order of their priorities, oldest first. */
  #all: Waiting[] = [];

  constructor(private readonly pins: Pins) {}

  get size(): number {
    return this.#all.length;
  }

  add(waiting: Waiting): void {
    this.#all.splice(this.#all.findLastIndex(({ priority }) => priority <= waiting.priority) + 1, 0, waiting);
  }

  olderThan(priority: number): Waiting[] {
    return this.#all.filter((waiting) => waiting.priority < priority);
  }

  /** Keeps keys pinned until `untilMs`, and calls `renew` meanwhile. */
  reserve(
    priority: number,
    keys: Iterable<{ rowName: RowName; slot: number }>,
    untilMs: number,
    renew: () => void,
  ): void {
    const poll = (nowMs: number): PollOutcome => {
      if (nowMs >= untilMs) return "done";
      renew();
      return "waiting";
    };
    const reservation: Waiting = { priority, isReservation: true, poll, fail: () => {} };
    for (const { rowName, slot } of keys) this.pins.add(reservation, rowName, slot);
    this.add(reservation);
  }

  /**
   * Releases the pins that were kept for the unit of this age. It has come back, here or at a holder, and pins its keys
   * itself.
   */
  endReservations(age: number): void {
    this.#remove((waiting) => waiting.isReservation === true && ageOf(waiting.priority) === age);
  }

  poll(nowMs: number): void {
    if (this.#all.length === 0) return;
    const ended = new Set<Waiting>();
    // The list is copied, since a poll may add further waiters.
    for (const waiting of [...this.#all]) {
      let outcome: PollOutcome = "done";
      try {
        outcome = waiting.poll(nowMs);
      } catch (error) {
        waiting.fail(error as Error);
      }
      if (outcome === "waiting") continue;
      this.pins.release(waiting);
      ended.add(waiting);
    }
    if (ended.size > 0) this.#remove((waiting) => ended.has(waiting));
  }

  /** Ends the long scripts that the caller may kill, and returns their number. */
  killScripts(caller: Caller): number {
    const { size } = this;
    this.#remove((waiting) => waiting.killScript?.(caller) === "done");
    return size - this.size;
  }

  failAll(error: Error): void {
    for (const waiting of this.#all.splice(0)) waiting.fail(error);
  }

  #remove(isMeant: (waiting: Waiting) => boolean): void {
    this.#all = this.#all.filter((waiting) => {
      if (!isMeant(waiting)) return true;
      this.pins.release(waiting);
      return false;
    });
  }
}
