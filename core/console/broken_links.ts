/** Describes the faults of the network between the nodes, as the nodes report them. */

import { type ClusterView, nameOf } from "./cluster_view.ts";
import { addressOf, membersOf } from "../ring/ring.ts";

/** The nodes that answer the status, but reach few of the others, although those answer too. */
export function cutOffNodes(view: ClusterView): string[] {
  const members = membersOf(view.ring);
  const answering = members.filter(({ ref }) => view.isAlive(ref));
  // Otherwise the others are down, which is a problem of its own.
  if (2 * (answering.length - 1) < members.length - 1) return [];
  return view.servers.flatMap(({ address, reply }) =>
    reply?.links?.isCutOff ? [`the node ${address} is cut off: it cannot reach most other nodes`] : []
  );
}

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
