/** What operators and applications do to a cluster: forced owners, restores and retry storms. */

import { type NodeRef, sameRef, type SlotEntry } from "../../../core/ring/ring.ts";
import type { Cluster } from "../cluster.ts";
import type { Fault } from "./fault.ts";
import type { SeededRandom } from "../world/random.ts";

const ASK_EVERY_MS = 700;
const ASKS_MAX = 12;

/**
 * Operators force an owner only when the cluster cannot recover by itself, and the owners that they declare dead
 * are down.
 */
export const PEOPLE_FAULTS: readonly Fault[] = [
  {
    name: "all copies in sync of a slot lost, and an owner forced on it",
    group: "operator",
    inject: (cluster, random) => {
      const slot = cluster.slotOf(random.pick(cluster.plan.keys));
      const entry = cluster.rings.ring?.slots[slot];
      if (entry?.owner === undefined || entry.isr.length === cluster.nodes.length) return undefined;
      for (const { id } of entry.isr) {
        const machine = cluster.machineOf(id);
        machine?.kill("power");
        machine?.startIn(random.between(9000, 15_000));
      }
      ask(
        cluster,
        random,
        (now) => areDead(cluster, now.isr) ? another(cluster, random, now) : undefined,
        slot,
      );
      return true;
    },
  },
  {
    name: "damaged copy without a better one salvaged",
    group: "operator",
    inject: (cluster, random) => {
      const slots = cluster.rings.ring?.slots ?? [];
      const slot = slots.findIndex(({ owner }, slot) =>
        owner !== undefined && cluster.invariants.isDamaged(slot, owner.id) &&
        !cluster.invariants.hasCopy(slot)
      );
      if (slot < 0) return undefined;
      ask(cluster, random, ({ owner }) => owner, slot);
      return true;
    },
  },
  {
    // Every request in flight loses its reply, so all clients retry at once, repeatedly.
    name: "retry storm",
    group: "network",
    lastsMs: 500,
    inject: (cluster, random) => {
      const { network, scheduler } = cluster;
      const clients = cluster.clients.filter(({ ready }) => ready);
      if (clients.length === 0) return undefined;
      const everyMs = random.pick([50, 200]);
      let over = false;
      const breakAll = () => {
        if (over) return;
        for (const { process } of clients) if (process !== undefined) network.reset(process);
        scheduler.after(everyMs * (0.5 + random.number()), breakAll);
      };
      scheduler.after(random.number(), breakAll);
      return () => over = true;
    },
  },
];

/** The first step of a restore, as for a backup taken at this moment. */
export const RESTORE: Fault = {
  name: "versions raised",
  group: "restore",
  inject: ({ clients, invariants, rings }) => {
    const admin = clients.find(({ alive }) => alive)?.program?.client.admin;
    if (admin === undefined || rings.ring === undefined) return undefined;
    const versions = rings.ring.slots.map((_, slot) => invariants.truth(slot).committed);
    admin.raiseVersions(Math.max(...versions)).catch(() => {});
    return true;
  },
};

/** Repeats the request to the master until the slot has a new owner or no longer needs one. */
function ask(
  cluster: Cluster,
  random: SeededRandom,
  chosen: (entry: SlotEntry) => NodeRef | undefined,
  slot: number,
  asks = 1,
): void {
  cluster.scheduler.after(ASK_EVERY_MS * (0.5 + random.number()), async () => {
    const entry = cluster.rings.ring!.slots[slot]!;
    const node = chosen(entry);
    const { admin } = cluster.clients.find(({ alive }) => alive)?.program?.client ?? {};
    if (node !== undefined && admin !== undefined) {
      const { epoch, isrSeq } = entry;
      const slots = [{ slot, epoch, isrSeq }];
      const said = { by: "an operator", ownerIsDead: true, acceptEmpty: random.chance(0.5) };
      try {
        await admin.forceOwner({ slots, node, ...said });
        return;
      } catch (error) {
        cluster.trace(`an owner is not forced on slot ${slot}: ${(error as Error).message}`);
      }
    }
    if (asks < ASKS_MAX) ask(cluster, random, chosen, slot, asks + 1);
  });
}

function areDead(cluster: Cluster, refs: readonly NodeRef[]): boolean {
  return refs.every(({ id }) => cluster.invariants.liveNode(id) === undefined);
}

/** Picks a live node that is not in sync. */
function another(cluster: Cluster, random: SeededRandom, { isr }: SlotEntry): NodeRef | undefined {
  const { nodes, standbys } = cluster.rings.ring!;
  const living = [...nodes, ...standbys].map(({ ref }) => ref).filter((ref) =>
    !isr.some(({ id }) => id === ref.id) &&
    sameRef(cluster.invariants.liveNode(ref.id)?.node.self, ref)
  );
  return living.length === 0 ? undefined : random.pick(living);
}
