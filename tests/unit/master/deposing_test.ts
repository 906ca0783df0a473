/** A waiting master takes the lock from one that has failed, long before that one's session expires. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { MasterCalls } from "../../../core/node/membership.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { GracefulStop } from "../../../core/platform/graceful_stop.ts";
import { Stage } from "../../sim/stories/stage.ts";
import { MasterWorld } from "./world.ts";

/** An active master, two that wait, a data node and a standby. */
async function threeMasters(seed: number): Promise<MasterWorld> {
  const world = new MasterWorld(seed);
  world.addMaster();
  world.addNode("a", "data");
  world.addNode("s", "standby");
  await world.until(
    "all are listed",
    () => world.ring?.nodes.length === 1 && world.ring.standbys.length === 1,
  );
  world.addMaster();
  world.addMaster();
  await world.runMs(2000);
  return world;
}

function isSucceeded({ masters }: MasterWorld): boolean {
  return masters.slice(1).some(({ program }) => program?.active);
}

/** The active master hangs together with the owner, as on one machine. */
function pauseMachine({ masters, nodes }: MasterWorld): void {
  masters[0]!.pause();
  nodes.get("a")!.pause();
}

function depositions({ said }: MasterWorld): number {
  return said.filter((line) => line.includes("deposed the active master")).length;
}

Deno.test("deposing: a master that is killed, or hangs with a replica, has a successor in about a second", async () => {
  for (const how of ["process", "pause"] as const) {
    const world = await threeMasters(1);
    if (how === "pause") pauseMachine(world);
    else world.masters[0]!.kill(how);
    const tookMs = await world.until("another is active", () => isSucceeded(world));
    assert(tookMs < 1500, `${how}: ${tookMs} ms`);
    await world.runMs(5000);
    assertEquals(depositions(world), 1);
  }
});

Deno.test("deposing: a master whose process is stopping leaves a silent holder alone, and queues only if nobody does", async () => {
  const world = await threeMasters(5);
  const [first, ...others] = world.masters;
  const stop = new GracefulStop();
  const stopping = world.addMaster(stop);
  await world.runMs(2000);
  stop.begin(stopping.world!.clock);
  for (const other of others) other.kill("process");
  pauseMachine(world);
  await world.runMs(2000);
  assertEquals(depositions(world), 0);
  first!.kill("process");
  await world.until("its node has a master to hand over with", () => stopping.program!.active);
});

Deno.test("deposing: a deposed master that goes on writes nothing, and waits for the lock again", async () => {
  const world = await threeMasters(2);
  const [first, ...others] = world.masters;
  pauseMachine(world);
  await world.until("another is active", () => isSucceeded(world));
  assertEquals(depositions(world), 1);
  first!.resume();
  world.nodes.get("a")!.resume();
  world.addNode("t", "standby");
  await world.until("t is listed", () => world.ring!.standbys.length === 2);
  await world.runMs(2000);
  assert(world.ring!.writer !== first!.program!.address);
  assertEquals(first!.program!.active, false);
  for (const other of others) other.kill("process");
  await world.until("it is active again", () => first!.program!.active);
});

Deno.test("deposing: the successor has given up on a silent node by the time the coordinator is back", async () => {
  const world = await threeMasters(3);
  world.ensemble.outage(true);
  pauseMachine(world);
  await world.runMs(1200);
  world.ensemble.outage(false);
  await world.until("the lock is broken", () => depositions(world) === 1);
  const tookMs = await world.until("another is active", () => isSucceeded(world));
  assert(tookMs < 300, `${tookMs} ms`);
});

Deno.test("deposing: masters that cannot reach each other do not take the lock in turns", async () => {
  const world = await threeMasters(4);
  for (const from of world.masters) {
    for (const to of world.masters) if (from !== to) world.network.cut(from.name, to.name);
  }
  world.nodes.get("a")!.pause();
  await world.runMs(30_000);
  assertEquals(depositions(world), 1);
  assert(isSucceeded(world));
});

Deno.test("deposing: a silent master stays while no write waits for it", async () => {
  const world = await threeMasters(7);
  world.masters[0]!.pause();
  await world.runMs(1800);
  world.masters[0]!.resume();
  await world.runMs(5000);
  assertEquals([depositions(world), isSucceeded(world)], [0, false]);
});

Deno.test("deposing: neither a master that has been replying slowly, nor a pause of the waiting ones, causes it", async () => {
  const world = await threeMasters(5);
  const [first, ...others] = world.masters;
  world.nodes.get("a")!.kill("process");
  for (const other of others) other.pause();
  await world.runMs(1500);
  for (const other of others) other.resume();
  // A few prompt replies do not make the others forget the slow ones.
  for (const [delayMs, forMs] of [[200, 5000], [700, 5000], [0, 2000], [700, 5000]] as const) {
    for (const other of others) world.network.slow(first!.name, other.name, delayMs);
    await world.runMs(forMs);
  }
  assertEquals(depositions(world), 0);
});

Deno.test("deposing: a master whose round trips all take seconds stays", async () => {
  const world = new MasterWorld(8);
  const first = world.addMaster();
  world.addNode("a", "data");
  await world.until("a is listed", () => world.ring?.nodes.length === 1);
  world.network.slow(first.name, world.addMaster().name, 2400);
  world.nodes.get("a")!.kill("process");
  await world.runMs(20_000);
  assertEquals(depositions(world), 0);
});

Deno.test("deposing: a node stops waiting for the reply of a master that has been replaced", async () => {
  const world = await threeMasters(6);
  const s = world.program("s");
  const calls = new MasterCalls(s.world, s.rings, s.ref, () => true);
  pauseMachine(world);
  await world.runMs(700);
  const error = await assertRejects(() => world.wait(calls.propose([])), KvError);
  assert(error.message.endsWith("is the active master now"), error.message);
});

for (const msn of [1, 13]) {
  Deno.test(`deposing: with ${msn} slots, writes pause under 2 s when a node hangs with the active master`, async () => {
    const shape = { masters: 3, dataNodes: 3, standbys: 0, config: { msn, minInSync: 2 } };
    const stage = new Stage({ name: "deposing", about: "", ...shape, script: () => Promise.resolve() });
    const { cluster } = stage;
    stage.start(...cluster.names);
    await stage.pass(6000);
    await stage.put("key", "before");
    const startMs = cluster.scheduler.nowMs;
    cluster.masters.find(({ program }) => program?.active)!.pause();
    cluster.nodes.find((machine) => machine !== stage.ownerOf("key"))!.pause();
    assertEquals((await stage.put("key", "after")).kind, "written");
    await stage.until(
      "the other slots have live owners",
      () => cluster.rings.ring!.slots.every(({ isr }) => isr.length === 2),
    );
    const tookMs = cluster.scheduler.nowMs - startMs;
    assert(tookMs < 2000, `${tookMs} ms`);
    assertEquals(cluster.violations, []);
  });
}
