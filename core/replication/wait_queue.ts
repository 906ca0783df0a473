/** Operations that wait briefly at an owner for its slot to be served. */

import type { Cancel, Clock } from "../platform/ports.ts";
import { UNSERVED_WAIT_MS } from "../platform/timing.ts";
import { inMicrotask } from "../platform/microtask.ts";

/**
 * A queue of operations that wait at an owner. It resumes each exactly once: when the owner releases it, or after
 * {@link UNSERVED_WAIT_MS}.
 */
export class WaitQueue {
  #waiting: (() => void)[] = [];
  #cancelTimeout: Cancel | undefined;

  constructor(private readonly clock: Clock) {}

  get length(): number {
    return this.#waiting.length;
  }

  add(resume: () => void): void {
    this.#waiting.push(resume);
    this.#cancelTimeout ??= this.clock.after(UNSERVED_WAIT_MS, () => this.release());
  }

  /** Resumes all operations, in a microtask: the owner's current state change completes first. */
  release(): void {
    const ready = this.#waiting;
    if (ready.length === 0) return;
    this.#cancelTimeout?.();
    this.#cancelTimeout = undefined;
    this.#waiting = [];
    inMicrotask(() => ready.forEach((resume) => resume()));
  }
}
