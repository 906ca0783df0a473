/** A memory guard over a heap whose content a test sets. */

import { HeapGuard } from "../../../core/platform/memory/guard.ts";
import type { Heap } from "../../../core/platform/memory/heap.ts";
import { BUDGET_BYTES_MIN } from "../../../core/platform/memory/sizes.ts";
import { TestClock } from "../fixtures/clock.ts";

export const MIB = 2 ** 20;

export class TestHeap implements Heap {
  liveBytes = 0;
  /** Only a full collection frees it. */
  garbageBytes = 0;
  fullCollections = 0;
  youngCollections = 0;
  shrinks = 0;

  constructor(private readonly clock?: TestClock) {}

  usedBytes(): number {
    return this.liveBytes + this.garbageBytes;
  }

  collect(generation: "young" | "all"): void {
    if (generation === "young") return void this.youngCollections++;
    this.garbageBytes = 0;
    this.fullCollections++;
    this.clock?.advance(10);
  }

  shrink(): void {
    this.garbageBytes = 0;
    this.shrinks++;
  }
}

export function guardedHeap(budgetBytes = BUDGET_BYTES_MIN) {
  const clock = new TestClock();
  const heap = new TestHeap(clock);
  const logged: string[] = [];
  const guard = new HeapGuard(budgetBytes, heap, { clock, log: (_, message) => logged.push(message) });
  return { clock, heap, guard, logged };
}
