/** The placement of replicas where each host runs several nodes. */

import { assert, assertEquals } from "@std/assert";
import { type KeyLayout, layoutOfShards } from "../../../core/platform/limits.ts";
import { placementOf, rebalanced } from "../../../core/ring/placement.ts";
import { createRing, type Ring } from "../../../core/ring/ring.ts";
import { SeededRandom } from "../../sim/world/random.ts";

/** A rebalanced ring whose nodes have random labels. A node's ID is its address. */
function ringOf(layout: KeyLayout, hosts: number, perHost: number, seed: number): Ring {
  const nodes = new SeededRandom(seed).sample(hosts * perHost, layout.msn).map((label, i) => {
    const address = `host${i % hosts}:${i}`;
    return { ref: { id: address, incarnation: 1 }, address, label, leaving: false };
  });
  const empty = createRing({ ...layout, levels: 2 }, "cluster", "writer", "nonce");
  return rebalanced({ ...empty, nodes: nodes.sort((a, b) => a.label - b.label) }, false) as Ring;
}

function replicasOf(ring: Ring): string[][] {
  const { wanted, copies } = placementOf(ring);
  return copies.map((refs, slot) => [wanted[slot]!.ref, ...refs].map(({ id }) => id));
}

const hostOf = (address: string) => address.split(":")[0]!;

/** The most by which the numbers of replicas differ between two nodes of one host. */
function widestGap(ring: Ring): number {
  const stored = replicasOf(ring).flat();
  const hosts = Map.groupBy(ring.nodes, ({ address }) => hostOf(address));
  return Math.max(
    ...hosts.values().map((nodes) => {
      const loads = nodes.map(({ address }) => stored.filter((id) => id === address).length);
      return Math.max(...loads) - Math.min(...loads);
    }),
  );
}

Deno.test("zones: the nodes of a host store equally much, in any order of labels", () => {
  const shapes: [KeyLayout, hosts: number, perHost: number][] = [
    [layoutOfShards(6), 3, 2],
    [layoutOfShards(24), 3, 8],
    [layoutOfShards(64), 5, 3],
    [layoutOfShards(12), 2, 3],
    [{ msn: 137, hash: "fnv1a32" }, 3, 4],
  ];
  for (const [layout, hosts, perHost] of shapes) {
    for (let seed = 0; seed < 20; seed++) {
      const ring = ringOf(layout, hosts, perHost, seed);
      assert(widestGap(ring) <= 1, `${layout.msn} slots, seed ${seed}`);
      for (const replicas of replicasOf(ring)) {
        assertEquals(new Set(replicas).size, 3);
        assertEquals(new Set(replicas.map(hostOf)).size, Math.min(3, hosts));
      }
    }
  }
});
