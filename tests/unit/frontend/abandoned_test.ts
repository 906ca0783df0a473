/** What becomes of commands whose client has closed its connection, or whose front end has hung. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { Deadlines } from "../../../core/router/deadlines.ts";
import { FrontWorld } from "./front_world.ts";
import { leave, scene, send } from "./scene.ts";

Deno.test("closed: a write that a pause holds never runs", async () => {
  const world = await FrontWorld.start();
  const admin = world.connect();
  await admin.ask("client pause 60000 write");
  const gone = world.connect();
  const waiting = world.connect();
  await gone.ask("incr n");
  await waiting.ask("incr n");
  leave(gone);
  assert(gone.isClosed);
  await admin.ask("client unpause");
  assertEquals(await waiting.ask(), ":1");
});

Deno.test("closed: writes that wait for an owner never run, and those of a waiting client do", async () => {
  const { connect, cutOff, outcome, stage } = await scene("proxy");
  cutOff();
  const waiting = connect("rpush q waiting");
  await stage.pass(5000);
  const gone = connect("rpush q gone", "multi", "rpush q in-multi", "exec", "ping", "rpush q behind");
  await stage.pass(400);
  leave(gone);
  assertEquals(await outcome(), "waiting");
  assertEquals(await waiting.ask(), ":1");
  assertMatch(await gone.ask(), /^-TRYAGAIN the command was not run: its connection is closing/);
  assert(gone.isClosed);
});

Deno.test("closed: writes that stall after the close are dropped too", async () => {
  const { connect, cutOff, outcome, stage } = await scene("proxy");
  cutOff();
  await stage.pass(5000);
  leave(connect("rpush q gone"));
  await stage.pass(2000);
  assertEquals(await outcome(), "");
});

Deno.test("closed: a flush that waits for the cluster never runs", async () => {
  const { call, connect, machine, outcome, stage } = await scene("proxy");
  await call("rpush q kept");
  stage.cluster.network.slow(machine.name, stage.ownerOf("q").name, 1500);
  const gone = connect("flushall");
  await stage.pass(200);
  leave(gone);
  // Its placeholder is as slow, and comes too late.
  await stage.pass(100);
  assertEquals(await outcome(), "kept");
});

Deno.test("closed: a flush never runs if its client leaves in the doubt after a hang", async () => {
  const { call, connect, hang, outcome } = await scene("proxy");
  await call("rpush q kept");
  const gone = connect("flushall");
  await hang(1500);
  leave(gone);
  assertEquals(await outcome(), "kept");
});

Deno.test("closed: a write behind a slow reply waits for the reset, and runs only if none comes", async () => {
  for (const [resetAfterMs, expected] of [[100, ""], [Infinity, "behind"]] as const) {
    const { connect, machine, outcome, ports: { clock }, stage } = await scene("proxy");
    stage.cluster.network.slow(machine.name, stage.ownerOf("q").name, 2500);
    const client = connect("dbsize", "rpush q behind");
    await stage.pass(200);
    leave(client);
    let resetMs: number | undefined;
    client.write = () => {
      resetMs ??= clock.monotonicMs() + resetAfterMs;
      return true;
    };
    Object.assign(client, { isHalfClosed: () => resetMs !== undefined && clock.monotonicMs() < resetMs });
    await stage.pass(2000);
    assertEquals([await client.ask(), resetMs], ["", undefined], "the first reply is still to come");
    assertEquals(await outcome(), expected);
  }
});

Deno.test("closed: a write that waits for the first ring never runs", async () => {
  const { connect, outcome, stage } = await scene("proxy", { beginsCutOff: true });
  const gone = connect("rpush q gone");
  await stage.pass(2000);
  leave(gone);
  assertEquals(await outcome(), "");
});

Deno.test("closed: a write behind a WAIT never runs", async () => {
  const { connect, outcome, stage } = await scene("standalone");
  const gone = connect("wait 9 0", "rpush q gone");
  await stage.pass(500);
  leave(gone);
  assertEquals(await outcome(), "");
});

Deno.test("closed: a connection that the front end closes leaves no unsent write behind", async () => {
  const { connect, cutOff, frontEnd, outcome, stage } = await scene("proxy");
  cutOff();
  await stage.pass(5000);
  connect("rpush q killed");
  for (const { link } of frontEnd.sessions.values()) link.kill();
  assertEquals(await outcome(), "");
});

Deno.test("closed: a pipeline that makes progress runs to its end", async () => {
  const { call, connect, machine, stage } = await scene("proxy");
  stage.cluster.network.slow(machine.name, stage.ownerOf("n").name, 300);
  leave(connect(...Array(3000).fill("incr n")));
  await stage.pass(20_000);
  assertEquals(await call("get n"), "3000");
});

Deno.test("closed: a stalled connection reads on, to find the end behind a long pipeline", async () => {
  const { connect, cutOff, stage } = await scene("proxy");
  cutOff();
  const client = connect(...Array(200).fill(`set k ${"x".repeat(20_000)}`));
  assert(client.isPaused);
  await stage.pass(1500);
  assert(!client.isPaused);
});

Deno.test("late: a batch that was held up on its way runs only for a client that still waits", async () => {
  const { connect, machine, outcome, stage } = await scene("proxy");
  const { network } = stage.cluster;
  network.slow(machine.name, stage.ownerOf("q").name, 1300);
  const gone = connect("rpush q gone");
  const waiting = connect("rpush q waiting");
  await stage.pass(100);
  leave(gone);
  assertEquals(await outcome(), "waiting");
  assertEquals(await waiting.ask(), ":1");
});

Deno.test("hung: a proxy keeps the clients that wait, and drops the commands of those that have left", async (t) => {
  for (const how of ["paused", "suspended"] as const) {
    await t.step(how, async () => {
      const { connect, hang, outcome, stage } = await scene("proxy");
      const gone = connect();
      const waiting = connect();
      await hang(1500, how);
      send(gone, "rpush q gone");
      send(waiting, "rpush q waiting");
      const unaccepted = connect("rpush q unaccepted");
      // The end is read some turns after the command.
      if (how === "paused") await stage.pass(30);
      leave(gone);
      leave(unaccepted);
      assertEquals(await outcome(), "waiting");
      assertEquals(await waiting.ask(), ":1");
      assert(!waiting.isClosed);
    });
  }
});

Deno.test("hung: a write that was queued just before the hang is not sent after it", async () => {
  const { connect, hang, outcome, stage, batches } = await scene("proxy");
  const gone = connect("rpush q gone");
  batches.length = 0;
  await hang(1500);
  await stage.pass(30);
  leave(gone);
  assertEquals(batches.length, 0);
  assertEquals(await outcome(), "");
});

Deno.test("hung: a killed connection that awaits a write's reply sends no further write after the hang", async () => {
  const { connect, frontEnd, hang, machine, outcome, stage } = await scene("node");
  stage.cluster.network.slow(machine.name, stage.ownerOf("q").name, 100);
  const killed = connect("rpush q sent");
  await stage.pass(20);
  send(killed, "rpush q unsent");
  for (const { link } of frontEnd.sessions.values()) link.dismiss();
  await hang(3500, "suspended");
  frontEnd.hangGuard.readClocks();
  assertEquals(await outcome(), "sent");
});

Deno.test("hung: a command that TCP delivers only later is dropped with its connection", async () => {
  const { connect, hang, outcome, stage } = await scene("proxy");
  const gone = connect();
  const idle = connect();
  await hang(1500);
  await stage.pass(1000);
  send(gone, "rpush q gone");
  send(idle, "rpush q new");
  await stage.pass(10);
  leave(gone);
  assertEquals(await outcome(), "new");
});

Deno.test("hung: a node closes the connections from before a long hang, except its subscribers", async () => {
  const { connect, hang, outcome, stage } = await scene("node");
  const old = connect();
  const subscriber = connect("subscribe news");
  await stage.pass(500);
  await hang(3500);
  send(old, "rpush q old");
  const unaccepted = connect("rpush q unaccepted");
  await stage.pass(500);
  connect("rpush q new");
  assertEquals(await outcome(), "new");
  assert(old.isClosed);
  assert(unaccepted.isClosed);
  assert(!subscriber.isClosed);
});

Deno.test("hung: after a short hang a node closes its connections only if it is no longer the primary", async () => {
  const { connect, hang, outcome, primary, stage } = await scene("node");
  const client = connect();
  await hang(1500);
  send(client, "rpush q kept");
  await stage.pass(5000);
  assert(!client.isClosed);
  await hang(1500);
  primary.isSelf = false;
  send(client, "rpush q old");
  assertEquals(await outcome(), "kept");
  assert(client.isClosed);
});

Deno.test("hung: the owner of any shard closes its connections if it was replaced, and hears of that late", async () => {
  const { connect, hang, outcome, primary, stage, topology } = await scene("node", { hasOthers: true });
  const nodes = [
    { ref: { id: "other", incarnation: 1 }, address: "b:1" },
    { ref: { id: "self", incarnation: 1 }, address: "" },
  ];
  const ringOf = (version: number, owners: number[]) => ({
    version,
    nodes,
    standbys: [],
    slots: owners.map((i) => ({ owner: nodes[i]!.ref })),
  });
  primary.isSelf = false;
  Object.assign(topology, { ring: ringOf(1, [0, 1]) });
  const client = connect();
  for (const [version, owners, element] of [[2, [0, 1], "kept"], [3, [0, 0], "old"]] as const) {
    await stage.pass(5000);
    await hang(1500);
    Object.assign(topology, { newestRingVersion: version });
    send(client, `rpush q ${element}`);
    await stage.pass(500);
    Object.assign(topology, { ring: ringOf(version, [...owners]) });
  }
  assertEquals(await outcome(), "kept");
  assert(client.isClosed);
});

/** A node that is the primary, or else the owner of a shard. After `replace`, lookups find its successor. */
async function replaceable(role: "primary" | "owner") {
  const base = await scene("node", { hasOthers: role === "owner" });
  const nodes = [
    { ref: { id: "other", incarnation: 1 }, address: "b:1" },
    { ref: { id: "self", incarnation: 1 }, address: "" },
  ];
  const assign = (version: number, owner: number) => {
    base.primary.isSelf = role === "primary" && owner === 1;
    Object.assign(base.topology, {
      ring: { version, nodes, standbys: [], slots: [{ owner: nodes[owner]!.ref }] },
    });
  };
  assign(1, 1);
  await base.frontEnd.sentinel.lookUp();
  return { ...base, replace: () => assign(2, 0) };
}

