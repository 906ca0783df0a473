/** The verdict of `kv status` on a simulated cluster, beside what a client can do while a fault lasts. */

import { assert, assertEquals, assertMatch, assertRejects, assertStringIncludes } from "@std/assert";
import { serverTable } from "../../../commands/status/table.ts";
import type { Config } from "../../../core/platform/config.ts";
import { runVerdictSeed } from "../../sim/verdict/run.ts";
import { addressOf, type Node, Scene, setMemoryShare } from "../../sim/verdict/scene.ts";
import { SeededRandom } from "../../sim/world/random.ts";

async function start(dataNodes: number, config: Partial<Config> = {}) {
  const scene = await Scene.start({ masters: 2, dataNodes, standbys: 1, config }, new SeededRandom(1));
  const { cluster, prober } = scene;
  const { client } = cluster.clients[0]!.program!;
  return {
    scene,
    cluster,
    client,
    standby: cluster.standbys[0]!,
    /** Lets the faults settle, and asserts that the verdict agrees with a probe of every slot. */
    async judged() {
      await scene.pass(5000);
      const { failed, health, disagreement } = await scene.run(prober.compare());
      assertEquals(disagreement, undefined);
      assertEquals(cluster.violations, []);
      return { failed, ...health };
    },
    table: async () => serverTable(await scene.run(client.status()), 200),
    isInSync: ({ program }: Node) =>
      scene.ring.slots.some(({ isr }) => isr.some(({ id }) => id === program!.self.id)),
  };
}

Deno.test("verdict: without ZooKeeper the cluster is degraded, for that reason alone", async () => {
  const { cluster, judged } = await start(2);
  cluster.ensemble.outage(true);
  const { state, problems } = await judged();
  assertEquals(state, "degraded");
  assertEquals(problems.length, 1);
  assertMatch(problems[0]!.what, /^ZooKeeper does not answer/);
});

