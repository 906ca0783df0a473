/** Membership: decides which nodes join the ring, which are relisted after a restart, and which are removed. */

import type { Registered } from "../cluster/registry.ts";
import { isAwaitingRing } from "./foreign.ts";
import { answerOf, type Inspections, isIn, newestById, type RingChange, type View } from "./view.ts";
import { hasRanges, SINGLE_SLOT } from "../platform/limits.ts";
import { withDatabases } from "../ring/databases.ts";
import { departureOf, isDrained, withDepartures } from "../ring/departures.ts";
import { AUTOMATIC_LEVEL } from "../ring/features.ts";
import { ofAnotherCluster } from "../ring/other_cluster.ts";
import { nextLabel, placementOf, rebalanced, takesOnlyStandbys, withNode } from "../ring/placement.ts";
import {
  asMember,
  isBlank,
  keyOf,
  membersOf,
  type NodeRef,
  type Ring,
  type RingMember,
  type RingNode,
  sameRef,
  type SlotEntry,
} from "../ring/ring.ts";
import { tooLarge } from "../ring/room.ts";

/** A process that may not join, and why. */
export interface RefusedCandidate {
  readonly candidate: Registered;
  readonly reason: string;
}

/**
 * Adds the first new data node that has replied to the ring. Its label is that of a standby which stands in for a lost
 * data node, or else its own former label, or else the middle of the widest gap between labels. It gets its slots
 * later, by hand-over.
 */
export function join(view: View, answers: Inspections): RingChange | RefusedCandidate | undefined {
  const { data } = candidates(view);
  const foreign = tooOld(view, data) ?? foreignNode(view, data, answers);
  if (foreign !== undefined) return foreign;
  const candidate = data.find(({ ref }) => isHealthy(answers, ref));
  if (candidate === undefined) return undefined;
  const former = candidate.label ?? candidate.formerLabel;
  const standIn = standInFor(view.ring, former);
  const ring = standIn === undefined ? view.ring : withoutLabel(view.ring, standIn);
  const taken = ring.nodes.map((node) => node.label);
  // A node that returns late still has stale replicas of the slots around its former label.
  const preferred = standIn?.label ?? former;
  const label = preferred === undefined || taken.includes(preferred)
    ? nextLabel(taken, ring.settings.msn)
    : preferred;
  if (label === undefined) {
    // A silent node may soon be given up, which frees its label.
    if (ring.nodes.some(({ ref }) => answerOf(view.known, ref) === undefined)) return undefined;
    const reason = `all ${taken.length} labels of the ring are taken; a new cluster may have a larger msn`;
    return { candidate, reason };
  }
  const joined = withNode(ring, { ...asMember(candidate), label });
  const reason = tooLarge(joined);
  if (reason !== undefined) return { candidate, reason };
  // With few slots, the nearest-label rule would give one node twice the share of another.
  return view.policy === undefined && !hasRanges(ring.settings) ? joined : withEvenShares(joined);
}

/**
 * Rebalances the slots after a join. An operator who adds a machine expects it to take its share, without a further
 * command.
 */
function withEvenShares(ring: Ring): Ring {
  const even = ring.slots.length === SINGLE_SLOT ? ring : rebalanced(ring, false);
  return typeof even === "string" ? ring : even;
}

/** Finds a standby that holds a data node's label, preferably the candidate's former label. */
function standInFor({ nodes }: Ring, former: number | undefined): RingNode | undefined {
  const standIns = nodes.filter(({ standIn }) => standIn);
  return standIns.find(({ label }) => label === former) ?? standIns[0];
}

/** Makes a stand-in a standby again. It serves its slots until the new data node has caught up. */
function withoutLabel(ring: Ring, standIn: RingNode): Ring {
  return { ...withStandby(ring, standIn), nodes: ring.nodes.filter((node) => node !== standIn) };
}

function withStandby(ring: Ring, added: Registered | RingNode): Ring {
  const standbys = [...ring.standbys, asMember(added)].toSorted((a, b) => a.ref.id < b.ref.id ? -1 : 1);
  return { ...ring, standbys };
}

