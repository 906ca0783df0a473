/** Divides one job of many short steps into slices, each of which waits in the process's queue of long work. */

import type { Clock } from "./ports.ts";

/** The usual length of a slice in a server. */
export const SLICE_MS = 5;
/** The length of a slice for a job that pauses after every step, because its steps are long. */
export const ONE_STEP = 0;

/** Knows when a job's slice is over, and pauses the job until its next one. The first slice begins at once. */
export class Pacer {
  #dueMs: number;
  /** Whether {@link run} has been called. Later calls may find the slice used up. */
  #hasRun = false;

  /** Makes a pacer that pauses after each `sliceMs` of work. `signal` ends the work at its next pause. */
  constructor(
    readonly clock: Clock,
    private readonly sliceMs: number,
    readonly signal = new AbortController().signal,
  ) {
    this.#dueMs = clock.monotonicMs() + sliceMs;
  }

  /** Whether the slice is over, so that the job must {@link pause}. */
  get isDue(): boolean {
    return this.clock.monotonicMs() >= this.#dueMs;
  }

  /** Resolves when the job's next slice begins. */
  async pause(): Promise<void> {
    await this.clock.nextSlice();
    this.signal.throwIfAborted();
    this.beginSlice();
  }

  /** Calls `fire` after this turn, or in the next slice if this one is over. So a short job costs no timer. */
  afterTurn(fire: () => void): void {
    if (!this.isDue) return this.clock.afterTurn(fire);
    this.clock.inSlice(() => {
      this.beginSlice();
      fire();
    });
  }

  /** Runs the steps to their end, with a pause after each slice. */
  async run<T>(steps: Iterator<unknown, T, void>): Promise<T> {
    this.signal.throwIfAborted();
    if (this.#hasRun && this.isDue) await this.pause();
    this.#hasRun = true;
    for (;;) {
      const step = steps.next();
      if (step.done) return step.value;
      if (this.isDue) await this.pause();
    }
  }

  protected beginSlice(): void {
    this.#dueMs = this.clock.monotonicMs() + this.sliceMs;
  }
}
