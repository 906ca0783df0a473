/** The limits that a user sets with Redis' parameters are enforced, whether they lie below kv's own or above them. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { FrontWorld, settled, type TestClient, wire } from "./front_world.ts";
import { shortfalls } from "../../../core/frontend/config/limits.ts";
import { type Limits, limitsFor } from "../../../core/frontend/limits.ts";
import { trackedBytes } from "../../../core/keyspace/redis/footprint.ts";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { bytesFromBinary } from "../../../core/platform/bytes.ts";

const KB = 1000;
const MIB = 2 ** 20;
const GIB = 2 ** 30;
/** kv's own limits, scaled down. */
const OWN = { unreadBytes: 100 * KB, allUnreadBytes: 300 * KB, raisedUnreadBytes: 2000 * KB };

async function configured(name: string, value: string, limits: Partial<Limits> = OWN) {
  const world = await FrontWorld.start(limits);
  const admin = world.connect();
  assertEquals(await admin.send(wire("config", "set", name, value)), "+OK");
  return { world, admin };
}

/** A subscriber that has stopped reading. `publish` sends it so many kB. */
async function stalledSubscriber(world: FrontWorld, ...setup: string[]) {
  const client = world.connect();
  await client.ask(...setup, "subscribe news");
  client.isReading = false;
  const { listener } = world.lanes.at(-1)!;
  const publish = async (kilobytes: number) => {
    for (let i = 0; i < kilobytes; i += 10) {
      listener.message("channel", "news", "news", "x".repeat(10 * KB));
      await settled();
    }
  };
  return { client, publish };
}

/** A client that asks for so many kB, and reads none of them. */
async function stalledReader(world: FrontWorld, kilobytes: number): Promise<TestClient> {
  const client = world.connect();
  await client.ask(`setrange value ${10 * KB - 1} x`);
  client.isReading = false;
  for (let i = 0; i < kilobytes; i += 10) await client.ask("get value");
  return client;
}

function catchUp(client: TestClient): Promise<string> {
  client.isReading = true;
  client.receiver.drained!();
  return client.ask();
}

Deno.test("client-output-buffer-limit: a subscriber may fall behind as far as the user allows", async () => {
  for (
    const [hard, behind, isClosed] of [
      ["1000k", 900, false],
      ["1000k", 1100, true],
      ["50k", 70, true],
    ] as const
  ) {
    const { world } = await configured("client-output-buffer-limit", `pubsub ${hard} 0 0`);
    const { client, publish } = await stalledSubscriber(world);
    await publish(behind);
    world.clock.advance(60_000);
    assertEquals(client.isClosed, isClosed, `${behind} of ${hard}`);
    const received = await catchUp(client);
    if (isClosed) assertMatch(received, /by client-output-buffer-limit\); closing the connection$/);
    else assertEquals(received.split("message").length - 1, behind / 10);
  }
});

Deno.test("client-output-buffer-limit: without a limit, the memory of the process is the limit", async () => {
  const { world } = await configured("client-output-buffer-limit", "pubsub 0 0 0");
  assertMatch(world.logged.join(), /^warn client-output-buffer-limit: all unread replies together/);
  const { client, publish } = await stalledSubscriber(world, "client no-evict on");
  await publish(1900);
  assert(!client.isClosed);
  await publish(200);
  assert(client.isClosed);
});

Deno.test("client-output-buffer-limit: a soft limit closes only after its seconds without a break", async () => {
  const { world } = await configured("client-output-buffer-limit", "pubsub 0 30k 5");
  const { client, publish } = await stalledSubscriber(world);
  await publish(50);
  world.clock.advance(4000);
  await catchUp(client);
  client.isReading = false;
  await publish(50);
  world.clock.advance(4000);
  assert(!client.isClosed);
  world.clock.advance(1000);
  assert(client.isClosed);
});

Deno.test("client-output-buffer-limit: normal clients have their own class, and a change holds at once", async () => {
  const { world, admin } = await configured("client-output-buffer-limit", "normal 0 0 0");
  const reader = await stalledReader(world, 200);
  const { client: subscriber, publish } = await stalledSubscriber(world);
  await publish(70);
  world.clock.advance(60_000);
  assertEquals([reader.isClosed, subscriber.isClosed], [false, false]);
  await admin.send(wire("config", "set", "client-output-buffer-limit", "normal 50k 0 0"));
  assertEquals([reader.isClosed, subscriber.isClosed], [true, false]);
  assertMatch(
    await admin.ask("config get client-output-buffer-limit"),
    / normal 50000 0 0 slave 0 0 0 pubsub 33554432 0 0$/,
  );
});

