/** The package's sessions on a simulated cluster. `node/sessions_test.ts` has their faults. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { atLevel9, PackageWorld } from "./package_world.ts";

Deno.test("a session keeps its idle client open, and stores values as put does", async () => {
  const world = await PackageWorld.start();
  const { kv, warnings } = world.application("p/");
  const { kv: observer } = world.application();
  const session = await world.run(kv.session({ ttlMs: 5000 }));
  await world.run(session.put("a", { port: 1 }));
  const current = await world.run(kv.get("a"));
  assertEquals(await world.run(session.put("a", {}, { ifVersion: 0 })), { ok: false, current: current! });
  await world.pass(12_000);
  assertEquals([(await world.run(observer.get("p/a")))?.json(), session.lost.aborted], [{ port: 1 }, false]);
  await world.run(session.close());
  assertEquals([await world.run(observer.get("p/a")), warnings], [undefined, []]);
  assertEquals((await world.failure(session.put("a", 1))).code, "refused");
});

Deno.test("closing the client loses its sessions, whose keys then expire", async () => {
  const world = await PackageWorld.start();
  const { kv } = world.application();
  const session = await world.run(kv.session({ ttlMs: 1000 }));
  await world.run(session.put("a", 1));
  await world.run(kv.close());
  assertEquals(session.lost.aborted, true);
  await world.run(session.close());
  await world.pass(1000);
  assertEquals(await world.run(world.application().kv.get("a")), undefined);
});

Deno.test("a put that cannot open its session is not done, and a close that fails warns", async () => {
  const world = await PackageWorld.start();
  const application = world.application();
  const session = await world.run(application.kv.session({ ttlMs: 60_000 }));
  await world.run(session.put("a", 1));
  world.cutOff(application);
  assertEquals((await world.failure(session.put("b", 1, { timeoutMs: 500 }))).outcome, "not done");
  await world.run(session.close());
  assertStringIncludes(application.warnings.join(), "could not close a session");
});

Deno.test("no option that would outlive a session is ignored, and old servers are refused", async () => {
  const world = await PackageWorld.start();
  const { kv } = world.application();
  const session = await world.run(kv.session({ ttlMs: 86_400_000 }));
  const calls = [
    () => kv.session({ ttlMs: 0 }),
    () => kv.session({ ttlMs: 86_400_001 }),
    () => kv.session({ ttl: 5 }),
    () => kv.put("a", 1, { session }),
    () => session.put("a", 1, { ttlMs: 5 } as object),
    () => session.put("a", 1, { keepTtl: true } as object),
  ];
  for (const call of calls) assertEquals((await world.failure(call())).code, "invalid");
  const { message } = await world.failure(atLevel9(world.application()).kv.session());
  assertStringIncludes(message, "finish the upgrade");
});
