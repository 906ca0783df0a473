/** The links between two nodes that do not work, although both nodes are alive. */

import { type ClusterView, nameOf } from "./cluster_view.ts";
import { addressOf } from "../ring/ring.ts";

/** Describes each link once, whether one end reports it or both. */
export function brokenLinks({ ring, servers }: ClusterView): string[] {
  const links = new Map<string, string>();
  for (const { reply } of servers) {
    const from = reply?.node;
    for (const { to, reachedBy } of reply?.links?.broken ?? []) {
      if (from === undefined || to === undefined || reachedBy === undefined) continue;
      const ends = [addressOf(ring, from), addressOf(ring, to)];
      if (ends.includes(undefined)) continue;
      const link = ends.sort().join(" and ");
      const evidence = `${nameOf(ring, from)} cannot reach ${nameOf(ring, to)}, but ${
        nameOf(ring, reachedBy)
      } can`;
      links.set(link, `the link between ${link} is broken: ${evidence}`);
    }
  }
  return [...links.values()];
}
