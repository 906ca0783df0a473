/** The time that a stopping server gives others to take over its slots, its master's lock and ZooKeeper's lead. */

import { Listeners } from "./listeners.ts";
import type { Address, Clock } from "./ports.ts";

/** The limit on all hand-overs of one stop. Docker kills a process after 10 s, and a checkpoint must still fit in. */
export const HAND_OVER_MS_MAX = 8000;
/** A hand-over is given up when nobody has been able to take over for this long. */
const STUCK_MS = 2000;
const POLL_MS = 20;
/** The timeout of a question to another server. It is long, because a busy server can still take over. */
export const ANSWER_MS = 3000;
/** The pause between two questions to the same server. */
const ASK_AGAIN_MS = 100;

/**
 * The state of a hand-over.
 *
 * - `over`: it is complete, or there is nobody to wait for.
 * - `moving`: all servers that it needs are at work.
 * - `stuck`: one is missing, but that may change.
 */
export type HandOverState = "over" | "moving" | "stuck";

/** One stop of a process. Its parts hand over one after the other, within one limit. */
export class GracefulStop {
  #beganMs: number | undefined;
  readonly #begins = new Listeners<[]>();
  readonly onBegin = this.#begins.add;

  /** Whether the process is stopping, and so should take nothing over from another. */
  get hasBegun(): boolean {
    return this.#beganMs !== undefined;
  }

  /** Starts the time of the limit, unless it runs already. Returns when it has started. */
  begin(clock: Clock): number {
    if (this.#beganMs !== undefined) return this.#beganMs;
    this.#beganMs = clock.monotonicMs();
    this.#begins.emit();
    return this.#beganMs;
  }

  /**
   * Waits for a hand-over, and resolves with whether it is over. It gets `leastMs` even if earlier steps of the stop
   * have used up the limit.
   */
  async waitFor(clock: Clock, stateOf: () => HandOverState, leastMs = 0): Promise<boolean> {
    const untilMs = Math.max(this.begin(clock) + HAND_OVER_MS_MAX, clock.monotonicMs() + leastMs);
    // Polls are counted instead of time, so that a pause of this process does not count against the others.
    for (let stuckPolls = 0;; await clock.sleep(POLL_MS)) {
      const state = stateOf();
      if (state === "over") return true;
      stuckPolls = state === "stuck" ? stuckPolls + 1 : 0;
      if (stuckPolls * POLL_MS > STUCK_MS || clock.monotonicMs() >= untilMs) return false;
    }
  }
}

/** The latest answers of other servers to one question. Reading an answer asks again, in the background. */
export class LatestAnswers<T extends object> {
  readonly #latest = new Map<Address, { answer: T | "awaited" | "none"; askAtMs: number }>();

  constructor(private readonly clock: Clock, private readonly ask: (address: Address) => Promise<T>) {}

  /** The server's answer. It is `awaited` until the first call has ended, and `none` if the latest has failed. */
  of(address: Address): T | "awaited" | "none" {
    const latest = this.#latest.get(address) ?? { answer: "awaited", askAtMs: -Infinity };
    this.#latest.set(address, latest);
    if (this.clock.monotonicMs() < latest.askAtMs) return latest.answer;
    latest.askAtMs = Infinity;
    void this.ask(address).catch(() => "none" as const).then((answer) => {
      latest.answer = answer;
      latest.askAtMs = this.clock.monotonicMs() + ASK_AGAIN_MS;
    });
    return latest.answer;
  }
}
