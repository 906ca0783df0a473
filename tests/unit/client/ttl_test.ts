/** Reading, setting, keeping and removing a TTL, on a simulated cluster. */

import { assert, assertAlmostEquals, assertEquals } from "@std/assert";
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
