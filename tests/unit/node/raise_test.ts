/** Versions are raised, as before a restore, while clients write to a simulated cluster. */

import { assert, assertEquals } from "@std/assert";
import { Cluster } from "../../sim/cluster.ts";
import { quietPlan } from "../../sim/plan.ts";
import { differences } from "../../sim/run.ts";
import { SeededRandom } from "../../sim/world/random.ts";

const KEYS = Array.from({ length: 40 }, (_, i) => `key${i}`);

/** By then the old copies of slots that have moved are deleted, or set aside. */
const LEFTOVERS_MS = 15_000;

Deno.test("raise: all copies are made anew, and none is set aside", async () => {
  const load = { keys: KEYS, operations: 5000, clientConcurrency: 4, thinkMs: 20 };
  const cluster = new Cluster(quietPlan({ dataNodes: 2, standbys: 2, ...load }), new SeededRandom(1));
  const { scheduler, rings } = cluster;
  const pass = (ms: number) => scheduler.runUntil(() => false, scheduler.nowMs + ms);
  for (const machine of cluster.machines) machine.start();
  await pass(LEFTOVERS_MS);
  void cluster.clients[0]!.program!.client.admin.raiseVersions(0, []);
  await pass(1000);
  assert(cluster.workload.left > 0, "the clients wrote all the time");
  cluster.workload.left = 0;
  await pass(LEFTOVERS_MS);
  assert(rings.ring!.slots.every(({ lineage }) => lineage !== undefined));
  assertEquals([...cluster.violations, ...differences(cluster)], []);
  assertEquals(cluster.nodes.flatMap(({ disk }) => disk!.aside()), []);
});
