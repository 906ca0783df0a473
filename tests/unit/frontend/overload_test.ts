/** What a front end does when its clients send more than the cluster can run. */

import { assert, assertEquals } from "@std/assert";
import { STUCK_MAX, Window, WINDOW_MIN } from "../../../core/frontend/flow/window.ts";
import {
  BUSY_MS_MAX,
  CONNECTION_REQUESTS,
  RunQueue,
  UNTIMED_REQUESTS,
} from "../../../core/overload/run_queue.ts";
import type { Stall } from "../../../core/router/backend.ts";
import { TestClock } from "../fixtures/clock.ts";
import { FrontWorld, settled, type TestLane } from "./front_world.ts";
import { leave, scene, send } from "./scene.ts";

const times = (count: number, line: string) => Array<string>(count).fill(line);

/** A front end whose cluster runs 1,000 commands a second, in the order of their start. */
async function slowCluster() {
  const world = await FrontWorld.start();
  const held: (() => void)[] = world.held = [];
  return {
    world,
    held,
    pipe(count: number, line: string) {
      const client = world.connect();
      send(client, ...times(count, line));
      return client;
    },
    async pass(ms: number) {
      for (let passed = 0; passed < ms; passed += 100) {
        world.clock.advance(100);
        for (const run of held.splice(0, 100)) run();
        await settled();
      }
    },
    started: (key: string) => world.units.filter(({ calls }) => calls[0]![1] === key).length,
    waiting: () => RunQueue.of(world.clock).overload.waitingClients(world.clock.monotonicMs()),
  };
}

Deno.test("window: many deep pipelines share it, and a newcomer starts at once", async () => {
  const { held, pass, pipe, started } = await slowCluster();
  for (let i = 0; i < 20; i++) pipe(2000, `set k${i} v`);
  assert(held.length < 2 * WINDOW_MIN, `${held.length} commands have started`);
  await pass(6000);
  assert(held.length < 2 * WINDOW_MIN, `${held.length} commands are in flight`);
  const before = started("k19");
  await pass(4000);
  assert(started("k19") - before >= 4000 / 20 / 2, "the last pipeline gets its share");
  pipe(1, "get new");
  assertEquals(started("new"), 1);
});

Deno.test("window: a burst of pipelines hardly overfills it", () => {
  const window = new Window(new TestClock());
  let commands = 0;
  for (let connection = 0; connection < 200; connection++) {
    let count = 0;
    while (window.hasRoom(count, 0)) count++;
    window.report(0, count);
    commands += count;
  }
  assert(commands < 3 * WINDOW_MIN, `${commands} commands have started`);
});

Deno.test("window: blocked clients and closed connections take no room", async () => {
  const { pipe, started, world } = await slowCluster();
  for (let i = 0; i < 20; i++) pipe(100, "set gone v");
  for (const { link } of world.frontEnd.sessions.values()) link.kill();
  for (let i = 0; i < WINDOW_MIN; i++) pipe(1, "blpop jobs 0");
  pipe(50, "set k v");
  assertEquals(started("k"), 50);
});

Deno.test("window: it grows while that adds no latency, and otherwise holds a tenth of a second", () => {
  const sizeWith = (roundMs: (commands: number) => number) => {
    const clock = new TestClock();
    const window = new Window(clock);
    for (let round = 0; round < 20; round++) {
      window.report(0, window.size);
      clock.advance(roundMs(window.size));
      window.report(window.size, 0);
    }
    return window.size;
  };
  assertEquals(sizeWith((commands) => commands / 32), 3200);
  assertEquals(sizeWith(() => 800), 65_536, "a slow disk");
});

Deno.test("window: a light load does not pass for a slow disk", () => {
  const clock = new TestClock();
  const window = new Window(clock);
  clock.advance(60_000);
  for (let pipeline = 0; pipeline < 1000; pipeline++) {
    window.report(0, 100);
    clock.advance(100);
    window.report(100, 0);
  }
  assertEquals(window.size, WINDOW_MIN);
});

