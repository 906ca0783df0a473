/** The search indexes that nodes are building, or cannot keep. */

import { type ClusterView, slotsName } from "./cluster_view.ts";
import { degraded, type Finding } from "./finding.ts";
import { membersOf, type NodeRef, sameRef } from "../ring/ring.ts";

function titleOf(name: string): string {
  return name === "" ? "a search index" : `the search index ${name}`;
}

/** The indexes whose searches fail at some node, each once. */
export function failedIndexes(view: ClusterView): Finding[] {
  const failures = membersOf(view.ring).flatMap(({ ref }) =>
    (view.replyOf(ref)?.indexes?.unready ?? []).filter(({ problem }) => problem !== "").map((each) => ({
      ...each,
      ref,
    }))
  );
  return Array.from(Map.groupBy(failures, ({ name }) => name), ([name, all]) => {
    const nodes = [...new Set(all.map(({ ref }) => view.nameOf(ref)))].join(" and ");
    return degraded(
      `${titleOf(name)} cannot be searched at ${nodes}: ${all[0]!.problem}`,
      "remove the cause, or drop the index with FT.DROPINDEX, which keeps its documents",
    );
  });
}

/** A note with the progress of each node that builds indexes. */
export function buildNotes(view: ClusterView): string[] {
  return membersOf(view.ring).flatMap(({ ref }) => {
    const building = view.replyOf(ref)?.indexes?.unready.filter(({ problem }) => problem === "") ?? [];
    if (building.length === 0) return [];
    const what = building.length === 1 ? titleOf(building[0]!.name) : `${building.length} search indexes`;
    const share = building.reduce((sum, each) => sum + each.share, 0) / building.length;
    return `The build of ${what} at ${view.nameOf(ref)} is ${Math.floor(100 * share)} % done.`;
  });
}

/** The builds at other replicas of a node's slots, for which a planned stop of that node should wait. */
export function buildsAgainstStop(view: ClusterView, stopping: NodeRef): string[] {
  const isShared = (slot: number) => view.ring.slots[slot]!.isr.some((ref) => sameRef(ref, stopping));
  return membersOf(view.ring).flatMap(({ ref }) => {
    const slots = view.replyOf(ref)?.indexes?.awaitedSlots.filter(isShared) ?? [];
    if (slots.length === 0 || sameRef(ref, stopping)) return [];
    return `${slotsName(slots)}: ${
      view.nameOf(ref)
    } is building its search indexes. Wait until it has finished`;
  });
}
