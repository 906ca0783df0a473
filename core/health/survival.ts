/**
 * What would stop if one node or one zone were lost now. The verdict and `kv admin can-stop` both go by this rule. It
 * counts the replicas in sync, their disks and memory, the links between them, the masters, and the votes.
 */

import { hasFullDisk } from "./disks.ts";
import { degraded, type Finding } from "./finding.ts";
import { buildsAgainstStop } from "./indexes.ts";
import { largestGroup } from "./links.ts";
import { hasFullMemory } from "./memory.ts";
import { isVoting, voterLists } from "./voters.ts";
import { type Zone, zonesOf } from "./zones.ts";
import { type ClusterView, slotsName } from "./cluster_view.ts";
import { splitAddress } from "../platform/address.ts";
import type { Address } from "../platform/ports.ts";
import { countOf } from "../platform/quantities.ts";
import { addressOf, membersOf, type NodeRef, type RingMember, sameRef } from "../ring/ring.ts";

/** The fewest zones over which votes can be spread so that none has most. */
const ZONES_MIN = 3;

/** The reasons why keys would become unavailable or read-only without the nodes. Empty if the cluster would go on. */
function effectsOfLoss(view: ClusterView, lost: readonly NodeRef[]): string[] {
  return reasonsToKeep(view, lost, 0);
}

/**
 * The reasons not to stop these nodes now. Empty if they may stop. This is stricter than {@link effectsOfLoss}: all other
 * replicas of their slots must be up, even if the slots could do without more. A server that is down now is expected back.
 */
export function reasonsAgainstStop(view: ClusterView, ...refs: NodeRef[]): string[] {
  const { ring } = view;
  const staying = membersOf(ring).filter(({ leaving }) => !leaving);
  const builds = new Set(refs.flatMap((ref) => buildsAgainstStop(view, ref)));
  return [...reasonsToKeep(view, refs, Math.min(ring.copies, staying.length)), ...builds];
}

/** The reasons not to stop all servers of a host or a zone now, including the masters that have processes there. */
export function reasonsAgainstZoneStop(view: ClusterView, { members }: Zone): string[] {
  const hosts = members.map(({ address }) => splitAddress(address).host);
  const masters = view.masters.map(({ address }) => address).filter((each) =>
    hosts.includes(splitAddress(each).host)
  );
  return [
    ...reasonsAgainstStop(view, ...members.map(({ ref }) => ref)),
    ...view.isMachines || masters.length === 0 ? [] : reasonsAgainstMasterStop(view, ...masters),
  ];
}

/** The reasons not to stop masters that have processes of their own. */
export function reasonsAgainstMasterStop(view: ClusterView, ...addresses: Address[]): string[] {
  const others = view.masters.filter((each) => !addresses.includes(each.address) && each.reply !== undefined);
  if (others.length > 0) return [];
  return [
    "no other master answers at the addresses in --addr. Without a master, failed servers are not replaced",
  ];
}

/** Whether the settings let writes go on without one of so many replicas. */
function isBuiltToSurvive({ ring, servers }: ClusterView, copies = ring.copies): boolean {
  return servers.some(({ reply }) => reply?.node !== undefined && copies > Math.max(1, reply.minInSync));
}

/** The members that answer, and whose loss would stop something. */
export function indispensable(view: ClusterView): RingMember[] {
  return membersOf(view.ring).filter(({ ref }) => view.isAlive(ref) && effectsOfLoss(view, [ref]).length > 0);
}

/** The zones of several nodes whose loss would stop something. The only zone of a cluster is not worth naming. */
export function indispensableZones(view: ClusterView): Zone[] {
  const zones = zonesOf(view.ring);
  if (zones.length === 1) return [];
  return zones.filter((zone) => zone.members.length > 1 && effectsOfLoss(view, refsOf(zone)).length > 0);
}

function refsOf({ members }: Zone): NodeRef[] {
  return members.map(({ ref }) => ref);
}

/**
 * Reports the nodes, or else the zones, whose loss would stop a cluster that is built to survive one. This is the last
 * check of the verdict, and catches any cause that the others miss.
 */
