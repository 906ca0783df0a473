/** Reading, setting, keeping and removing a TTL, on a simulated cluster. */

import { assert, assertAlmostEquals, assertEquals } from "@std/assert";
import { RedisCalls } from "../../../core/router/calls.ts";
import { KeyspaceEvents } from "../../../core/router/pubsub/keyspace_events.ts";
import { world as routerWorld } from "../router/world.ts";
import { PackageWorld } from "./package_world.ts";

Deno.test("a TTL is read, set, kept by a put, and removed", async () => {
  const world = await PackageWorld.start();
  const { kv } = world.application("p/");
  const ttl = () => world.run(kv.ttl("a"));
  assertEquals([await ttl(), await world.run(kv.expire("a", 1000))], [undefined, { ok: false }]);
  const first = await world.run(kv.put("a", "1", { keepTtl: true }));
  assertEquals(await ttl(), Infinity);

  const second = await world.run(kv.expire("a", 60_000));
  assert(first.ok && second.ok && second.version > first.version, "a new expiry has a new version");
  assertAlmostEquals((await ttl())!, 60_000, 500);
  assertEquals((await world.run(kv.persist("a", { ifVersion: first.version }))).ok, false);
  assertEquals((await world.run(kv.persist("a"))).ok, true);
  assertEquals([await ttl(), (await world.run(kv.get("a")))?.text()], [Infinity, "1"]);

  await world.run(kv.expire("a", 2000));
  await world.pass(1000);
  await world.run(kv.put("a", "2", { keepTtl: true }));
  assertAlmostEquals((await ttl())!, 1000, 500);
  await world.pass(1500);
  assertEquals(await world.run(kv.persist("a")), { ok: false }, "an expired key is not revived");
  assertEquals(await ttl(), undefined);
});

Deno.test("a wrong TTL is refused, and removes none", async () => {
  const world = await PackageWorld.start();
  const { kv } = world.application();
  await world.run(kv.put("a", "1", { ttlMs: 60_000 }));
  for (const ttlMs of [0, -1, NaN, Infinity, undefined, "5"]) {
    assertEquals((await world.failure(kv.expire("a", ttlMs))).code, "invalid");
  }
  assertEquals((await world.failure(kv.put("a", "2", { keepTtl: true, ttlMs: 5 }))).code, "invalid");
  assert((await world.run(kv.ttl("a")))! <= 60_000);
});

Deno.test("a collection or a long string gets and loses a TTL, and keeps its content", async () => {
  const world = await PackageWorld.start();
  const { kv } = world.application();
  const redis = new RedisCalls(world.stage.cluster.clients[0]!.program!.client).callIn(0);
  const call = (...words: string[]) => world.run(redis(...words));
  const items = Array.from({ length: 300 }, (_, i) => `${i}`.padEnd(100, "x"));
  await call("RPUSH", "list", ...items);
  await call("HSET", "hash", "stays", "1", "goes", "2");
  await call("HPEXPIRE", "hash", "2000", "FIELDS", "1", "goes");
  await call("SETRANGE", "long", `${3 << 20}`, "end");
  const keys = ["list", "hash", "long"];
  for (const key of keys) {
    // The second write reads the row of the first before that has committed.
    const [first, second] = await world.run(Promise.all([kv.expire(key, 5000), kv.expire(key, 1000)]));
    assert(first.ok && second.ok && second.version > first.version);
    assert((await world.run(kv.ttl(key)))! <= 1000);
    assertEquals((await world.run(kv.persist(key, { ifVersion: first.version }))).ok, false);
    assertEquals((await world.run(kv.persist(key))).ok, true);
  }
  await world.pass(6000);
  assertEquals(await call("LRANGE", "list", "0", "-1"), items);
  assertEquals(await call("HGETALL", "hash"), ["stays", "1"]);
  assertEquals(await call("GETRANGE", "long", "-3", "-1"), "end");
  await world.run(Promise.all(keys.map((key) => kv.expire(key, 1000))));
  await world.pass(2000);
  assertEquals(await call("EXISTS", ...keys), 0);
});

Deno.test("keyspace notifications report the new TTL of a collection, and no SET", async () => {
  const { call, client, connect, newRouter, run, stage } = await routerWorld({ msn: 1 });
  await call("SADD s member");
  const keyspaceEvents = new KeyspaceEvents();
  const listener = connect(newRouter({ keyspaceEvents }));
  await run(keyspaceEvents.set("EA"));
  await run(listener.subscribe("pattern", "__keyevent*"));
  await run(client.expire("s", 60_000));
  await run(client.expire("s", undefined));
  await stage.pass(1000);
  assertEquals(listener.messages.map((text) => text.split(":")[1]), ["expire s", "persist s"]);
});
