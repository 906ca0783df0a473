/** In the package, no work outlives its abort, close or deadline, and a failure says what was done. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import type { ConnectedKv } from "../../../core/client/package/kv.ts";
import { OperationKind } from "../../../proto/gen/kv/v1/kv.ts";
import { PackageWorld } from "./package_world.ts";

const CALLS: Readonly<Record<string, (kv: ConnectedKv, options: object) => Promise<unknown>>> = {
  get: (kv, options) => kv.get("a", options),
  getMany: (kv, options) => kv.getMany(["a", "b"], options),
  put: (kv, options) => kv.put("a", 1, options),
  delete: (kv, options) => kv.delete("kept", options),
  add: (kv, options) => kv.add("a", 1, options),
  list: (kv, options) => Array.fromAsync(kv.list("", options)),
  count: (kv, options) => kv.count("", options),
  deleteAll: (kv, options) => kv.deleteAll("", options),
  lock: (kv, options) => kv.lock("a", options),
};

for (const end of ["abort", "close", "deadline"] as const) {
  Deno.test(`${end}: every call that is waiting for the cluster ends, and has no effect later`, async () => {
    const world = await PackageWorld.start();
    const { kv: observer } = world.application();
    await world.run(observer.put("kept", 1));
    for (const [name, call] of Object.entries(CALLS)) {
      const application = world.application();
      const controller = new AbortController();
      world.cutOff(application);
      const work = call(application.kv, {
        signal: controller.signal,
        timeoutMs: end === "deadline" ? 150 : 60_000,
      });
      await world.pass(100);
      if (end === "abort") controller.abort();
      if (end === "close") void application.kv.close();
      const { code, outcome } = await world.failure(work, 100);
      assertEquals([code, outcome], [end === "abort" ? "aborted" : "unavailable", "not done"], name);
      world.heal();
      await world.pass(1500);
      assertEquals(application.streams.size, 0, `${name} has left a stream open`);
    }
    assertEquals((await world.all(observer.list(""))).map(({ key }) => key), ["kept"]);
  });
}

Deno.test("the smallest and largest timeouts work in every call", async () => {
  const world = await PackageWorld.start();
  for (const [name, call] of Object.entries(CALLS)) {
    const { kv } = world.application(name);
    const soonest = call(world.application(`${name} soon`).kv, { timeoutMs: Number.MIN_VALUE });
    const code = await world.run(soonest.then(() => "in time", ({ code }) => code), 100);
    assert(["in time", "unavailable", "unreachable", "outcome-unknown"].includes(code), `${name}: ${code}`);
    await world.run(call(kv, { timeoutMs: Number.MAX_VALUE }));
  }
});

Deno.test("abort: a write that was already sent has an unknown outcome, and is not sent again", async () => {
  const world = await PackageWorld.start();
  const application = world.application();
  await world.run(application.kv.get("a"));
  world.cutOff(application);
  let attempts = 0;
  application.onSend = () => attempts++;
  const controller = new AbortController();
  const put = application.kv.put("a", 1, { signal: controller.signal, timeoutMs: 60_000 });
  await world.pass(10);
  controller.abort("enough");
  const { code, outcome, cause } = await world.failure(put, 10);
  assertEquals([code, outcome, cause], ["aborted", "unknown", "enough"]);
  world.heal();
  await world.pass(3000);
  assertEquals(attempts, 1);
});

for (const how of ["aborted", "forbidden"] as const) {
  Deno.test(`deleteAll that is ${how} halfway stops, and reports how many keys it deleted`, async () => {
    const world = await PackageWorld.start();
    const application = world.application();
    const { kv: observer } = world.application();
    await world.run(Promise.all(Array.from({ length: 700 }, (_, i) => observer.put(`key${i}`, 1))));
    const controller = new AbortController();
    let deletes = 0;
    application.onSend = ({ kind }) => {
      if (kind !== OperationKind.DELETE || ++deletes !== 300) return;
      queueMicrotask(() => how === "aborted" ? controller.abort() : application.isRevoked = true);
    };
    const error = await world.failure(application.kv.deleteAll("key", { signal: controller.signal }));
    await world.pass(2000);
    const gone = 700 - await world.run(observer.count("key"));
    assertEquals([error.outcome, error.deleted], ["unknown", how === "aborted" ? 512 : 256]);
    assert(gone >= error.deleted! && gone <= 512, `${gone} keys are gone`);
    assertStringIncludes(error.message, how === "aborted" ? "was aborted" : "may not");
    assertStringIncludes(error.message, `stopped after deleting ${error.deleted} keys`);
  });
}

Deno.test("a list or watch that is aborted between two steps lets the client go idle", async () => {
  const world = await PackageWorld.start();
  const application = world.application();
  const { kv, streams } = application;
  for (const key of ["a", "b"]) await world.run(kv.put(key, 1));
  const controller = new AbortController();
  const options = { signal: controller.signal };
  const list = kv.list("", options);
  const watch = kv.watch({ prefix: "" }, options);
  await world.run(Promise.all([list.next(), watch.next()]));
  controller.abort();
  await world.pass(1500);
  assertEquals(streams.size, 0);
  assertEquals(
    [(await world.failure(list.next())).code, (await world.run(watch.next())).done],
    ["aborted", true],
  );
});

Deno.test("watch: return ends a pending next", async () => {
  const world = await PackageWorld.start();
  const watch = world.application().kv.watch("a");
  await world.run(watch.next());
  const pending = watch.next();
  await world.pass(10);
  assertEquals((await world.run(Promise.all([pending, watch.return()]), 10)).map(({ done }) => done), [
    true,
    true,
  ]);
});

Deno.test("watch: lost rights are thrown after the events before them, also to a caller that was busy", async () => {
  const world = await PackageWorld.start();
  const application = world.application();
  const watch = application.kv.watch("a");
  await world.run(watch.next());
  await world.run(application.kv.put("a", 1));
  await world.pass(100);
  application.isRevoked = true;
  await world.pass(1000);
  assertEquals((await world.run(watch.next())).value?.type, "put");
  assertEquals((await world.failure(watch.next())).code, "forbidden");
});

Deno.test("watch: a long outage is logged once, and the watch resumes after it", async () => {
  const world = await PackageWorld.start();
  const { kv, warnings } = world.application();
  const watches = [kv.watch("a"), kv.watch("a")];
  await world.run(Promise.all(watches.map((watch) => watch.next())));
  const node = world.stage.ownerOf("a");
  node.kill("process");
  await world.pass(8000);
  assertEquals(warnings, ["a watch is interrupted, and keeps trying to resume"]);
  node.start();
  await world.run(kv.put("a", 1));
  for (const watch of watches) while ((await world.run(watch.next())).value?.type !== "put");
});
