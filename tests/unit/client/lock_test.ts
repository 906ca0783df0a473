/** The package's locks on a simulated cluster: order, cost, and every way in which a wait or a hold can end. */

import { assert, assertEquals } from "@std/assert";
import { kv as methods } from "../../../core/rpc/messages.ts";
import { PackageWorld, type Started } from "./package_world.ts";

const DAY_MS = 86_400_000;

/** All keys on the servers, tickets included. */
function keysLeft(world: PackageWorld): Promise<number> {
  const { kv, transport } = world.application();
  const call = transport.call.bind(transport);
  transport.call = (to, method, request, timeoutMs) =>
    call(to, method, { ...request, withoutWaiters: false }, timeoutMs);
  return world.run(kv.count(""));
}

/** Queues one waiter per application behind a holder, and lets them through. Returns the order and the operations sent. */
async function contend(world: PackageWorld, applications: readonly Started[], gapMs: number) {
  const first = await world.run(world.application().kv.lock("job"));
  const order: number[] = [];
  let token = first.token;
  let holders = 0;
  let operations = 0;
  const turns: Promise<void>[] = [];
  for (const [i, application] of applications.entries()) {
    application.onSend = () => operations++;
    turns.push(
      application.kv.lock("job").then(async (lock) => {
        assertEquals([++holders, lock.token > token], [1, true]);
        token = lock.token;
        order.push(i);
        await application.kv.get("work");
        holders--;
        await lock.release();
      }),
    );
    if (gapMs > 0) await world.pass(gapMs);
  }
  await world.pass(50);
  await world.run(Promise.all([first.release(), ...turns]));
  return { order, operations };
}

Deno.test("lock: waiters get it in the order of arrival, each at a constant cost", async () => {
  const world = await PackageWorld.start();
  const few = Array.from({ length: 3 }, () => world.application());
  const applications = Array.from({ length: 40 }, (_, i) => i % 2 === 0 ? world.application() : few[i % 3]!);
  const { order, operations } = await contend(world, applications, 20);
  assertEquals(order, [...applications.keys()]);
  assert(operations <= 7 * applications.length, `${operations} operations`);
  assertEquals(await keysLeft(world), 0);
});

Deno.test("lock: simultaneous calls of one client keep their order, and share one watch", async () => {
  const world = await PackageWorld.start();
  const application = world.application();
  let watchesMax = 0;
  world.stage.cluster.network.onMessage = () => {
    const watches = [...application.streams.values()].filter((path) => path === methods.watch.path);
    watchesMax = Math.max(watchesMax, watches.length);
  };
  const { order } = await contend(world, Array(50).fill(application), 0);
  assertEquals([order, watchesMax], [[...Array(50).keys()], 1]);
});

Deno.test("lock: a holder that asks again goes behind those who wait, however long they have waited", async () => {
  const world = await PackageWorld.start();
  const { kv: worker } = world.application();
  const { kv: other } = world.application();
  const held = await world.run(worker.lock("job"));
  const waiting = other.lock("job");
  await world.pass(12_000);
  const again = held.release().then(() => worker.lock("job"));
  const lock = await world.run(waiting, 100);
  await world.run(lock.release());
  assert((await world.run(again)).token > lock.token);
});

Deno.test("lock: lists, counts and watches do not show the queue", async () => {
  const world = await PackageWorld.start();
  const { kv } = world.application();
  await world.run(Promise.all([kv.lock("job"), kv.put("later", 1)]));
  void kv.lock("job");
  await world.pass(100);
  assertEquals([await keysLeft(world), await world.run(kv.count(""))], [3, 2]);
  assertEquals((await world.all(kv.list("", { limit: 2 }))).map(({ key }) => key), ["job", "later"]);
  const watch = kv.watch({ prefix: "job" });
  assertEquals(
    [(await world.run(watch.next())).value?.type, (await world.run(watch.next())).value?.type],
    ["put", "ready"],
  );
});

Deno.test("lock: it excludes, and is excluded by, a client that knows no queue", async () => {
  const world = await PackageWorld.start();
  const { kv } = world.application();
  const takePlainly = () => world.run(kv.put("job", "a released client", { ifAbsent: true, ttlMs: 2000 }));
  assert((await takePlainly()).ok);
  assertEquals((await world.failure(kv.lock("job", { waitMs: 1000 }))).code, "unavailable");
  await world.run(kv.lock("job"));
  assert(!(await takePlainly()).ok);
});

