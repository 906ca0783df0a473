/** What the large units of a node wait for together: its workers, and a backup. */

import type { Worker, Workers } from "../worker/port.ts";

/** After a backup has found a delivery in its way, commits wait this long for its next hold. So long at most each. */
export const DEFERRED_MS = 3000;

interface Queued {
  readonly priority: number;
}

/** The oldest unit gets the next worker. None holds a name while it waits. */
export class LargeQueue {
  /** By the monotonic clock. */
  deferredUntilMs = -Infinity;
  /** With what has each of them polled. */
  readonly #waiting = new Map<Queued, () => void>();

  /** A unit that gets none must ask again, or {@link leave}. */
  take(unit: Queued, workers: Workers, wake: () => void): Worker | undefined {
    const isOldest = this.#waiting.keys().every(({ priority }) => priority >= unit.priority);
    const worker = isOldest ? workers.take() : undefined;
    if (worker === undefined) this.#waiting.set(unit, wake);
    else this.leave(unit);
    return worker;
  }

  leave(unit: Queued): void {
    this.#waiting.delete(unit);
  }

  giveBack(worker: Worker): void {
    worker.close();
    for (const wake of this.#waiting.values()) wake();
  }
}
