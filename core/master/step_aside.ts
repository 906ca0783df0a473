/**
 * Moves slots off members that are alive but unfit. The ring marks such a member, so that placement wants its slots at
 * their other replicas. It keeps its replicas, so no data moves.
 */

import { keepsLabel, swapRoles } from "./promote.ts";
import { answerOf, builtIfAny, canHave, type Inspections, type RingChange, type View } from "./view.ts";
import { SINGLE_SLOT } from "../platform/limits.ts";
import { placementOf } from "../ring/placement.ts";
import { membersOf, type NodeRef, type Ring, type RingMember, sameRef, unfitnessOf } from "../ring/ring.ts";

/** A slot of an unfit owner, and the fit member of its in-sync set that should own it. */
interface Move {
  readonly slot: number;
  readonly successor: NodeRef;
}

/**
 * Returns the nodes that would take over the slots of unfit owners. The master fetches their state before it moves
 * those slots.
 */
export function toAskForSteppingAside(view: View): NodeRef[] {
  return movesOf(withMarks(view), view).map(({ successor }) => successor);
}

/**
 * Marks the unfit members in the ring, and gives their slots to fit in-sync replicas. It does not wait for the owners
 * to propose that: an unfit owner may never have all its records on disk at once. They stay in sync, as after any
 * hand-over, so that they can give up their leases.
 */
export function stepAside(view: View, answers: Inspections): RingChange | undefined {
  const ring = withMarks(view);
  const moves = movesOf(ring, view).filter(({ slot, successor }) =>
    canHave(answers, successor, slot) && !answerOf(answers, successor)?.unconfirmed.has(slot)
  );
  if (moves.length === 0) return ring === view.ring ? undefined : ring;
  const slots = [...ring.slots];
  for (const { slot, successor } of moves) {
    const entry = slots[slot]!;
    slots[slot] = { ...entry, owner: successor, epoch: entry.epoch + 1, isrSeq: entry.isrSeq + 1 };
  }
  return withLabelAtOwner({ ...view, ring: { ...ring, slots } });
}

/**
 * Returns the ring with the `unfit` field of each member set to the master's current verdict. It is the same ring if
 * nothing changes.
 */
function withMarks({ ring, unfit }: View): Ring {
  const isCurrent = membersOf(ring).every((member) => member.unfit === unfit.get(member.ref.id));
  if (isCurrent) return ring;
  const marked = <T extends RingMember>(member: T): T => ({ ...member, unfit: unfit.get(member.ref.id) });
  return { ...ring, nodes: ring.nodes.map(marked), standbys: ring.standbys.map(marked) };
}

function movesOf(ring: Ring, { known, lost }: View): Move[] {
  if (!membersOf(ring).some(({ unfit }) => unfit !== undefined)) return [];
  const { wanted, copies } = placementOf(ring);
  return ring.slots.flatMap(({ owner, isr }, slot) => {
    const successor = wanted[slot];
    if (owner === undefined || unfitnessOf(ring, owner) === undefined) return [];
    if (successor === undefined || successor.unfit !== undefined) return [];
    const isInSync = (ref: NodeRef) => isr.some((member) => sameRef(member, ref));
    if (!isInSync(successor.ref)) return [];
    const others = copies[slot]!.filter((ref) =>
      isInSync(ref) && unfitnessOf(ring, ref) === undefined && !lost.has(ref.id) && canHave(known, ref, slot)
    );
    return [{ slot, successor: builtIfAny(known, [successor.ref, ...others], slot)[0]! }];
  });
}

/**
 * Gives the label of an unfit node to the new owner of a single-slot cluster, so that clients need not move back when
 * the old one recovers.
 */
function withLabelAtOwner(view: View): RingChange {
  const { ring } = view;
  if (ring.slots.length !== SINGLE_SLOT) return ring;
  const [node] = ring.nodes;
  const successor = ring.standbys.find(({ ref }) => sameRef(ref, ring.slots[0]!.owner));
  if (node?.unfit === undefined || successor === undefined || !keepsLabel(view, successor)) return ring;
  return { ...ring, ...swapRoles(view, [{ node, successor }]) };
}