for (const role of ["primary", "owner"] as const) {
  Deno.test(`hung: a replaced ${role} closes its connections, although it hangs again before the verdict`, async () => {
    const { connect, frontEnd: { sentinel }, hang, outcome, ports, replace, stage } = await replaceable(role);
    const client = connect();
    await hang(1500);
    replace();
    send(client, "rpush q old");
    await sentinel.lookUp();
    const lookUp = sentinel.lookUp.bind(sentinel);
    sentinel.lookUp = () => ports.clock.sleep(200).then(() => lookUp());
    await stage.pass(200);
    await hang(1200);
    assertEquals([await outcome(), client.isClosed], ["", true]);
  });

  Deno.test(`hung: a replaced ${role} closes its connections, although a lookup ends before it notices the hang`, async () => {
    const { connect, frontEnd: { sentinel }, hang, outcome, replace } = await replaceable(role);
    const client = connect();
    await hang(1500);
    replace();
    await sentinel.lookUp();
    send(client, "rpush q old");
    assertEquals([await outcome(), client.isClosed], ["", true]);
  });
}

Deno.test("hung: a node keeps its connections if it is slow to serve again, but not if it never does", async () => {
  const { connect, hang, outcome, primary, stage } = await scene("node");
  const client = connect();
  await hang(1500);
  primary.lookupsInVain = 3;
  send(client, "rpush q kept");
  await stage.pass(5000);
  await hang(1500);
  primary.lookupsInVain = Infinity;
  send(client, "rpush q old");
  assertEquals(await outcome(), "kept");
});

