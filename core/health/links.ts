/** The faults of the network between the nodes, as the nodes report them. */

import { degraded, type Finding } from "./finding.ts";
import type { ClusterView } from "./cluster_view.ts";
import type { Address } from "../platform/ports.ts";
import { duration } from "../platform/quantities.ts";
import { addressOf, membersOf } from "../ring/ring.ts";
import type { StatusReply } from "../../proto/gen/kv/v1/kv.ts";

/** The length of a stall after which a process may seem cut off or slow to reach, although the network works. */
const OVERLOAD_PAUSE_MS = 1000;

/** The advice for a node whose own stalls may explain what looks like a fault of the network; undefined for any other. */
export function overloadAdvice({ longestPauseMs = 0 }: Partial<StatusReply>): string | undefined {
  if (longestPauseMs < OVERLOAD_PAUSE_MS) return undefined;
  const stall = duration(longestPauseMs);
  return `check its CPU and memory, since it has stalled for ${stall}, and then its network`;
}

/** The nodes that answer the status, but reach few of the others, although those answer too. */
export function cutOffNodes(view: ClusterView): Finding[] {
  const members = membersOf(view.ring);
  const answering = members.filter(({ ref }) => view.isAlive(ref));
  // If most other nodes are down, that is the problem, and not the network.
  if (2 * (answering.length - 1) < members.length - 1) return [];
  const noun = view.isMachines ? "machine" : "node";
  return view.servers.flatMap(({ address, reply }) => {
    // A former member takes its former peers for silent.
    if (!reply?.links?.isCutOff || !members.some(({ ref }) => ref.id === reply.node?.id)) return [];
    const todo = overloadAdvice(reply) ?? "repair the network or the firewall of that machine";
    return degraded(`the ${noun} ${address} is cut off: it cannot reach most other ${noun}s`, todo);
  });
}

/**
 * Reports the links between nodes that are broken or lose large packets. Each appears once, whether one end reports it
 * or both.
 */
export function brokenLinks(view: ClusterView): Finding[] {
  const { ring, servers } = view;
  const links = new Map<string, string>();
  const narrow = narrowEnds(view);
  for (const { reply } of servers) {
    const from = reply?.node;
    for (const { to, reachedBy } of reply?.links?.broken ?? []) {
      if (from === undefined || to === undefined || reachedBy === undefined) continue;
      const ends = [addressOf(ring, from), addressOf(ring, to)];
      if (ends.includes(undefined)) continue;
      const link = ends.sort().join(" and ");
      if (narrow.includes(link)) continue;
      const evidence = `${view.nameOf(from)} cannot reach ${view.nameOf(to)}, but ${
        view.nameOf(reachedBy)
      } can`;
      links.set(link, `the link between ${link} is broken: ${evidence}`);
    }
  }
  const todo =
    "repair the network or the firewall between these two. Until then other nodes serve their slots";
  return [...narrow.map(narrowLink), ...links.values().map((what) => degraded(what, todo))];
}

/**
 * Returns "A and B" for each pair of node addresses between which large packets are lost. Links to dead nodes are left
 * out, since the reports on them are never withdrawn.
 */
function narrowEnds(view: ClusterView): string[] {
  const { ring, servers } = view;
  const pairs = servers.flatMap(({ reply }) =>
    (reply?.links?.narrow ?? [])
      .filter((to) => view.isAlive(to))
      .map((to) => [reply?.node && addressOf(ring, reply.node), addressOf(ring, to)])
  );
  return [
    ...new Set(pairs.filter((ends) => !ends.includes(undefined)).map((ends) => ends.sort().join(" and "))),
  ];
}

function narrowLink(ends: string): Finding {
  return degraded(
    `the link between ${ends} loses large packets, although small ones get through`,
    "give both machines an MTU that the network between them carries, and let ICMP through its firewalls",
  );
}

/**
 * The largest number of these nodes that one of them reaches, itself included. The others need not reach each other,
 * since they talk only to an owner or a ZooKeeper leader.
 */
export function largestGroup(
  view: ClusterView,
  nodes: readonly Address[],
  purpose: "data" | "votes",
): number {
  const misses = (from: Address, to: Address) => {
    const { links, machine } = view.replyAt(from) ?? {};
    if (purpose === "votes" && machine?.blockedVoters.includes(to)) return true;
    return links?.isCutOff || links?.broken.some((link) => link.to && addressOf(view.ring, link.to) === to);
  };
  const areLinked = (a: Address, b: Address) => a === b || (!misses(a, b) && !misses(b, a));
  return Math.max(0, ...nodes.map((hub) => nodes.filter((node) => areLinked(hub, node)).length));
}
