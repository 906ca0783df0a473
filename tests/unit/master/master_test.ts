/** The active master in the simulation: what it decides and writes when nodes join, die, propose and leave. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { formatRegistration, parseRegistration } from "../../../core/cluster/registry.ts";
import { RingKeeper } from "../../../core/cluster/rings.ts";
import { NodeWatch } from "../../../core/master/node_watch.ts";
import { MasterCalls } from "../../../core/node/membership.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { OwnTime } from "../../../core/platform/own_time.ts";
import { ringToMessage } from "../../../core/ring/document.ts";
import { admin, routing } from "../../../core/rpc/messages.ts";
import { cluster } from "../../../core/rpc/server_messages.ts";
import { ProposalKind } from "../../../proto/gen/kv/v1/cluster.ts";
import { SimClock } from "../../sim/world/clock.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { SimProcess } from "../../sim/world/scheduler.ts";
import { ringOf, World } from "../client/world.ts";
import { TestClock } from "../fixtures/clock.ts";
import { MasterWorld, PATHS } from "./world.ts";

const ALL = Array.from({ length: 13 }, (_, slot) => slot);

/** A master, a data node a, and the standbys, all listed and in sync with every slot. */
async function running(seed: number, ...standbys: string[]): Promise<MasterWorld> {
  const world = new MasterWorld(seed);
  world.addMaster();
  world.addNode("a", "data");
  for (const id of standbys) world.addNode(id, "standby");
  await world.until(
    "all are listed",
    () => world.ring?.nodes.length === 1 && world.ring.standbys.length === standbys.length,
  );
  const a = world.program("a");
  for (const id of standbys) {
    await world.until("a knows the ring", () => a.rings.version === world.ring?.version);
    a.rings.offer(await world.wait(a.propose(ProposalKind.ADD, world.program(id).ref, ALL)));
  }
  assert(world.ring!.slots.every(({ isr }) => isr.length === 1 + standbys.length));
  return world;
}

const owners = ({ ring }: MasterWorld): string[] => [...new Set(ring!.slots.map(({ owner }) => owner!.id))];

Deno.test("master: the ring names the zone of a node if an operator has set one", async () => {
  const world = await running(1);
  world.addNode("s", "standby", "rack-7");
  await world.until("s is listed", () => world.ring?.standbys.length === 1);
  assertEquals([...world.ring!.nodes, ...world.ring!.standbys].map(({ zone }) => zone), [
    undefined,
    "rack-7",
  ]);
});

Deno.test("master: many proposals share one write of the ring, which is their reply", async () => {
  const world = await running(1, "s");
  const before = world.ring!.version;
  const { ref } = world.program("s");
  const ring = await world.wait(world.program("a").propose(ProposalKind.REMOVE, ref, ALL));
  assertEquals(ring.version, before + 1);
  assertEquals(world.ring, ring);
  assert(ring.slots.every(({ isr, isrSeq }) => isr.length === 1 && isrSeq === 3));
});

Deno.test("master: a killed data node is replaced within a second, and its successor registers as a data node", async () => {
  const world = await running(2, "s", "t");
  world.nodes.get("a")!.kill("process");
  const tookMs = await world.until("another owner", () => !owners(world).includes("a"));
  assert(tookMs < 1000, `${tookMs} ms`);
  const { nodes, standbys } = world.ring!;
  assertEquals([nodes.length, nodes[0]!.label, standbys.length], [1, 0, 2]);
  const heir = world.program(nodes[0]!.ref.id);
  await world.until("the label in its registration", () => {
    const found = world.ensemble.truth.read(`${PATHS.dataNodes}/${heir.address}`);
    return found !== undefined && parseRegistration(found.data)?.label === 0;
  });
  await world.until(
    "no standby any more",
    () => world.ensemble.truth.read(`${PATHS.standbys}/${heir.address}`) === undefined,
  );
  world.nodes.get("a")!.startIn(0);
  await world.until("a has its label again", () => world.ring!.nodes[0]!.ref.id === "a");
  assertEquals([owners(world), world.ring!.nodes.length], [[heir.id], 1], "until a has caught up");
  await world.until(
    "the heir is registered as a standby",
    () =>
      world.ensemble.truth.read(`${PATHS.dataNodes}/${heir.address}`) === undefined &&
      world.ensemble.truth.read(`${PATHS.standbys}/${heir.address}`) !== undefined,
  );
});

