/** Which stragglers, and which followers with a full disk or full memory, stay out of a slot's in-sync set. */

import type { Progress } from "./progress.ts";
import {
  IN_SYNC_MIN_WITHOUT_SICK,
  membersOf,
  type NodeRef,
  type Ring,
  sameRef,
  STRAGGLINGS,
  type Unfitness,
} from "../ring/ring.ts";

/** The nodes that the ring marks as unfit because they are slow or full. */
export interface SickMembers {
  /** The stragglers, and the nodes with a full disk. The stragglers come first, because they still take every write. */
  readonly forPaceOrDisk: readonly NodeRef[];
  readonly forMemory: readonly NodeRef[];
}

export function sickMembersOf(ring: Ring): SickMembers {
  const marked = (cause: Unfitness) =>
    membersOf(ring).filter(({ unfit }) => unfit === cause).map(({ ref }) => ref);
  return {
    forPaceOrDisk: [...STRAGGLINGS.flatMap(marked), ...marked("full-disk")],
    forMemory: marked("full-memory"),
  };
}

/**
 * Returns the slow or full followers that may stay out of the slot's in-sync set. They go
 * on receiving its log, so they can rejoin at once when they are needed.
 *
 * @param superfluous the members that are about to leave the set in any case
 */
export function excusedOf(
  followers: readonly Progress[],
  { forPaceOrDisk, forMemory }: SickMembers,
  superfluous: readonly NodeRef[],
  minInSync: number,
  nowMs: number,
): Progress[] {
  if (forPaceOrDisk.length + forMemory.length === 0) return [];
  const stays = (follower: Progress) =>
    follower.isDependable(nowMs) && !superfluous.some((ref) => sameRef(ref, follower.ref));
  const among = (refs: readonly NodeRef[]) =>
    refs.flatMap((ref) => followers.filter((follower) => sameRef(follower.ref, ref)));
  const ailing = among(forPaceOrDisk);
  const full = among(forMemory);
  const healthy = followers.filter((each) => stays(each) && !ailing.includes(each) && !full.includes(each));
  const lacking = Math.max(IN_SYNC_MIN_WITHOUT_SICK, minInSync) - 1 - healthy.length;
  const excused = beyond(lacking, ailing, stays);
  // A follower without memory stops all new keys, so only minInSync keeps it in the set.
  const kept = ailing.filter((follower) => stays(follower) && !excused.includes(follower));
  return [...excused, ...beyond(minInSync - 1 - healthy.length - kept.length, full, stays)];
}

/**
 * Returns those of `sick`, the slow or full followers, that may stay out of the in-sync set.
 * The set needs `lacking` of them, which are taken from those for which `stays` is true. If those are too few, none may
 * stay out.
 */
function beyond(lacking: number, sick: Progress[], stays: (follower: Progress) => boolean): Progress[] {
  if (lacking <= 0) return sick;
  // A member is not excused in favour of one that has yet to catch up.
  const members = sick.filter(stays);
  if (members.length < lacking) return [];
  return sick.filter((follower) => !members.slice(0, lacking).includes(follower));
}

/**
 * Returns why the owner must refuse writes that grow the data, if so: without the followers whose disks are full, the
 * slot would have fewer than `minInSync` replicas. If they dropped out, it could not even delete keys to make room.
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
