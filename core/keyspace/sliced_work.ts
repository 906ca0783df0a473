/** Runs pausable work outside a command, a slice at a time. */

import type { SliceQueue } from "../platform/polling.ts";
import type { Steps } from "./steps.ts";

/** The work lets other clients in after this much fuel. */
const SLICE_FUEL = 2000;

/** The fuel account of one piece of long work, which may consist of several runs of steps. */
export class SlicedWork {
  #fuel = 0;
  readonly spend = (fuel: number): void => void (this.#fuel += fuel);
  readonly spent = (): number => this.#fuel;

  constructor(private readonly queue: SliceQueue) {}

  /** Runs steps that spend their fuel here to their end. Rejects with KvError if memory runs out. */
  async run<T>(steps: Steps<T>): Promise<T> {
    let slice = this.queue.begin(this, SLICE_FUEL);
    for (;;) {
      const step = steps.next();
      if (step.done) return step.value;
      this.spend(1);
      if (!slice.isOver()) continue;
      await this.queue.nextForResult();
      slice = this.queue.begin(this, SLICE_FUEL);
    }
  }
}
