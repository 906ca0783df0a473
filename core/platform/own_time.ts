/** Timing under load: a clock that excludes this process's pauses, throttling, and an adaptive timeout. */

import { POLL_MS } from "./polling.ts";
import type { Cancel, Clock } from "./ports.ts";

const TICK_MS = 50;
/**
 * After this time without a stall of the process, the timer that detects stalls slows to `CALM_TICK_MS`, at which
 * heartbeats wake the process anyway. The next stall speeds it up again.
 */
const CALM_AFTER_MS = 10_000;
const CALM_TICK_MS = 150;
/** A timer that is late by no more than this counts as on time. */
const LATE_MS = 10;
const PERIOD_MS = 60_000;
/** The period of failure detection in a process that is alone. Waking up is most of what an idle one costs. */
const ALONE_PERIOD_MS = 1000;

/**
 * A clock that stops while this process is paused: on a busy or suspended machine, or blocked by its disk. During a pause
 * the process cannot receive messages, so the silence of a peer is no evidence of its failure.
 */
export class OwnTime {
  /** The total duration of pauses, up to the last tick. */
  #pausedMs = 0;
  #tickedMs: number;
  /** When the last pause ended. */
  #resumedMs: number;
  /** The process's longest pause in the current minute (`PERIOD_MS`), and in the one before. */
  #longestMs: readonly [number, number] = [0, 0];
  #periodSinceMs: number;
  #tickMs: number;
  #stopTicking: Cancel;

  constructor(private readonly clock: Clock, private readonly isAlone = false) {
    this.#tickMs = isAlone ? ALONE_PERIOD_MS : TICK_MS;
    this.#tickedMs = this.#resumedMs = this.#periodSinceMs = clock.monotonicMs();
    this.#stopTicking = clock.every(this.#tickMs, () => this.#tick());
  }

  stop(): void {
    this.#stopTicking();
  }

  #tick(): void {
    const lateMs = this.#lateMs();
    const nowMs = this.#tickedMs = this.clock.monotonicMs();
    this.#pausedMs += lateMs;
    if (lateMs > 0) this.#resumedMs = nowMs;
    const [longestMs, beforeMs] = this.#longestMs;
    const isOver = nowMs - this.#periodSinceMs >= PERIOD_MS;
    if (isOver) this.#periodSinceMs = nowMs;
    this.#longestMs = isOver ? [lateMs, longestMs] : [Math.max(longestMs, lateMs), beforeMs];
    if (!this.isAlone) this.#tickEvery(nowMs - this.#resumedMs < CALM_AFTER_MS ? TICK_MS : CALM_TICK_MS);
  }

  #tickEvery(tickMs: number): void {
    if (tickMs === this.#tickMs) return;
    this.#stopTicking();
    this.#tickMs = tickMs;
    this.#stopTicking = this.clock.every(tickMs, () => this.#tick());
    // The first tick of a new period may come half a period late, where it falls in with the clock's other timers.
    this.#tickedMs += tickMs / 2;
  }

  nowMs(): number {
    return this.at(this.clock.monotonicMs());
  }

  /** Converts a reading of the monotonic clock, taken in the present turn, to the time of this clock. */
  at(monotonicMs: number): number {
    return monotonicMs - this.#pausedMs - this.#lateMs(monotonicMs);
  }

  /** The total duration of pauses. */
  get pausedMs(): number {
    return this.#pausedMs + this.#lateMs();
  }

  /** The longest pause in the last one to two minutes. It may be up to one tick too short. */
  get longestPauseMs(): number {
    return Math.max(...this.#longestMs);
  }

  /** By how much the next tick is overdue. */
  #lateMs(nowMs: number = this.clock.monotonicMs()): number {
    const lateMs = nowMs - this.#tickedMs - this.#tickMs;
    return lateMs > LATE_MS ? lateMs : 0;
  }
}

const SLEEP_MS_MAX = 100;