Deno.test("master: a successor that cannot register as a data node yet is not lost after one late reply", async () => {
  const world = await running(12, "s", "t");
  await world.runMs(1000);
  for (const id of ["s", "t"]) world.ensemble.cut(id, true);
  world.nodes.get("a")!.kill("process");
  await world.until("another owner", () => !owners(world).includes("a"));
  const [heir] = owners(world);
  for (let i = 0; i < 3; i++) {
    await world.runMs(300);
    world.nodes.get(heir!)!.pause();
    await world.runMs(590);
    world.nodes.get(heir!)!.resume();
  }
  assertEquals(owners(world), [heir]);
});

Deno.test("master: a silent owner is replaced when a follower reports it, or after three seconds", async () => {
  for (const suspected of [true, false]) {
    const world = await running(3, "s");
    await world.runMs(1000);
    world.nodes.get("a")!.pause();
    const { transport } = world.program("s").world;
    const suspect = { suspect: world.program("a").ref };
    if (suspected) void transport.call(world.ring!.writer, cluster.suspect, suspect, 1000);
    const tookMs = await world.until("another owner", () => owners(world)[0] === "s");
    assert(suspected ? tookMs < 600 : tookMs > 2900 && tookMs < 4000, `${suspected}: ${tookMs} ms`);
  }
});

Deno.test("master: slots fail over twice within ten seconds only if the connection to their owner broke", async () => {
  for (const how of ["kill", "pause"] as const) {
    const world = await running(13, "s", "t");
    world.nodes.get("a")!.kill("process");
    await world.until("an heir", () => !owners(world).includes("a"));
    const [heir] = owners(world);
    const machine = world.nodes.get(heir!)!;
    if (how === "kill") machine.kill("process");
    else machine.pause();
    const tookMs = await world.until("another owner", () => !owners(world).includes(heir!), 15_000);
    assert(how === "kill" ? tookMs < 1000 : tookMs > 9500 && tookMs < 11_000, `${how}: ${tookMs} ms`);
  }
});

Deno.test("master: a new master also gives a recent successor its grace period", async () => {
  const world = await running(19, "s", "t");
  const second = world.addMaster();
  await world.runMs(1000);
  world.nodes.get("a")!.kill("process");
  await world.until("an heir", () => !owners(world).includes("a"));
  const [heir] = owners(world);
  world.masters[0]!.kill("process");
  await world.until("the other is active", () => second.program?.active ?? false);
  world.nodes.get(heir!)!.pause();
  await world.runMs(6000);
  assertEquals(owners(world), [heir]);
});

Deno.test("master: a new master gives no grace period to a stand-in that never replied to it", async () => {
  const world = await running(23, "s", "t");
  const second = world.addMaster();
  await world.runMs(1000);
  world.nodes.get("a")!.kill("process");
  await world.until("an heir", () => !owners(world).includes("a"));
  const [heir] = owners(world);
  await world.runMs(1000);
  world.masters[0]!.kill("process");
  for (const other of ["s", "t", second.name]) {
    if (other !== heir) world.network.cut(heir!, other);
  }
  await world.until("the other is active", () => second.program?.active ?? false);
  await world.until("a second heir", () => !owners(world).includes(heir!), 8000);
});

Deno.test("master: nodes learn of a new ring before clients do", async () => {
  const world = await running(20, "s");
  const a = world.program("a");
  const s = world.program("s");
  const told: string[] = [];
  world.network.onMessage = ({ from, path }) => {
    if (from === "master1" && /(OfferRing|WatchRing)$/.test(path)) told.push(path.split("/").at(-1)!);
  };
  const client = { message: () => {}, ended: () => {}, closed: () => {} };
  a.world.transport.stream(world.ring!.writer, routing.watchRing, client).send({ aboveVersion: 0 });
  await world.until("the client has the ring", () => told.length === 1);
  await world.wait(a.propose(ProposalKind.REMOVE, s.ref, ALL));
  await world.until("all are notified", () => told.length === 4);
  assertEquals(told, ["WatchRing", "OfferRing", "OfferRing", "WatchRing"]);
});

