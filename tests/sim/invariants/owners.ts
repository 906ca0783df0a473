/** The invariants of owners: 2, 6, 7, 8 and 10 in tests/sim/invariants.ts. */

import { type NodeRef, sameRef } from "../../../core/ring/ring.ts";
import type { Copy, OwnerView, ReplicaNode, ReplicaView } from "./copy.ts";
import type { CopyContext } from "./logs.ts";

/** A node whose process is alive, paused or not. */
export interface LiveNode {
  readonly name: string;
  readonly node: ReplicaNode;
  /** The node's monotonic clock, now. */
  nowMs(): number;
  wallMs(): number;
  /** The part of `nowMs` that is yet to pass, because the process is in a blocking call. */
  readonly blockedMs: () => number;
  /**
   * It was suspended without its clocks noticing, so it trusts lapsed leases. Only its actual replies are checked.
   */
  isMisled(): boolean;
}

export interface OwnerContext extends CopyContext {
  readonly slot: number;
  readonly tell: (what: string) => void;
  /** The node's current process, if it is alive and its storage is open. */
  readonly live: (nodeId: string) => LiveNode | undefined;
  /** The node's replica, whether the node is alive or not. */
  readonly copyOf: (nodeId: string) => Copy;
  /** Whether the ring's in-sync set at this `isrSeq` has fewer members than a write needs. */
  readonly isThin: (isrSeq: number) => boolean;
}

/** Checks what an owner believes and does. `committedBefore` is the previously observed commit LSN. */
export function checkOwner(
  copy: Copy,
  live: LiveNode,
  view: ReplicaView,
  committedBefore: number,
  context: OwnerContext,
): void {
  const owner = view.owner!;
  if (owner.epoch !== copy.ownEpoch) {
    checkEpoch(copy, live.node.self, owner, context);
    copy.ownSinceMs = copy.lackedMs = live.nowMs();
    copy.committedAtStart = Math.min(committedBefore, view.log.committedLsn);
  }
  checkMembers(copy, owner, context);
  if (view.log.committedLsn > committedBefore) checkCommit(view, owner, context);
  const replaced = (context.entry()?.epoch ?? 0) > owner.epoch && copy.replacedInEpoch !== owner.epoch;
  if (replaced) {
    copy.replacedInEpoch = owner.epoch;
    context.count("owner went on after the ring had replaced it");
  }
  if (owner.hasLease !== copy.answers) {
    copy.answers = owner.hasLease;
    context.tell(owner.hasLease ? `serves in epoch ${owner.epoch}` : "stops serving");
  }
  if (!owner.hasLease || live.isMisled()) return;
  if (owner.epoch !== copy.answeredInEpoch) checkStart(view, owner, copy.committedAtStart, context);
  copy.answeredInEpoch = owner.epoch;
  if (view.log.committedLsn < context.truth.acknowledged) {
    const { acknowledged } = context.truth;
    context.violated(
      `would serve, committed through ${view.log.committedLsn}; ${acknowledged} was acknowledged`,
    );
  }
  checkLeases(live.node.self, owner, context);
}

/** The process no longer considers itself the owner. */
export function leaveOwnership(copy: Copy, { tell }: OwnerContext): void {
  if (copy.ownEpoch === 0) return;
  tell(`is no longer the owner of epoch ${copy.ownEpoch}`);
  copy.ownEpoch = 0;
  copy.answers = false;
}

/** Invariant 8: one process appends in an epoch. */
function checkEpoch(
  copy: Copy,
  self: NodeRef,
  { epoch, startLsn }: OwnerView,
  { truth, violated, tell }: OwnerContext,
): void {
  copy.ownEpoch = epoch;
  const log = startLsn > 0 ? `with its log through LSN ${startLsn}` : "and looks for a longer log";
  tell(`acts as the owner in epoch ${epoch}, ${log}`);
  const other = truth.appenders.get(epoch);
  truth.appenders.set(epoch, self);
  if (other !== undefined && !sameRef(other, self)) {
    violated(`takes itself for the owner in epoch ${epoch}, which is ${other.id} ${other.incarnation}'s`);
  }
}

/** Invariant 2: an owner waits for at least the ring's in-sync set. */
function checkMembers(copy: Copy, owner: OwnerView, { entry, violated }: OwnerContext): void {
  const { epoch, effectiveIsr } = owner;
  const listed = entry();
  if (copy.checkedIsr === effectiveIsr && copy.checkedEntry === listed) return;
  copy.checkedIsr = effectiveIsr;
  copy.checkedEntry = listed;
  if (listed === undefined || listed.epoch !== epoch) return;
  for (const ref of listed.isr) {
    // Until the owner learns that a follower has restarted, it counts the earlier incarnation. That one can
    // acknowledge nothing more, and what it did acknowledge is on disk.
    if (effectiveIsr.some(({ id, incarnation }) => id === ref.id && incarnation <= ref.incarnation)) continue;
    violated(`the owner in epoch ${epoch} does not count ${ref.id} ${ref.incarnation}, which the ring lists`);
  }
}

/** Invariant 10: a committed record is on the disks of all replicas that the owner waits for. */
function checkCommit({ log }: ReplicaView, owner: OwnerView, context: OwnerContext): void {
  const { truth, violated, copyOf, isThin } = context;
  const { committedLsn } = log;
  for (const { id } of owner.effectiveIsr) {
    const copy = copyOf(id);
    if (copy.unusable || copy.durableLsn >= committedLsn) continue;
    // An owner that does not know yet that it was replaced may still count a deleted replica.
    const { durableLsn, inEpoch } = copy.deleted;
    if (owner.epoch < inEpoch && durableLsn >= committedLsn) continue;
    violated(`the owner committed through ${committedLsn}, ${id} is durable through ${copy.durableLsn}`);
  }
  if (isThin(owner.isrSeq) && committedLsn > owner.startLsn) truth.thin.add(committedLsn);
}

/** Invariant 7: before an owner serves, all members have its log up to the start of its epoch. */
function checkStart(
  { log }: ReplicaView,
  owner: OwnerView,
  committedAtStart: number,
  { violated, count, copyOf }: OwnerContext,
): void {
  count("owner began to serve");
  const { startLsn, effectiveIsr, epoch } = owner;
  if (effectiveIsr.length > 1 && startLsn > committedAtStart) {
    count("owner began to serve after replicating its uncommitted tail");
  }
  if (log.committedLsn < startLsn) {
    violated(`would serve in epoch ${epoch}, committed through ${log.committedLsn}, begun at ${startLsn}`);
  }
  for (const { id } of effectiveIsr) {
    const copy = copyOf(id);
    if (copy.unusable || copy.durableLsn >= startLsn) continue;
    violated(
      `would serve in epoch ${epoch} while ${id} has its log through ${copy.durableLsn} of ${startLsn}`,
    );
  }
}

/** Invariant 6, second half: all followers have granted a lease, and honour it across a restart. */
function checkLeases(self: NodeRef, owner: OwnerView, { slot, live, violated }: OwnerContext): void {
  for (const ref of owner.effectiveIsr) {
    if (sameRef(ref, self)) continue;
    const member = live(ref.id);
    const view = member?.node.replica(slot);
    if (member === undefined || view === undefined) continue;
    const lateMs = member.nowMs() - member.blockedMs() - view.notBeforeMs;
    if (lateMs >= 0) {
      violated(`would serve, but the lease from ${member.name} lapsed ${lateMs.toFixed(1)} ms ago`);
    }
  }
}