function passSeconds({ clock }: FrontWorld, seconds: number): void {
  for (let left = seconds; left > 0; left--) clock.advance(1000);
}

/** A worker that pipelines the pops of 60 jobs of 10 kB, and reads nothing. `free` is what the memory budget has left. */
async function pausedWorker(setup: string[] = [], limits: Partial<Limits> = {}) {
  const world = await FrontWorld.start({ ...OWN, allUnreadBytes: 100 * KB, ...limits });
  const memory = { free: 10 * MIB };
  Object.assign(world.frontEnd.world, {
    memoryGuard: { hasRoom: (bytes: number) => bytes <= memory.free, tidy() {} },
  });
  world.keyspace.call("rpush", "jobs", ...Array(60).fill("x".repeat(10 * KB)));
  const client = world.connect();
  await client.ask(...setup);
  client.isReading = false;
  let received = "";
  for (let i = 0; i < 60; i++) received += await client.ask("lpop jobs");
  const jobsReceived = async () => (received + await catchUp(client)).split("$10000 ").length - 1;
  return { world, memory, client, jobsReceived };
}

Deno.test("a client that is late to read is held back, and keeps what it has popped", async () => {
  const endings: Record<string, (client: TestClient, world: FrontWorld) => unknown> = {
    "nothing": () => {},
    "QUIT": (client) => client.ask("quit"),
    "the end of its input": (client) => client.receiver.ended!(),
    "an invalidation": (_, { frontEnd }) =>
      frontEnd.sessions.values().next().value!.link.push(["invalidate", ["a"]]),
  };
  for (const [name, end] of Object.entries(endings)) {
    const { world, client, jobsReceived } = await pausedWorker();
    assert(world.units.length < 15, `${world.units.length} commands have run`);
    await end(client, world);
    passSeconds(world, 3600);
    assertEquals([client.isClosed, await jobsReceived()], [false, 60], name);
  }
});

Deno.test("the commands in flight do not take a client far beyond the limit on unread replies", async () => {
  const world = await FrontWorld.start({ unreadBytes: MIB, allUnreadBytes: MIB });
  world.keyspace.call("set", "value", "x".repeat(100 * KB));
  const client = world.connect();
  client.isReading = false;
  world.held = [];
  await client.ask(...Array(200).fill("getex value"));
  for (; world.held.length > 0; await settled()) for (const run of world.held.splice(0)) run();
  assert(world.frontEnd.totals.unreadBytes < 1.6 * MIB, `${world.frontEnd.totals.unreadBytes}`);
});

