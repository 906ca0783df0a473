/** Automatic re-replication, on a simulated cluster. */

import { assert, assertEquals } from "@std/assert";
import type { Config } from "../../../core/platform/config.ts";
import { differences } from "../../sim/run.ts";
import { Stage } from "../../sim/stories/stage.ts";

const KEYS = Array.from({ length: 30 }, (_, i) => `key${i}`);

/** A quiescent cluster in which each key has its own name as value. */
async function standing(dataNodes: number, standbys: number, config: Partial<Config> = {}): Promise<Stage> {
  const script = () => Promise.resolve();
  const stage = new Stage({ name: "deaths", about: "", masters: 1, dataNodes, standbys, script, config });
  stage.start("client1", "master1");
  for (const { name } of stage.cluster.nodes) {
    stage.start(name);
    await stage.until(`${name} is ready`, () => stage.machine(name).ready);
  }
  for (const key of KEYS) await stage.put(key, key);
  await settled(stage);
  return stage;
}

function settled(stage: Stage): Promise<void> {
  return stage.until("all is in its place", () => differences(stage.cluster).length === 0, 90_000);
}

Deno.test("replicas: after every crash and restart, each slot has three replicas, and the original owners and roles", async () => {
  const stage = await standing(3, 2);
  const { rings, nodes } = stage.cluster;
  const places = () => {
    const { nodes, standbys, slots } = rings.ring!;
    const labels = nodes.map(({ ref, label }) => [ref.id, label]);
    const owners = slots.map(({ owner }) => owner!.id);
    return { labels, standbys: standbys.map(({ ref }) => ref.id), owners };
  };
  const before = places();
  for (const awayMs of [2000, 70_000]) {
    for (const machine of nodes) {
      machine.kill("process");
      await stage.pass(awayMs);
      machine.start();
      await stage.until(`${machine.name} is ready`, () => machine.ready);
      await settled(stage);
      assertEquals(places(), before, `${machine.name} was away for ${awayMs} ms`);
      await stage.until(
        "each slot has three replicas",
        () => rings.ring!.slots.every(({ isr }) => isr.length === 3),
      );
    }
  }
  assertEquals(stage.cluster.violations, []);
});

Deno.test("replicas: of four data nodes without standbys, three die 15 s apart, and the last one has every key", async () => {
  const stage = await standing(4, 0);
  for (const name of ["data2", "data4", "data1"]) {
    stage.machine(name).kill("process");
    await stage.pass(15_000);
    for (const key of KEYS) assertEquals((await stage.get(key)).kind, "value", `${key} without ${name}`);
  }
  assertEquals(stage.cluster.violations, []);
});

Deno.test("replicas: in a rolling restart no write waits for a dead node, and each slot keeps two replicas", async () => {
  const stage = await standing(3, 1);
  const { rings, nodes, scheduler } = stage.cluster;
  let fewest = Infinity;
  rings.onWrite(({ slots }) => fewest = Math.min(fewest, ...slots.map(({ isr }) => isr.length)));
  let longestMs = 0;
  const write = async (value: string) => {
    for (const key of KEYS) {
      const startMs = scheduler.nowMs;
      assertEquals((await stage.put(key, value)).kind, "written", key);
      longestMs = Math.max(longestMs, scheduler.nowMs - startMs);
    }
  };
  for (const machine of nodes) {
    machine.restartAfterMs = 3000;
    const { program } = machine;
    void program!.stop();
    while (machine.program === program) await write(`while ${machine.name} stops`);
    await write(`without ${machine.name}`);
    await stage.until(`${machine.name} is back`, () => machine.ready);
    await settled(stage);
  }
  assertEquals(fewest, 2);
  assertEquals(longestMs < 250, true, `a write took ${longestMs} ms`);
  assertEquals(rings.ring!.standbys.length, 1);
  assertEquals(stage.cluster.violations, []);
});

Deno.test("replicas: one that has just joined the in-sync set can take over at once", async () => {
  const script = () => Promise.resolve();
  const stage = new Stage({ name: "just in sync", about: "", masters: 1, standbys: 1, script });
  const { scheduler, rings } = stage.cluster;
  for (const name of ["client1", "master1", "data1"]) {
    stage.start(name);
    await stage.until(`${name} runs`, () => stage.machine(name).ready);
  }
  for (const key of KEYS) await stage.put(key, key);
  stage.start("standby1");
  await stage.until("all replicas are in sync", () => rings.ring!.slots.every(({ isr }) => isr.length === 2));
  await stage.pass(20);
  stage.machine("data1").kill("process");
  const startMs = scheduler.nowMs;
  for (const key of KEYS) assertEquals((await stage.put(key, "again")).kind, "written", key);
  assertEquals(scheduler.nowMs - startMs < 1500, true, `it took ${scheduler.nowMs - startMs} ms`);
});

Deno.test("replicas: one that was dropped for a full disk is rebuilt when there is space again", async () => {
  const stage = new Stage({
    ...{ name: "full", about: "", masters: 1, dataNodes: 1, standbys: 1, script: () => Promise.resolve() },
    config: {
      ...{ copies: 2, valueBytesMax: 4000, cacheBytesMax: 1_000_000, compactBytesMin: 4000 },
      ...{ segmentBytes: 20_000, checkpointBytes: 40_000, reserveBytes: 80_000 },
    },
  });
  const inSync = () => stage.cluster.rings.ring!.slots.filter(({ isr }) => isr.length === 2).length;
  const isWhole = () => inSync() === stage.cluster.rings.ring!.slots.length;
  stage.machine("standby1").disk!.full(420_000);
  for (const name of ["client1", "master1", "data1", "standby1"]) {
    stage.start(name);
    await stage.until(`${name} is ready`, () => stage.machine(name).ready);
  }
  const put = async (keys: readonly string[], value: string) => {
    for (const key of keys) await stage.put(key, value);
    await stage.pass(3000);
  };
  const keys = Array.from({ length: 190 }, (_, i) => `key${i}`);
  await put(keys.slice(0, 80), "v".repeat(2000));
  assert(isWhole());
  await put(keys.slice(80), "v".repeat(2000));
  assert(!isWhole(), "the standby has no space for all");
  await put(keys, "");
  await stage.until("all replicas are in sync again", isWhole, 120_000);
});

Deno.test("replicas: lowering the replication factor removes none that minInSync still needs", async () => {
  const config = { copies: 3, minInSync: 3 };
  const stage = await standing(1, 2, config);
  const { cluster } = stage;
  const master = stage.machine("master1");
  master.kill("process");
  Object.assign(cluster.plan.config, { copies: 2 });
  master.start();
  await stage.until("the master has another number", () => cluster.rings.ring!.copies === 2, 20_000);
  await stage.pass(5000);
  for (const key of KEYS) assertEquals((await stage.put(key, "again")).kind, "written", key);
});
