/** Decides the next change of a slot's in-sync set or owner, which its owner then proposes to the master. */

import type { Election } from "./election.ts";
import type { Limits, Progress } from "./progress.ts";
import type { SlotOwner } from "./slot_owner.ts";
import { IN_SYNC_MIN_WITHOUT_SICK, type NodeRef, sameRef } from "../ring/ring.ts";
import { ProposalKind } from "../../proto/gen/kv/v1/cluster.ts";

/** A change of a slot's in-sync set or owner. */
export interface Change {
  readonly kind: ProposalKind;
  readonly follower: Progress;
  /** Why the follower has to leave at once. */
  readonly reason?: string;
  /** Whether the follower that is to leave still acknowledges writes, so that its read lease can run out first. */
  readonly isUnhurried?: boolean;
}

/** A change, with the owner that proposes it. */
export interface OwnedChange extends Change {
  readonly owner: SlotOwner;
}

/** The placement that the ring intends for a slot. */
export interface Wanted {
  /** The intended owner; undefined while no node may be. */
  readonly owner: NodeRef | undefined;
  /**
   * The members of the in-sync set that the placement no longer wants. They can be removed once all intended followers
   * are in sync.
   */
  readonly superfluous: readonly NodeRef[];
  /** Followers that stay out of the in-sync set because they are slow or full. */
  readonly excused?: readonly Progress[];
  /** Followers that join the in-sync set even if their leases arrive expired. */
  readonly mayBeLate?: readonly Progress[];
  /**
   * The nodes that are leaving the cluster. Their removal from the in-sync set does not wait for a replacement that
   * cannot be reached, or that is excused.
   */
  readonly leaving?: readonly NodeRef[];
  /** Nodes that are still busy receiving snapshots of other slots. */
  readonly fetching?: readonly NodeRef[];
  /** Whether the owner itself is about to stop. */
  readonly retiring?: boolean;
  /**
   * The fewest in-sync replicas that a write needs. The owner lets the in-sync set shrink below this only if reads
   * would otherwise stay blocked.
   */
  readonly minInSync?: number;
}

/** What {@link nextChange} reads of an owner. */
interface SlotFacts extends Pick<SlotOwner, "inSync" | "due" | "neededLsn" | "state"> {
  readonly election: Pick<Election, "waitsForCopies" | "isUnrecorded" | "outrunBy">;
}

/**
 * Returns the next change of its in-sync set or owner that a slot needs. Changes go one at a time, because each makes
 * earlier proposals stale.
 */
export function nextChange(
  facts: SlotFacts,
  wanted: Wanted,
  limits: Limits,
  nowMs: number,
): Change | undefined {
  const { inSync: { followers, ringMembers }, due, state, election } = facts;
  const { owner, superfluous, excused = [], leaving = [], retiring = false, minInSync = 1 } = wanted;
  const leader = followers.find(({ counts, phase }) => counts && phase === "ahead");
  if (leader !== undefined) {
    return { kind: ProposalKind.HAND_OVER, follower: leader, reason: "its replica is more complete" };
  }
  if (election.waitsForCopies || election.outrunBy !== undefined) return undefined;
  if (election.isUnrecorded) {
    return {
      kind: ProposalKind.REMOVE,
      follower: followers[0]!,
      reason: "the owner starts an unclean election",
    };
  }
  const isSuperfluous = ({ ref }: Progress) => superfluous.some((other) => sameRef(other, ref));
  const next = nextToJoin(facts, wanted, limits, nowMs);
  // The last follower leaves only after its replacement has joined, so that no write is on one disk alone.
  const isLast = ringMembers <= IN_SYNC_MIN_WITHOUT_SICK;
  const isReplacementNear = wanted.mayBeLate?.some((each) => !each.inRing && each.isNear(due, nowMs)) ??
    false;
  const awaitsReplacement = (member: Progress) =>
    next !== undefined || (isReplacementNear && member.isDown(nowMs) && !member.blocksReads(nowMs));
  const isSpare = ringMembers > minInSync;
  for (const follower of followers) {
    if (!follower.counts || (follower.inRing && isLast && awaitsReplacement(follower))) continue;
    const isNeeded = follower.inRing && !isSpare;
    if (isNeeded && (retiring || !follower.blocksReads(nowMs))) continue;
    // Only a ring with a higher isrSeq voids a proposal, and a removal brings one.
    const isInVain = !follower.inRing && (follower.isRefused(nowMs) || isSuperfluous(follower));
    const reason = isInVain ? "it was proposed in vain" : follower.fault(due, limits, followers, nowMs);
    if (reason !== undefined) return { kind: ProposalKind.REMOVE, follower, reason };
  }
  if (next !== undefined) return { kind: ProposalKind.ADD, follower: next };
  // The former owner must stay a member until this one serves, so that it can give up its lease.
  if (state !== "serving") return undefined;
  const sick = excused.find(({ counts }) => counts);
  if (sick !== undefined) {
    return { kind: ProposalKind.REMOVE, follower: sick, reason: "it has stepped aside", isUnhurried: true };
  }
  const members = followers.filter(({ inRing }) => inRing);
  const stopping = members.find(({ isStopping }) => isStopping);
  // Otherwise writes would wait for it. If all nodes stop at once, they stay in sync with each other.
  if (stopping !== undefined && isSpare && !retiring) {
    return { kind: ProposalKind.REMOVE, follower: stopping, reason: "its node stops" };
  }
  const missing = followers.filter(({ inRing }) => !inRing);
  const staysOut = (follower: Progress) => follower.isDown(nowMs) || excused.includes(follower);
  // The slot keeps a second replica.
  const mayLeave = missing.every(staysOut) && !members.every(isSuperfluous);
  const leavesEarly = (member: Progress) => mayLeave && leaving.some((ref) => sameRef(ref, member.ref));
  const removable = members.find((member) =>
    isSuperfluous(member) && (missing.length === 0 || leavesEarly(member))
  );
  if (removable !== undefined) return { kind: ProposalKind.REMOVE, follower: removable, isUnhurried: true };
  const successor = members.find((member) =>
    sameRef(member.ref, owner) && !member.isRefused(nowMs) && !member.isStopping
  );
  return successor && { kind: ProposalKind.HAND_OVER, follower: successor };
}

