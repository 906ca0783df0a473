/** The nodes whose disks are full. */

import type { Finding } from "./finding.ts";
import type { ClusterView } from "./cluster_view.ts";
import { type NodeRef, sameRef, unfitnessOf } from "../ring/ring.ts";
import { troubleAt } from "./troubles.ts";
import type { StatusReply } from "../../proto/gen/kv/v1/kv.ts";

/** The slots whose writes a node refuses: its own, and those that cannot do without a follower whose disk is full. */
function slotsStoppedBy(view: ClusterView, node: NodeRef, reply: StatusReply): number[] {
  const owned = new Set(reply.slots.map(({ slot }) => slot));
  return [...view.ring.slots.keys()].filter((slot) => {
    if (owned.has(slot)) return true;
    const { isr } = view.ring.slots[slot]!;
    if (!isr.some((ref) => sameRef(ref, node))) return false;
    // Only a master can take the follower out of the in-sync set.
    if (reply.refusesRecords && !view.hasActiveMaster) return true;
    return isr.filter((ref) => !hasFullDisk(view, ref)).length < reply.minInSync;
  });
}

/** Whether the node refuses writes for lack of space. */
export function hasFullDisk(view: ClusterView, ref: NodeRef): boolean {
  const reply = view.replyOf(ref);
  return reply !== undefined && reply.refusesWrites !== "" && !reply.isOutOfMemory;
}

/** The nodes that refuse writes for lack of space or of their files, unless they have stepped aside. */
export function fullDisks(view: ClusterView): Finding[] {
  return view.servers.flatMap(({ reply }) => {
    if (reply?.node === undefined || !hasFullDisk(view, reply.node)) return [];
    const { node, refusesWrites } = reply;
    const stopped = slotsStoppedBy(view, node, reply);
    const lost = troubleAt(reply, "files-gone");
    if (lost !== undefined) {
      const what = `${view.nameOf(node)} refuses writes, because its files are gone`;
      return stopped.length === 0 ? [] : [{ state: "unavailable", what, todo: lost.todo, slots: stopped }];
    }
    // `asideFor` reports a node that has stepped aside for this reason.
    if (stopped.length === 0 && unfitnessOf(view.ring, node) === "full-disk") return [];
    return [{
      state: stopped.length > 0 ? "unavailable" : "degraded",
      what: `${view.nameOf(node)} refuses writes: ${refusesWrites}`,
      todo: "free space on that disk, or delete keys. Writes then resume",
      slots: stopped,
    }];
  });
}
