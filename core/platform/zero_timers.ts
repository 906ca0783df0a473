/** The timers without a delay, by which a busy connection gives way to the others. They are reached through `Clock.after`. */

import { afterPolling } from "./polling.ts";
import type { Cancel, Clock } from "./ports.ts";

/** Timers without a delay follow each other for at most this long before the event loop polls its sockets. */
const UNPOLLED_MS_MAX = 10;

/**
 * Keeps chains of such timers from shutting out the sockets. While a timer is due at the end of each turn, Deno polls
 * only in every 61st, which takes seconds on a slow machine. So from time to time, all of them wait for one poll.
 */
export class ZeroTimers {
  /** The timers that wait for the next poll; undefined if none is arranged. */
  #held: Set<{ readonly fire: () => void }> | undefined;
  #polledMs = -Infinity;

  /** `clock.after` must be the runtime's own timer. */
  constructor(private readonly clock: Pick<Clock, "after" | "afterTurn" | "monotonicMs">) {}

  add(fire: () => void): Cancel {
    const { clock } = this;
    const mayPass = this.#held === undefined && clock.monotonicMs() - this.#polledMs < UNPOLLED_MS_MAX;
    if (mayPass) return clock.after(0, fire);
    const held = this.#held ??= this.#arrangePoll();
    const timer = { fire };
    held.add(timer);
    return () => void held.delete(timer);
  }

  #arrangePoll(): Set<{ readonly fire: () => void }> {
    const { clock } = this;
    const held = new Set<{ readonly fire: () => void }>();
    const release = () => {
      this.#held = undefined;
      this.#polledMs = clock.monotonicMs();
      // With a callback for each, its microtasks have run before the next one fires, as with the runtime's timers.
      for (const timer of held) clock.afterTurn(() => held.delete(timer) && timer.fire());
    };
    afterPolling(clock, release);
    return held;
  }
}