Deno.test("hung: clients are served while a storm of connections goes on, each of which is still judged", async () => {
  const { connect, hang, outcome, stage } = await scene("node");
  const old = connect();
  await hang(1500);
  send(old, "ping");
  const waiting = [old];
  for (let round = 0; round < 50; round++) {
    const gone = Array.from({ length: 20 }, () => connect("rpush q gone"));
    waiting.push(connect("ping"));
    await stage.pass(20);
    gone.forEach(leave);
    if (round >= 10) assertEquals(await waiting.shift()!.ask(), "+PONG");
  }
  assertEquals(await outcome(), "");
});

Deno.test("hung: after a long hang a node closes its whole backlog, and serves at once who is behind it", async () => {
  const { backlog, connect, hang, outcome, ports, stage } = await scene("node");
  await hang(3500);
  for (let round = 0; round < 30; round++) {
    for (let i = 0; i < 20; i++) connect("rpush q old");
    await stage.pass(20);
  }
  backlog.drainedMs = ports.clock.monotonicMs();
  assertEquals(await connect("ping", "rpush q new").ask(), "+PONG");
  assertEquals(await outcome(), "new");
});

Deno.test("hung: a busy node drops nothing", async () => {
  const { connect, hang, outcome, stage } = await scene("node");
  const client = connect();
  for (const element of ["a", "b", "c"]) {
    await hang(600);
    leave(connect(`rpush q ${element}`));
    await stage.pass(50);
  }
  assertEquals(await outcome(), "a b c");
  assert(!client.isClosed);
});

