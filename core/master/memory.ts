/**
 * The check for full memory. As the checks for disks do, it compares: a member is unfit only if some slot has enough other
 * replicas with room. So nothing moves when the keys fill the budgets of all nodes together.
 */

import { type Check, type Evidence, type Finding, isOutdone } from "./fitness.ts";
import { answerOf, type Inspection } from "./view.ts";
import { MEMORY_SHARES } from "../platform/limits.ts";
import type { NodeRef } from "../ring/ring.ts";

/**
 * The check for full memory. Its verdict is immediate, because a full member makes its slots refuse new keys already.
 */
export const FULL_MEMORY: Check = { cause: "full-memory", afterMs: 0, find: findFull };

/** Whether the keys fill the node's memory budget. */
export function isMemoryFull(answer: Inspection | undefined): boolean {
  return (answer?.memoryShare ?? 0) >= MEMORY_SHARES.full;
}

/** Whether the node's memory use is well below its budget. It is false for a node that has not reported its memory. */
export function hasSpareMemory(answer: Inspection | undefined): boolean {
  return (answer?.memoryShare ?? Infinity) < MEMORY_SHARES.low;
}

function findFull(ref: NodeRef, evidence: Evidence): Finding {
  const own = answerOf(evidence.known, ref);
  if (hasSpareMemory(own)) return "fit";
  if (!isMemoryFull(own)) return "unclear";
  const canTakeOver = (other: Inspection | undefined) => hasSpareMemory(other) && !other?.disk?.isFull;
  // With fewer replicas than minInSync, the slot would refuse deletes too, and those are what frees memory.
  return isOutdone(ref, evidence, own?.succession?.minInSync ?? 1, canTakeOver) ? "unfit" : "unclear";
}
