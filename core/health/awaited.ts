/** Why a slot waits for one of its in-sync replicas, although its owner runs. */

import { hasFullMemory } from "./memory.ts";
import type { Cause } from "./finding.ts";
import { whyNoMaster } from "./servers.ts";
import type { ClusterView } from "./cluster_view.ts";
import { type NodeRef, sameRef } from "../ring/ring.ts";

/** Explains why the slot waits for an in-sync replica. Returns undefined if it waits for none. */
export function whySlotWaits(view: ClusterView, slot: number): Cause | undefined {
  const { owner } = view.ring.slots[slot]!;
  const awaited = view.awaitedBy(slot);
  if (owner === undefined || awaited === undefined) return undefined;
  const isRead = view.isServed(slot);
  const symptom = symptomOf(view, owner, awaited, isRead);
  const what = `${isRead ? "no writes, only reads" : "no reads or writes"}: ${symptom.what}`;
  if (view.hasActiveMaster) {
    const master = `check that ${view.nameOf(owner)} reaches the active master, ${view.ring.writer}`;
    return { what, todo: `${symptom.todo ?? "start it again"}. Also ${master}` };
  }
  const noMaster = whyNoMaster(view);
  // A machine that returns brings a master and a vote with it.
  const futile = view.isMachines ? "" : ". Restarting the follower does not help until a master is active";
  const alternative = symptom.todo === undefined ? futile : `. Or else ${symptom.todo}`;
  return {
    what: `${what}. It takes a master to go on without it, but ${noMaster.what}`,
    todo: `${noMaster.todo}${alternative}`,
  };
}

/**
 * Describes why an in-sync replica keeps its slot's owner waiting. The result has no advice (`todo`) if the replica's
 * process has ended, since a new process cannot join without a master.
 */
function symptomOf(
  view: ClusterView,
  owner: NodeRef,
  awaited: NodeRef,
  isRead: boolean,
): Pick<Cause, "what"> & Partial<Cause> {
  const name = view.nameOf(awaited);
  if (sameRef(awaited, owner)) {
    return { what: `the disk of ${name} does not finish an fsync`, todo: "check that disk" };
  }
  if (!view.answers(awaited)) return { what: `${name}, an in-sync follower, does not answer` };
  if (!view.isAlive(awaited)) return { what: `${name}, an in-sync follower, has restarted` };
  const ownerName = view.nameOf(owner);
  if (isRead && hasFullMemory(view, awaited)) {
    return {
      what: `${name}, which ${ownerName} counts as in sync, is out of memory`,
      todo: "delete keys",
    };
  }
  if (isRead) {
    return {
      what: `${name}, an in-sync follower, does not acknowledge the writes of ${ownerName}`,
      todo: "check the disk of that follower, and the network between the two",
    };
  }
  return {
    what: `${name}, an in-sync follower, does not reply to ${ownerName} in time`,
    todo: "check the network between the two, and the load and the disk of that follower",
  };
}