Deno.test("window: it does not grow for as long as pipelines are gathered", async () => {
  const { pass, pipe, world } = await slowCluster();
  for (let i = 0; i < 4; i++) pipe(4000, `set k${i} v`);
  for (let second = 0; second < 4; second++) {
    world.lanes[0]!.listener.gathered!(1000);
    await pass(1000);
  }
  assertEquals(world.frontEnd.window.size, WINDOW_MIN);
  await pass(4000);
  assert(world.frontEnd.window.size > WINDOW_MIN);
});

/** A front end whose commands take 10 ms, except that those on the key `down` wait with this cause until `recover`. */
async function partialOutage(cause: Stall["cause"]) {
  const { held, pipe, started, waiting, world } = await slowCluster();
  const stuck: (() => void)[] = [];
  const stalledLanes: TestLane[] = [];
  let seen = 0;
  return {
    world,
    pipe,
    started,
    waiting,
    pipeToDown(count: number) {
      // A connection starts many commands only once it has seen short replies.
      world.held = undefined;
      const client = pipe(64, "set warm v");
      world.units.length -= 64;
      world.held = held;
      send(client, ...times(count, "set down v"));
      const stall = { cause, sinceMs: world.clock.monotonicMs() };
      stalledLanes.push(Object.assign(world.lanes.at(-1)!, { stall }));
      return client;
    },
    async pass(ms: number) {
      for (let step = 1; step <= ms / 10; step++) {
        world.clock.advance(10);
        for (const run of held.splice(0)) {
          if (world.units[seen++]!.calls[0]![1] === "down") stuck.push(run);
          else run();
        }
        await settled();
        if (step % 10 === 0) stalledLanes.forEach(({ listener }) => listener.stalled!());
      }
    },
    async recover() {
      for (const lane of stalledLanes.splice(0)) Object.assign(lane, { stall: undefined });
      for (const run of stuck.splice(0)) run();
      await settled();
    },
  };
}

for (const [cause, connections] of [["outage", 3], ["outage", 300], ["queue", 3]] as const) {
  Deno.test(`window: ${connections} pipelines that are stuck (${cause}) leave it to the others`, async () => {
    const { pass, pipe, pipeToDown, started, waiting, world } = await partialOutage(cause);
    for (let i = 0; i < connections; i++) pipeToDown(1000);
    assert(started("down") >= 1.5 * WINDOW_MIN);
    pipe(2000, "set well v");
    pipe(2000, "set script v").receiver.closed(undefined);
    await pass(2500);
    assertEquals([started("well"), started("script")], [2000, 2000]);
    assertEquals([waiting(), world.frontEnd.stats.shed], [0, 0]);
  });
}

Deno.test("window: a stall of all commands makes no room in it", async () => {
  const { pass, pipe, pipeToDown, started } = await partialOutage("queue");
  for (let i = 0; i < 3; i++) pipeToDown(1000);
  await pass(3000);
  pipe(100, "set new v");
  assertEquals(started("new"), 1);
});

Deno.test("window: stuck connections start no more, and their return does not size it", async () => {
  const { pass, pipeToDown, recover, started, world } = await partialOutage("outage");
  const { window } = world.frontEnd;
  const clients = Array.from({ length: 20 }, () => pipeToDown(500));
  await pass(500);
  const before = started("down");
  for (const client of clients) send(client, "set down v");
  await pass(500);
  assertEquals([started("down"), window.stuck], [before, before]);
  await recover();
  assertEquals([window.stuck, window.completions], [0, 0]);
  assert(started("down") > before, "the connections go on");
});

