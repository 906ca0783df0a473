/** How much data a node's memory budget lets it keep in the slots that it owns. */

import { MEMORY_SHARES } from "../../platform/limits.ts";
import type { Indexes } from "../search/indexes.ts";
import type { SlotIndex } from "../search/slot_index.ts";
import type { EvictorParts } from "./evictor.ts";

/**
 * The share of its own memory budget above which a node evicts, even below `maxmemory`. It is lower than the share at
 * which the status warns.
 */
const BUDGET_SHARE = 0.88;
/**
 * An owner whose slots have more data than those that it follows begins to evict earlier, by up to this share of its
 * budget. Its evictions free memory at all replicas, so the node that is fullest by chance would otherwise do them all.
 */
const HEAD_START_SHARE = 0.02;
/** Documents differ in their memory, so it is measured again after this share of the data has been evicted. */
const ROUND_SHARE_MAX = 1 / 8;

export interface BudgetParts extends Pick<EvictorParts, "engine" | "ownership"> {
  readonly indexes: Pick<Indexes, "all">;
}

/** Returns the bytes that the owned slots may store, given that they store `storedBytes` now. */
export function budgetQuotaOf(parts: BudgetParts, storedBytes: number): number {
  const { share, bytesMax, usedBytes, liveBytes, lostBytes, searchBytes } = parts.engine.memory;
  const roomBytes = BUDGET_SHARE * bytesMax - usedBytes;
  // Without a search index, a key takes less memory than it stores. So this never evicts too much.
  if (searchBytes === 0 || roomBytes >= HEAD_START_SHARE * bytesMax) return storedBytes + roomBytes;
  // Deletes do not win fragmented memory back. It counts only once it stops writes: an emptier index is then built anew.
  const excusedBytes = share < MEMORY_SHARES.full ? lostBytes : 0;
  const unfreedBytes = memoryOf(parts, (index) => index.unfreedKeys);
  const excess = headStartOf(parts, storedBytes) * bytesMax - roomBytes - excusedBytes - unfreedBytes;
  if (excess <= 0) return storedBytes - excess;
  // An index may take many times the bytes of its documents. So the data shrink by the share that the excess has of all
  // their memory, including that of the keys which have yet to be indexed.
  const excessShare = excess / (liveBytes + memoryOf(parts, (index) => index.backlog));
  return storedBytes * (1 - Math.min(excessShare, ROUND_SHARE_MAX));
}

/** Estimates the memory of some documents of each index. */
function memoryOf({ indexes }: BudgetParts, countIn: (index: SlotIndex) => number): number {
  let sum = 0;
  for (const { slots } of indexes.all) {
    for (const index of slots) {
      const count = countIn(index);
      if (count > 0) sum += count * index.documentBytes;
    }
  }
  return sum;
}

function headStartOf({ engine, ownership }: BudgetParts, storedBytes: number): number {
  const filled = Array.from({ length: engine.options.settings.msn }, (_, slot) => engine.slot(slot).usedBytes)
    .filter((bytes) => bytes > 0);
  const evenBytes = ownership.owners.size * filled.reduce((sum, bytes) => sum + bytes, 0) / filled.length;
  return storedBytes > evenBytes ? HEAD_START_SHARE * Math.min(1, storedBytes / evenBytes - 1) : 0;
}
