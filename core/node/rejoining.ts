/** Tells when a node that has started does its part again, so that the next one may be restarted. */

import type { PeerWatch } from "./peer_watch.ts";
import { slotsToCatchUp } from "../ring/placement.ts";
import type { NodeRef, Ring } from "../ring/ring.ts";

/** What a node that is listed in the ring knows of itself. */
export interface Standing {
  readonly self: NodeRef;
  readonly ring: Ring;
  readonly peers: Pick<PeerWatch, "links" | "isSilent">;
  /** Its own ZooKeeper serves, or it has none. */
  readonly canVote: boolean;
}

/**
 * Only the node's own replicas, links and vote count. If it waited for the whole cluster to be healthy, two machines that
 * restart while the third is dead would serve all keys, and yet get no client from a load balancer.
 */
export function hasRejoined({ self, ring, peers, canVote }: Standing): boolean {
  const hasSource = (slot: number) => ring.slots[slot]!.isr.some((ref) => !peers.isSilent(ref));
  return canVote && peers.links.broken.length === 0 && !slotsToCatchUp(ring, self).some(hasSource);
}
