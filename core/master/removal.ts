/** Decides an operator's requests to remove members, one by a drain or all but one, and to undo a drain. */

import { answerOf, canHave, type Inspections, type MachinePolicy } from "./view.ts";
import type { Config } from "../platform/config.ts";
import { KvError } from "../platform/errors.ts";
import {
  departureOf,
  hasLeft,
  isDrained,
  remainingWithout,
  withDepartures,
  withDrainBegun,
} from "../ring/departures.ts";
import { minInSyncSettingOf, withNodesAtMost, withoutOneNode } from "../ring/node_count.ts";
import {
  asMember,
  membersOf,
  NO_LABEL,
  type NodeRef,
  type Ring,
  type RingMember,
  sameRef,
  type SlotEntry,
  slotRuns,
} from "../ring/ring.ts";

/** The smallest majority of ZooKeeper's voters, since at least three machines vote. */
const MAJORITY_MIN = 2;

/** What the master knows when it decides an operator's request to drain a node, undo a drain, or keep only one node. */
export interface Circumstances {
  readonly ring: Ring;
  readonly policy: MachinePolicy | undefined;
  /** The master's own setting of `minInSync`. The nodes report theirs. */
  readonly minInSync: Config["minInSync"];
  readonly isLost: (ref: NodeRef) => boolean;
  /**
   * The nodes' replies to `Inspect`, fetched for the operator's request. For a drain all live members are asked, and
   * otherwise only the node that the request names.
   */
  readonly answers: Inspections;
}

/**
 * Marks the node as leaving, and records that an operator has decided so. Returns the same ring if nothing changes, a
 * string if the request is refused, and an error if it should be repeated.
 */
export function withDrained(circumstances: Circumstances, { id }: NodeRef): Ring | string | KvError {
  const { ring, isLost, answers } = circumstances;
  if (isDrained(ring, id)) return ring;
  const member = membersOf(ring).find(({ ref }) => ref.id === id);
  if (member === undefined) {
    // A node that was given up has no data here any more, but it may come back, or still have a vote.
    const givenUp = (ring.departed ?? []).filter((each) => each.id === id);
    if (givenUp.length === 0) return ring;
    return withDepartures(withoutOneNode(ring), givenUp.map((each) => ({ ...each, isDrained: true })));
  }
  // A node that has just died is not lost yet, so only those that have replied count.
  const isSilent = (ref: NodeRef) => answerOf(answers, ref)?.stuck ?? true;
  const decided = withMemberDrained(circumstances, member, isSilent);
  if (typeof decided !== "string") return decided;
  const ifOnlySlow = withMemberDrained(circumstances, member, (ref) => isSilent(ref) && isLost(ref));
  if (typeof ifOnlySlow === "string") return ifOnlySlow;
  return new KvError("unavailable", "a node that would have to remain has not answered the master");
}

function withMemberDrained(
  circumstances: Circumstances,
  member: RingMember,
  isDown: (ref: NodeRef) => boolean,
): Ring | string {
  const { ring, answers, policy } = circumstances;
  const reported = Array.from(answers.values(), ({ succession }) => minInSyncSettingOf(succession));
  // A master has no flag for the setting, so its default must not overrule the nodes.
  const own = circumstances.minInSync === "auto" ? 1 : circumstances.minInSync;
  const marked = withDrainBegun(ring, member.ref, isDown, [own, ...reported]);
  if (typeof marked === "string") return marked;
  if (policy?.hasVoters && remainingWithout(ring, member.ref.id, isDown).length < MAJORITY_MIN) {
    return "the one machine that would be left running is no majority. Add a machine first, or start those " +
      "that are down. To go on with one machine, see kv admin keep-only";
  }
  return withDepartures(marked, [departureOf(member, true)]);
}

/**
 * Cancels the node's drain. One that has left already may then join again. Returns the same ring if the node is not
 * drained, or a string if the request is refused.
 */
export function withDrainUndone({ ring, policy }: Circumstances, { id }: NodeRef): Ring | string {
  if (!isDrained(ring, id)) return ring;
  if (policy !== undefined && hasLeft(ring, id)) {
    return "that machine has left, and its directory cannot join again. Start it on a new directory";
  }
  const staying = <T extends RingMember>(each: T): T =>
    each.ref.id === id ? { ...each, leaving: false } : each;
  return {
    ...ring,
    nodes: ring.nodes.map(staying),
    standbys: ring.standbys.map(staying),
    departed: (ring.departed ?? []).filter((each) => each.id !== id),
  };
}

/**
 * Gives all slots to the node, and drains all others. For the slots this is a failover to an in-sync replica, so no
 * acknowledged write is lost. Returns the same ring if nothing changes, or a string if the request is refused.
 */
export function withOnly({ ring, policy, answers }: Circumstances, ref: NodeRef): Ring | string {
  if (ring.lastMember === ref.id) return ring;
  if (!policy?.hasVoters) return "keep-only is for the machines of kv server --peers, without --zk";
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
    ...withNodesAtMost(ring, 1),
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