Deno.test("hung: a standalone server runs all that has arrived, as Redis does", async () => {
  const { connect, hang, outcome } = await scene("standalone");
  const client = connect();
  // A longer hang would break the scene's network link to the node, which a real standalone server does not have.
  await hang(2000);
  leave(connect("rpush q a"));
  assertEquals(await outcome(), "a");
  assert(!client.isClosed);
});

Deno.test("outage: a blocking command goes on waiting", async () => {
  const { call, connect, cutOff, outcome, stage } = await scene("proxy", { timeoutMs: 2000 });
  await call("xgroup create s g $ mkstream; xadd s 1 f v; rpush jobs a b");
  cutOff();
  const reader = connect("xreadgroup group g c block 1000 streams s >");
  const popper = connect("blpop jobs 1");
  const wide = connect("blpop k1 k2 k3 k4 jobs 1");
  await stage.pass(15_000);
  await outcome();
  assertMatch(await reader.ask(), /^\*1 .* 1-0 /);
  assertMatch(await popper.ask(), /^\*2 \$4 jobs/);
  assertMatch(await wide.ask(), /^\*2 \$4 jobs/);
});

Deno.test("outage: a blocking command that cannot wait closes its connection without an error", async (t) => {
  await t.step("behind a write that fails", async () => {
    const { connect, cutOff, stage } = await scene("proxy", { timeoutMs: 2000 });
    cutOff();
    await stage.pass(5000);
    const worker = connect("xack s g 1", "xreadgroup group g c block 1000 streams s >");
    await stage.pass(5000);
    assertEquals((await worker.ask()).match(/-(TRYAGAIN|UNKNOWN)/g)?.length, 1);
    assert(worker.isClosed);
  });

  await t.step("before the first ring", async () => {
    const { connect, stage } = await scene("proxy", { timeoutMs: 2000, beginsCutOff: true });
    const worker = connect("blpop jobs 0");
    await stage.pass(5000);
    assertEquals(await worker.ask(), "");
    assert(worker.isClosed);
  });
});

Deno.test("closed: without a place behind a large command, a standalone server drops the writes of a client that has waited", async () => {
  const world = await FrontWorld.start();
  world.held = [];
  const closeAfter = async (waitedMs: number) => {
    const client = world.connect();
    await client.ask("incr n");
    const lane = world.lanes.at(-1)!;
    let isDropped = false;
    const stall = { cause: "large command", sinceMs: world.clock.monotonicMs() };
    Object.assign(lane, { stall, abandon: () => isDropped = true });
    world.clock.advance(waitedMs);
    leave(client);
    world.clock.advance(5000);
    lane.listener.stalled!();
    return isDropped;
  };
  assert(await closeAfter(500));
  assert(!await closeAfter(0));
});

Deno.test("late: a node that is slow for good gets longer deadlines, until it is quick again", () => {
  const deadlines = new Deadlines();
  assertEquals(deadlines.after(0), undefined);
  deadlines.heard(50_000, 0);
  assertEquals(deadlines.after(0), 51_000);
  deadlines.settled(60_000);
  assertEquals(deadlines.after(0), 52_000, "one hang only doubles the time");
  deadlines.settled(3000);
  assertEquals(deadlines.after(0), 54_000);
  deadlines.settled(5);
  assertEquals(deadlines.after(0), 51_000);
});
