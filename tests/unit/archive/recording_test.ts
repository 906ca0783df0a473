/** What the archiver records: through outages of the store, with wrong clocks, and when it is asked for a mark. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { flushesOf } from "../../../core/archive/reading/flushes.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { SLICE_BYTES } from "../../../core/archive/format/slices.ts";
import { RedisCalls, ReplyError } from "../../../core/router/calls.ts";
import { audit, catalogOf } from "../../sim/archive/audit.ts";
import { Load } from "../../sim/archive/load.ts";
import { archived, NO_UPKEEP } from "./scenes.ts";

Deno.test("while the store is down no write waits, and the queue is bounded; later only names are listed", async () => {
  const config = { recentBytesMax: 4096, spoolMemoryBytesMax: 4096 };
  const { scene, production, bucket, put } = await archived({
    config,
    limits: { ...NO_UPKEEP, stillMs: 1000 },
  });
  for (let i = 0; i < 40; i++) await put(`old${i}`, scene.random.bytes(2000));
  await scene.mark();
  bucket.setDown(true);
  const { queueMemoryBytes, queueDiskBytes } = scene.limits;
  for (let i = 0; i < 120; i++) {
    const startMs = scene.scheduler.nowMs;
    await put("hot", scene.random.bytes(1000));
    assert(scene.scheduler.nowMs - startMs < 50, "a write has waited");
    await scene.pass(30);
    // The owner sends up to 16 more replies.
    assert(production.status!.queuedBytes <= 2 * queueMemoryBytes + queueDiskBytes + 18_000);
  }
  assert(production.scratchBytes > 0 && production.scratchBytes <= queueDiskBytes);
  assert(production.status!.ageMs > 3000);
  await scene.finish(production.client.delete("old0"));
  for (let i = 0; i < 10; i++) await put("hot", scene.random.bytes(1000));
  const before = bucket.ever.objects.size;
  bucket.setDown(false);
  await scene.mark();
  await audit(scene);
  const later = [...bucket.ever.objects.values()].slice(before);
  assert(later.reduce((sum, { content }) => sum + content.length, 0) < 80_000, "all values were sent again");
  assertEquals([production.status!.queuedBytes, production.status!.trouble], [0, ""]);
});

Deno.test("a slow store slows a first copy that is larger than the queue, and gets all of it", async () => {
  const { scene, production, bucket, put, restart } = await archived({
    config: { listedMax: 1 },
    limits: NO_UPKEEP,
  });
  // Each reply of the owner has four of these keys.
  for (let i = 0; i < 320; i++) await put(`key${i}`, scene.random.bytes(250));
  await scene.finish(production.activeMaster.program!.stopArchiver());
  for (const objects of [bucket.present.objects, bucket.ever.objects, bucket.headers]) objects.clear();
  bucket.faults.delayMs = 30;
  await restart("kill");
  await scene.until("the copy is stored", () => {
    assert(production.status!.queuedBytes < 45_000);
    return production.status!.cut > 0;
  });
  assertEquals([...(await audit(scene)).values()][0]!.size, 320);
});

Deno.test("an idle cluster stores one object for each empty round, and a busy one for each cut", async () => {
  const { scene, bucket, put } = await archived({ limits: NO_UPKEEP });
  await scene.pass(500);
  const requestsDuring = async (work: () => Promise<void>) => {
    const before = bucket.requests.length;
    await work();
    const { create = [], get = [], ...others } = Object.groupBy(
      bucket.requests.slice(before),
      ({ method }) => method,
    );
    assertEquals(others, {});
    assert(get.length <= create.length + 1, `${get.length} reads for ${create.length} objects`);
    return create.length;
  };
  const idle = await requestsDuring(() => scene.pass(5000));
  assert(idle >= 4 && idle <= 7, `${idle} requests`);
  const startMs = scene.scheduler.nowMs;
  const busy = await requestsDuring(async () => {
    for (let i = 0; i < 100; i++) await put("key", "").then(() => scene.pass(20));
  });
  assert(busy <= 1 + (scene.scheduler.nowMs - startMs) / scene.limits.cutEveryMs, `${busy} requests`);
});

Deno.test("large commands are whole at each cut of a single slot, also when the stream lags", async () => {
  const { scene, production } = await archived({
    config: { largeRows: 4 },
    limits: { ...NO_UPKEEP, cutEveryMs: 0 },
  });
  const calls = new RedisCalls(production.client);
  const keys = Array.from({ length: 16 }, (_, i) => `wide${i}`);
  production.nodes[0]!.disk!.delaySyncs(20);
  for (let i = 0; i < 25; i++) {
    // The owner then waits for the archiver's acknowledgements, while the next command begins.
    if (i === 5) production.network.slow(production.owner.name, production.activeMaster.name, 300);
    await scene.finish(calls.callIn(0)("MSET", ...keys.flatMap((key) => [key, `${i}`])));
  }
  assert((await audit(scene)).size > 8);
});

Deno.test("transfers between slots are whole at each of many cuts", async () => {
  const limits = { ...NO_UPKEEP, slowCutEveryMs: 20 };
  const { scene, production } = await archived({ nodes: 2, config: { msn: 13 }, limits });
  for (let i = 0; i < 3; i++) new Load(production, scene.random.fork(`load ${i}`)).start();
  await scene.pass(2000);
  assert((await audit(scene)).size > 10);
});

Deno.test("before-flush is a cut just before the flush, which does not wait for the store", async () => {
  const { scene, production, bucket, put } = await archived({ limits: NO_UPKEEP });
  const { client, network, activeMaster, owner } = production;
  const flush = async (value: string) => {
    await put("key", value);
    const startMs = scene.scheduler.nowMs;
    await scene.finish(client.admin.markBeforeFlush());
    await scene.finish(new RedisCalls(client).multi(0, [["FLUSHDB"]]));
    return scene.scheduler.nowMs - startMs;
  };
  bucket.setDown(true);
  assert(await flush("marked") < 500);
  bucket.setDown(false);
  await scene.mark();
  network.slow(activeMaster.name, owner.name, 2300);
  assert(await flush("too late") < 2200);
  network.slow(activeMaster.name, owner.name, 0);
  await scene.pass(1000);
  await scene.mark();
  const catalog = await catalogOf(scene, bucket.present);
  const { flushes } = await flushesOf(catalog, await catalog.first(), catalog.head);
  const moments = await audit(scene);
  assertEquals(
    flushes.map(({ moment, missedWrites }) => [moments.get(moment.cut)!.get("0 key")?.value, missedWrites]),
    [["marked", 0], [undefined, 1]],
  );
  assertEquals((await catalog.events(await catalog.first())).marks.filter(({ name }) => name !== "here"), []);
});

for (const msn of [1, 13]) {
  Deno.test(`a final mark has every acknowledged write, and reopen makes it void: ${msn} slots`, async () => {
    const nodes = msn === 1 ? 1 : 2;
    const { scene, production, bucket, put } = await archived({
      nodes,
      config: { msn, largeRows: 4 },
      limits: NO_UPKEEP,
    });
    const { client } = production;
    const call = new RedisCalls(client).callIn(0);
    const load = new Load(production, scene.random.fork("load"));
    load.start();
    await scene.finish(client.put("expiring", "", { ttlMs: 1500 }));
    await scene.pass(500);
    // The owners hear of the seal late.
    for (const owner of production.owner.program!.ownership.owners.values()) {
      const adopt = owner.adopt.bind(owner);
      owner.adopt = (...ring) => void production.owner.clock!.after(800, () => adopt(...ring));
    }
    const final = await scene.finish(client.admin.archive({ action: "final", name: "end" }));
    await scene.pass(1500);
    await assertRejects(() => put("key", ""), KvError, "until kv archive reopen");
    await assertRejects(() => scene.finish(call("SET", "key", "")), ReplyError, "read only replica");
    assertEquals(await scene.finish(call("GET", "expiring")), null);
    const moments = await audit(scene);
    assertEquals(
      moments.get(final!.cut)!.get("0 counter")!.value,
      await scene.finish(call("GET", "counter")),
    );
    const wide = moments.get(final!.cut)!.get("0 wide0")?.value ?? null;
    assertEquals(wide, await scene.finish(call("GET", "wide0")));
    bucket.setDown(true);
    const reopening = client.admin.archive({ action: "reopen" });
    await scene.pass(1000);
    await assertRejects(() => put("key", ""), KvError, "until kv archive reopen");
    bucket.setDown(false);
    await scene.finish(reopening);
    const { counted } = load;
    await scene.until("writes go on", () => load.counted > counted);
    const catalog = await catalogOf(scene, bucket.present);
    assertEquals((await catalog.events(await catalog.first())).marks.at(-1)!.isVoid, true);
  });
}

Deno.test("the event loop turns between the slices of an object, as it is compressed, encrypted and hashed", async () => {
  const { scene, production, put } = await archived({ isEncrypted: true, limits: NO_UPKEEP });
  const clock = production.activeMaster.clock!;
  const nextSlice = clock.nextSlice.bind(clock);
  let pauses = 0;
  clock.nextSlice = () => {
    pauses++;
    return nextSlice();
  };
  const pausesFor = async (slices: number) => {
    pauses = 0;
    await put("key", scene.random.bytes(slices * SLICE_BYTES));
    await scene.mark();
    return pauses;
  };
  const few = await pausesFor(1);
  assertEquals(await pausesFor(9) - few, 3 * 8);
  await audit(scene);
});
