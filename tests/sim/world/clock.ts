/** The simulated monotonic and wall clocks. */

import type { Cancel, Clock } from "../../../core/platform/ports.ts";
import { SliceQueue } from "../../../core/platform/slice_queue.ts";
import type { SeededRandom } from "./random.ts";
import type { SimProcess } from "./scheduler.ts";

const READS_PER_EVENT_MAX = 1_000_000;

export interface ClockSettings {
  /** Local milliseconds per true millisecond, about 1. */
  readonly rate: number;
  /** The monotonic clock shows this when the process starts. */
  readonly offsetMs: number;
  /** The wall clock is so far ahead of true time, which starts in 2026. */
  readonly wallAheadMs: number;
  /** Timers fire up to this late. */
  readonly timerLateMsMax: number;
}

/** 2026-01-01T00:00:00Z */
export const WALL_START_MS = 1_767_225_600_000;
/** Exceeds the rounding error of the conversions, so that no timer fires early. */
const ROUNDING_MS = 1e-6;

/** The clock of one process. It runs at its own rate, and its timers pause with the process. */
export class SimClock implements Clock {
  readonly #startMs: number;
  /** True time that the monotonic clock has not seen. */
  #sleptMs = 0;
  #suspendedAtMs: number | undefined;
  #wallJumpedMs = 0;
  /** The current suspension stops both clocks. */
  #isHidden = false;
  /** A suspension has stopped both clocks at some time. */
  isMisled = false;

  readonly #slices = new SliceQueue(this);

  #reads = 0;
  #readsInStep = 0;

  constructor(
    readonly process: SimProcess,
    readonly random: SeededRandom,
    readonly settings: ClockSettings = { rate: 1, offsetMs: 0, wallAheadMs: 0, timerLateMsMax: 0 },
  ) {
    this.#startMs = process.scheduler.nowMs;
  }

  recentMs(): number {
    return this.monotonicMs();
  }

  monotonicMs(): number {
    this.#detectSpin();
    const trueMs = this.#suspendedAtMs ?? this.#trueMs();
    return this.settings.offsetMs + (trueMs - this.#startMs - this.#sleptMs) * this.settings.rate;
  }

  /** How far the clock has run ahead: a blocking call moves it to that call's end at once. */
  get blockedMs(): number {
    if (this.#suspendedAtMs !== undefined) return 0;
    return (this.#trueMs() - this.process.scheduler.nowMs) * this.settings.rate;
  }

  /** Virtual time stands still within an event, so a loop that waits for it would hang the run. */
  #detectSpin(): void {
    const { steps } = this.process.scheduler;
    if (steps !== this.#readsInStep) {
      this.#readsInStep = steps;
      this.#reads = 0;
    }
    if (++this.#reads > READS_PER_EVENT_MAX && steps > 0) {
      throw new Error(`${this.process.name} spins without yielding`);
    }
  }

  /**
   * Stops the monotonic clock until {@link wake}. With `hidden`, the wall clock stops too, as a hypervisor can do.
   */
  suspend(hidden = false): void {
    this.#suspendedAtMs ??= this.#trueMs();
    this.#isHidden = hidden;
    this.isMisled ||= hidden;
  }

  wake(): void {
    if (this.#suspendedAtMs === undefined) return;
    const missedMs = this.#trueMs() - this.#suspendedAtMs;
    this.#sleptMs += missedMs;
    if (this.#isHidden) this.wallJumps(-missedMs);
    this.#suspendedAtMs = undefined;
  }

  /** Steps the wall clock. */
  wallJumps(byMs: number): void {
    this.#wallJumpedMs += byMs;
  }

  wallMs(): number {
    return Math.floor(WALL_START_MS + this.#trueMs() + this.settings.wallAheadMs + this.#wallJumpedMs);
  }

  after(delayMs: number, fire: () => void): Cancel {
    const late = this.random.number() * this.settings.timerLateMsMax;
    const trueDelayMs = Math.max(0, delayMs) / this.settings.rate + ROUNDING_MS + late;
    const { scheduler } = this.process;
    const sleptMs = this.#sleptMs;
    let cancel = scheduler.at(
      this.#trueMs() + trueDelayMs,
      () => {
        const moreMs = this.#sleptMs - sleptMs;
        if (moreMs === 0) fire();
        else cancel = this.after(moreMs * this.settings.rate, fire);
      },
      this.process,
      "timer",
    );
    return () => cancel();
  }

  afterTurn(fire: () => void): void {
    this.process.scheduler.at(this.#trueMs(), fire, this.process, "timer");
  }

  every(periodMs: number, fire: () => void): Cancel {
    let cancelled = false;
    let cancel: Cancel = () => {};
    const next = () => {
      cancel = this.after(periodMs, () => {
        if (cancelled) return;
        next();
        fire();
      });
    };
    next();
    return () => {
      cancelled = true;
      cancel();
    };
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.after(delayMs, resolve));
  }

  inSlice(fire: () => void): Cancel {
    return this.#slices.add(fire);
  }

  nextSlice(): Promise<void> {
    return new Promise((resolve) => this.inSlice(resolve));
  }

  /** True time for this process, including the time spent in a blocking call. */
  #trueMs(): number {
    return Math.max(this.process.scheduler.nowMs, this.process.busyUntilMs);
  }
}