/** Returns a follower that is wanted in the in-sync set, and may join it now. */
function nextToJoin(
  { inSync: { followers, ringMembers }, due, neededLsn }: SlotFacts,
  wanted: Wanted,
  limits: Limits,
  nowMs: number,
): Progress | undefined {
  return followers.find((follower) =>
    !follower.inRing && isWanted(follower, wanted, ringMembers) &&
    follower.isReady(neededLsn, wanted.mayBeLate?.includes(follower) ?? false, nowMs) &&
    follower.fault(due, limits, followers, nowMs) === undefined
  );
}

/** Whether a follower outside the ring's in-sync set should join it, once it has caught up. */
export function isWanted(
  follower: Progress,
  { superfluous, excused = [], fetching = [] }: Wanted,
  ringMembers: number,
): boolean {
  const isIt = (ref: NodeRef) => sameRef(ref, follower.ref);
  // Writes would wait for a busy node. That is worth it only if the owner has no other replica.
  const mayWait = !follower.counts && ringMembers > 1 && fetching.some(isIt);
  return !mayWait && !superfluous.some(isIt) && !excused.includes(follower);
}

/**
 * Whether a change must wait for read leases to end. A follower that joins may take over, so its promise must cover them
 * all. An unhurried removal waits because writes go on until then, and would be held afterwards.
 */
export function awaitsReadLeases(
  { readGrants }: Pick<SlotOwner, "readGrants">,
  { kind, follower, isUnhurried = false }: Change,
  nowMs: number,
): boolean {
  if (kind === ProposalKind.REMOVE) return isUnhurried && readGrants.isReader(follower, nowMs);
  // The leases that were granted since a follower began to count end within its promise.
  return !follower.counts && !readGrants.areCoveredBy(follower, nowMs);
}

/** Returns who gets no further read leases while this change is due, or while commits wait for a follower to join. */
export function withheldFor(
  owner: Pick<SlotOwner, "readGrants" | "joinerWait">,
  change: Change | undefined,
  nowMs: number,
): Progress | "all" | undefined {
  if (change?.kind === ProposalKind.REMOVE) return change.follower;
  const joiner = change?.follower.counts === false ? change.follower : owner.joinerWait.follower;
  if (joiner?.counts !== false) return undefined;
  // A distant follower's promise arrives before it has caught up. A grant in between would outlast the commits' wait.
  const staysPaused = joiner === owner.joinerWait.follower && owner.readGrants.withheld === "all";
  return staysPaused || !owner.readGrants.areCoveredBy(joiner, nowMs) ? "all" : undefined;
}