Deno.test("verdict: a standby that stops during an outage of ZooKeeper makes all slots unavailable", async () => {
  const { scene, cluster, client, standby, judged, table } = await start(2);
  const address = addressOf(standby);
  cluster.ensemble.outage(true);
  await scene.pass(5000);
  standby.kill("process");
  const { failed, problems } = await judged();
  assertEquals(failed, cluster.slots);
  assertStringIncludes(problems[0]!.what, `slots 0..12: no reads or writes: standby ${address}`);
  assertStringIncludes(problems[0]!.what, "ZooKeeper does not answer");
  assertMatch(problems[0]!.todo, /^check that a majority of ZooKeeper's servers run/);
  assertMatch(await table(), /^data +\S+ +waiting +0\/\d/m);
  await assertRejects(() => scene.run(client.get("a")), Error, `a lease from its follower ${address}`);
  assert(cluster.dataNodes.every(({ program }) => !program!.isReady));

  standby.start();
  const restarted = await judged();
  assertEquals(restarted.state, "unavailable");
  for (const { todo } of restarted.problems) assert(!todo.includes("wait a few seconds"), todo);

  cluster.ensemble.outage(false);
  await scene.pass(15_000);
  assertEquals((await judged()).state, "healthy");
  assert(cluster.dataNodes.every(({ program }) => program!.isReady));
});

Deno.test("verdict: without a master, a follower that answers only the status stops its slots", async () => {
  const { cluster, standby, judged } = await start(2);
  for (const master of cluster.masters) master.kill("process");
  cluster.network.cut(standby.name, cluster.dataNodes[0]!.name);
  const { state, problems } = await judged();
  assertEquals(state, "unavailable");
  assertStringIncludes(problems[0]!.what, `${addressOf(standby)}, an in-sync follower, does not reply`);
  assertMatch(problems[0]!.todo, /^start one with kv master/);
});

Deno.test("verdict: without a master, a follower whose disk hangs stops the writes", async () => {
  const { cluster, standby, judged } = await start(2);
  for (const master of cluster.masters) master.kill("process");
  standby.disk!.delaySyncs(3_600_000);
  const { failed, problems } = await judged();
  assertEquals(failed, cluster.slots);
  assertStringIncludes(problems[0]!.what, `no writes, only reads: standby ${addressOf(standby)}`);
});

Deno.test("verdict: an owner's hanging fsync stops all its slots, also those with later writes", async () => {
  const { scene, cluster, client, judged } = await start(1);
  for (const master of cluster.masters) master.kill("process");
  const owner = cluster.dataNodes[0]!;
  // A slow disk is fsynced in a thread, so the node goes on answering.
  owner.disk!.delaySyncs(100);
  for (let i = 0; i < 10; i++) await scene.run(client.put("a", "0"));
  owner.disk!.delaySyncs(3_600_000);
  await assertRejects(() => scene.run(client.put("a", "1")));
  const { failed, problems } = await judged();
  assertEquals(failed, cluster.slots);
  assertEquals(problems[0]!.slots, cluster.slots);
  assertStringIncludes(
    problems[0]!.what,
    `the disk of data node ${addressOf(owner)} does not finish an fsync`,
  );
});

Deno.test("verdict: without a master, a follower's full disk is an outage before any client has written", async () => {
  const { scene, cluster, standby, judged } = await start(2);
  for (const master of cluster.masters) master.kill("process");
  standby.disk!.full(1 << 20);
  assertEquals((await scene.run(scene.prober.health())).state, "unavailable");
  assertEquals((await judged()).failed, cluster.slots);
});

Deno.test("verdict: data that have reached maxmemory make the slots unavailable", async () => {
  const { scene, client, judged } = await start(2);
  await scene.run(client.put("a", "v".repeat(5000)));
  await scene.run(client.admin.setMaxmemory({ bytes: 1000 }));
  const { state, problems } = await judged();
  assertEquals(state, "unavailable");
  assertMatch(problems[0]!.what, /reached maxmemory/);
  await scene.run(client.delete("a"));
  await scene.run(client.admin.setMaxmemory({ bytes: 1 << 20 }));
  assertEquals((await judged()).state, "healthy");
});

Deno.test("verdict: the status and the master's log say which standby stands in for which node", async () => {
  const { cluster, standby, judged, table } = await start(2);
  const lines: string[] = [];
  cluster.listeners.said = (_, __, text) => lines.push(text);
  const dead = addressOf(cluster.dataNodes[0]!);
  const standIn = addressOf(standby);
  cluster.dataNodes[0]!.kill("process");
  const { problems } = await judged();
  assertEquals(problems[0]!.what, `data node ${dead} does not answer; standby ${standIn} stands in for it`);
  const text = await table();
  assertMatch(text, new RegExp(`^standby +${standIn} +serving +${dead} `, "m"));
  assertMatch(text, new RegExp(`^data +${dead} +no answer`, "m"));
  assertStringIncludes(lines.join("\n"), `standby ${standIn} stands in for data node ${dead}, with label`);
  cluster.masters[1]!.kill("process");
  assertMatch(await table(), /^master +10\.0\.1\.2:9666 +no answer/m);
});

for (const [dataNodes, config] of [[3, { minInSync: 2 }], [1, { msn: 1, minInSync: 1 }]] as const) {
  Deno.test(`full memory: a follower of ${dataNodes} data nodes steps aside, and returns with room`, async () => {
    const { scene, standby, judged, isInSync } = await start(dataNodes, config);
    setMemoryShare(standby, 1.05);
    const { failed, state, problems } = await judged();
    assertEquals(failed, []);
    assertEquals(state, "degraded");
    assertStringIncludes(
      problems[0]!.what,
      `${addressOf(standby)} has stepped aside because it ran out of memory`,
    );
    assert(!isInSync(standby));
    setMemoryShare(standby, 0.5);
    await scene.pass(15_000);
    assert(isInSync(standby));
  });
}

Deno.test("full memory: an owner steps aside", async () => {
  const { cluster, judged, isInSync } = await start(2, { minInSync: 2 });
  setMemoryShare(cluster.dataNodes[0]!, 1.05);
  assertEquals((await judged()).failed, []);
  assert(!isInSync(cluster.dataNodes[0]!));
});

Deno.test("full memory: a follower that minInSync needs stays, and deletes go on", async () => {
  const { scene, cluster, client, standby, judged, table } = await start(2, { minInSync: 3 });
  await scene.run(client.put("a", "1"));
  setMemoryShare(standby, 1.05);
  const { failed, problems } = await judged();
  assertEquals(failed, cluster.slots);
  assertStringIncludes(problems[0]!.what, `${addressOf(standby)} refuses writes: out of memory`);
  assertMatch(await table(), /^data +\S+ +read-only/m);
  await scene.run(client.delete("a"));
});

Deno.test("full memory: nothing moves while the other replicas are nearly full too", async () => {
  const { scene, cluster, standby, judged } = await start(2);
  const { version } = scene.ring;
  for (const node of cluster.dataNodes) setMemoryShare(node, 0.97);
  setMemoryShare(standby, 1.01);
  assertEquals((await judged()).state, "unavailable");
  assertEquals(scene.ring.version, version);
});

Deno.test("full memory: a node that has stepped aside stops growing", async () => {
  const { scene, client, standby, judged } = await start(2, { msn: 13 });
  setMemoryShare(standby, 1.05);
  await judged();
  setMemoryShare(standby, 1.21);
  const { memory } = standby.program!.storage;
  const { usedBytes } = memory;
  for (let i = 0; i < 20; i++) await scene.run(client.put(`${i}`.padEnd(1000, "k"), "1"));
  await scene.pass(60_000);
  assert(memory.usedBytes <= usedBytes, `${memory.usedBytes} bytes are used, after ${usedBytes}`);
  setMemoryShare(standby, 0.5);
  await scene.pass(90_000);
  assertEquals((await judged()).state, "healthy");
});

Deno.test("verdict: it agrees with a probe of every slot under drawn faults", async () => {
  for (let seed = 1; seed <= 3; seed++) assertEquals((await runVerdictSeed(seed)).violation, undefined);
});

Deno.test("verdict: a proposed follower without memory stops writes while no master is active", async () => {
  assertEquals((await runVerdictSeed(1737873297)).violation, undefined);
});
