/** Tells when acknowledged writes rest on one disk, in a cluster that has had more. */

import { type ClusterView, slotsName } from "./cluster_view.ts";
import { countsNodes } from "../ring/features.ts";
import { replicaCountOf, REPLICAS_TO_SPARE_ONE } from "../ring/node_count.ts";
import { membersOf, sameRef } from "../ring/ring.ts";

/** Returns the notes on writes that rest on one disk, or that may come to. */
export function oneDiskNotes(view: ClusterView): string[] {
  return [...lastDisks(view), ...uncountedNodes(view)];
}

/** A note for each node that takes writes alone. The problems say how to get further replicas. */
function lastDisks(view: ClusterView): string[] {
  const { ring } = view;
  if (replicaCountOf(ring) < 2) return [];
  return membersOf(ring).filter(({ ref }) => view.replyOf(ref)?.minInSync === 1).flatMap(({ ref }) => {
    const slots = [...ring.slots.keys()].filter((slot) => {
      const { owner, isr } = ring.slots[slot]!;
      return sameRef(owner, ref) && isr.length === 1 && view.isServed(slot);
    });
    if (slots.length === 0) return [];
    return `Only one disk is left for ${slotsName(slots)}: ${view.nameOf(ref)} acknowledges writes alone, ` +
      "and they are lost if its disk is.";
  });
}

/** A warning while an unfinished upgrade keeps `minInSync: auto` at 1. */
function uncountedNodes({ ring, servers }: ClusterView): string[] {
  if (countsNodes(ring) || replicaCountOf(ring) < REPLICAS_TO_SPARE_ONE) return [];
  if (!servers.some(({ reply }) => reply?.isMinInSyncAuto)) return [];
  return [
    "Warning: until all servers run this version, a write is acknowledged on one disk if the other replicas fail. " +
    "Finish the upgrade.",
  ];
}
