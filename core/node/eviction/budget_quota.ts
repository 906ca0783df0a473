/** How much data a node's memory budget lets it keep in the slots that it owns. */

import { MEMORY_SHARES } from "../../platform/limits.ts";
import type { Indexes } from "../search/indexes.ts";
import type { EvictorParts } from "./evictor.ts";

/**
 * The share of its own memory budget above which a node evicts, even below `maxmemory`. It is lower than the share at
 * which the status warns.
 */
export const BUDGET_SHARE = 0.88;
/**
 * An owner whose slots have more data than those that it follows begins to evict earlier, by up to this share of its
 * budget. Its evictions free memory at all replicas, so the node that is fullest by chance would otherwise do them all.
 */
const HEAD_START_SHARE = 0.02;
/** Documents differ in their memory, so it is measured again after this share of the data has been evicted. */
const ROUND_SHARE_MAX = 1 / 8;

export interface BudgetParts extends Pick<EvictorParts, "engine" | "ownership"> {
  readonly indexes: Pick<Indexes, "all" | "expectsKeys">;
}

/** Returns the bytes that the owned slots may store, given that they store `storedBytes` now. */
export function budgetQuotaOf(parts: BudgetParts, storedBytes: number): number {
  const { share, bytesMax, usedBytes, liveBytes, lostBytes, searchBytes } = parts.engine.memory;
  // No key is evicted for a cursor. Cursors fit into the part of the budget that lies above `BUDGET_SHARE`.
  const roomBytes = BUDGET_SHARE * bytesMax - usedBytes + parts.engine.memory.cursorBytes;
  const hasRoom = roomBytes >= HEAD_START_SHARE * bytesMax && !parts.indexes.expectsKeys;
  // Without a search index, a key takes less memory than it stores. So this never evicts too much.
  if (searchBytes === 0 || hasRoom) return storedBytes + roomBytes;
  // Deletes do not win fragmented memory back. It counts only once it stops writes: an emptier index is then built anew.
  const excusedBytes = share < MEMORY_SHARES.full ? lostBytes : 0;
  const { growthBytes, duplicateBytes, backlogBytes } = forecastOf(parts);
  const futureRoomBytes = roomBytes + excusedBytes + duplicateBytes - growthBytes;
  const excess = headStartOf(parts, storedBytes) * bytesMax - futureRoomBytes;
  if (excess <= 0) return storedBytes - excess;
  // An index may take many times the bytes of its documents. So the data shrink by the share that the excess has of all
  // their memory, including that of the keys which have yet to be indexed.
  const excessShare = excess / (liveBytes - duplicateBytes + backlogBytes);
  return storedBytes * (1 - Math.min(excessShare, ROUND_SHARE_MAX));
}

/** Estimates of how the memory of the search indexes will change without further writes. */
interface Forecast {
  /** What expected documents will take, less what deleted ones will free. */
  growthBytes: number;
  /** The smaller copy of each altered index. Only one copy remains, so no key is evicted for the other. */
  duplicateBytes: number;
  /** The memory of all documents that wait to be indexed. */
  backlogBytes: number;
}

function forecastOf({ indexes }: BudgetParts): Forecast {
  const forecast = { growthBytes: 0, duplicateBytes: 0, backlogBytes: 0 };
  for (const { slots } of indexes.all) {
    for (const index of slots) {
      const { former } = index;
      if (former !== undefined) forecast.duplicateBytes += Math.min(former.liveBytes, index.liveBytes);
      const larger = former !== undefined && former.liveBytes > index.liveBytes ? former : index;
      const { backlog, unfreedKeys } = larger;
      if (backlog + unfreedKeys === 0) continue;
      const { documentBytes, expectedKeys } = larger;
      forecast.growthBytes += (expectedKeys - unfreedKeys) * documentBytes;
      forecast.backlogBytes += backlog * documentBytes;
    }
  }
  return forecast;
}

function headStartOf({ engine, ownership }: BudgetParts, storedBytes: number): number {
  const filled = Array.from({ length: engine.options.settings.msn }, (_, slot) => engine.slot(slot).usedBytes)
    .filter((bytes) => bytes > 0);
  const evenBytes = ownership.owners.size * filled.reduce((sum, bytes) => sum + bytes, 0) / filled.length;
  return storedBytes > evenBytes ? HEAD_START_SHARE * Math.min(1, storedBytes / evenBytes - 1) : 0;
}