/** Adds the newly registered standbys that have replied to the ring, as many as the ring's size limit allows. */
export function listStandbys(view: View, answers: Inspections): RingChange | RefusedCandidate | undefined {
  const { standbys: unlisted } = candidates(view);
  const foreign = tooOld(view, unlisted) ?? foreignNode(view, unlisted, answers);
  if (foreign !== undefined) return foreign;
  let listed = view.ring;
  for (const candidate of unlisted.filter(({ ref }) => isHealthy(answers, ref))) {
    const longer = withStandby(listed, candidate);
    const reason = tooLarge(longer);
    if (reason !== undefined) return listed === view.ring ? { candidate, reason } : listed;
    listed = longer;
  }
  return listed === view.ring ? undefined : listed;
}

/**
 * Returns the registered nodes that wait to join the ring: data nodes without a label, and standbys that it does not
 * list. They must reply to the master before they can join.
 */
export function candidates(view: View): { data: Registered[]; standbys: Registered[] } {
  const { ring } = view;
  const registered = view.registered.filter((each) => !isAwaitingRing(view, each));
  const labelled = new Set(ring.nodes.map(({ ref }) => ref.id));
  const listed = new Set(ring.standbys.map(({ ref }) => ref.id));
  // A standby may have registered as a data node, because the ring in its data directory gives it a label.
  const unlabelled = [...newestById(registered).values()].filter(({ ref }) =>
    !labelled.has(ref.id) && !isDrained(ring, ref.id) && ring.lastMember === undefined
  );
  if (takesOnlyStandbys(ring)) {
    return {
      data: [],
      standbys: unlabelled.filter(({ ref }) => !listed.has(ref.id)),
    };
  }
  return {
    // A node that is listed with an earlier incarnation must be relisted first.
    data: unlabelled.filter((each) => !each.standby && !(listed.has(each.ref.id) && isOutdated(ring, each))),
    standbys: unlabelled.filter(({ standby, ref }) => standby && !listed.has(ref.id)),
  };
}

/** Whether the process has replied, and can write. One that was replaced because it is stuck must not rejoin. */
function isHealthy(answers: Inspections, ref: NodeRef): boolean {
  return answerOf(answers, ref)?.stuck === false;
}

/** Refuses a process below the ring's feature level. It would acknowledge records that it cannot apply. */
function tooOld({ ring }: View, asking: readonly Registered[]): RefusedCandidate | undefined {
  const candidate = asking.find(({ level = 1 }) => level < ring.level);
  if (candidate === undefined) return undefined;
  const reason =
    `the cluster has feature level ${ring.level}, and this node's version of kv supports only level ` +
    `${candidate.level ?? 1}; start the node with a newer version`;
  return { candidate, reason };
}

/**
 * Refuses a process whose data directory belongs to another cluster. If the coordinator's ring is blank, the process
 * may be right, so the master halts instead.
 */
function foreignNode(
  { ring }: View,
  asking: readonly Registered[],
  answers: Inspections,
): RefusedCandidate | undefined {
  if (isBlank(ring)) return undefined;
  const clusterOf = ({ ref }: Registered) => answerOf(answers, ref)?.ring?.clusterId ?? ring.clusterId;
  const candidate = asking.find((each) => clusterOf(each) !== ring.clusterId);
  if (candidate === undefined) return undefined;
  const reason = `its data directory ${ofAnotherCluster(clusterOf(candidate), ring.clusterId)}`;
  return { candidate, reason };
}

/**
 * Relists restarted processes. They stay in sync wherever their replicas are intact. That is safe once the new
 * process has replied and the old one has ended.
 */
export function relist(view: View, answers: Inspections): RingChange | RefusedCandidate | undefined {
  const { ring } = view;
  const old = tooOld(view, returned(view));
  if (old !== undefined) return old;
  const answering: Registered[] = [];
  for (const each of returned(view)) {
    if (answerOf(answers, each.ref) === undefined) continue;
    const [rival] = rivalsOf(view, [each]);
    if (rival === undefined) answering.push(each);
    else if (answerOf(answers, rival.ref) !== undefined) {
      return { candidate: each, reason: whyRefused(each, rival) };
    }
  }
  if (answering.length === 0) return undefined;
  const back = new Map(answering.map((each) => [each.ref.id, each]));
  const renewed = <T extends RingMember>(listed: T): T => {
    const found = back.get(listed.ref.id);
    if (found === undefined) return listed;
    return { ...listed, zone: undefined, ...asMember(found), leaving: isDrained(ring, found.ref.id) };
  };
  return {
    ...ring,
    nodes: ring.nodes.map(renewed),
    standbys: ring.standbys.map(renewed),
    slots: ring.slots.map((entry, slot) => renew(entry, slot, back, answers)),
  };
}