Deno.test("a client that does not read is closed once its memory is needed, unless it has NO-EVICT", async () => {
  for (const setup of [[], ["client no-evict on"]]) {
    const { world, memory, client } = await pausedWorker(setup);
    passSeconds(world, 60);
    memory.free = 50 * KB;
    passSeconds(world, 10);
    assertEquals(client.isClosed, setup.length === 0);
    if (!client.isClosed) continue;
    assertMatch(await client.ask(), /-ERR too many unread replies \(limit: the memory budget/);
    assertEquals(world.frontEnd.totals, { requestBytes: 0, unreadBytes: 0 });
  }
});

Deno.test("a client that sends a huge pipeline before it reads is served as far as the memory goes", async () => {
  for (const hasMemory of [true, false]) {
    const { world, memory, client } = await pausedWorker([], { allRequestBytes: 2 * MIB });
    if (!hasMemory) memory.free = 300 * KB;
    await client.send(wire("exists", "x".repeat(50 * KB)).repeat(60));
    for (let turn = 0; turn < 20; turn++) await settled();
    assertEquals(client.isPaused, !hasMemory);
    passSeconds(world, 59);
    assert(!client.isClosed);
    passSeconds(world, 1);
    assertEquals(client.isClosed, !hasMemory);
  }
});

Deno.test("the parameter timeout also ends a client that does not read", async () => {
  const { world, client } = await pausedWorker(["config set timeout 30"]);
  passSeconds(world, 25);
  assert(!client.isClosed);
  passSeconds(world, 60);
  assert(client.isClosed);
});

Deno.test("client-query-buffer-limit bounds a request and a MULTI, also of a client that is connected", async () => {
  const { admin } = await configured("client-query-buffer-limit", "1mb");
  const half = wire("set", "a", "x".repeat(600 * KB));
  assertMatch(await admin.send(wire("set", "a", "x".repeat(MIB))), /^-ERR the request .*limit: 1 MiB/);
  assertMatch(await admin.send(wire("multi") + half + half), /QUEUED -ERR the transaction is too large/);
});

Deno.test("proto-max-bulk-len bounds a word, and each command that extends a string", async () => {
  await resetScripting();
  const { admin } = await configured("proto-max-bulk-len", "1mb");
  assertEquals(await admin.ask(`setrange a ${MIB - 1} x`, `setbit a ${8 * MIB - 1} 1`), `:${MIB} :0`);
  const extending = [
    "append a x",
    `setrange a ${MIB} x`,
    `setbit a ${8 * MIB} 1`,
    `bitfield a set u8 #${MIB} 1`,
    `eval "return redis.call('append', 'a', 'x')" 0`,
  ];
  for (const command of extending) assertMatch(await admin.ask(command), /^-ERR (string exceeds|bit offset)/);
  assertMatch(await admin.ask("multi", "append a x", "exec"), /-ERR string exceeds/);
  assertEquals(
    await admin.send(`*3\r\n$3\r\nset\r\n$1\r\na\r\n$${MIB + 1}\r\n`),
    "-ERR Protocol error: invalid bulk length",
  );
});

Deno.test("maxmemory-clients closes the connection that holds most, unless it has NO-EVICT", async () => {
  for (const value of ["500k", "10%"]) {
    const world = await FrontWorld.start();
    const ring = { maxmemory: { bytes: 5000 * KB } };
    Object.assign(world.frontEnd.accounts, { ring: () => Promise.resolve(ring) });
    await world.connect().ask(`config set maxmemory-clients ${value}`);
    const exempt = await stalledSubscriber(world, "client no-evict on");
    await exempt.publish(700);
    const large = await stalledReader(world, 400);
    const sender = world.connect();
    await sender.send(`*2\r\n$4\r\necho\r\n$${MIB}\r\n${"x".repeat(50 * KB)}`);
    assert(!large.isClosed);
    await sender.send("x".repeat(100 * KB));
    assertEquals([exempt.client.isClosed, large.isClosed, sender.isClosed], [false, true, false], value);
  }
});

Deno.test("replica-serve-stale-data no refuses reads while the link to the source is down", async () => {
  const { world, admin } = await configured("replica-serve-stale-data", "no");
  assertEquals(await admin.ask("set a 1", "get a"), "+OK $1 1");
  const { client, backend } = world.frontEnd.accounts.anonymous!;
  Object.assign(client, { ring: () => Promise.resolve({ following: { source: "redis:6379" } }) });
  let state = "connect";
  const open = backend.open;
  const checkpoint = () => bytesFromBinary(JSON.stringify({ state, atMs: world.clock.wallMs() }));
  backend.open = (listener) =>
    Object.assign(open(listener), {
      run: (_: unknown, done: (completion: object) => void) => done({ replies: [checkpoint()] }),
    });
  world.clock.advance(1000);
  assertMatch(await admin.ask("get a", 'eval "return 1" 0', "ping"), /^(-MASTERDOWN [^+]*){2} \+PONG$/);
  state = "connected";
  world.clock.advance(1000);
  assertEquals(await admin.ask("get a"), "$1 1");
});

Deno.test("slowlog-entry-max-argc and slowlog-entry-max-string-len bound an entry", async () => {
  const { admin } = await configured("slowlog-entry-max-argc", "3");
  await admin.ask("config set slowlog-entry-max-string-len 4 slowlog-log-slower-than 0", "sadd abcdef 1 2");
  assertMatch(
    await admin.ask("slowlog get 1"),
    /abcd\.\.\. \(2 more bytes\) \$\d+ \.\.\. \(2 more arguments\)/,
  );
});

Deno.test("tracking-table-max-keys: the default fits into the memory of a usual server, and a small one says so", () => {
  const usual = limitsFor({ budgetBytes: 6 * GIB });
  assert(usual.trackedBytes > usual.trackedKeys * (trackedBytes("product:1234567") + 4 * 48));
  assertEquals(shortfalls(usual, { "tracking-table-max-keys": usual.trackedKeys }), []);
  const small = limitsFor({ budgetBytes: 144 * MIB });
  assertEquals(small.trackedBytes, 6 * MIB);
  assertMatch(
    shortfalls(small, { "tracking-table-max-keys": small.trackedKeys }).join(),
    /fewer than 24576 keys/,
  );
});

Deno.test("a connection's subscriptions are limited by the memory budget", () => {
  const limits = [144 * MIB, 6 * GIB, 64 * GIB].map((budgetBytes) =>
    limitsFor({ budgetBytes }).subscriptionBytes
  );
  assertEquals(limits, [16 * MIB, 96 * MIB, 128 * MIB]);
});
