/** Lists in reverse, on a simulated cluster. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { atLevel9, PackageWorld } from "./package_world.ts";

Deno.test("a list in reverse mirrors the list, across pages and owners", async () => {
  const world = await PackageWorld.start();
  const { kv } = world.application();
  // One slot gets several blocks of its index, and its owner several pages.
  const names = [
    "a",
    "k",
    "k\0",
    "l",
    ...Array.from({ length: 700 }, (_, i) => i % 2 ? `k${i}` : `k{t}${i}`),
  ];
  await world.run(Promise.all(names.map((name) => kv.put(name, ""))));
  const down = names.toSorted().reverse();
  const listed = async (prefix: string, options = {}) =>
    (await world.all(kv.list(prefix, { reverse: true, ...options }))).map(({ key }) => key);
  assertEquals(await listed(""), down);
  assertEquals(await listed("k"), down.slice(1, -1));
  assertEquals(await listed("k", { limit: 3 }), down.slice(1, 4));
  assertEquals(await listed("k", { after: down[200], limit: 30 }), down.slice(201, 231));
  assertEquals(await listed("k", { after: "z", limit: 1 }), [down[1]]);
  assertEquals(await listed("k", { after: "k1" }), ["k\0", "k"]);
  assertEquals([await listed("k", { after: "b" }), await listed("", { after: "" })], [[], []]);
});

Deno.test("what a server of 0.9 lacks is refused at its ring level", async () => {
  const world = await PackageWorld.start();
  const { kv } = atLevel9(world.application());
  const calls = [
    () => kv.expire("a", 1000),
    () => kv.persist("a"),
    () => kv.resumeWatch("a", "").next(),
    () => kv.elect("a", 1),
    () => kv.leader("a"),
    () => kv.watchLeader("a").next(),
    () => kv.put("a", 1, { keepTtl: true }),
    () => kv.list("", { reverse: true }).next(),
  ];
  for (const each of calls) assertStringIncludes((await world.failure(each())).message, "finish the upgrade");
});
