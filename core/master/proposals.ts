/** Decides the owners' proposals: changes to a slot's in-sync set, and hand-overs. */

import type { Registered } from "../cluster/registry.ts";
import { answerOf, canHave, type Inspections } from "./view.ts";
import {
  addressOf,
  membersOf,
  type NodeRef,
  type Ring,
  sameRef,
  type SlotEntry,
  withUncleanElection,
} from "../ring/ring.ts";
import {
  type Proposal,
  ProposalKind,
  type ProposeRequest,
  RefusalReason,
  type RefusedProposal,
} from "../../proto/gen/kv/v1/cluster.ts";

/** The state against which proposals are checked. */
export interface Judged {
  readonly ring: Ring;
  /** The newest registration of each node, by node ID. */
  readonly registered: ReadonlyMap<string, Registered>;
  readonly answers: Inspections;
}

/**
 * The processes to inspect before owners' proposals are decided: the proposers, and the nodes that would join an
 * in-sync set or become an owner. An empty request only asks whether the master replies. A slow node keeps sending
 * those, and all other decisions would wait for its inspections.
 */
export function toAskForProposals(requests: readonly ProposeRequest[]): NodeRef[] {
  return requests.filter(({ proposals }) => proposals.length > 0).flatMap(({ owner, proposals }) => [
    owner,
    ...proposals.map(({ kind, node }) => kind === ProposalKind.REMOVE ? undefined : node),
  ]).filter((ref) => ref !== undefined);
}

/** Applies the acceptable proposals to the ring in order, and appends the others to `refused`. */
export function applyProposals(
  judged: Judged,
  { owner, proposals }: ProposeRequest,
  refused: RefusedProposal[],
): Ring {
  const { ring } = judged;
  const slots = [...ring.slots];
  let isChanged = false;
  for (const proposal of proposals) {
    const { slot } = proposal;
    const decided = decide(judged, owner, proposal, slots[slot]);
    if (typeof decided === "number") refused.push({ slot, reason: decided });
    else {
      slots[slot] = decided;
      isChanged = true;
    }
  }
  return isChanged ? { ...ring, slots } : ring;
}

/** Returns the new slot entry, or the reason for refusing the proposal. */
function decide(
  { ring, registered, answers }: Judged,
  proposer: NodeRef | undefined,
  { slot, epoch, isrSeq, kind, node, alone }: Proposal,
  entry: SlotEntry | undefined,
): SlotEntry | RefusalReason {
  if (entry?.owner === undefined || !sameRef(entry.owner, proposer)) return RefusalReason.STALE;
  if (entry.epoch !== epoch || entry.isrSeq !== isrSeq) return RefusalReason.STALE;
  if (node === undefined || node.id === entry.owner.id) return RefusalReason.STALE;
  // A stuck or dead owner may change nothing. Otherwise it could shrink the in-sync set to itself, and block failover.
  if (answerOf(answers, entry.owner)?.stuck ?? true) return RefusalReason.OWNER_STUCK;
  const former = entry.isr.find(({ id }) => id === node.id);
  const others = entry.isr.filter((ref) => ref !== former);
  if (alone !== undefined && !(alone.epoch === epoch && alone.lastEpoch < epoch)) return RefusalReason.STALE;
  const next = {
    ...entry,
    isrSeq: isrSeq + 1,
    ...(alone && { alone: withUncleanElection(entry.alone, alone) }),
  };
  switch (kind) {
    case ProposalKind.ADD:
      if (former !== undefined && former.incarnation >= node.incarnation) return RefusalReason.STALE;
      // A node without any registration may merely have lost its link to the coordinator's leader.
      if (!sameRef(registered.get(node.id)?.ref ?? node, node)) return RefusalReason.COPY_NOT_REGISTERED;
      if (addressOf(ring, node) === undefined) return RefusalReason.COPY_NOT_REGISTERED;
      if (!canHave(answers, node, slot)) return RefusalReason.COPY_NOT_USABLE;
      return { ...next, isr: [...others, node] };
    case ProposalKind.ADD_STOPPED: {
      // A node changes its replicas only once the ring lists its next process, or while it leaves.
      const isUntouched = membersOf(ring).some(({ ref, leaving }) => sameRef(ref, node) && !leaving);
      if (former !== undefined || !isUntouched) return RefusalReason.COPY_NOT_REGISTERED;
      return { ...next, isr: [...others, node] };
    }
    case ProposalKind.REMOVE:
      // Raise isrSeq even if the replica is not listed: until then the owner counts a replica that it has proposed to
      // add.
      return { ...next, isr: sameRef(former, node) ? others : entry.isr };
    case ProposalKind.HAND_OVER: {
      // A standby or a leaving node may become the owner too, because its replica may be the most complete. It hands on
      // later.
      const successor = [...ring.nodes, ...ring.standbys].find(({ ref }) => sameRef(ref, node));
      if (!sameRef(former, node) || successor === undefined) return RefusalReason.CANNOT_OWN;
      if (!canHave(answers, node, slot)) return RefusalReason.COPY_NOT_USABLE;
      return { ...next, owner: successor.ref, epoch: epoch + 1 };
    }
    default:
      return RefusalReason.STALE;
  }
}