export function singlePointsOfFailure(view: ClusterView): Finding[] {
  if (!isBuiltToSurvive(view)) return [];
  const nodes = indispensable(view).map((member) => ({ name: view.nameOf(member.ref), members: [member] }));
  const zones = zonesOf(view.ring).filter(({ members }) => members.some(({ leaving }) => !leaving)).length;
  const judgesZones = nodes.length === 0 && zones >= ZONES_MIN && isBuiltToSurvive(view, zones);
  return (judgesZones ? indispensableZones(view) : nodes).map((lost) =>
    degraded(
      `the cluster would not survive the loss of ${lost.name}: ${
        effectsOfLoss(view, refsOf(lost)).join("; ")
      }`,
      "wait a few seconds. If this lasts, check that all servers run, and that they have the same settings",
    )
  );
}

/**
 * The reasons why the cluster needs the nodes. `inSyncMin` is the number of in-sync replicas that each of their slots must
 * have with them, even if writes need fewer.
 */
function reasonsToKeep(view: ClusterView, lost: readonly NodeRef[], inSyncMin: number): string[] {
  const slots = [...view.ring.slots.keys()].filter((slot) => {
    const { owner, isr } = view.ring.slots[slot]!;
    return owner !== undefined && isr.some((member) => isAmong(member, lost));
  });
  const byReason = Map.groupBy(slots, (slot) => whySlotNeeds(view, slot, lost, inSyncMin));
  return [
    ...[...byReason].flatMap(([reason, slots]) =>
      reason === undefined ? [] : `${slotsName(slots)}: ${reason}`
    ),
    ...slots.length > 0 ? whyNoFailover(view, lost) : [],
    ...whyVoteIsNeeded(view, lost.map((ref) => addressOf(view.ring, ref) ?? "")),
  ];
}

function isAmong(ref: NodeRef | undefined, refs: readonly NodeRef[]): boolean {
  return refs.some((each) => sameRef(each, ref));
}

function whySlotNeeds(
  view: ClusterView,
  slot: number,
  lost: readonly NodeRef[],
  inSyncMin: number,
): string | undefined {
  const { owner, isr } = view.ring.slots[slot]!;
  const others = isr.filter((member) => !isAmong(member, lost) && view.isAlive(member));
  if (others.length === 0) return "no other server with an in-sync replica answers";
  // Each owner goes by its own setting, and any of the others may become the owner.
  const owners = isAmong(owner, lost) ? others : [owner!];
  const minInSync = Math.max(1, ...owners.map((ref) => view.replyOf(ref)?.minInSync ?? 1));
  const left = countOf(others.length, "replica");
  if (others.length < minInSync) {
    return `writes would stop: ${left} would be in sync, minInSync is ${minInSync}`;
  }
  const withRoom = others.filter((ref) => !hasFullDisk(view, ref) && !hasFullMemory(view, ref));
  if (withRoom.length < minInSync) {
    const full = others.filter((ref) => !withRoom.includes(ref));
    const what = full.every((ref) => hasFullDisk(view, ref)) ? "disk" : "memory or the disk";
    return `writes would stop: the ${what} of ${full.map((ref) => view.nameOf(ref)).join(" and ")} is full`;
  }
  if (largestGroup(view, withRoom.map((ref) => addressOf(view.ring, ref) ?? ""), "data") < minInSync) {
    return "writes would stop: the other replicas cannot reach each other";
  }
  return others.length + isr.filter((member) => isAmong(member, lost)).length < inSyncMin
    ? `${left} would be left. Wait until another server has caught up`
    : undefined;
}

/**
 * The reason why no master would handle the nodes' loss, if so. Only a master can give slots to another owner, or take
 * a follower out of an in-sync set.
 */
function whyNoFailover(view: ClusterView, lost: readonly NodeRef[]): string[] {
  if (!view.hasActiveMaster) return ["no active master answers, so the others would not go on without it"];
  const ownMasters = view.isMachines ? lost.map((ref) => view.replyOf(ref)?.launch?.master) : [];
  const hasOther = view.masters.some(({ address, reply }) =>
    reply !== undefined && !ownMasters.includes(address)
  );
  return hasOther || view.startedAs === "standalone" ? [] : ["no other machine is ready to run the failover"];
}

function whyVoteIsNeeded(view: ClusterView, lost: readonly Address[]): string[] {
  for (const voters of voterLists(view.servers)) {
    if (!voters.some((voter) => lost.includes(voter))) continue;
    const left = largestGroup(
      view,
      voters.filter((voter) => !lost.includes(voter) && isVoting(view.servers, voter)),
      "votes",
    );
    if (2 * left > voters.length) continue;
    return [`no majority would be left: only ${left} of the ${voters.length} voters would be connected`];
  }
  return [];
}
