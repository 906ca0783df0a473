/** An operator who forces owners on the slots of the simulated cluster, where `kv status` would ask for that. */

import { messageOf } from "../../core/platform/errors.ts";
import { replicaCountOf } from "../../core/ring/node_count.ts";
import { membersOf, type NodeRef } from "../../core/ring/ring.ts";
import type { Cluster } from "./cluster.ts";

const LOOK_EVERY_MS = 10_000;

/**
 * Asks once. The request may be refused or lost.
 *
 * @param options with `mayBeEmpty`, the operator asks again with `acceptEmpty` if the refusal advises that
 */
export function forceOwner(
  cluster: Cluster,
  slot: number,
  node: NodeRef,
  { ownerIsDead = false, mayBeEmpty = false } = {},
): void {
  const { epoch, isrSeq } = cluster.rings.ring!.slots[slot]!;
  const request = { slots: [{ slot, epoch, isrSeq }], node, by: "an operator", ownerIsDead };
  const ask = async (acceptEmpty: boolean) => {
    await cluster.clients[0]!.program?.client.admin.forceOwner({ ...request, acceptEmpty });
  };
  ask(false)
    .catch((error) => mayBeEmpty && messageOf(error).includes("--accept-empty") ? ask(true) : undefined)
    .catch(() => {});
}

/**
 * From now on ends the waits of restarted owners for a majority, if an in-sync replica was on a disk that is lost, or if
 * a disk is lost and a full set of followers has answered. Any other wait must end by itself.
 */
export function keepEndingHopelessWaits(cluster: Cluster): void {
  const { nodes, invariants, rings, scheduler } = cluster;
  scheduler.after(LOOK_EVERY_MS, () => {
    for (const { program } of nodes.filter(({ ready }) => ready)) {
      for (const { slot, inSync, election: { lacksMajority } } of program!.ownership.owners.values()) {
        if (!lacksMajority) continue;
        const ring = rings.ring!;
        const isLost = ({ id }: { readonly id: string }) => invariants.liveNode(id) === undefined;
        const hasLostNode = [...membersOf(ring).map(({ ref }) => ref), ...ring.departed ?? []].some(isLost);
        const answered = inSync.followers.filter(({ hasReported }) => hasReported).length;
        const isHopeless = ring.slots[slot]!.isr.some(isLost) ||
          (hasLostNode && 1 + answered >= replicaCountOf(ring));
        // The slot may never have been written, and then no replica has any data.
        if (isHopeless) forceOwner(cluster, slot, program!.self, { mayBeEmpty: true });
      }
    }
    keepEndingHopelessWaits(cluster);
  });
}
