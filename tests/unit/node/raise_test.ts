/** Versions are raised, as before a restore, while clients write to a simulated cluster. */

import { assert, assertEquals } from "@std/assert";
import { Cluster } from "../../sim/cluster.ts";
import { quietPlan } from "../../sim/plan.ts";
import { differences } from "../../sim/run.ts";
import { SeededRandom } from "../../sim/world/random.ts";

const KEYS = Array.from({ length: 40 }, (_, i) => `key${i}`);

const SETTLED_MS = 15_000;

Deno.test("raise: later writes get higher versions, and no slot changes its epoch or its replicas", async () => {
  const load = { keys: KEYS, operations: 5000, clientConcurrency: 4, thinkMs: 20 };
  const cluster = new Cluster(quietPlan({ dataNodes: 2, standbys: 2, ...load }), new SeededRandom(1));
  const { scheduler, rings } = cluster;
  const pass = (ms: number) => scheduler.runUntil(() => false, scheduler.nowMs + ms);
  for (const machine of cluster.machines) machine.start();
  await pass(SETTLED_MS);
  const before = rings.ring!.slots;
  const { client } = cluster.clients[0]!.program!;
  void client.admin.raiseVersions(5e9 + 7e6);
  await pass(1000);
  assert(cluster.workload.left > 0, "the clients wrote all the time");
  const puts = Promise.all(KEYS.map((key) => client.put(`other-${key}`, "new")));
  cluster.workload.left = 0;
  await pass(SETTLED_MS);
  assertEquals((await puts).filter(({ version }) => version <= 6e9 + 7e6 || version > 6e9 + 9e6), []);
  assertEquals(rings.ring!.slots, before);
  assertEquals([...cluster.violations, ...differences(cluster)], []);
});
