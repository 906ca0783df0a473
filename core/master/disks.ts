/**
 * The check for a full disk. It compares: a member is unfit only if some slot has enough other replicas with clearly more
 * room. So nothing moves when all disks are equally full.
 */

import { type Check, type Evidence, type Finding, isOutdone } from "./fitness.ts";
import { answerOf, type Inspection } from "./view.ts";
import type { NodeRef } from "../ring/ring.ts";
import type { DiskReport } from "../../proto/gen/kv/v1/cluster.ts";

/** The check for a full disk. Its verdict is immediate, because such a disk refuses writes already. */
export const FULL_DISK: Check = { cause: "full-disk", afterMs: 0, find: findFull };

function findFull(ref: NodeRef, evidence: Evidence): Finding {
  const own = answerOf(evidence.known, ref)?.disk;
  if (own?.hasRoom) return "fit";
  if (!own?.isFull) return "unclear";
  // A write that is too large for this disk may be too large for the others as well.
  const isRoomier = (other: DiskReport | undefined) =>
    other !== undefined && other.hasRoom && other.spareBytes >= 2 * own.spareBytes;
  // With fewer replicas than minInSync, the slot would refuse deletes too, and those are what frees space.
  return isOutdone(ref, evidence, own.minInSync, byDisk(isRoomier)) ? "unfit" : "unclear";
}

function byDisk(isBetter: (disk: DiskReport | undefined) => boolean) {
  return (other: Inspection | undefined) => isBetter(other?.disk);
}
