/**
 * Failover. Each slot of a lost owner goes to a live member of its own in-sync set, and never to another node. A
 * standby inherits the label of the lost data node, preferably the standby that is in sync with most of its slots.
 */

import {
  answerOf,
  builtIfAny,
  canHave,
  type Inspections,
  isIn,
  isLost,
  NO_ANSWERS,
  type RingChange,
  type View,
} from "./view.ts";
import { known } from "../platform/assert.ts";
import { hasRanges } from "../platform/limits.ts";
import { nearest } from "../ring/placement.ts";
import {
  addressOf,
  asMember,
  type NodeRef,
  type Ring,
  type RingMember,
  type RingNode,
  type SlotEntry,
  unfitnessOf,
} from "../ring/ring.ts";

/** A slot whose owner is lost, and the members of its in-sync set that have reported an intact replica. */
interface OwnerlessSlot {
  readonly slot: number;
  readonly entry: SlotEntry;
  /** The lost owner. */
  readonly owner: NodeRef;
  readonly survivors: readonly NodeRef[];
}

/** A lost data node, and the standby that inherits its label. */
interface Takeover {
  readonly node: RingNode;
  readonly successor: RingMember;
}

/** The processes to inspect before a failover: the suspect owners once more, and their possible successors. */
export function toAskForPromotion(view: View): NodeRef[] {
  const asked = new Map<string, NodeRef>();
  for (const [slot, { owner, isr }] of view.ring.slots.entries()) {
    if (owner === undefined || isr.length < 2 || !cannotServe(view, NO_ANSWERS, owner, slot)) continue;
    for (const ref of isr) asked.set(ref.id, ref);
  }
  return [...asked.values()];
}

export function promote(view: View, answers: Inspections): RingChange | undefined {
  const { ring } = view;
  const open = ownerlessSlots(view, answers);
  const takeovers = chooseSuccessors(view, answers, open);
  if (open.length + takeovers.length === 0) return undefined;
  const successors = new Map(takeovers.map(({ node, successor }) => [node.ref.id, successor.ref.id]));
  const slots = [...ring.slots];
  for (const { slot, entry, owner: lost, survivors } of open) {
    const confirmed = survivors.filter((ref) => !answerOf(answers, ref)?.unconfirmed.has(slot));
    const isConfirmed = confirmed.length > 0;
    const able = fitIfAny(ring, isConfirmed ? confirmed : survivors);
    const owner = chooseOwner(ring, slot, builtIfAny(answers, able, slot), successors.get(lost.id));
    // A silent member may only be busy, so the new owner decides on it. If no survivor is confirmed, even a lost one
    // stays: it may hold writes that the others lack.
    const isAwaited = (ref: NodeRef) =>
      answerOf(answers, ref) === undefined && !(isConfirmed && cannotServe(view, answers, ref, slot));
    const staying = entry.isr.filter((ref) => survivors.includes(ref) || isAwaited(ref));
    // Below minInSync the new owner decides on lost members too: the whole cluster may be shutting down.
    const isTooFew = staying.length < (answerOf(answers, owner)?.succession?.minInSync ?? 1);
    const isr = entry.isr.filter((ref) =>
      staying.includes(ref) || (isTooFew && answerOf(answers, ref) === undefined)
    );
    slots[slot] = { ...entry, owner, epoch: entry.epoch + 1, isr, isrSeq: entry.isrSeq + 1 };
  }
  return { ...ring, ...swapRoles(view, takeovers), slots };
}

/** Returns the fit nodes among these, or all if none is fit. An unfit owner is better than none. */
function fitIfAny(ring: Ring, refs: readonly NodeRef[]): readonly NodeRef[] {
  const fit = refs.filter((ref) => unfitnessOf(ring, ref) === undefined);
  return fit.length > 0 ? fit : refs;
}

function ownerlessSlots(view: View, answers: Inspections): OwnerlessSlot[] {
  return view.ring.slots.flatMap((entry, slot) => {
    const { owner, isr } = entry;
    if (owner === undefined || !cannotServe(view, answers, owner, slot)) return [];
    // Other nodes have no address for a process that is not listed. It must join first.
    const survivors = isr.filter((ref) =>
      ref.id !== owner.id && addressOf(view.ring, ref) !== undefined && canHave(answers, ref, slot)
    );
    return survivors.length === 0 ? [] : [{ slot, entry, owner, survivors }];
  });
}

/** Whether the owner is lost, or its replica of this slot is corrupt. */
function cannotServe(view: View, answers: Inspections, owner: NodeRef, slot: number): boolean {
  const answer = answerOf(answers, owner) ?? answerOf(view.known, owner);
  return isLost(view, answers, owner) || (answer?.unusable.has(slot) ?? false);
}

