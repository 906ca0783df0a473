import type { Cancel, Clock } from "./ports.ts";

const TICK_MS = 50;
/** A timer that is late by no more than this is as good as in time. */
const LATE_MS = 10;
const PERIOD_MS = 60_000;

/**
 * A clock that stands still while this process does: on a busy or suspended machine, or behind its own disk. Meanwhile it
 * could not hear others, so their silence says nothing.
 */
export class OwnTime {
  readonly stop: Cancel;
  /** How long the process stood still in all, up to the last tick. */
  #heldUpMs = 0;
  #tickedMs: number;
  /** The longest time that it stood still in this period, and in the one before. */
  #longestMs: readonly [number, number] = [0, 0];

  constructor(private readonly clock: Clock) {
    let sinceMs = this.#tickedMs = clock.monotonicMs();
    this.stop = clock.every(TICK_MS, () => {
      const lateMs = this.#lateMs();
      this.#heldUpMs += lateMs;
      this.#tickedMs = clock.monotonicMs();
      const [longestMs, beforeMs] = this.#longestMs;
      const isOver = this.#tickedMs - sinceMs >= PERIOD_MS;
      if (isOver) sinceMs = this.#tickedMs;
      this.#longestMs = isOver ? [lateMs, longestMs] : [Math.max(longestMs, lateMs), beforeMs];
    });
  }

  nowMs(): number {
    return this.clock.monotonicMs() - this.#heldUpMs - this.#lateMs();
  }

  /** How long the process stood still at a time, within the last one to two minutes. Up to a tick of it is not seen. */
  get longestPauseMs(): number {
    return Math.max(...this.#longestMs);
  }

  /** By how much the next tick is overdue. */
  #lateMs(): number {
    const lateMs = this.clock.monotonicMs() - this.#tickedMs - TICK_MS;
    return lateMs > LATE_MS ? lateMs : 0;
  }
}

const [REST_MS_MIN, REST_MS_MAX] = [1, 100];

/** Rests behind a step of work that nobody waits for. On a busy machine the step takes longer, and so does the rest. */
export function restBehind(clock: Clock, startMs: number, times: number): Promise<void> {
  const restMs = times * (clock.monotonicMs() - startMs);
  return clock.sleep(Math.max(REST_MS_MIN, Math.min(REST_MS_MAX, restMs)));
}

/** Somebody may be silent for so many times as long as the slowest of its last answers took. */
const TIMES = 4;
const PATIENCE_MS_MAX = 2000;
/** A slow answer counts half after this time. */
const HALF_LIFE_MS = 15_000;

/** Tells how long somebody may be silent. One who answers slowly is busy, not dead. */
export class Patience {
  #slowestMs = 0;
  #atMs = 0;

  answered(tookMs: number, nowMs: number): void {
    this.#slowestMs = Math.max(tookMs, this.#fadedMs(nowMs));
    this.#atMs = nowMs;
  }

  /** At least `leastMs`, which is enough for one who is quick. */
  ms(leastMs: number, nowMs: number): number {
    return Math.max(leastMs, Math.min(PATIENCE_MS_MAX, TIMES * this.#fadedMs(nowMs)));
  }

  #fadedMs(nowMs: number): number {
    return this.#slowestMs * 0.5 ** ((nowMs - this.#atMs) / HALF_LIFE_MS);
  }
}