Deno.test("master: an owner that replies stays even without a session, and a stuck one is replaced", async () => {
  const world = await running(4, "s");
  for (const session of world.ensemble.sessions.filter(({ client }) => client === "a")) {
    world.ensemble.expire(session.id);
  }
  await world.runMs(3000);
  assertEquals(owners(world), ["a"]);
  world.program("a").stuck = true;
  await world.until("another owner", () => owners(world)[0] === "s", 1000);
});

Deno.test("master: after a full restart, late owners are awaited and relisted", async () => {
  const world = await running(5, "s");
  const machines = [...world.masters, ...world.nodes.values()];
  for (const machine of machines) machine.kill("power");
  await world.runMs(4000);
  for (const machine of [...world.masters, world.nodes.get("s")!]) machine.startIn(0);
  await world.until("a master is active", () => world.masters[0]!.program?.active ?? false);
  await world.runMs(3000);
  assertEquals(owners(world), ["a"]);
  world.nodes.get("a")!.startIn(0);
  await world.until("a is listed again", () => world.ring!.slots[0]!.owner?.incarnation === 2);
  assertEquals(world.ring!.slots[0]!.isr, [{ id: "a", incarnation: 2 }, { id: "s", incarnation: 2 }]);
});

Deno.test("master: the last data node may not leave, but other data nodes and standbys may", async () => {
  const world = await running(6, "s");
  const a = world.program("a");
  await assertRejects(() => world.wait(a.drain()), KvError, "last data node");
  world.addNode("b", "data");
  await world.until("b has a label", () => world.ring!.nodes.length === 2);
  await world.until("a knows", () => a.rings.version === world.ring!.version);
  assertEquals((await world.wait(a.drain())).nodes.map(({ leaving }) => leaving), [true, false]);
  const s = world.program("s");
  assertEquals((await world.wait(s.drain())).standbys.map(({ leaving }) => leaving), [true]);
});

Deno.test("master: a rebalance is one write of the ring, and joins and leaves keep the shares even", async () => {
  const world = await running(10, "s");
  for (const id of ["b", "c"]) world.addNode(id, "data");
  await world.until("all have labels", () => world.ring!.nodes.length === 3);
  const shares = () => {
    const { assigned, nodes } = world.ring!;
    const counts = nodes.map(({ label }) => assigned.filter((each) => each === label).length);
    return counts.filter((count) => count > 0).toSorted();
  };
  const ask = (undo: boolean) => {
    const { transport } = world.program("a").world;
    return world.wait(transport.call(world.ring!.writer, admin.rebalance, { undo }, 1000));
  };
  assertEquals(shares(), []);
  const before = world.ring!.version;
  assertEquals((await ask(false)).version, before + 1);
  assertEquals([shares(), (await ask(false)).version], [[4, 4, 5], before + 1]);
  world.addNode("d", "data");
  await world.until("d has a label", () => world.ring!.nodes.length === 4);
  assertEquals(shares(), [3, 3, 3, 4]);
  await world.until("b knows", () => world.program("b").rings.version === world.ring!.version);
  await world.wait(world.program("b").drain());
  assertEquals(shares(), [4, 4, 5]);
  assertEquals([(await ask(true)).assigned, shares()], [[], []]);
});

Deno.test("master: an inactive master replies that it is not in charge", async () => {
  const world = await running(7);
  const waiting = world.addMaster();
  await world.runMs(2000);
  const a = world.program("a");
  const call = a.world.transport.call(waiting.program!.address, admin.drain, { node: a.ref }, 1000);
  const error = await assertRejects(() => world.wait(call), KvError);
  assertEquals(error.code, "unavailable");
});

Deno.test("master: resigns if it reaches the coordinator but no node", async () => {
  const world = await running(8, "s");
  const [first] = world.masters;
  const second = world.addMaster();
  await world.runMs(2000);
  for (const id of ["a", "s"]) {
    world.network.cut(first!.name, id);
    world.network.cut(id, first!.name);
  }
  const tookMs = await world.until("the other is active", () => second.program?.active ?? false);
  assert(tookMs > 3000 && tookMs < 6000, `${tookMs} ms`);
  assertEquals(owners(world), ["a"]);
});