Deno.test("window: only so many stuck commands leave it, and those of a closed connection are forgotten", async () => {
  const { pass, pipeToDown, started, world: { frontEnd } } = await partialOutage("outage");
  for (let i = 0; i < 30; i++) {
    pipeToDown(1000);
    await pass(300);
  }
  assert(started("down") < STUCK_MAX + 2 * WINDOW_MIN, `${started("down")} commands have started`);
  for (const { link } of frontEnd.sessions.values()) link.kill();
  assertEquals(frontEnd.window.stuck, 0);
});

Deno.test("reset: a client that closes after a long wait loses its share, until a reset would have come", async () => {
  const { pass, pipe, started } = await slowCluster();
  const closed = pipe(6000, "set closed v");
  for (let i = 0; i < 3; i++) pipe(6000, "set other v");
  await pass(3000);
  leave(closed);
  const before = started("closed");
  await pass(900);
  assert(started("closed") - before <= 1, `${started("closed") - before} commands have started`);
  await pass(3000);
  assert(started("closed") - before >= WINDOW_MIN / 4, "it has its share again");
});

Deno.test("reset: the reply that fails does not give a client that has timed out more time", async () => {
  const { pass, pipe, world } = await slowCluster();
  const gone = pipe(6000, "set gone v");
  pipe(6000, "set other v");
  await pass(3000);
  Object.defineProperties(gone, { write: { value: () => false }, unsentBytes: { value: 0 } });
  await pass(1500);
  gone.receiver.closed(undefined);
  assertEquals(world.frontEnd.stats.shed, 1);
});

Deno.test("reset: the backlog of a client that has timed out is dropped while others wait", async () => {
  const { pass, pipe, started, waiting, world } = await slowCluster();
  const gone = pipe(6000, "set gone v");
  const halfClosed = pipe(6000, "set half v");
  await pass(3000);
  assertEquals(waiting(), 2);
  leave(halfClosed);
  const before = started("gone");
  gone.receiver.closed(new Error("reset"));
  await pass(12_000);
  assertEquals([started("gone"), started("half")], [before, 6000]);
  assertEquals([world.frontEnd.stats.shed, waiting(), gone.isClosed], [1, 0, true]);
});

Deno.test("reset: under overload a script gets a moment, and starts nothing after 2 s", async () => {
  const { pass, pipe, started } = await slowCluster();
  pipe(20_000, "set other v");
  await pass(1000);
  pipe(100, "set short v").receiver.closed(undefined);
  pipe(6000, "set long v").receiver.closed(undefined);
  await pass(2000);
  const before = started("long");
  await pass(5000);
  assertEquals([started("short"), started("long")], [100, before]);
});

Deno.test("reset: scripts run to their ends if no other client is backlogged", async () => {
  const { pass, pipe, started } = await slowCluster();
  const first = pipe(4000, "set first v");
  const light = pipe(1, "ping");
  await pass(2000);
  first.receiver.closed(undefined);
  pipe(3000, "set second v").receiver.closed(undefined);
  for (let second = 0; second < 8; second++) {
    send(light, "get light");
    await pass(1000);
  }
  assertEquals([started("first"), started("second")], [4000, 3000]);
});

/** A front end whose commands complete at once, and each take a millisecond of the event loop. */
async function busyLoop() {
  const world = await FrontWorld.start();
  const { clock, frontEnd } = world;
  world.connect();
  const { stats } = frontEnd.sessions.values().next().value!;
  const called = stats.called.bind(stats);
  stats.called = (...what) => {
    void clock.sleep(1);
    return called(...what);
  };
  const poll = async () => {
    clock.advance(0);
    clock.advance(1);
    await settled();
  };
  return { world, stats, poll };
}

Deno.test("run queue: pipelines let the event loop turn, and take turns with other clients", async () => {
  const { world, stats, poll } = await busyLoop();
  for (let i = 0; i < 5; i++) await world.connect().ask(...times(400, "ping"));
  assert(stats.calls < UNTIMED_REQUESTS + 2 * BUSY_MS_MAX, `${stats.calls} commands have run in one turn`);
  const light = world.connect();
  assertEquals(await light.ask("echo hello"), "");
  await poll();
  await poll();
  assertEquals(await light.ask(), "$5 hello");
  for (let turn = 0; turn < 100; turn++) {
    const before = stats.calls;
    await poll();
    assert(stats.calls - before <= 2 * BUSY_MS_MAX);
  }
  assertEquals(stats.calls, 2001);
  assertEquals(await light.ask("ping"), "+PONG");
});

