/** The search indexes that nodes are building or cannot keep, and the documents that these leave out. */

import { type ClusterView, slotsName } from "./cluster_view.ts";
import { degraded, type Finding } from "./finding.ts";
import { countOf } from "../platform/quantities.ts";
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

/** A note for each index that leaves out documents. That is no problem of the cluster, but of what was written to it. */
export function leftOutNotes(view: ClusterView): string[] {
  const all = membersOf(view.ring).flatMap(({ ref }) => view.replyOf(ref)?.indexes?.leftOut ?? []);
  return Array.from(Map.groupBy(all, ({ name }) => name), ([name, parts]) => {
    const documents = countOf(parts.reduce((sum, part) => sum + part.documents, 0), "document");
    const what = `Searches miss ${documents} that ${titleOf(name)} leaves out.`;
    if (name === "") return `${what} An admin can see why.`;
    return `${what} ${parts[0]!.cause}. FT.INFO names the last key that has failed.`;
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
