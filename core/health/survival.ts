/**
 * What would stop if one node were lost now. The verdict and `kv admin can-stop` both go by this rule. It counts the
 * replicas in sync, their disks and memory, the links between them, the masters, and the votes.
 */

import { hasFullDisk } from "./disks.ts";
import { degraded, type Finding } from "./finding.ts";
import { buildsAgainstStop } from "./indexes.ts";
import { largestGroup } from "./links.ts";
import { hasFullMemory } from "./memory.ts";
import { isVoting, voterLists } from "./voters.ts";
import { type ClusterView, slotsName } from "./cluster_view.ts";
import type { Address } from "../platform/ports.ts";
import { countOf } from "../platform/quantities.ts";
import { addressOf, membersOf, type NodeRef, type RingMember, sameRef } from "../ring/ring.ts";

/** The reasons why keys would become unavailable or read-only without the node. Empty if the cluster would go on. */
export function effectsOfLoss(view: ClusterView, lost: NodeRef): string[] {
  return reasonsToKeep(view, lost, 0);
}

/**
 * The reasons not to stop a node now. Empty if it may stop. This is stricter than {@link effectsOfLoss}: only one replica
 * of a slot may be down at a time, even if the slot could do without more. A server that is down now is expected back.
 */
export function reasonsAgainstStop(view: ClusterView, ref: NodeRef): string[] {
  const { ring } = view;
  const staying = membersOf(ring).filter(({ leaving }) => !leaving);
  const inSyncMin = Math.min(ring.copies, staying.length) - 1;
  return [...reasonsToKeep(view, ref, inSyncMin), ...buildsAgainstStop(view, ref)];
}

/** The reasons not to stop a master that has a process of its own. */
export function reasonsAgainstMasterStop(view: ClusterView, address: Address): string[] {
  const others = view.masters.filter((each) => each.address !== address && each.reply !== undefined);
  if (others.length > 0) return [];
  return [
    "no other master answers at the addresses in --addr. Without a master, failed servers are not replaced",
  ];
}

/** Whether the settings let writes go on without one replica. */
export function isBuiltToSurvive({ ring, servers }: ClusterView): boolean {
  return servers.some(({ reply }) => reply?.node !== undefined && ring.copies > Math.max(1, reply.minInSync));
}

/** The members that answer, and whose loss would stop something. */
export function indispensable(view: ClusterView): RingMember[] {
  return membersOf(view.ring).filter(({ ref }) => view.isAlive(ref) && effectsOfLoss(view, ref).length > 0);
}

/**
 * Reports the nodes whose loss would stop a cluster that is built to survive one. This is the last check of the
 * verdict, and catches any cause that the others miss.
 */
export function singlePointsOfFailure(view: ClusterView): Finding[] {
  if (!isBuiltToSurvive(view)) return [];
  return indispensable(view).map(({ ref }) =>
    degraded(
      `the cluster would not survive the loss of ${view.nameOf(ref)}: ${effectsOfLoss(view, ref).join("; ")}`,
      "wait a few seconds. If this lasts, check that all servers run, and that they have the same settings",
    )
  );
}

/**
 * The reasons why the cluster needs the node. `inSyncMin` is the number of in-sync replicas that each of its slots must
 * keep, even if writes need fewer.
 */
function reasonsToKeep(view: ClusterView, lost: NodeRef, inSyncMin: number): string[] {
  const slots = [...view.ring.slots.keys()].filter((slot) => {
    const { owner, isr } = view.ring.slots[slot]!;
    return owner !== undefined && isr.some((member) => sameRef(member, lost));
  });
  const byReason = Map.groupBy(slots, (slot) => whySlotNeeds(view, slot, lost, inSyncMin));
  return [
    ...[...byReason].flatMap(([reason, slots]) =>
      reason === undefined ? [] : `${slotsName(slots)}: ${reason}`
    ),
    ...slots.length > 0 ? whyNoFailover(view, lost) : [],
    ...whyVoteIsNeeded(view, addressOf(view.ring, lost) ?? ""),
  ];
}

function whySlotNeeds(view: ClusterView, slot: number, lost: NodeRef, inSyncMin: number): string | undefined {
  const { owner, isr } = view.ring.slots[slot]!;
  const others = isr.filter((member) => !sameRef(member, lost) && view.isAlive(member));
  if (others.length === 0) return "no other server with an in-sync replica answers";
  // Each owner goes by its own setting, and any of the others may become the owner.
  const owners = sameRef(owner, lost) ? others : [owner!];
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
  return others.length < inSyncMin
    ? `${left} would be left. Wait until another server has caught up`
    : undefined;
}

/**
 * The reason why no master would handle the node's loss, if so. Only a master can give slots to another owner, or take
 * a follower out of an in-sync set.
 */
function whyNoFailover(view: ClusterView, lost: NodeRef): string[] {
  if (!view.hasActiveMaster) return ["no active master answers, so the others would not go on without it"];
  const ownMaster = view.isMachines ? view.replyOf(lost)?.launch?.master : undefined;
  const hasOther = view.masters.some(({ address, reply }) => reply !== undefined && address !== ownMaster);
  return hasOther || view.startedAs === "lone" ? [] : ["no other machine is ready to run the failover"];
}

function whyVoteIsNeeded(view: ClusterView, lost: Address): string[] {
  for (const voters of voterLists(view.servers)) {
    if (!voters.includes(lost)) continue;
    const left = largestGroup(
      view,
      voters.filter((voter) => voter !== lost && isVoting(view.servers, voter)),
      "votes",
    );
    if (2 * left > voters.length) continue;
    return [`no majority would be left: only ${left} of the ${voters.length} voters would be connected`];
  }
  return [];
}
