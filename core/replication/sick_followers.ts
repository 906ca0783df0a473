/** Which followers with a full or slow disk stay out of a slot's in-sync set. */

import type { Progress } from "./progress.ts";
import {
  hasSickDisk,
  IN_SYNC_MIN_WITHOUT_SICK,
  membersOf,
  type NodeRef,
  type Ring,
  sameRef,
} from "../ring/ring.ts";

/** The members that the ring marks for their disks. Those with a slow disk come first: they still take every write. */
export function sickMembersOf(ring: Ring): NodeRef[] {
  const sick = membersOf(ring).filter(hasSickDisk);
  return sick.toSorted((a, b) => Number(a.unfit === "full-disk") - Number(b.unfit === "full-disk")).map((
    { ref },
  ) => ref);
}

/**
 * The sick followers that the slot can do without. They go on receiving its log, so they can rejoin at once when they
 * are needed.
 *
 * @param superfluous the members that are about to leave the set in any case
 */
export function excusedOf(
  followers: readonly Progress[],
  sick: readonly NodeRef[],
  superfluous: readonly NodeRef[],
  minInSync: number,
  nowMs: number,
): Progress[] {
  if (sick.length === 0) return [];
  // A follower that has let its lease lapse may be dead, so a sick one must stand by.
  const stays = (follower: Progress) =>
    !follower.isStopping && follower.leaseUntilMs > nowMs &&
    !superfluous.some((ref) => sameRef(ref, follower.ref));
  const ailing = sick.flatMap((ref) => followers.filter((follower) => sameRef(follower.ref, ref)));
  const healthy = followers.filter((follower) =>
    follower.inRing && stays(follower) && !ailing.includes(follower)
  );
  const lacking = Math.max(IN_SYNC_MIN_WITHOUT_SICK, minInSync) - 1 - healthy.length;
  if (lacking <= 0) return ailing;
  // A member is not excused in favour of one that has yet to catch up.
  const members = ailing.filter((follower) => follower.inRing && stays(follower));
  return members.length < lacking
    ? []
    : ailing.filter((follower) => !members.slice(0, lacking).includes(follower));
}

/**
 * Why the owner must refuse writes that grow the data: without its full followers, the slot would have fewer than
 * `minInSync` replicas. If they dropped out, it could not even delete keys to make room.
 */
export function shortageAmong(inSync: readonly Progress[], minInSync: number): string | undefined {
  let shortage: string | undefined;
  let withRoom = 1;
  for (const { diskShortage } of inSync) {
    if (diskShortage === undefined) withRoom++;
    else shortage = diskShortage;
  }
  return withRoom < minInSync ? shortage : undefined;
}