/**
 * Returns the registrations of the nodes that have restarted or moved since the ring listed them. They must reply to
 * the master before their entries in the ring are updated.
 */
export function returned({ ring, registered }: View): Registered[] {
  return [...newestById(registered).values()].filter((each) => isOutdated(ring, each));
}

/**
 * Returns the earlier processes of the restarted nodes `returned` that the ring lists, and that may still be running,
 * as after a data directory was cloned. One at the same address has ended, since the new process listens there. Any
 * other has ended once it is silent and its registration is gone.
 */
export function rivalsOf(view: View, returned: readonly Registered[]): RingNode[] {
  const { ring, registered, lost, ended } = view;
  const hasEnded = (listed: NodeRef) =>
    (lost.has(listed.id) || ended.has(keyOf(listed))) &&
    !registered.some(({ ref }) => sameRef(ref, listed));
  return membersOf(ring).filter((listed) =>
    returned.some(({ ref, address }) =>
      ref.id === listed.ref.id && !sameRef(ref, listed.ref) && address !== listed.address
    ) && !hasEnded(listed.ref)
  );
}

function whyRefused(clone: Registered, { address }: RingNode): string {
  return `the process at ${address} is the same node: one of the two data directories is a copy of the other. ` +
    `To add a node at ${clone.address}, give it a new directory. To move the node there, first stop the one at ${address}`;
}

/**
 * Whether the ring's entry for a registered process is out of date: it has an earlier incarnation or another address,
 * or marks it as leaving although it is not drained. Such a mark predates its restart, or it was given up while it was
 * unreachable.
 */
function isOutdated(ring: Ring, { ref, address }: Registered): boolean {
  const older = (other: NodeRef) => other.id === ref.id && other.incarnation < ref.incarnation;
  const isBack = ({ leaving }: RingMember) => leaving && !isDrained(ring, ref.id);
  const hasChanged = (listed: RingMember) =>
    sameRef(listed.ref, ref) && (isBack(listed) || listed.address !== address);
  return [...ring.nodes, ...ring.standbys].some((listed) => older(listed.ref) || hasChanged(listed)) ||
    ring.slots.some(({ isr }) => isr.some(older));
}

/**
 * Puts the new incarnations of the restarted nodes `back` into a slot's ring entry, and removes those with a corrupt
 * replica from the in-sync set. An owner stays the owner, in a new epoch: failover decides whether to replace it, and
 * if none can, its errors name the corruption.
 */
function renew(
  entry: SlotEntry,
  slot: number,
  back: ReadonlyMap<string, Registered>,
  answers: Inspections,
): SlotEntry {
  const newRef = (ref: NodeRef): NodeRef | undefined => {
    const found = back.get(ref.id)?.ref;
    return found !== undefined && found.incarnation > ref.incarnation ? found : undefined;
  };
  if (!entry.isr.some(newRef)) return entry;
  const isr = entry.isr.flatMap((ref) => {
    const found = newRef(ref);
    if (found === undefined) return [ref];
    return ref.id === entry.owner?.id || answerOf(answers, found)?.unusable.has(slot) === false
      ? [found]
      : [];
  });
  const owner = entry.owner && (newRef(entry.owner) ?? entry.owner);
  const ownerChanged = !sameRef(owner, entry.owner);
  return { ...entry, owner, isr, epoch: entry.epoch + (ownerChanged ? 1 : 0), isrSeq: entry.isrSeq + 1 };
}

/** Raises the ring's level once all members are registered and support a higher one. */
export function withLevel(
  { ring, registered }: View,
  own = AUTOMATIC_LEVEL,
): RingChange | undefined {
  const level = Math.min(own, commonLevel(ring, newestById(registered)));
  return level > ring.level ? { ...ring, level } : undefined;
}