Deno.test("master: also resigns if the unreachable processes are not in the ring", async () => {
  const world = await running(22, "s");
  const [first] = world.masters;
  const second = world.addMaster();
  await world.runMs(2000);
  for (const id of ["a", "s"]) {
    world.network.cut(first!.name, id);
    world.nodes.get(id)!.kill("process");
    world.nodes.get(id)!.start();
  }
  await world.until("the other is active", () => second.program?.active ?? false, 10_000);
});

Deno.test("master: stays if other masters reach no more nodes, and gives up the nodes that stay silent", async () => {
  const world = await running(14, "s", "t");
  const masters = [world.masters[0]!, world.addMaster()];
  await world.runMs(2000);
  for (const { name } of masters) for (const id of ["s", "t"]) world.network.cut(name, id);
  await world.until(
    "s and t are given up",
    () => world.ring!.standbys.every(({ leaving }) => leaving),
    60_000,
  );
});

Deno.test("master: does not resign because of nodes that were never reachable", async () => {
  const world = await running(15, "s");
  const masters = [world.masters[0]!, world.addMaster()];
  for (const id of ["w", "x", "y", "z"]) {
    for (const { name } of masters) world.network.cut(name, id);
    world.addNode(id, "standby");
  }
  await world.runMs(10_000);
  assertEquals(world.said.filter((line) => line.includes("resigning")), []);
});

Deno.test("master: it is ready once it has a ring, and stays ready without the coordinator", async () => {
  const world = new MasterWorld(1);
  world.ensemble.outage(true);
  const master = world.addMaster();
  await world.runMs(5000);
  assertEquals(master.program!.isReady, false);
  world.ensemble.outage(false);
  await world.until("it is ready", () => master.program!.isReady);
  world.ensemble.outage(true);
  await world.runMs(5000);
  assertEquals(master.program!.isReady, true);
});

Deno.test("master: without the coordinator it stays active until its session may have expired", async () => {
  const world = await running(16);
  const { name, program } = world.masters[0]!;
  world.ensemble.cut(name, true);
  await world.runMs(2000);
  assertEquals(program!.active, true);
  await world.runMs(3000);
  assertEquals(program!.active, false);
  world.ensemble.cut(name, false);
  await world.until("it is active again", () => program!.active);
});

Deno.test("master: recognizes its own write after the reply was lost", async () => {
  const world = await running(17, "s");
  const a = world.program("a");
  const s = world.program("s");
  await world.runMs(2000);
  const { ensemble, scheduler } = world;
  ensemble.onCommit(({ path }) => {
    if (path !== PATHS.ring) return;
    ensemble.settings.lossAfter = 1;
    scheduler.after(1, () => ensemble.settings.lossAfter = 0);
  });
  const before = world.ring!.version;
  assertEquals((await world.wait(a.propose(ProposalKind.REMOVE, s.ref, ALL))).version, before + 1);
  assert(ensemble.counts.has("coordinator connection lost after the call"));
});

Deno.test("node: accepts no ring from the master of a cloned cluster, not even in a reply", async () => {
  const world = new World();
  const [node, copy] = ["node", "copy"].map((name) => new SimProcess(world.scheduler, name));
  const rings = new RingKeeper();
  rings.offer({ ...RING, writer: "copy:1" });
  await world.transport(copy!).listen("copy:1", (services) => {
    services.unary(
      cluster.propose,
      () => ({ ring: ringToMessage({ ...RING, writer: "copy:1", version: 9 }), refused: [] }),
    );
  });
  for (const knows of [false, true]) {
    const ports = { clock: new TestClock(), transport: world.transport(node!) };
    await world.run(new MasterCalls(ports, rings, NODES[0]!.ref, () => knows).propose([]));
    assertEquals(rings.version, knows ? 9 : 1);
  }
});

Deno.test("node: can stop during a coordinator outage, also while it waits for a lock", async () => {
  const world = new MasterWorld(18);
  world.addNode("a", "data");
  await world.until("a has the lock", () => world.ensemble.truth.children(PATHS.registerLock)?.length === 1);
  await world.runMs(1000);
  world.ensemble.outage(true);
  await world.runMs(1000);
  await world.wait(world.program("a").membership.stop());
});