for (
  const [how, delayMs] of [["aborts", 100], ["times out", 100], ["closes", 100], ["crashes", 6000]] as const
) {
  Deno.test(`lock: a waiter that ${how} never takes it, and the next one follows`, async () => {
    const world = await PackageWorld.start();
    const holder = world.application();
    const waiter = world.application();
    const next = world.application();
    const held = await world.run(holder.kv.lock("job"));
    const controller = new AbortController();
    const options = {
      ttlMs: DAY_MS,
      waitMs: how === "times out" ? 150 : Infinity,
      signal: controller.signal,
    };
    const waiting = waiter.kv.lock("job", options).then(() => "taken", ({ outcome }) => outcome);
    await world.pass(100);
    const following = next.kv.lock("job");
    await world.pass(100);
    if (how === "aborts") controller.abort();
    if (how === "closes") await world.run(waiter.kv.close());
    if (how === "crashes") waiter.process.kill();
    else assertEquals(await world.run(waiting, 10), "not done");
    await world.run(held.release());
    await world.run((await world.run(following, delayMs)).release());
    assertEquals(await keysLeft(world), 0);
  });
}

for (const how of ["gives up", "crashes"]) {
  Deno.test(`lock: a slow waiter is not overtaken when the one behind it ${how}`, async () => {
    const world = await PackageWorld.start();
    const held = await world.run(world.application().kv.lock("job"));
    const [slow, middle, last] = Array.from({ length: 3 }, () => world.application());
    const controller = new AbortController();
    const slowLock = slow!.kv.lock("job");
    await world.pass(50);
    middle!.kv.lock("job", { ttlMs: 1000, signal: controller.signal }).catch(() => {});
    await world.pass(50);
    const lastLock = last!.kv.lock("job");
    await world.pass(50);
    slow!.process.pause();
    await world.run(held.release());
    if (how === "crashes") middle!.process.kill();
    else controller.abort();
    await world.pass(1500);
    slow!.process.resume();
    const lock = await world.run(slowLock, 100);
    await world.run(lock.release());
    assert((await world.run(lastLock, 100)).token > lock.token);
  });
}

Deno.test("lock: among busy processes, a handover costs one listing of the queue", async () => {
  const world = await PackageWorld.start();
  let turns = 0;
  let listings = 0;
  const work = async ({ kv, transport }: Started) => {
    const call = transport.call.bind(transport);
    transport.call = (to, method, ...rest) => {
      if (method.path === methods.list.path && turns >= 20) listings++;
      return call(to, method, ...rest);
    };
    for (; turns < 120; turns++) await (await kv.lock("job")).release();
  };
  await world.run(Promise.all(Array.from({ length: 4 }, () => work(world.application()))));
  assert(listings <= 130, `${listings} listings for 100 handovers`);
});

Deno.test("lock: an abort while the put is in flight gives the lock back", async () => {
  const world = await PackageWorld.start();
  const application = world.application();
  const controller = new AbortController();
  application.onSend = () => queueMicrotask(() => controller.abort());
  const { code } = await world.failure(
    application.kv.lock("job", { ttlMs: DAY_MS, signal: controller.signal }),
  );
  await world.run(application.kv.close());
  assertEquals([code, await keysLeft(world)], ["aborted", 0]);
});

Deno.test("lock: a release while a renewal is in flight frees it", async () => {
  const world = await PackageWorld.start();
  const application = world.application();
  const lock = await world.run(application.kv.lock("job"));
  const renewing = new Promise((resolve) => application.onSend = resolve);
  await world.run(renewing.then(() => lock.release()));
  assertEquals(await keysLeft(world), 0);
});

Deno.test("lock: waitMs 0 tries once, and a long name or TTL works", async () => {
  const world = await PackageWorld.start();
  const { kv } = world.application();
  const { kv: other } = world.application();
  for (const name of ["job", "n".repeat(4096)]) {
    const lock = await world.run(kv.lock(name, { waitMs: 0, ttlMs: 36_500 * DAY_MS }));
    assertEquals((await world.failure(other.lock(name, { waitMs: 0 }), 100)).code, "unavailable");
    const waiting = other.lock(name, { waitMs: 100 * DAY_MS });
    await world.pass(100);
    await world.run(lock.release());
    await world.run((await world.run(waiting, 100)).release());
  }
  assertEquals(await keysLeft(world), 0);
});

Deno.test("lock: lost rights end the hold and the wait; close ends the hold, and leaves the key to its TTL", async () => {
  const world = await PackageWorld.start();
  const revoked = world.application();
  const closed = world.application();
  const [first, second] = await world.run(Promise.all([revoked.kv.lock("a"), closed.kv.lock("b")]));
  const waiting = revoked.kv.lock("b");
  await world.pass(100);
  revoked.isRevoked = true;
  assertEquals((await world.failure(waiting, 1000)).code, "forbidden");
  await world.stage.until("the next renewal is refused", () => first.lost.aborted, 4000);
  await world.run(closed.kv.close());
  assert(second.lost.aborted);
  assert(await world.run(world.application().kv.get("b")) !== undefined);
});