/** Raises the number of databases to the highest that a registered node asks for. */
export function withWantedDatabases({ ring, registered }: View): RingChange | undefined {
  return withDatabases(ring, Math.max(0, ...registered.map(({ databases = 0 }) => databases)));
}

/**
 * Returns the highest ring level that all members support, or 0 while any is not registered at the coordinator.
 * `newest` has each node's latest registration, by node ID. It counts only once the ring lists that process: it may be a
 * clone, beside an older original that still runs.
 */
function commonLevel(ring: Ring, newest: ReadonlyMap<string, Registered>): number {
  const levels = membersOf(ring).map(({ ref }) => {
    const found = newest.get(ref.id);
    return found !== undefined && sameRef(found.ref, ref) ? found.level ?? 1 : 0;
  });
  return Math.min(...levels);
}

/** If a slot is down to one replica, a silent node that should hold another is given up after only this long. */
const LAST_REPLICA_MS = 5000;

/**
 * Removes members that have left, and marks those that have been silent too long as leaving, so that placement picks
 * others. A member stays listed while it is in any in-sync set, because it may hold the only replica.
 */
export function removeGone(view: View, answers: Inspections): RingChange | undefined {
  const { ring } = view;
  const registered = new Set(view.registered.map(({ ref }) => ref.id));
  const staying = membersOf(ring).filter(({ leaving }) => !leaving).map(({ ref }) => ref);
  const gone = staying.filter(({ id }) => isGone(view, id));
  // The last data nodes keep their labels while no other node can take their slots.
  const hasSuccessor = ring.nodes.some(({ ref, leaving }) => !leaving && !isIn(gone, ref.id)) ||
    candidates(view).data.some(({ ref }) => isHealthy(answers, ref));
  const givenUp = hasSuccessor ? gone : gone.filter(({ id }) => !ring.nodes.some(({ ref }) => ref.id === id));
  const marked = <T extends RingMember>(member: T): T =>
    isIn(givenUp, member.ref.id) ? { ...member, leaving: true } : member;
  const stays = ({ ref: { id }, leaving }: RingMember) => {
    if (!leaving) return true;
    const isRunningUndrained = registered.has(id) && !isDrained(ring, id);
    return isRunningUndrained || ring.slots.some(({ isr }) => isIn(isr, id));
  };
  const nodes = ring.nodes.map(marked).filter(stays);
  const listed = ring.standbys.map(marked).filter(stays);
  const isSame = givenUp.length === 0 && nodes.length + listed.length === membersOf(ring).length;
  if (isSame) return undefined;
  const removed = membersOf(ring).map(marked).filter((each) => !stays(each) && !isDrained(ring, each.ref.id));
  const departures = removed.map((each) => departureOf(each, false));
  return withDepartures({ ...ring, nodes, standbys: listed }, departures);
}

/** Whether the process has been silent for so long that its replicas should be rebuilt. */
function isGone(view: View, id: string): boolean {
  const silentMs = view.silentMs.get(id) ?? 0;
  if (silentMs >= view.healAfterMs) return true;
  return silentMs >= LAST_REPLICA_MS && (leavesOneReplica(view, id) || isReplaced(view, id));
}

/** Whether another node has registered at this node's address, as after the loss of its disk. */
function isReplaced({ ring, registered }: View, id: string): boolean {
  const address = membersOf(ring).find(({ ref }) => ref.id === id)?.address;
  return registered.some((other) => other.address === address && other.ref.id !== id);
}

/** Whether one of the process's slots has a single live replica, and another node could hold a second one. */
function leavesOneReplica({ ring, lost }: View, id: string): boolean {
  const living = membersOf(ring).filter(({ ref, leaving }) => !leaving && !lost.has(ref.id));
  const { wanted, copies } = placementOf(ring);
  return ring.slots.some(({ isr }, slot) => {
    const chosen = [...copies[slot]!, ...wanted[slot] === undefined ? [] : [wanted[slot].ref]];
    return isIn(chosen, id) && isr.filter((ref) => !lost.has(ref.id)).length === 1 &&
      living.some(({ ref }) => !isIn(chosen, ref.id));
  });
}
