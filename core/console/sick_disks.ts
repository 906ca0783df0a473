/** The problems of nodes that have stepped aside because of their disks. */

import { type ClusterView, nameOf } from "./cluster_view.ts";
import { OUT_OF_MEMORY } from "../platform/errors.ts";
import { duration } from "../platform/quantities.ts";
import { hasSickDisk, membersOf, type NodeRef, type RingMember, sameRef } from "../ring/ring.ts";
import type { StatusReply } from "../../proto/gen/kv/v1/kv.ts";

/** What is wrong with each such node that is alive, and the way out. */
export function sickDisks(view: ClusterView): { readonly what: string; readonly todo: string }[] {
  const sick = membersOf(view.ring).filter((member) => hasSickDisk(member) && view.isAlive(member.ref));
  return sick.map((member) => ({
    what: `${nameOf(view.ring, member.ref)} ${symptomOf(view, member)}. ${effectOf(view, member)}`,
    todo: `${REMEDIES[member.unfit === "full-disk" ? "full" : "slow"]}. The node returns by itself, ` +
      "10 to 80 s after its disk has recovered",
  }));
}

const REMEDIES = {
  full: "free space on that disk or enlarge it, to a quarter more than reserveBytes",
  slow: "find out what else uses that disk, or replace it",
};

function symptomOf(view: ClusterView, { ref, unfit }: RingMember): string {
  const { refusesWrites = "", syncMs = 0 } = view.replyOf(ref) ?? {};
  if (unfit === "slow-disk") {
    return `has stepped aside for a slow disk: an fsync now takes ${duration(syncMs)}`;
  }
  return `has stepped aside for a full disk${refusesWrites === "" ? "" : `: ${refusesWrites}`}`;
}

function effectOf({ ring }: ClusterView, { ref }: RingMember): string {
  const isNeeded = ring.slots.some(({ isr }) => isr.some((member) => sameRef(member, ref)));
  return isNeeded
    ? "Writes still wait for it where too few other replicas are in sync"
    : "Writes go on without it, with one replica fewer";
}

/** The slots whose writes a node refuses: its own, and those that cannot do without a follower whose disk is full. */
export function slotsStoppedBy(view: ClusterView, node: NodeRef, reply: StatusReply): number[] {
  const hasFullDisk = (ref: NodeRef) => {
    const why = view.replyOf(ref)?.refusesWrites ?? "";
    return why !== "" && !why.startsWith(OUT_OF_MEMORY);
  };
  const owned = new Set(reply.slots.map(({ slot }) => slot));
  return [...view.ring.slots.keys()].filter((slot) => {
    if (owned.has(slot)) return true;
    const { isr } = view.ring.slots[slot]!;
    if (!hasFullDisk(node) || !isr.some((ref) => sameRef(ref, node))) return false;
    return isr.filter((ref) => !hasFullDisk(ref)).length < reply.minInSync;
  });
}
