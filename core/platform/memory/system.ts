/** The memory guard of this process. */

import { assert } from "../assert.ts";
import type { MemoryGuard, World } from "../ports.ts";
import { containerBytes } from "./container.ts";
import { HeapGuard } from "./guard.ts";
import { systemHeap } from "./heap.ts";
import { BUDGET_BYTES_MIN, DEFAULT_BUDGET_SHARE, youngBytesMax } from "./sizes.ts";
import { Pacer } from "../pacer.ts";

/**
 * The interval at which the memory guard checks the heap grows by 1 ms for each this many bytes of the memory budget.
 * At the smallest budget, it is 9 ms.
 */
const BUDGET_BYTES_PER_MS = 16 << 20;
const PERIOD_MS_MAX = 1000;

let guard: HeapGuard | undefined;
/** The memory of the other processes that this one starts in its container. */
let childrenBytes = 0;

/** Makes the default budget leave room for a process that this one is going to start. */
export function leaveRoomForChild(bytes: number): void {
  assert(guard === undefined, "the budget is not in use yet");
  childrenBytes += bytes;
}

/**
 * Returns the memory guard that all servers of the process share. The first call creates it.
 *
 * @param memoryBytesMax the setting; 0 stands for a share of the container's memory
 */
export function systemMemoryGuard(memoryBytesMax: number, world: Pick<World, "clock" | "log">): MemoryGuard {
  if (guard !== undefined) return guard;
  const givenBytes = memoryBytesMax || processBudgetBytes();
  const budgetBytes = Math.max(BUDGET_BYTES_MIN, givenBytes);
  const made = new HeapGuard(budgetBytes, systemHeap(youngBytesMax({ budgetBytes })), world);
  const periodMs = Math.min(PERIOD_MS_MAX, budgetBytes / BUDGET_BYTES_PER_MS);
  Deno.unrefTimer(setInterval(() => made.tidy(), periodMs));
  return guard = made;
}

/**
 * A pacer for work that passes all data through a server, such as SAVE. It has the garbage collected early, between
 * slices: see README.md.
 */
export class TidyPacer extends Pacer {
  override async pause(): Promise<void> {
    await super.pause();
    guard?.tidyEarly();
  }
}

/** The budget of this process's guard. In a command that has none, the default budget. */
export function processBudgetBytes(): number {
  return guard?.budgetBytes ??
    Math.floor(DEFAULT_BUDGET_SHARE * Math.max(0, containerBytes() - childrenBytes));
}
