/** A final export that has stopped the cluster's writes, and has not finished. */

import type { ClusterView } from "./cluster_view.ts";
import type { Finding } from "./finding.ts";

export function unfinishedMove({ ring: { finalExport } }: ClusterView): Finding[] {
  if (finalExport?.isUnfinished !== true) return [];
  const refused = finalExport.seal === undefined ? "blocking pops" : "writes";
  return [{
    state: "unavailable",
    what:
      `The cluster is sealed for a move to ${finalExport.target} that has not finished, and refuses ${refused}.`,
    todo: "If the export no longer runs, keep the clients on this cluster, and run kv admin unseal.",
    slots: [],
  }];
}