/** Throttles background work: sleeps `times` as long as the step since `startMs` took, so longer on a busy machine. */
export async function throttleAfter(clock: Clock, startMs: number, times: number): Promise<void> {
  const sleepMs = times * (clock.monotonicMs() - startMs);
  // The wait for a slice is a part of the pause.
  if (sleepMs > POLL_MS) await clock.sleep(Math.min(SLEEP_MS_MAX, sleepMs) - POLL_MS);
  await clock.nextSlice();
}

/** A peer's timeout is this multiple of its slowest recent reply, up to {@link AFTER_PAUSE_MS_MAX}. */
const TIMES = 4;
/**
 * The longest timeout that one slow reply can cause. That reply may have met a pause, which says little about the next.
 */
export const AFTER_PAUSE_MS_MAX = 2000;
/** A reply counts as delayed if it takes this much longer than the peer's fastest. */
const JITTER_MS = 100;
/**
 * The most that one late reply adds to the sum of a peer's recent delays, which lengthens its timeout. Only lasting
 * load should make that sum large.
 */
const DELAY_MS_MAX = 1000;
const UNDER_LOAD_MS_MAX = 10_000;
/** The half-life with which the effect of a slow reply on a peer's adaptive timeout decays. */
const HALF_LIFE_MS = 15_000;
/** The lowest result of {@link AdaptiveTimeout.extendedMs}. The default timeout of clients is longer. */
const EXTENDED_MS_MIN = 3000;
/** The longest timeout that a peer's slow replies under load can cause. */
export const EXTENDED_MS_MAX = 2 * UNDER_LOAD_MS_MAX;

/** Returns how long a peer may be silent after one reply that took `tookMs`. */
export function timeoutAfter(tookMs: number): number {
  return Math.min(TIMES * tookMs, AFTER_PAUSE_MS_MAX);
}

/**
 * An adaptive timeout for one peer. A peer that replies slowly is busy, not dead: it may be silent for a multiple of
 * its slowest recent reply, or for the sum of its recent delays.
 */
export class AdaptiveTimeout {
  #fastestMs = Infinity;
  /** The timeout that the peer's slowest recent reply calls for. */
  #afterSlowestMs = 0;
  /** The decaying sum of the delays of the peer's recent replies. Delays that overlap count once. */
  #delaysMs = 0;
  /** The time of the last reply, from which `#afterSlowestMs` and `#delaysMs` decay. */
  #atMs = -Infinity;

  answered(tookMs: number, nowMs: number): void {
    const weight = this.#weight(nowMs);
    this.#fastestMs = Math.min(this.#fastestMs, tookMs);
    const delayMs = Math.min(tookMs - this.#fastestMs - JITTER_MS, nowMs - this.#atMs, DELAY_MS_MAX);
    this.#delaysMs = Math.min(weight * this.#delaysMs + Math.max(0, delayMs), UNDER_LOAD_MS_MAX);
    this.#afterSlowestMs = Math.max(weight * this.#afterSlowestMs, timeoutAfter(tookMs));
    this.#atMs = nowMs;
  }

  /** The timeout now: at least `leastMs`, which is enough for a fast peer. */
  ms(leastMs: number, nowMs: number): number {
    return Math.max(leastMs, this.#weight(nowMs) * Math.max(this.#afterSlowestMs, this.#delaysMs));
  }

  /** Returns a longer timeout, for decisions where the evidence is weak or a mistake is costly. */
  extendedMs(leastMs: number, nowMs: number): number {
    return Math.max(leastMs, EXTENDED_MS_MIN, 2 * this.#weight(nowMs) * this.#delaysMs);
  }

  /** Whether the peer's recent delays are more than one pause explains. */
  isBusy(nowMs: number): boolean {
    return this.#weight(nowMs) * this.#delaysMs > DELAY_MS_MAX;
  }

  #weight(nowMs: number): number {
    return 0.5 ** ((nowMs - this.#atMs) / HALF_LIFE_MS);
  }
}
