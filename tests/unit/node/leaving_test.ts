/** Nodes that leave while clients read and write, on a simulated cluster. */

import { assert, assertEquals } from "@std/assert";
import { pathsBelow } from "../../../core/cluster/registry.ts";
import { DataNode } from "../../../core/node/data_node.ts";
import { defaultConfig } from "../../../core/platform/config.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { admin } from "../../../core/rpc/messages.ts";
import { drain } from "../../sim/drains.ts";
import type { Machine } from "../../sim/machine.ts";
import { differences } from "../../sim/run.ts";
import { Stage } from "../../sim/stories/stage.ts";
import { SimClock } from "../../sim/world/clock.ts";
import { SimCoordinator } from "../../sim/world/coordinator.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { SimEnsemble } from "../../sim/world/ensemble.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { SimProcess } from "../../sim/world/scheduler.ts";
import { World } from "../client/world.ts";

const KEY = "b";

Deno.test("leaving: a standby stays a replica until its replacement has caught up", async () => {
  const story = { name: "a standby leaves", about: "", masters: 1, script: () => Promise.resolve() };
  const stage = new Stage(story);
  const { network, rings } = stage.cluster;
  const copies = () => stage.inSync(stage.cluster.slotOf(KEY));
  for (const name of ["client1", "master1", "data1"]) {
    stage.start(name);
    await stage.until(`${name} runs`, () => stage.machine(name).ready);
  }
  await stage.put(KEY, "1");
  stage.start("standby1");
  await stage.until("standby1 is in sync", () => copies().includes("standby1"));
  network.cut("data1", "standby2");
  stage.start("standby2");
  await stage.until("standby2 is listed", () => rings.ring!.standbys.length === 2);

  const leaver = stage.machine("standby1");
  leaver.retired = true;
  drain(stage.cluster, (leaver.program as DataNode).self);
  await stage.until("it is marked", () => rings.ring!.standbys.some(({ leaving }) => leaving));
  await stage.pass(5000);
  const before = stage.cluster.scheduler.nowMs;
  assertEquals((await stage.get(KEY)).kind, "value");
  await stage.put(KEY, "2");
  assertEquals(stage.cluster.scheduler.nowMs - before < 300, true, "the slot is served all the time");
  assertEquals(copies(), ["data1", "standby1"]);

  network.healAll();
  await stage.until("standby1 has gone", () => !leaver.alive && rings.ring!.standbys.length === 1);
  assertEquals(copies(), ["data1", "standby2"]);
});

/** A cluster in which the drain of standby1 has begun. It cannot end until the network is healed. */
async function draining() {
  const stage = new Stage({ name: "a slow drain", about: "", masters: 1, script: () => Promise.resolve() });
  const { cluster } = stage;
  for (const name of ["client1", "master1", "data1"]) {
    stage.start(name);
    await stage.until(`${name} runs`, () => stage.machine(name).ready);
  }
  await stage.put(KEY, "1");
  stage.start("standby1");
  await stage.until("standby1 is in sync", () => stage.inSync(cluster.slotOf(KEY)).includes("standby1"));
  cluster.network.cut("data1", "standby2");
  stage.start("standby2");
  await stage.until("standby2 is listed", () => cluster.rings.ring!.standbys.length === 2);
  const leaver = stage.machine("standby1") as Machine<DataNode>;
  const { self } = leaver.program!;
  const listed = () => cluster.rings.ring!.standbys.find(({ ref }) => ref.id === self.id);
  drain(cluster, self);
  await stage.until("it is marked", () => listed()!.leaving);
  // The operator stops asking when the ring has the drain.
  await stage.pass(1000);
  const undo = async () => {
    let isUndone = false;
    void cluster.clients[0]!.program!.client.admin.undoDrain(self).then(() => isUndone = true);
    await stage.until("the drain is undone", () => isUndone);
  };
  return { stage, leaver, listed, undo };
}

Deno.test("leaving: a drain survives a restart of the node, and a long time without a master", async () => {
  const story = { name: "a restart", about: "", masters: 1, dataNodes: 2, script: () => Promise.resolve() };
  const stage = new Stage(story);
  // The node has the only replicas, and cannot hand them over yet.
  stage.cluster.network.cut("data1", "data2");
  for (const name of ["client1", "master1", "data1", "data2"]) {
    stage.start(name);
    await stage.until(`${name} runs`, () => stage.machine(name).ready);
  }
  await stage.put(KEY, "1");
  const leaver = stage.machine("data1") as Machine<DataNode>;
  const { self } = leaver.program!;
  const listed = () => stage.cluster.rings.ring!.nodes.find(({ ref }) => ref.id === self.id);
  drain(stage.cluster, self);
  await stage.pass(2000);
  leaver.kill("process");
  leaver.start();
  await stage.until("it is listed again", () => leaver.ready);
  assertEquals(listed()?.leaving, true);

  stage.machine("master1").kill("process");
  await stage.pass(15_000);
  stage.start("master1");
  await stage.pass(2000);
  assertEquals(listed()?.leaving, true);

  leaver.retired = true;
  stage.cluster.network.healAll();
  await stage.until("it has exited", () => !leaver.alive);
  assertEquals(listed(), undefined);
  assertEquals((await stage.get(KEY)).kind, "value");
  assertEquals(stage.cluster.violations, []);
});

Deno.test("leaving: a drain that is undone leaves the node in the cluster, with its replicas", async () => {
  const { stage, leaver, listed, undo } = await draining();
  await undo();
  stage.cluster.network.healAll();
  await stage.pass(5000);
  assertEquals(listed()?.leaving, false);
  assertEquals(leaver.starts, 1);
  assert(stage.inSync(stage.cluster.slotOf(KEY)).includes("standby1"));
});

