/** Tells a node of a new cluster whether writes can succeed yet, so that it does not report ready before. */

import type { PeerWatch } from "./peer_watch.ts";
import type { Ownership } from "../replication/ownership.ts";
import { stayingMembersOf } from "../ring/node_count.ts";
import { type NodeRef, type Ring, sameRef } from "../ring/ring.ts";

/** What a node that is listed in the ring knows of its cluster. */
interface Outlook {
  readonly self: NodeRef;
  readonly ownership: Pick<Ownership, "owners" | "minInSync">;
  readonly peers: Pick<PeerWatch, "isSilent">;
}

/**
 * Returns what the first writes of a new cluster wait for: `nodes` that have yet to join, or `replicas` of the nodes
 * that have. Returns undefined if they wait for neither.
 *
 * Only slots that still have their first owner count, and only while that answers. Any other slot lacks replicas because
 * of a failure, and a node that joins then must come up all the same.
 */
export function awaitedByFirstWrites(
  ring: Ring,
  { self, ownership: { owners, minInSync }, peers }: Outlook,
): "nodes" | "replicas" | undefined {
  // With fewer copies than a write needs, no wait would end.
  const needed = Math.min(minInSync, ring.copies);
  const isWaiting = ring.slots.some(({ owner, epoch, isr }, slot) => {
    if (owner === undefined || epoch > 1) return false;
    if (sameRef(owner, self)) return isr.length < needed || owners.get(slot)?.state === "starting";
    return isr.length < needed && !peers.isSilent(owner);
  });
  if (!isWaiting) return undefined;
  return stayingMembersOf(ring).length < needed ? "nodes" : "replicas";
}
