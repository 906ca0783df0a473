/** Runs long work of the storage without blocking the event loop. */

import type { Steps } from "../keyspace/steps.ts";
import type { Clock } from "../platform/ports.ts";

/** Lets the event loop turn after each step. */
export async function inTurns<T>(clock: Clock, steps: Steps<T>): Promise<T> {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
    await clock.sleep(0);
  }
}
