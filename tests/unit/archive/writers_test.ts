/** Who may write to an archive. A copy that writes into the original's archive is a known way to lose both. */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { compress } from "../../../core/archive/format/envelope.ts";
import { sealLogObject } from "../../../core/archive/format/log.ts";
import { LOG } from "../../../core/archive/format/names.ts";
import { RowWriter } from "../../../core/archive/format/rows.ts";
import { finished } from "../../../core/keyspace/steps.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { audit, catalogOf } from "../../sim/archive/audit.ts";
import { Load } from "../../sim/archive/load.ts";
import { cutOffOwnerAndArchiver, expectNoWrites, heal } from "../../sim/archive/run.ts";
import { archived, NO_UPKEEP } from "./scenes.ts";

Deno.test("another cluster writes nothing to the archive, and cannot take it over", async () => {
  const { scene } = await archived();
  const other = await scene.startSite("other");
  await scene.until("it is refused", () => other.status!.isRefused);
  assertMatch(other.status!.trouble, /belongs to another cluster/);
  const takeOver = scene.finish(other.client.admin.archive({ action: "take-over" }));
  await assertRejects(() => takeOver, KvError, "belongs to another cluster");
  await assertRejects(() => scene.mark(other), KvError, "belongs to another cluster");
  expectNoWrites(scene, "other");
});

Deno.test("a copy of an idle cluster stays out, also while production restarts or is down", async () => {
  const { scene, production, restart } = await archived({ limits: NO_UPKEEP });
  const copy = await scene.startSite("staging", production.image());
  await scene.pass(1500);
  await scene.finish(production.activeMaster.program!.stopArchiver());
  await scene.pass(1500);
  await scene.finish(production.activeMaster.program!.stop());
  await scene.until("the copy knows what it is", () => copy.status!.isRefused);
  const takeOver = scene.finish(copy.client.admin.archive({ action: "take-over" }));
  await assertRejects(() => takeOver, KvError, "another process is writing");
  await scene.until("it is refused again", () => copy.status!.isRefused);
  await restart("kill");
  await scene.mark();
  expectNoWrites(scene, "staging");
});

Deno.test("a copy that starts first after an orderly stop takes the archive, and every moment stays", async () => {
  const { scene, production, put } = await archived({ limits: NO_UPKEEP });
  await put("key", "production");
  const before = await scene.mark();
  await scene.finish(production.activeMaster.program!.stopArchiver());
  for (const machine of production.servers) machine.kill("process");
  const copy = await scene.startSite("staging", production.image());
  await put("key", "staging", copy);
  const after = await scene.mark(copy);
  await production.start();
  await scene.until("production is refused", () => production.status!.isRefused);
  const moments = await audit(scene);
  assertEquals(
    [before, after].map(({ number }) => moments.get(number)!.get("0 key")!.value),
    ["production", "staging"],
  );
});

Deno.test("old disks that have counted up to the same epochs and positions are refused, until a take-over", async () => {
  const { scene, production, bucket, put, restart } = await archived({ limits: NO_UPKEEP });
  const image = production.image();
  await restart("stop");
  await put("key", "first history");
  const before = await scene.mark();
  production.destroy();
  bucket.setDown(true);
  const old = await scene.startSite("old", image);
  for (let i = 0; i < 5; i++) await put("key", "second history", old);
  bucket.setDown(false);
  await scene.until("it is refused", () => old.status!.isRefused || old.status!.cut > before.number + 1);
  assertMatch(old.status!.trouble, /lacks writes that the archive has/);
  expectNoWrites(scene, "old");
  await scene.finish(old.client.admin.archive({ action: "take-over" }));
  const after = await scene.mark(old);
  const moments = await audit(scene);
  assertEquals(
    [before, after].map(({ number }) => moments.get(number)!.get("0 key")!.value),
    ["first history", "second history"],
  );
  const catalog = await catalogOf(scene, bucket.present);
  assertEquals((await catalog.events(await catalog.first())).gaps.map(({ isBreak }) => isBreak), [true]);
});

Deno.test("after an orderly stop the archive has the last write, and goes on at once; after a crash it waits", async () => {
  const { scene, put, cuts, restart } = await archived({ limits: { ...NO_UPKEEP, stillMs: 20_000 } });
  const delayMs = async (how: "stop" | "kill") => {
    const startMs = scene.scheduler.nowMs;
    await restart(how);
    await scene.mark();
    return scene.scheduler.nowMs - startMs;
  };
  await put("key", "last");
  assert(await delayMs("stop") < 10_000);
  assertEquals(
    (await audit(scene)).get(cuts().find(({ cut }) => cut!.isLast)!.number)!.get("0 key")!.value,
    "last",
  );
  assert(await delayMs("kill") > 19_000);
});

Deno.test("a deposed owner gives no cuts, and two archivers keep one chain", async () => {
  const { scene, production } = await archived({ nodes: 3, limits: NO_UPKEEP });
  new Load(production, scene.random.fork("load")).start();
  cutOffOwnerAndArchiver(production);
  await scene.pass(4000);
  await heal(scene);
  await scene.mark();
  await audit(scene);
});

Deno.test("a predecessor's late object takes a number, and the archiver goes on after it", async () => {
  const { scene, production, bucket, put } = await archived({ limits: NO_UPKEEP });
  const head = await scene.mark();
  const draft = { isFirst: true, cut: head.cut };
  const rows = finished(compress(new RowWriter().take()));
  const late = finished(sealLogObject(scene.keys, head.clusterId, head, draft, rows));
  assert(
    await scene.finish(bucket.storeFor(production.user.process!, "late").create(late.name, late.content)),
  );
  await put("key", "value");
  const { number } = await scene.mark();
  assertEquals((await audit(scene)).get(number)!.get("0 key")!.value, "value");
});

Deno.test("a store that fails is not taken for an empty one, and one that overwrites is not used", async () => {
  const { scene, production, bucket, cuts, restart } = await archived({ limits: NO_UPKEEP });
  bucket.faults.unlistable = LOG;
  await restart("stop");
  const stored = cuts().length;
  const creates = () => bucket.requests.filter(({ method }) => method === "create").length;
  const before = creates();
  await scene.pass(4000);
  assertEquals([creates(), production.status!.trouble], [before, "the store does not answer"]);
  bucket.faults.ignoresConditions = true;
  bucket.faults.unlistable = undefined;
  await scene.until("it has tried", () => /If-None-Match/.test(production.status!.trouble));
  assertEquals(cuts().length, stored);
});
