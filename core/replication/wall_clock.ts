/** Reads the wall clock, and notices its steps by the monotonic clock. */

import type { Clock } from "../platform/ports.ts";

/** Between two readings the clocks may part by this much, plus this share of the time, without a step. */
const NOISE_MS = 10;
const NOISE_SHARE = 0.02;

export class WallClock {
  #lastMs: number | undefined;
  /** The last reading was taken between these monotonic times. A process can be paused between any two calls. */
  #beforeMs = 0;
  #afterMs = 0;

  constructor(private readonly clock: Clock, private readonly stepped: (byMs: number) => void) {}

  /** The monotonic time of the last reading. */
  get readAtMs(): number {
    return this.#afterMs;
  }

  /** Whole milliseconds. A step is reported first, and the readings less all steps never decrease. */
  read(): number {
    const { clock } = this;
    if (clock.wallMs() === this.#lastMs) return this.#lastMs;
    const beforeMs = clock.monotonicMs();
    const wallMs = Math.floor(clock.wallMs());
    const afterMs = clock.monotonicMs();
    if (this.#lastMs !== undefined) {
      const leastMs = beforeMs - this.#afterMs;
      const mostMs = afterMs - this.#beforeMs;
      const movedMs = wallMs - this.#lastMs;
      const noiseMs = NOISE_MS + NOISE_SHARE * leastMs;
      if (movedMs < Math.max(0, leastMs - noiseMs) || movedMs > mostMs + noiseMs) {
        this.stepped(movedMs - Math.floor(leastMs));
      }
    }
    this.#beforeMs = beforeMs;
    this.#afterMs = afterMs;
    return this.#lastMs = wallMs;
  }
}
