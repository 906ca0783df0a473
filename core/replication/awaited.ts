/** Finds the replica that has held up a slot for more than a moment. The status reports it. */

import type { SlotOwner } from "./slot_owner.ts";
import { MEMORY_SHARES } from "../platform/limits.ts";
import { OUTAGE_MS } from "../platform/timing.ts";
import type { NodeRef } from "../ring/ring.ts";

/** An in-sync replica for which a slot waits, and what cannot go on without it. */
export interface Awaited {
  readonly ref: NodeRef;
  /** What cannot go on without the replica. Whatever blocks reads blocks writes too. */
  readonly blocks: "reads" | "writes";
}

/**
 * The replica for which the owner has been waiting for {@link OUTAGE_MS}; undefined if there is none. A master normally
 * takes such a replica out of the in-sync set well before then.
 *
 * @param isDiskStuck whether this node's disk has stopped fsyncing
 */
export function awaitedBy(
  owner: SlotOwner,
  self: NodeRef,
  nowMs: number,
  isDiskStuck: boolean,
): Awaited | undefined {
  if (!owner.canServe) {
    const ref = nowMs - owner.servedMs < OUTAGE_MS ? undefined : blockerOfReads(owner, self, nowMs);
    return ref && { ref, blocks: "reads" };
  }
  // All slots share one log. Records behind an fsync that hangs are not even written, so they never become due.
  if (isDiskStuck) return { ref: self, blocks: "writes" };
  // A follower counts from when it is proposed. The ring does not show that, and only a master can void the proposal.
  const full = owner.inSync.effective.find(({ inRing, memoryShare }) =>
    !inRing && memoryShare >= MEMORY_SHARES.full
  );
  if (full !== undefined) return { ref: full.ref, blocks: "writes" };
  if (owner.idle) return undefined;
  // A full disk may have taken records back since they were sampled.
  const dueLsn = Math.min(owner.due.through(nowMs, OUTAGE_MS), owner.writtenLsn);
  const ref = dueLsn > owner.committedLsn ? replicaWithout(dueLsn, owner, self) : undefined;
  return ref && { ref, blocks: "writes" };
}

function blockerOfReads(owner: SlotOwner, self: NodeRef, nowMs: number): NodeRef | undefined {
  const silent = owner.inSync.effective.find(({ inTouchUntilMs }) => inTouchUntilMs <= nowMs);
  if (silent !== undefined) return silent.ref;
  return owner.state === "starting" ? replicaWithout(owner.startLsn, owner, self) : undefined;
}

/** An in-sync replica that has not fsynced the record. */
function replicaWithout(lsn: number, owner: SlotOwner, self: NodeRef): NodeRef | undefined {
  if (owner.durableLsn < lsn) return self;
  return owner.inSync.effective.find(({ ackedLsn }) => ackedLsn < lsn)?.ref;
}