Deno.test("master: during a coordinator outage, requests of owners and operators fail quickly", async () => {
  const world = await running(11, "s");
  const a = world.program("a");
  const s = world.program("s");
  const rebalance = () =>
    world.wait(a.world.transport.call(world.ring!.writer, admin.rebalance, { undo: false }, 30_000));
  const propose = () => world.wait(a.propose(ProposalKind.REMOVE, s.ref, ALL));
  world.ensemble.outage(true);
  for (let i = 0; i < 3; i++) {
    for (const ask of [rebalance, propose]) {
      const error = await assertRejects(ask, KvError, "the ring could not be written");
      assertEquals(error.code, "unavailable");
    }
  }
  world.ensemble.outage(false);
  await world.until("the master is back", () => world.masters[0]!.program!.active);
  await world.runMs(3000);
  const before = world.ring!.version;
  assertEquals((await propose()).version, before + 1);
});

Deno.test("master: a process repairs its registration if an older one overwrote it", async () => {
  const world = await running(11);
  const { address, ref, coordinator } = world.program("a");
  const path = `${PATHS.dataNodes}/${address}`;
  const written = () => parseRegistration(world.ensemble.truth.read(path)!.data)!;
  await world.until("the master has published its label", () => written().label === 0);
  assertEquals(written().ref, ref);
  const session = await world.wait(coordinator.open());
  const { version } = world.ensemble.truth.read(path)!.stat;
  await world.wait(
    session.set(path, formatRegistration({ ref: { id: "a", incarnation: 9 }, label: 3 }), version),
  );
  assertEquals(written().ref.incarnation, 9);
  await world.until("a is registered as it is", () => written().ref.incarnation === ref.incarnation);
  await world.until("the master has published its label again", () => written().label === 0);
});

/** The failure detector: which nodes count as lost, and that the master's own stalls are not blamed on them. */

const WELL = {
  stuck: false,
  unusable: [],
  unconfirmed: [],
  withLostValues: [],
  ringVersion: 1,
  ringNonce: "",
  clusterId: "",
};

const NODES = ["d1", "d2"].map((id, i) => ({
  ref: { id, incarnation: 1 },
  address: `${id}:1`,
  label: i,
  leaving: false,
}));
const RING = ringOf(1, NODES, (slot) => NODES[slot % NODES.length]);
const REGISTERED = NODES.map(({ ref, address }) => ({ ref, address, path: address, version: 0 }));

/** A master that has reached two nodes. */
async function watching() {
  const world = new World();
  const [master, ...nodes] = ["m1", ...NODES.map(({ ref }) => ref.id)].map((name) =>
    new SimProcess(world.scheduler, name)
  );
  for (const [i, { address }] of NODES.entries()) {
    await world.transport(nodes[i]!).listen(address, (services) => {
      services.unary(cluster.inspect, () => ({ ...WELL }));
    });
  }
  const clock = new SimClock(master!, new SeededRandom("clock"));
  /** Every node that was ever considered lost. */
  const lost = new Set<string>();
  const watch = new NodeWatch({
    clock,
    time: new OwnTime(clock),
    transport: world.transport(master!),
    log: () => {},
    changed: () => [...watch.lost().keys()].forEach((id) => lost.add(id)),
  });
  watch.follow(RING, REGISTERED);
  await world.runMs(1000);
  assertEquals([...watch.known().values()].map(({ ref: { id } }) => id), ["d1", "d2"]);
  return { world, watch, clock, master: master!, nodes, lost };
}

Deno.test("failure detector: a silent node is busy for three seconds and then lost, and no other node is", async () => {
  const { world, watch, nodes } = await watching();
  nodes[0]!.pause();
  await world.runMs(2900);
  assertEquals([...watch.lost()], []);
  await world.runMs(1000);
  assertEquals([...watch.lost()], [["d1", "dead"]]);
  nodes[0]!.resume();
  await world.runMs(1000);
  assertEquals([...watch.lost()], []);
});

Deno.test("failure detector: a suspected node gets more time only while another one has become slow too", async () => {
  for (const isShared of [true, false]) {
    const { world, watch, nodes, lost } = await watching();
    const suspectAfter = async (ms: number) => {
      await world.runMs(ms);
      void watch.suspect(NODES[0]!.ref);
      await world.runMs(500);
    };
    if (isShared) nodes[0]!.pause();
    nodes[1]!.pause();
    await world.runMs(700);
    nodes[1]!.resume();
    if (!isShared) {
      await world.runMs(1000);
      nodes[0]!.pause();
    }
    await suspectAfter(300);
    assertEquals([...lost], isShared ? [] : ["d1"]);
    await suspectAfter(600);
    assertEquals([...lost], ["d1"]);
  }
});

