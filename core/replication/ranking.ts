/**
 * Ranks the followers of a slot, and so decides which of the slow or full ones belong in its in-sync set. The set takes
 * the best followers until it has enough that work. A worse member leaves only after a better follower has joined.
 */

import type { Progress } from "./progress.ts";
import {
  IN_SYNC_MIN_WITHOUT_SICK,
  isSick,
  isStraggler,
  keyOf,
  membersOf,
  type Ring,
  type RingMember,
} from "../ring/ring.ts";

/** A straggler replaces another one that is this many times as slow. A smaller difference may be noise. */
const SLOWER_TIMES = 2;

/** The members that the ring marks as slow or full, by {@link keyOf}. */
export type SickMembers = ReadonlyMap<string, RingMember>;

export function sickMembersOf(ring: Ring): SickMembers {
  return new Map(membersOf(ring).filter(isSick).map((member) => [keyOf(member.ref), member]));
}

/** What the ranking knows beyond the followers' own state. */
interface Circumstances {
  readonly sick: SickMembers;
  readonly minInSync: number;
  /** Whether a member of the in-sync set holds up writes, or is about to leave it. */
  readonly isFailing: (member: Progress) => boolean;
  readonly nowMs: number;
}

/** The result of a ranking. A follower that is neither needed nor excused joins and leaves by the ordinary rules. */
export interface Ranking {
  /** The followers that the set cannot do without. They join even if their leases arrive expired. */
  readonly needed: readonly Progress[];
  /** The slow or full followers that stay out of the set. They still get the log, so they can rejoin at once. */
  readonly excused: readonly Progress[];
  /** The members that rank below a needed follower which has yet to join. */
  readonly outranked: readonly Progress[];
}

const NOTHING_TO_DECIDE: Ranking = { needed: [], excused: [], outranked: [] };

/** What speaks against a follower, the gravest first. */
interface Standing {
  readonly follower: Progress;
  /** Such a member takes no write at all. */
  readonly isFailing: boolean;
  /** A follower without memory stops all new keys, and cannot reclaim it while it is in sync. */
  readonly lacksMemory: boolean;
  /** A follower without disk space stops the writes that grow the data. */
  readonly lacksDisk: boolean;
  /** A slow follower takes every write. */
  readonly isSlow: boolean;
  /** Whether the ring marks the follower. Only then may it be excused, since the status explains only those. */
  readonly isMarked: boolean;
}

export function rank(followers: readonly Progress[], circumstances: Circumstances): Ranking {
  const { sick, minInSync, nowMs } = circumstances;
  if (sick.size === 0 && followers.every(({ inRing }) => inRing)) return NOTHING_TO_DECIDE;
  const standings = followers.map((follower) => standingOf(follower, circumstances));
  const needed: Progress[] = [];
  const excused: Progress[] = [];
  const outranked: Progress[] = [];
  // The number of working replicas in sync that rank above the next follower. The owner is the first.
  let better = 1;
  for (const standing of standings.sort((a, b) => compare(a, b, nowMs))) {
    const { follower, lacksMemory, isMarked, isFailing } = standing;
    // A second replica is worth a slow or full disk, but only minInSync is worth full memory.
    const enough = lacksMemory ? minInSync : Math.max(IN_SYNC_MIN_WITHOUT_SICK, minInSync);
    if (follower.inRing && needed.some(({ inRing }) => !inRing)) outranked.push(follower);
    if (better < enough) needed.push(follower);
    else if (isMarked) excused.push(follower);
    if (follower.inRing && !isFailing && excused.at(-1) !== follower) better++;
  }
  return { needed, excused, outranked };
}

function standingOf(follower: Progress, { sick, isFailing, nowMs }: Circumstances): Standing {
  const member = sick.get(keyOf(follower.ref));
  const isLate = !follower.inRing && follower.leaseUntilMs <= nowMs;
  return {
    follower,
    isFailing: follower.inRing && isFailing(follower),
    lacksMemory: member?.unfit === "full-memory",
    lacksDisk: member?.unfit === "full-disk" || follower.diskShortage !== undefined,
    isSlow: isLate || (member !== undefined && isStraggler(member)),
    isMarked: member !== undefined,
  };
}

/** Sorts the better follower first. Among equals that is the member, so that the set does not change in vain. */
function compare(a: Standing, b: Standing, nowMs: number): number {
  for (const flaw of ["isFailing", "lacksMemory", "lacksDisk", "isSlow"] as const) {
    if (a[flaw] !== b[flaw]) return a[flaw] ? 1 : -1;
  }
  const slowerBy = a.isSlow ? paceOf(a.follower, nowMs) - paceOf(b.follower, nowMs) : 0;
  return slowerBy || Number(b.follower.inRing) - Number(a.follower.inRing);
}

/** The time that a slow follower takes to acknowledge a write, with a handicap for one that is not in sync. */
function paceOf({ ackTimes, inRing }: Progress, nowMs: number): number {
  const ackMs = ackTimes.medianMs(nowMs);
  return inRing ? ackMs ?? 0 : SLOWER_TIMES * (ackMs ?? Number.MAX_SAFE_INTEGER);
}
