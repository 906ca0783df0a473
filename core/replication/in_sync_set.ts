/** The owner's view of a slot's in-sync set. */

import { assert } from "../platform/assert.ts";
import { type Owner, Progress } from "./progress.ts";
import { type NodeRef, sameRef, type SlotEntry } from "../ring/ring.ts";

/**
 * The followers of a slot, and which of them a commit waits for. The effective in-sync set is that of the newest
 * known ring, plus the followers proposed since.
 *
 * Only the owner's proposal adds a member, and it counts before the proposal is sent. A member leaves only when the
 * ring says so. So the in-sync set of any future ring is a subset of this one.
 */
export class InSyncSet {
  /** All nodes that follow the slot, or should. */
  followers: readonly Progress[] = [];
  /** The followers in the effective set. */
  effective: readonly Progress[] = [];
  /** The isrSeq of the newest ring known. */
  isrSeq = 0;
  /** The size of the ring's in-sync set, the owner included. */
  ringMembers = 0;
  /** A member that does not keep up, and stays only because `minInSync` needs it. Writes are refused meanwhile. */
  stalled: Progress | undefined;
  /** Whether a member holds the slot up, so that a follower may join before that member has the current term. */
  replacesMember = false;
  /** The earliest end of the in-sync followers' leases, or Infinity if there are no such followers. */
  leaseUntilMs = 0;
  leaseUntilWallMs = 0;
  /** The earliest `inTouchUntilMs` of the in-sync followers, or Infinity if there are none. */
  inTouchUntilMs = 0;
  /** The nodes of the effective in-sync set, the owner included. The array is replaced whenever the set changes. */
  members: readonly NodeRef[];

  constructor(private readonly owner: Owner, private readonly self: NodeRef) {
    this.members = [self];
  }

  /** Adopts a newer ring. `wanted` are the intended followers, which include the ring's in-sync set. */
  adopt({ isr, isrSeq }: SlotEntry, wanted: readonly NodeRef[], nowMs: number): void {
    this.isrSeq = isrSeq;
    this.ringMembers = isr.length;
    this.stalled = undefined;
    this.replacesMember = false;
    const isKnown = (ref: NodeRef) => this.followers.some((follower) => sameRef(follower.ref, ref));
    const added = wanted.filter((ref) => !isKnown(ref)).map((ref) => new Progress(this.owner, ref, nowMs));
    const all = [...this.followers, ...added];
    for (const follower of all) {
      follower.inRing = isr.some((ref) => sameRef(ref, follower.ref));
      if (follower.proposedSeq !== undefined && isrSeq > follower.proposedSeq) {
        follower.proposedSeq = undefined;
      }
    }
    this.followers = all.filter(({ counts, ref }) => counts || wanted.some((other) => sameRef(other, ref)));
    this.#changed();
  }

  /** Adds a follower to the effective in-sync set, so that commits wait for it from now on. */
  propose(follower: Progress): void {
    follower.proposedSeq = this.isrSeq;
    this.#changed();
  }

  /** The LSN that all in-sync followers have acknowledged; Infinity if there are none. */
  ackedLsn(): number {
    let least = Infinity;
    for (const { ackedLsn } of this.effective) if (ackedLsn < least) least = ackedLsn;
    return least;
  }

  /** The number of the last reply to a client that all in-sync followers have confirmed; Infinity if there are none. */
  confirmedAsks(): number {
    let least = Infinity;
    for (const { confirmedAsks } of this.effective) if (confirmedAsks < least) least = confirmedAsks;
    return least;
  }

  /** The highest share of its memory budget that an in-sync follower has reported. */
  get memoryShare(): number {
    let highest = 0;
    for (const { memoryShare } of this.effective) if (memoryShare > highest) highest = memoryShare;
    return highest;
  }

  /**
   * Returns why the owner must refuse writes that grow the data, if so: without the followers whose disks are full, the
   * slot would have fewer than `minInSync` replicas. If they dropped out, it could not even delete keys to make room.
   */
  diskShortage(minInSync: number): string | undefined {
    let shortage: string | undefined;
    let withRoom = 1;
    for (const { diskShortage } of this.effective) {
      if (diskShortage === undefined) withRoom++;
      else shortage = diskShortage;
    }
    return withRoom < minInSync ? shortage : undefined;
  }

  /** Records that the follower has renewed its lease until this time. */
  leaseRenewed(follower: Progress, untilMs: number, untilWallMs: number): void {
    if (untilMs < follower.leaseUntilMs) return;
    follower.leaseUntilMs = untilMs;
    follower.leaseUntilWallMs = untilWallMs;
    this.#lease();
  }

  voidLeases(): void {
    for (const follower of this.followers) follower.leaseUntilMs = follower.leaseUntilWallMs = 0;
    this.#lease();
  }

  #changed(): void {
    this.effective = this.followers.filter((follower) => follower.counts);
    this.members = [this.self, ...this.effective.map(({ ref }) => ref)];
    assert(this.ringMembers <= this.members.length, "the ring's in-sync set lies within the effective one");
    this.#lease();
  }

  #lease(): void {
    this.leaseUntilMs = Infinity;
    this.leaseUntilWallMs = Infinity;
    this.inTouchUntilMs = Infinity;
    for (const { leaseUntilMs, leaseUntilWallMs, inTouchUntilMs } of this.effective) {
      this.inTouchUntilMs = Math.min(this.inTouchUntilMs, inTouchUntilMs);
      this.leaseUntilMs = Math.min(this.leaseUntilMs, leaseUntilMs);
      this.leaseUntilWallMs = Math.min(this.leaseUntilWallMs, leaseUntilWallMs);
    }
  }
}