Deno.test("run queue: the replies of a transaction that waits for its turn still leave together", async () => {
  const inFirstTurn = UNTIMED_REQUESTS - 2 * CONNECTION_REQUESTS + BUSY_MS_MAX;
  for (let pings = inFirstTurn - 8; pings < inFirstTurn + 4; pings++) {
    const { world, poll } = await busyLoop();
    const client = world.connect();
    const packets = [await client.ask(...times(pings, "ping"), "multi", "incr n", "exec")];
    await poll();
    packets.push(await client.ask());
    assert(packets.some((packet) => packet.endsWith("+OK +QUEUED *1 :1")), `behind ${pings} commands`);
  }
});

/** A proxy whose event loop takes 1.5 s to get to the run queue. */
async function behindRunQueue() {
  const proxy = await scene("proxy");
  const { clock } = proxy.ports;
  const queue = RunQueue.of(clock);
  const other = { takeTurn() {} };
  const afterTurn = clock.afterTurn;
  clock.afterTurn = (fire) => void clock.after(1500, fire);
  for (let nowMs = clock.monotonicMs(); queue.mayStart(other, nowMs);) nowMs++;
  clock.afterTurn = afterTurn;
  return proxy;
}

Deno.test("run queue: a command whose client has closed keeps its place during a long wait in it", async () => {
  const { connect, outcome, stage } = await behindRunQueue();
  leave(connect("rpush q gone"));
  connect("rpush q waiting");
  await stage.pass(2000);
  assertEquals(await outcome(), "gone waiting");
});

Deno.test("run queue: a command whose client has closed is dropped after a long wait without a place", async () => {
  const { connect, outcome, ports: { clock }, stage } = await behindRunQueue();
  // An overloaded front end keeps no place.
  const { overload } = RunQueue.of(clock);
  for (const client of [-1, -2]) overload.served(client, -Infinity, clock.monotonicMs());
  leave(connect("rpush q gone"));
  connect("rpush q waiting");
  await stage.pass(2000);
  assertEquals(await outcome(), "waiting");
});

Deno.test("run queue: the time for a burst of new connections counts", async () => {
  const { world, stats } = await busyLoop();
  const clients = Array.from({ length: 2 * BUSY_MS_MAX }, () => {
    void world.clock.sleep(1);
    return world.connect();
  });
  for (const client of clients) send(client, "ping");
  assertEquals(stats.calls, 0);
});

Deno.test("half-closed: a client that takes replies is served after a stall, but not after a long hang", async () => {
  for (const [hungMs, expected] of [[0, "half"], [1500, "half"], [4000, ""]] as const) {
    const { connect, cutOff, hang, outcome, stage } = await scene("proxy");
    cutOff();
    await stage.pass(5000);
    const half = connect("ping", "rpush q half");
    leave(half);
    Object.assign(half, { isHalfClosed: () => true });
    leave(connect("ping", "rpush q gone"));
    await stage.pass(3000);
    if (hungMs > 0) await hang(hungMs);
    assertEquals(await outcome(), expected, `after a hang of ${hungMs} ms`);
  }
});

Deno.test("an owner that runs commands is no outage, although it is too busy for the probes", async () => {
  const { connect, frontEnd: { outageWatch }, stage } = await scene("proxy");
  outageWatch.start(() => Promise.resolve(false), 5000);
  for (let second = 0; second < 10; second++) {
    connect("incr n");
    await stage.pass(1000);
  }
  assert(!outageWatch.isOutage);
  await stage.pass(10_000);
  assert(outageWatch.isOutage);
});
