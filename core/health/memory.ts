/** The nodes whose memory runs out, and data that have reached `maxmemory`. */

import { splitAddress } from "../platform/address.ts";
import { BUDGET_BYTES_MIN, DEFAULT_BUDGET_SHARE, JAVA_BYTES } from "../platform/memory/sizes.ts";
import { degraded, type Finding } from "./finding.ts";
import type { ClusterView } from "./cluster_view.ts";
import { OUT_OF_MEMORY } from "../platform/errors.ts";
import { MEMORY_SHARES } from "../platform/limits.ts";
import { size } from "../platform/quantities.ts";
import { membersOf, type NodeRef, type RingMember, sameRef } from "../ring/ring.ts";

const MORE_MEMORY = "restart it with more memory (--memory-bytes-max)";

/** The share of the node's memory budget that is in use; 0 if it has no budget, or does not answer. */
function shareOf(view: ClusterView, ref: NodeRef): number {
  const { memoryBytes = 0, memoryBytesMax = Infinity } = view.replyOf(ref) ?? {};
  return memoryBytes / memoryBytesMax;
}

/** Whether the keys fill the node's memory budget. */
export function hasFullMemory(view: ClusterView, ref: NodeRef): boolean {
  return shareOf(view, ref) >= MEMORY_SHARES.full;
}

/** The nodes whose memory is full, and that are in sync. Each makes its slots refuse new keys, even as a follower. */
export function fullMemory(view: ClusterView): Finding[] {
  const full = membersOf(view.ring).filter(({ ref }) => hasFullMemory(view, ref));
  return full.flatMap(({ ref }) => {
    const slots = inSyncSlotsOf(view, ref);
    if (slots.length === 0) return [];
    return [{
      state: "unavailable",
      what: `${view.nameOf(ref)} refuses writes: ${OUT_OF_MEMORY}: ${usageOf(view, ref)}`,
      todo: `${MORE_MEMORY}, or delete keys. Writes then resume`,
      slots,
    }];
  });
}

/** The nodes that have used most of their memory budget or all of it, without stopping any write. */
export function lowMemory(view: ClusterView): Finding[] {
  return membersOf(view.ring).flatMap((member) => {
    const { ref, unfit } = member;
    const stopsWrites = hasFullMemory(view, ref) && inSyncSlotsOf(view, ref).length > 0;
    if (stopsWrites || !view.isAlive(ref)) return [];
    if (unfit === "full-memory") return steppedAside(view, member);
    const share = shareOf(view, ref);
    if (share < MEMORY_SHARES.low) return [];
    const what = `${view.nameOf(ref)} has used ${Math.floor(100 * share)} % of its memory budget`;
    const warning = share < MEMORY_SHARES.full ? ", before it refuses writes" : "";
    return degraded(what, `${MORE_MEMORY}, or delete keys${warning}`);
  });
}

function steppedAside(view: ClusterView, { ref }: RingMember): Finding {
  const isAwaited = view.ring.slots.some((_, slot) => sameRef(view.awaitedBy(slot), ref));
  const effect = isAwaited || inSyncSlotsOf(view, ref).length > 0
    ? ""
    : ". Writes go on without it, with one replica fewer";
  return degraded(
    `${view.nameOf(ref)} has stepped aside because it ran ${OUT_OF_MEMORY}: ${usageOf(view, ref)}${effect}`,
    `${MORE_MEMORY}, or delete keys. The node returns by itself, 10 to 80 s after it uses less than ` +
      `${100 * MEMORY_SHARES.low} % of its budget`,
  );
}

/**
 * A note for each host whose servers may together take more memory than it has. That is no problem yet: each budget is
 * only a limit.
 */
export function overbookedHosts(view: ClusterView): string[] {
  const byHost = Map.groupBy(membersOf(view.ring), ({ address }) => splitAddress(address).host);
  return [...byHost].flatMap(([host, members]) => {
    const replies = members.flatMap(({ ref }) => view.replyOf(ref) ?? []);
    const hostBytes = Math.min(...replies.map(({ launch }) => launch?.hostMemoryBytes ?? Infinity));
    const javaBytes = replies.some(({ machine }) => machine !== undefined) ? JAVA_BYTES : 0;
    const bytes = replies.reduce((sum, { memoryBytesMax = 0 }) => sum + memoryBytesMax + javaBytes, 0);
    if (replies.length < 2 || bytes <= hostBytes) return [];
    const fairBytes = Math.floor(DEFAULT_BUDGET_SHARE * hostBytes / members.length) - javaBytes;
    const way = fairBytes < BUDGET_BYTES_MIN
      ? "Run fewer servers there"
      : `Give each a --memory-bytes-max of about ${size(fairBytes)}`;
    return `By their memory budgets, the ${replies.length} servers on host ${host} may take ${
      size(bytes)
    }, ` +
      `but it has only ${size(hostBytes)}, so the kernel may kill them. ${way}.`;
  });
}

/** The slots whose owners refuse new keys because of `maxmemory`. */
export function reachedMaxmemory({ ring, servers }: ClusterView): Finding[] {
  const refusing = servers.filter(({ reply }) => reply?.isAtMaxmemory && reply.slots.length > 0);
  if (refusing.length === 0 || ring.maxmemory === undefined) return [];
  const { bytes, policy } = ring.maxmemory;
  const slots = refusing.flatMap(({ reply }) => reply?.slots ?? []).map(({ slot }) => slot);
  const addresses = refusing.map(({ address }) => address).join(", ");
  return [{
    state: "unavailable",
    what:
      `writes that add data are refused at ${addresses}: the data have reached maxmemory (${size(bytes)}), ` +
      `and the policy ${policy} finds no key to evict`,
    todo: "delete keys, or use CONFIG SET to raise maxmemory or to choose another maxmemory-policy",
    slots: [...new Set(slots)].sort((a, b) => a - b),
  }];
}

function inSyncSlotsOf({ ring: { slots } }: ClusterView, node: NodeRef): number[] {
  return [...slots.keys()].filter((slot) => slots[slot]!.isr.some((ref) => sameRef(ref, node)));
}

function usageOf(view: ClusterView, ref: NodeRef): string {
  const { memoryBytes = 0, memoryBytesMax } = view.replyOf(ref) ?? {};
  if (memoryBytesMax === undefined) return "it has no budget now";
  return `${size(memoryBytes)} of ${size(memoryBytesMax)} are in use`;
}

/** A note on a ring in which an interrupted import or restore of 0.9 has left `maxmemory` lifted. */
export function liftedMaxmemory({ ring: { maxmemory } }: ClusterView): string[] {
  if (maxmemory?.bytes !== 0 || maxmemory.raisedFrom === undefined) return [];
  return [
    `An import or a restore has lifted the maxmemory of ${
      size(maxmemory.raisedFrom)
    }, so nothing is evicted. ` +
    "If it no longer runs, repeat it, or set the limit with CONFIG SET maxmemory.",
  ];
}
