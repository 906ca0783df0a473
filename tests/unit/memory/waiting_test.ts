/** What commands do while the memory budget has no room, on a simulated cluster and at a front end. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { REPLY_BYTES_MAX } from "../../../core/keyspace/context.ts";
import { DataNode } from "../../../core/node/data_node.ts";
import { Run } from "../../../core/txn/execution/run.ts";
import { RunMemory } from "../../../core/txn/execution/run_memory.ts";
import { WorkerPool } from "../../../core/txn/worker/pool.ts";
import { FrontWorld, wire } from "../frontend/front_world.ts";
import { world } from "../router/world.ts";
import { intercept, observe } from "../txn/spies.ts";
import { guardedHeap, MIB } from "./heap.ts";

const VALUE = "x".repeat(100_000);

/** A single slot whose key `big` has {@link VALUE}. */
async function guardedWorld(budgetBytes?: number) {
  const { heap, guard } = guardedHeap(budgetBytes);
  using _ = intercept(DataNode.prototype, "start", (start, node) => {
    Object.assign(Reflect.get(node, "options").world, { memoryGuard: guard });
    return start();
  });
  const base = await world({ msn: 1 });
  await base.call(`set big ${VALUE}`);
  const callPatiently = async (text: string) => {
    const reply = base.connect().send(text);
    await base.stage.pass(15_000);
    return await base.run(reply);
  };
  return { ...base, heap, guard, callPatiently };
}

Deno.test("no room: a large reply waits beyond the timeout without running again, and small commands go on", async () => {
  const { heap, guard, stage, run, call, connect } = await guardedWorld();
  heap.liveBytes = guard.budgetBytes;
  let runs = 0;
  using _ = observe(Run.prototype, "execute", () => runs++);
  let isAnswered = false;
  const reply = connect().send("incr n; get big").finally(() => isAnswered = true);
  await stage.pass(8000);
  assertEquals([isAnswered, runs], [false, 2]);
  assertEquals(await call("incr n"), "1");
  heap.liveBytes = 0;
  assertEquals(await run(reply), `2; ${VALUE}`);
});

Deno.test("no room: a command that has waited for 20 s gets OOM, and has done nothing", async () => {
  const { heap, guard, call, callPatiently } = await guardedWorld();
  heap.liveBytes = guard.budgetBytes;
  assertMatch(await callPatiently("getdel big"), /^OOM .*memory budget.*nothing was done/);
  assertEquals(await call("strlen big"), `${VALUE.length}`);
});

Deno.test("no room: a command stops reading rows long before its reply is complete", async () => {
  const { heap, guard, call, callPatiently } = await guardedWorld();
  await call("copy big other");
  heap.liveBytes = guard.budgetBytes;
  let fuel = 0;
  using _ = observe(Run.prototype, "spend", (_, [spent]) => fuel += spent);
  assertMatch(await callPatiently(`mget${" big other".repeat(200)}`), /^OOM /);
  assert(fuel < 5000, `${fuel} fuel`);
});

Deno.test("busy node: reads that others crowd out of their batch do not time out", async () => {
  const { stage, run, call, connect, newRouter } = await world({ msn: 1 });
  await call(`set half ${"x".repeat(1200)}`);
  const router = newRouter({ timeoutMs: 1000 });
  await run(connect(router).send("get none"));
  stage.cluster.network.slow(stage.ownerOf("half").name, stage.cluster.clients[0]!.name, 300);
  // Each of these fills a batch.
  const replies = Array.from({ length: 8 }, () => connect(router).send("lcs half half len"));
  assertEquals(new Set(await run(Promise.all(replies))), new Set(["1200"]));
});

Deno.test("no room: a front end drops the large reply to a read while many are unread, but never that to a write", async () => {
  const { heap, guard } = guardedHeap();
  const front = await FrontWorld.start({ allUnreadBytes: 10_000 });
  Object.assign(front.frontEnd.world, { memoryGuard: guard });
  front.keyspace.call("set", "big", VALUE);
  const slow = front.connect();
  slow.isReading = false;
  await slow.ask("get big");
  assertMatch(await front.connect().ask("get big"), /^\$100000 x/);
  heap.liveBytes = guard.budgetBytes;
  assertMatch(await front.connect().ask("get big"), /^-OOM the reply was dropped/);
  assertMatch(await front.connect().ask("multi", "get big", "exec"), /QUEUED -OOM/);
  assertMatch(await front.connect().ask("multi", "getdel big", "exec"), /QUEUED \*1 \$100000 x/);
});

Deno.test("no room: only one connection goes on reading a large request", async () => {
  const { heap, guard } = guardedHeap();
  const front = await FrontWorld.start();
  Object.assign(front.frontEnd.world, { memoryGuard: guard });
  heap.liveBytes = guard.budgetBytes;
  const clients = [front.connect(), front.connect()];
  for (const client of clients) await client.send(wire("set", "big", VALUE).slice(0, 50_000));
  assertEquals(clients.map(({ isPaused }) => isPaused), [false, true]);
});

Deno.test("no room: a command that could not copy what it holds goes to a worker without waiting", async () => {
  const { heap, call } = await guardedWorld();
  for (let i = 0; i < 4; i++) await call(`rpush list${" ".concat(VALUE).repeat(10)}`);
  let workers = 0;
  let mostBytes = 0;
  using _workers = observe(WorkerPool.prototype, "take", () => {
    workers++;
    heap.liveBytes = 0;
  });
  using _runs = observe(RunMemory.prototype, "beginUnit", () => heap.liveBytes = 0);
  using _heap = observe(Run.prototype, "spend", (_, [fuel]) => {
    mostBytes = Math.max(mostBytes, heap.liveBytes += 2048 * fuel);
  });
  assertEquals([await call("sort list alpha store sorted"), workers], ["40", 1]);
  assert(mostBytes < 48 * MIB, `${mostBytes} bytes`);
});

Deno.test("no room: a very long reply that cannot be copied goes to a worker without waiting", async () => {
  const { call } = await guardedWorld(2048 * MIB);
  const count = 1 + Math.ceil(REPLY_BYTES_MAX / VALUE.length);
  let workers = 0;
  using _workers = observe(WorkerPool.prototype, "take", () => workers++);
  let checks = 0;
  using _room = intercept(
    RunMemory.prototype,
    "admitsReply",
    (_, __, [bytes]) => bytes < REPLY_BYTES_MAX || checks++ > 0,
  );
  const reply = await call(`mget${" big".repeat(count)}`);
  assertEquals([reply.length, workers], [count * (VALUE.length + 1) - 1, 1]);
});
