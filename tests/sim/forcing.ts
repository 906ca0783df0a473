/** An operator who forces owners on the slots of the simulated cluster, where `kv status` would ask for that. */

import type { NodeRef } from "../../core/ring/ring.ts";
import type { Cluster } from "./cluster.ts";

const LOOK_EVERY_MS = 10_000;

/** Asks once. The request may be refused or lost. */
export function forceOwner(cluster: Cluster, slot: number, node: NodeRef, ownerIsDead = false): void {
  const { epoch, isrSeq } = cluster.rings.ring!.slots[slot]!;
  const request = {
    slots: [{ slot, epoch, isrSeq }],
    node,
    by: "an operator",
    ownerIsDead,
    acceptEmpty: false,
  };
  cluster.clients[0]!.program?.client.admin.forceOwner(request).catch(() => {});
}

/**
 * From now on ends the waits of restarted owners for a majority, if an in-sync replica was on a disk that is lost. Any
 * other wait must end by itself.
 */
export function keepEndingHopelessWaits(cluster: Cluster): void {
  const { nodes, invariants, rings, scheduler } = cluster;
  scheduler.after(LOOK_EVERY_MS, () => {
    for (const { program } of nodes.filter(({ ready }) => ready)) {
      for (const { slot, election: { lacksMajority } } of program!.ownership.owners.values()) {
        const hasLostMember = rings.ring!.slots[slot]!.isr.some(({ id }) =>
          invariants.liveNode(id) === undefined
        );
        if (lacksMajority && hasLostMember) forceOwner(cluster, slot, program!.self);
      }
    }
    keepEndingHopelessWaits(cluster);
  });
}