/**
 * Chooses the standby that inherits the label of each lost data node, except for nodes that are leaving. If no standby
 * is in sync with the lost node's slots, any will do, provided that other replicas of all those slots survive.
 */
function chooseSuccessors(view: View, answers: Inspections, open: readonly OwnerlessSlot[]): Takeover[] {
  const { ring } = view;
  const takeovers: Takeover[] = [];
  for (const node of ring.nodes) {
    if (node.leaving || !isLost(view, answers, node.ref)) continue;
    const free = ring.standbys.filter(({ ref, leaving }) =>
      !leaving && !isLost(view, answers, ref) &&
      !takeovers.some(({ successor }) => successor.ref.id === ref.id)
    );
    const slots = open.filter(({ owner }) => owner.id === node.ref.id);
    const owned = ring.slots.filter(({ owner }) => owner?.id === node.ref.id);
    // A node that stops in order hands its slots over first.
    const serving = free.find(({ ref }) => ring.slots.every(({ owner }) => owner?.id === ref.id));
    const successor = inSyncForMost(ring, answers, free, slots) ??
      (slots.length === owned.length ? serving ?? free[0] : undefined);
    if (successor !== undefined) takeovers.push({ node, successor });
  }
  return takeovers;
}

function inSyncForMost(
  ring: Ring,
  answers: Inspections,
  standbys: readonly RingMember[],
  slots: readonly OwnerlessSlot[],
): RingMember | undefined {
  let best: RingMember | undefined;
  let most = 0;
  for (const standby of standbys) {
    const count =
      slots.filter(({ slot, survivors }) =>
        isIn(builtIfAny(answers, fitIfAny(ring, survivors), slot), standby.ref.id)
      ).length;
    if (count > most) {
      best = standby;
      most = count;
    }
  }
  return best;
}

/**
 * Chooses the new owner of a slot whose owner is lost, among its surviving in-sync replicas. It prefers `successorId`,
 * the standby that inherits the lost node's label, and then the node whose label is nearest to the slot.
 */
function chooseOwner(
  { nodes, settings: { msn } }: Ring,
  slot: number,
  survivors: readonly NodeRef[],
  successorId: string | undefined,
): NodeRef {
  const successor = survivors.find(({ id }) => id === successorId);
  if (successor !== undefined) return successor;
  const staying = nodes.filter(({ ref, leaving }) => !leaving && isIn(survivors, ref.id));
  const label = nearest(slot, staying.map((node) => node.label), msn);
  return staying.find((node) => node.label === label)?.ref ?? known(survivors[0], "a survivor");
}

/**
 * Returns the ring's members after each lost data node has swapped roles with the standby that inherits its label. A
 * lost node thus stays listed, as a standby: if it returns soon, it only has to catch up.
 */
export function swapRoles(view: View, takeovers: readonly Takeover[]): Pick<Ring, "nodes" | "standbys"> {
  const { nodes, standbys } = view.ring;
  const successorOf = new Map(takeovers.map(({ node, successor }) => [node.ref.id, successor]));
  const predecessorOf = new Map(takeovers.map(({ node, successor }) => [successor.ref.id, node]));
  const listed = standbys.map((each) => asMember(predecessorOf.get(each.ref.id) ?? each));
  return {
    nodes: nodes.map((node) => {
      const successor = successorOf.get(node.ref.id);
      if (successor === undefined) return node;
      const heir = { ...successor, label: node.label };
      return keepsLabel(view, successor) ? heir : asStandIn(heir, node);
    }),
    standbys: listed.toSorted((a, b) => a.ref.id < b.ref.id ? -1 : 1),
  };
}

/**
 * Marks `heir`, a standby that inherits the label of `former`, as holding it only until a data node joins, and records
 * which data node it replaces. If `former` was such a stand-in too, that is the original data node.
 */
function asStandIn(heir: RingNode, former: RingNode): RingNode {
  const standsInFor = former.standIn ? former.standsInFor : former.address;
  return { ...heir, standIn: true, ...standsInFor !== undefined && { standsInFor } };
}

/**
 * Whether a standby that inherits a lost node's label keeps it permanently, which a data node that served as a standby
 * in a cluster of shards does. Otherwise the next such data node would claim the label, and clients would move twice.
 */
export function keepsLabel({ ring, registered }: View, { ref: { id } }: RingMember): boolean {
  return hasRanges(ring.settings) &&
    registered.some(({ ref, standby }) => ref.id === id && !standby);
}
