/** Timing under load: a clock that excludes this process's pauses, throttling, and an adaptive timeout. */

import type { Cancel, Clock } from "./ports.ts";

const TICK_MS = 50;
/** A timer that is late by no more than this counts as on time. */
const LATE_MS = 10;
const PERIOD_MS = 60_000;

/**
 * A clock that stops while this process is paused: on a busy or suspended machine, or blocked by its disk. During a pause
 * the process cannot receive messages, so the silence of a peer is no evidence of its failure.
 */
export class OwnTime {
  readonly stop: Cancel;
  /** The total duration of pauses, up to the last tick. */
  #pausedMs = 0;
  #tickedMs: number;
  /** The longest pause in this period, and in the one before. */
  #longestMs: readonly [number, number] = [0, 0];

  constructor(private readonly clock: Clock) {
    let sinceMs = this.#tickedMs = clock.monotonicMs();
    this.stop = clock.every(TICK_MS, () => {
      const lateMs = this.#lateMs();
      this.#pausedMs += lateMs;
      this.#tickedMs = clock.monotonicMs();
      const [longestMs, beforeMs] = this.#longestMs;
      const isOver = this.#tickedMs - sinceMs >= PERIOD_MS;
      if (isOver) sinceMs = this.#tickedMs;
      this.#longestMs = isOver ? [lateMs, longestMs] : [Math.max(longestMs, lateMs), beforeMs];
    });
  }

  nowMs(): number {
    return this.clock.monotonicMs() - this.#pausedMs - this.#lateMs();
  }

  /** The longest pause in the last one to two minutes. It may be up to one tick too short. */
  get longestPauseMs(): number {
    return Math.max(...this.#longestMs);
  }

  /** By how much the next tick is overdue. */
  #lateMs(): number {
    const lateMs = this.clock.monotonicMs() - this.#tickedMs - TICK_MS;
    return lateMs > LATE_MS ? lateMs : 0;
  }
}

const [SLEEP_MS_MIN, SLEEP_MS_MAX] = [1, 100];

/** Throttles background work: sleeps `times` as long as the step since `startMs` took, so longer on a busy machine. */
export function throttleAfter(clock: Clock, startMs: number, times: number): Promise<void> {
  const sleepMs = times * (clock.monotonicMs() - startMs);
  return clock.sleep(Math.max(SLEEP_MS_MIN, Math.min(SLEEP_MS_MAX, sleepMs)));
}

/** The timeout is this multiple of the peer's slowest recent reply. */
const TIMES = 4;
const PATIENCE_MS_MAX = 2000;
/** The weight of a slow reply halves in this time. */
const HALF_LIFE_MS = 15_000;

/** An adaptive timeout for one peer. A peer that replies slowly is busy, not dead. */
export class AdaptiveTimeout {
  #slowestMs = 0;
  #atMs = 0;

  answered(tookMs: number, nowMs: number): void {
    this.#slowestMs = Math.max(tookMs, this.#decayedMs(nowMs));
    this.#atMs = nowMs;
  }

  /** The timeout now: at least `leastMs`, which is enough for a fast peer. */
  ms(leastMs: number, nowMs: number): number {
    return Math.max(leastMs, Math.min(PATIENCE_MS_MAX, TIMES * this.#decayedMs(nowMs)));
  }

  #decayedMs(nowMs: number): number {
    return this.#slowestMs * 0.5 ** ((nowMs - this.#atMs) / HALF_LIFE_MS);
  }
}