Deno.test("failure detector: a broken connection does not make a busy node lost while it accepts new ones", async () => {
  const { world, watch, nodes, master, lost } = await watching();
  nodes[0]!.pause();
  await world.runUntil(() => [...world.network.links].some(({ processes }) => processes[1] === nodes[0]));
  world.network.reset(master);
  await world.runMs(1000);
  assertEquals([...lost], []);
  world.network.killed(nodes[0]!, "process");
  await world.runMs(500);
  assertEquals([...watch.lost()], [["d1", "dead"]]);
});

Deno.test("failure detector: a node without a registration survives one slow reply", async () => {
  const { world, watch, nodes, lost } = await watching();
  watch.follow(RING, REGISTERED.slice(1));
  nodes[0]!.pause();
  await world.runMs(500);
  nodes[0]!.resume();
  await world.runMs(1000);
  assertEquals([...lost], []);
  nodes[0]!.pause();
  await world.runMs(4000);
  assertEquals([...watch.lost()], [["d1", "dead"]]);
});

Deno.test("failure detector: a master that was paused itself declares no node lost", async () => {
  const { world, watch, master, lost } = await watching();
  for (const pausedMs of [450, 700, 1000, 2000, 5000]) {
    // Stall while inspections are in flight. An event loop runs its timers before it reads replies.
    world.network.onMessage = ({ reply }) => reply || master.pause();
    world.network.settings.latencyMsMin = 400;
    await world.runUntil(() => master.paused);
    world.network.onMessage = undefined;
    await world.runMs(pausedMs);
    world.network.settings.latencyMsMin = 1;
    master.resume();
    await world.runMs(1013);
    assertEquals([[...lost], watch.cutOff], [[], false], `after ${pausedMs} ms`);
  }
});

Deno.test("failure detector: missing nodes are awaited while others still arrive, but not indefinitely", async () => {
  const { world, watch, clock } = await watching();
  const follow = (...names: string[]) => {
    const nodes = names.map((id, i) => ({
      ...NODES[0]!,
      ref: { id, incarnation: 1 },
      address: `${id}:1`,
      label: i,
    }));
    watch.follow(ringOf(1, nodes, (slot) => nodes[slot % nodes.length]), []);
  };
  const names = ["d1", "late"];
  follow(...names);
  await world.runMs(3000);
  // More processes start, 4 s apart.
  for (let i = 0; clock.monotonicMs() < 29_000; i++) {
    assertEquals([...watch.lost()], [], `after ${clock.monotonicMs()} ms`);
    const process = new SimProcess(world.scheduler, `n${i}`);
    await world.transport(process).listen(`n${i}:1`, (services) => {
      services.unary(cluster.inspect, () => ({ ...WELL }));
    });
    names.push(`n${i}`);
    follow(...names);
    await world.runMs(4000);
  }
  assertEquals([...watch.lost()], [["late", "dead"]]);
});

Deno.test("failure detector: a master that is starved of CPU declares no node lost", async () => {
  const { world, watch, master, nodes, lost } = await watching();
  // Both ends stall, so some replies miss the call's timeout, and the other nodes report their suspicion.
  Object.assign(world.network.settings, { spike: 0.3, spikeMs: 300 });
  for (let i = 0; i < 60; i++) {
    master.pause();
    await world.runMs(160);
    master.resume();
    void watch.suspect(NODES[i % 2]!.ref);
    await world.runMs(60);
  }
  assertEquals([[...lost], watch.cutOff], [[], false]);
  world.network.settings.spike = 0;
  nodes[0]!.kill();
  await world.runMs(3500);
  assertEquals([...lost], ["d1"]);
});

Deno.test("failure detector: a master with occasional stalls still detects a silent node", async () => {
  const { world, watch, master, nodes } = await watching();
  nodes[1]!.pause();
  for (let i = 0; i < 20; i++) {
    master.pause();
    await world.runMs(150);
    master.resume();
    await world.runMs(250);
  }
  assertEquals([...watch.lost()], [["d2", "dead"]]);
});
