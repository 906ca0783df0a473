/** Decides an operator's requests to remove members: one of them by a drain, or all but one. */

import { answerOf, canHave, type Inspections, type MachinePolicy, type View } from "./view.ts";
import { departureOf, isDrained, remainingWithout, whyTooFew, withDepartures } from "../ring/departures.ts";
import { withoutMember } from "../ring/placement.ts";
import {
  asMember,
  DEPARTURES_LEVEL,
  membersOf,
  NO_LABEL,
  type NodeRef,
  type Ring,
  sameRef,
  type SlotEntry,
  slotRuns,
} from "../ring/ring.ts";

/** At least three machines vote, so two make the smallest majority. */
const MAJORITY_MIN = 2;

/** The state against which a request is decided. */
export interface Circumstances {
  readonly ring: Ring;
  readonly policy: MachinePolicy | undefined;
  readonly minInSync: number;
  readonly isLost: (ref: NodeRef) => boolean;
  /** Has a fresh reply of the node that is to be kept. */
  readonly answers: Inspections;
}

/** Whether the ring records who has left. The voters of ZooKeeper follow that record. */
export function recordsDepartures({ ring, policy }: Pick<View, "ring" | "policy">): boolean {
  return policy?.hasVoters === true && ring.level >= DEPARTURES_LEVEL;
}

/** Marks the node as leaving. Returns the same ring if nothing changes, or a string if the request is refused. */
export function withDrained(circumstances: Circumstances, { id }: NodeRef): Ring | string {
  const { ring, isLost, minInSync } = circumstances;
  if (isDrained(ring, id)) return ring;
  const member = membersOf(ring).find(({ ref }) => ref.id === id);
  if (member === undefined) {
    // A machine that was given up has no data here any more, but it may still have a vote.
    const givenUp = (ring.departed ?? []).filter((each) => each.id === id);
    return withDepartures(ring, givenUp.map((each) => ({ ...each, isDrained: true })));
  }
  const marked = withoutMember(ring, member.ref, isLost);
  if (typeof marked === "string") return marked;
  const remaining = remainingWithout(ring, id, isLost);
  const reason = whyTooFew(remaining, minInSync);
  if (reason !== undefined) return reason;
  if (!recordsDepartures(circumstances)) return marked;
  if (remaining.length < MAJORITY_MIN) {
    return "the one machine that would be left running is no majority. Add a machine first, or start those " +
      "that are down. To go on with one machine, see kv admin keep-only";
  }
  return withDepartures(marked, [departureOf(member, true)]);
}

/**
 * Gives all slots to the node, and drains all others. For the slots this is a failover to an in-sync replica, so no
 * acknowledged write is lost. Returns the same ring if nothing changes, or a string if the request is refused.
 */
export function withOnly({ ring, policy, answers }: Circumstances, ref: NodeRef): Ring | string {
  if (ring.lastMember === ref.id) return ring;
  if (!policy?.hasVoters) return "keep-only is for the machines of kv server --peers, without --zk";
  if (!recordsDepartures({ ring, policy })) {
    return "keep-only needs every machine to run this version: finish the upgrade (see kv status)";
  }
  const members = membersOf(ring);
  const kept = members.find((member) => sameRef(member.ref, ref));
  if (kept === undefined || kept.leaving) return "that machine has restarted, or is leaving: see kv status";
  const lacking = [...ring.slots.keys()].filter((slot) => !isComplete(ring, answers, ref, slot));
  if (lacking.length > 0) {
    return `${kept.address} may lack writes of slots ${
      slotRuns(lacking)
    }. Wait until kv status shows it in sync`;
  }
  const label = kept.label === NO_LABEL ? 0 : kept.label;
  const alone: Ring = {
    ...ring,
    nodes: [{ ...asMember({ ...kept, unfit: undefined }), label }],
    standbys: [],
    slots: ring.slots.map((entry) => ownedAlone(entry, ref)),
    lastMember: ref.id,
  };
  const others = members.filter((member) => member !== kept);
  const givenUp = (ring.departed ?? []).filter(({ id, isDrained }) =>
    !isDrained && !members.some((member) => member.ref.id === id)
  );
  return withDepartures(alone, [
    ...givenUp.map((each) => ({ ...each, isDrained: true })),
    ...others.map((member) => departureOf(member, true)),
  ]);
}

/** Whether the node has every acknowledged write of the slot, and has just reported that it can read them all. */
function isComplete({ slots }: Ring, answers: Inspections, ref: NodeRef, slot: number): boolean {
  const answer = answerOf(answers, ref);
  const isInSync = slots[slot]!.isr.some((member) => sameRef(member, ref));
  const isInDoubt = answer?.unconfirmed.has(slot) || answer?.withLostValues?.includes(slot);
  return isInSync && canHave(answers, ref, slot) && !isInDoubt;
}

function ownedAlone(entry: SlotEntry, owner: NodeRef): SlotEntry {
  const epoch = sameRef(entry.owner, owner) ? entry.epoch : entry.epoch + 1;
  return { ...entry, owner, epoch, isr: [owner], isrSeq: entry.isrSeq + 1 };
}
