/** The queue in which all long work of a process waits for its slices. It is reached through `Clock.inSlice`. */

import { POLL_MS } from "./polling.ts";
import type { Cancel, Clock } from "./ports.ts";

/** A round begins no further slice after this time, so that the event loop polls its sockets. */
const ROUND_MS_MAX = 4;
/** The most slices of one round. Each costs a callback, even if the round's time is up. */
const ROUND_SLICES_MAX = 64;

/**
 * Gives out slices in the order of their requests, in rounds with a poll of the sockets before each. So a client or a
 * heartbeat waits for one round, however many jobs run. If each job had its own timer, one of those would always be due,
 * and the event loop would rarely poll.
 */
export class SliceQueue {
  /** The requests, oldest first. While there are any, `#isRunning` holds. */
  readonly #waiting = new Set<{ readonly fire: () => void }>();
  #isRunning = false;

  constructor(private readonly clock: Pick<Clock, "after" | "afterTurn" | "monotonicMs">) {}

  add(fire: () => void): Cancel {
    const request = { fire };
    this.#waiting.add(request);
    if (!this.#isRunning) this.#scheduleRound();
    return () => void this.#waiting.delete(request);
  }

  /** Starts a round after the next poll, if any request is waiting at the end of this turn. */
  #scheduleRound(): void {
    this.#isRunning = true;
    this.clock.afterTurn(() => {
      this.#isRunning = this.#waiting.size > 0;
      if (this.#isRunning) this.clock.after(POLL_MS, () => this.#runRound());
    });
  }

  #runRound(): void {
    const { clock } = this;
    let endMs: number | undefined;
    for (const request of this.#waiting.values().take(ROUND_SLICES_MAX)) {
      // A slice may run in microtasks. With a callback for each, it has ended before the next one reads the clock.
      clock.afterTurn(() => {
        const nowMs = clock.monotonicMs();
        endMs ??= nowMs + ROUND_MS_MAX;
        if (nowMs < endMs && this.#waiting.delete(request)) request.fire();
      });
    }
    this.#scheduleRound();
  }
}
