/** Tells when a node that has started does its part again, so that the next one may be restarted. */

import type { PeerWatch } from "./peer_watch.ts";
import type { BuildWatch } from "./search/build_watch.ts";
import { slotsToCatchUp } from "../ring/placement.ts";
import type { NodeRef, Ring } from "../ring/ring.ts";

/** What a node that is listed in the ring knows of itself. */
export interface Standing {
  readonly self: NodeRef;
  readonly ring: Ring;
  readonly peers: Pick<PeerWatch, "links" | "isSilent">;
  readonly builds: Pick<BuildWatch, "lagsBehindOwners">;
  /** Whether the machine's own ZooKeeper serves. It is also true if the machine has none. */
  readonly canVote: boolean;
}

/**
 * Whether a started node does its part again, going only by its own replicas, indexes, links and vote. If it waited
 * for the whole cluster to be healthy, two machines that restart while the third is dead would serve all keys, and yet get no
 * client from a load balancer.
 */
export function hasRejoined({ self, ring, peers, builds, canVote }: Standing): boolean {
  if (builds.lagsBehindOwners) return false;
  const hasSource = (slot: number) => ring.slots[slot]!.isr.some((ref) => !peers.isSilent(ref));
  return canVote && peers.links.broken.length === 0 && !slotsToCatchUp(ring, self).some(hasSource);
}