for (const state of ["alive", "dead"]) {
  Deno.test(`leaving: a node that was drained ${state} stops at each start, until the drain is undone`, async () => {
    const { stage, leaver, listed, undo } = await draining();
    const said: string[] = [];
    stage.cluster.listeners.said = (name, _level, text) => void (name === leaver.name && said.push(text));
    if (state === "dead") leaver.kill("process");
    stage.cluster.network.healAll();
    await stage.until("it has left", () => listed() === undefined);
    leaver.start();
    // The machine restarts each process that exits, as a container's policy does.
    await stage.until("it has restarted twice", () => listed() !== undefined || leaver.starts > 3);
    assertEquals(listed(), undefined);
    assert(said.some((text) => /was drained.* kv admin drain \S+ --undo/.test(text)), said.join("\n"));

    await undo();
    await stage.until("it is in sync", () => stage.inSync(stage.cluster.slotOf(KEY)).includes("standby1"));
    assertEquals(stage.cluster.violations, []);
  });
}

Deno.test("leaving: one node leaves while two join; every key stays readable, and placement converges", async () => {
  const story = { name: "comings and goings", about: "", dataNodes: 4, script: () => Promise.resolve() };
  const stage = new Stage(story);
  const { cluster } = stage;
  const start = async (...names: string[]) => {
    stage.start(...names);
    await stage.until("they are ready", () => names.every((name) => stage.machine(name).ready));
  };
  stage.start("client1", "master1", "master2");
  await start("data1");
  await start("data2", "standby1", "standby2");
  const keys = Array.from({ length: 30 }, (_, i) => `key${i}`);
  for (const key of keys) await stage.put(key, key);
  await stage.until("all is in its place", () => differences(cluster).length === 0);

  const leaver = stage.machine("data1");
  leaver.retired = true;
  stage.start("data3", "data4");
  drain(stage.cluster, (leaver.program as DataNode).self);
  const labels = () => cluster.rings.ring!.nodes.map(({ ref }) => cluster.machineOf(ref.id)?.name);
  const untilMs = cluster.scheduler.nowMs + 60_000;
  while (leaver.alive || labels().length < 3) {
    assert(cluster.scheduler.nowMs < untilMs, "it has not left");
    for (const key of keys) assertEquals((await stage.get(key)).kind, "value", key);
    for (const key of keys.slice(0, 5)) assertEquals((await stage.put(key, "again")).kind, "written", key);
  }
  await stage.until("all is in its place", () => differences(cluster).length === 0);
  assertEquals(labels().toSorted(), ["data2", "data3", "data4"]);
  for (const key of keys) assertEquals((await stage.get(key)).kind, "value", key);
  assertEquals(cluster.violations, []);
});

/** A data node with a key, restarted while there was no master: the ring lists its previous incarnation. */
async function unlisted() {
  const stage = new Stage({ name: "not listed", about: "", masters: 1, script: () => Promise.resolve() });
  for (const name of ["client1", "master1", "data1"]) {
    stage.start(name);
    await stage.until(`${name} runs`, () => stage.machine(name).ready);
  }
  await stage.put(KEY, "1");
  const machine = stage.machine("data1") as Machine<DataNode>;
  for (const each of [stage.machine("master1"), machine]) each.kill("process");
  machine.start();
  const { truth } = stage.cluster.ensemble;
  await stage.until("it is registered", () => {
    if (machine.program!.replica(0) === undefined) return false;
    const { address, self: { incarnation } } = machine.program!;
    const registration = truth.read(`${pathsBelow("/kv").dataNodes}/${address}`);
    return registration?.data.includes(`"incarnation":${incarnation}`) ?? false;
  });
  return { stage, machine };
}

Deno.test("leaving: without a master a node begins no drain, and is listed once there is one", async () => {
  const { stage, machine } = await unlisted();
  const { self, address } = machine.program!;
  const { transport } = stage.cluster.clients[0]!.program!.world;
  let refusal: unknown;
  transport.call(address, admin.drain, { node: self }, 1000).catch((error) => refusal = error);
  await stage.until("it refuses", () => refusal !== undefined);
  assert(refusal instanceof KvError);
  assertEquals(refusal.code, "unavailable");

  stage.start("master1");
  await stage.until("it is listed", () => machine.ready);
  assertEquals((await stage.get(KEY)).kind, "value");
});

Deno.test("stopping: a node that is stopped while it starts unlocks its directory, and leaves neither session nor port", async () => {
  const world = new World();
  const process = new SimProcess(world.scheduler, "d1");
  const random = new SeededRandom("d1");
  const clock = new SimClock(process, random);
  const log = () => {};
  const ensemble = new SimEnsemble(world.scheduler, random);
  const options = {
    world: { clock, random, disk: new SimDisk(clock, random), transport: world.transport(process), log },
    coordinator: new SimCoordinator(ensemble, process, log),
    config: { ...defaultConfig(), msn: 13 },
    directory: "data",
    address: "d1:1",
    role: "data" as const,
  };
  for (const afterMs of [0, 0, 1, 2, 5, 20, 100, 500]) {
    const node = new DataNode(options);
    const started = node.start().then(() => "ready", ({ message }) => message);
    if (afterMs > 0) await world.runMs(afterMs);
    await world.run(node.stop());
    assertEquals(await started, "the node was stopped before it was ready");
    assertEquals(await node.stopped, undefined);
    await world.runMs(100);
    assertEquals([ensemble.sessions, world.network.servers.size], [[], 0], `after ${afterMs} ms`);
  }
});
