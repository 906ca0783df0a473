/**
 * Checks before a large unit's commit that its grantors have room. A committed part that does not fit its grantor's
 * disk would keep its keys locked.
 */

import { KvError } from "../../platform/errors.ts";
import type { Done } from "../worker/port.ts";
import type { StagingHolder } from "./holder.ts";
import { memoryFull } from "../../storage/memory_budget.ts";

/**
 * Throws KvError `disk-full` if a grantor lacks the disk space or memory for the unit's parts, judging by its last
 * reply.
 */
export function checkRoom(holder: StagingHolder, slots: Done["slots"]): void {
  // A node may replicate all slots, and writes each byte to its log and to a data file.
  const neededBytes = 2 * stagedBytes(slots);
  const grows = slots.values().reduce((sum, { growth }) => sum + growth, 0) > 0;
  for (const [slot, { growth }] of slots) {
    const { shortage, memoryShare, roomBytes = Infinity } = holder.of(slot).reply ?? {};
    if (memoryShare !== undefined && growth > 0 && grows) throw memoryFull();
    const why = roomBytes < neededBytes
      ? `the disk of slot ${slot} is full: the command needs ${neededBytes} bytes, and ${roomBytes} are left`
      : growth > 0 && shortage;
    if (why) {
      throw new KvError("disk-full", `${why}; free some space, and writes resume automatically`, { slot });
    }
  }
}

/** Returns the approximate total size of a large unit's parts. */
export function stagedBytes(slots: Done["slots"]): number {
  return slots.values().reduce((sum, { bytes }) => sum + bytes, 0);
}

/** Returns what is left to deliver, if the host has stored this many bytes of its effects already. */
export function withoutStored(slots: Done["slots"], host: number, storedBytes: number): Done["slots"] {
  const own = slots.get(host);
  return own === undefined ? slots : new Map(slots).set(host, { ...own, bytes: own.bytes - storedBytes });
}
