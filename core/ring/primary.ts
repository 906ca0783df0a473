/**
 * The _primary_ is the owner of slot 0. Sentinel clients are sent to its machine. A planned switch changes only the
 * placement: the owner then hands the slot over as in any other move, so no request fails.
 */

import { keptEven, placementOf, rebalanced, takesOnlyStandbys, withLabelAt } from "./placement.ts";
import { membersOf, NO_LABEL, type NodeRef, type Ring, type RingNode, sameRef } from "./ring.ts";
import { SINGLE_SLOT } from "../platform/limits.ts";

/** The owner of slot 0, or undefined if that slot has never had one. */
export function primaryOf(ring: Ring): RingNode | undefined {
  return membersOf(ring).find(({ ref }) => sameRef(ref, ring.slots[0]!.owner));
}

/** Returns `next`, with the primary of `before` recorded as `formerPrimary` if the primary has changed. */
export function withFormerPrimary(before: Ring, next: Ring): Ring {
  const former = primaryOf(before)?.address;
  const hasChanged = former !== undefined && former !== primaryOf(next)?.address;
  return hasChanged ? { ...next, formerPrimary: former } : next;
}

/** The node that is about to become the primary; undefined if no switch is in progress. */
export function comingPrimaryOf(ring: Ring): RingNode | undefined {
  const [wanted] = placementOf(ring).wanted;
  return sameRef(wanted?.ref, ring.slots[0]!.owner) ? undefined : wanted;
}

/** A node that can become the primary without copying any data; undefined if there is none. */
export function successorOf(ring: Ring): RingNode | undefined {
  const { owner, isr } = ring.slots[0]!;
  return membersOf(ring).find((member) =>
    !sameRef(member.ref, owner) && isr.some((ref) => sameRef(ref, member.ref)) &&
    whyUnsuited(ring, member) === undefined
  );
}

function whyUnsuited(ring: Ring, { address, leaving, unfit, label }: RingNode): string | undefined {
  if (leaving) return `${address} is leaving the cluster`;
  if (unfit !== undefined) return `${address} is unfit to own slots (${unfit}). See kv status`;
  const isStandby = label === NO_LABEL && ring.slots.length !== SINGLE_SLOT && !takesOnlyStandbys(ring);
  return isStandby
    ? `${address} is a standby, and in a multi-slot cluster only data nodes own slots`
    : undefined;
}

/**
 * Places slot 0 at the node.
 *
 * @param mayRebalance whether the switch may give a multi-slot cluster even shares, if it has none yet
 * @returns the same ring if nothing changes, or a string if the request is refused
 */
export function withPrimary(ring: Ring, ref: NodeRef, mayRebalance: boolean): Ring | string {
  const target = membersOf(ring).find((member) => sameRef(member.ref, ref));
  if (target === undefined) return "the node has left the cluster or has restarted meanwhile: see kv status";
  if (ring.slots[0]!.owner === undefined) return "no data node has joined yet, so there is no primary";
  const reason = whyUnsuited(ring, target);
  if (reason !== undefined) return reason;
  if (sameRef(placementOf(ring).wanted[0]?.ref, ref)) return ring;
  if (ring.slots.length === SINGLE_SLOT) return withLabelAt(ring, target);
  if (target.label === NO_LABEL) return withLabelAt(ring, target, ring.assigned[0] ?? 0);
  if (ring.assigned.length === 0 && !mayRebalance) {
    return "each slot of this cluster belongs to the nearest label. Run kv admin rebalance first";
  }
  const even = rebalanced(ring, false);
  return typeof even === "string" ? even : withFirstSlotAt(even, target);
}

/**
 * Assigns slot 0 to the target. The former primary gets one of the target's slots in return, so that the shares stay
 * even.
 */
function withFirstSlotAt(ring: Ring, target: RingNode): Ring {
  const assigned = [...keptEven(ring)];
  const former = ring.nodes.find(({ label }) => label === assigned[0])!;
  const offered = [...assigned.keys()].filter((slot) => assigned[slot] === target.label);
  const isInSync = (slot: number) => ring.slots[slot]!.isr.some((ref) => sameRef(ref, former.ref));
  assigned[offered.find(isInSync) ?? offered[0]!] = former.label;
  assigned[0] = target.label;
  return { ...ring, assigned };
}
