/** An archive that cannot be restored is not healthy, and it finds its way out. */

import { assert, assertEquals, assertMatch, assertRejects, assertStringIncludes } from "@std/assert";
import { Keys } from "../../../core/archive/format/keys.ts";
import { logName, manifestName, partName } from "../../../core/archive/format/names.ts";
import { holesIn } from "../../../core/archive/inspection/holes.ts";
import { Archive } from "../../../core/archive/reading/archive.ts";
import { checkIsUsable } from "../../../core/archive/restore/founding.ts";
import { PROBE } from "../../../core/archive/store/probe.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { isArchiveHealthy } from "../../../core/ring/archiving.ts";
import { catalogOf, restoreLast } from "../../sim/archive/audit.ts";
import { expectNoWrites } from "../../sim/archive/run.ts";
import { NEW_KEY, OLD_KEY } from "../../sim/archive/scene.ts";
import { archived, NO_UPKEEP, OFTEN } from "./scenes.ts";

Deno.test("a round that has gone to the wrong store is withdrawn, so the real archive has no hole", async () => {
  const { scene, bucket, put } = await archived({ limits: NO_UPKEEP });
  const mount = bucket.unmount();
  for (let i = 0; i < 5; i++) await put("key", `${i}`).then(() => scene.mark());
  mount();
  const { number } = await scene.mark();
  const catalog = await catalogOf(scene, bucket.present);
  assertEquals(await holesIn(catalog, 1, number), []);
  assertEquals([(await catalog.bases()).length, (await restoreLast(scene)).get("0 key")!.value], [1, "4"]);
});

Deno.test("after a late mount the archiver rejoins the real archive, and says so", async () => {
  const { scene, production, bucket, put, restart } = await archived({ limits: OFTEN, keepMs: 1000 });
  await scene.until(
    "the low numbers are free",
    () => bucket.headers.has(logName(12)) && !bucket.present.objects.has(logName(12)),
  );
  await scene.finish(production.activeMaster.program!.stopArchiver());
  const mount = bucket.unmount();
  // The hourly check must not be needed.
  Object.assign(scene.limits, NO_UPKEEP);
  await restart("kill");
  await scene.mark();
  mount();
  await put("key", "after the mount");
  await scene.mark();
  assertEquals((await restoreLast(scene)).get("0 key")?.value, "after the mount");
  assertMatch(production.status!.loss, /as after a mount/);
});

for (const when of ["while the archiver runs", "before a restart"]) {
  Deno.test(`a directory that is unmounted ${when} gets no second archive`, async () => {
    const { scene, production, bucket, put, restart } = await archived({ limits: NO_UPKEEP });
    bucket.isDirectory = true;
    await scene.pass(1000);
    if (when === "before a restart") await scene.finish(production.activeMaster.program!.stopArchiver());
    const mount = bucket.unmount();
    if (when === "before a restart") await restart("kill");
    await put("key", "meanwhile");
    await scene.until(
      "the status says why",
      () => /is empty now: mount/.test(production.status?.trouble ?? ""),
    );
    assertEquals([...bucket.present.objects.keys()].filter((name) => name !== PROBE), []);
    mount();
    await scene.mark();
    assertEquals((await restoreLast(scene)).get("0 key")?.value, "meanwhile");
  });
}

Deno.test("a take-over begins a new archive in a directory that was emptied", async () => {
  const { scene, production, bucket, put } = await archived({ limits: NO_UPKEEP });
  bucket.isDirectory = true;
  bucket.unmount();
  await put("key", "value");
  await scene.until("the status says why", () => /is empty now: mount/.test(production.status!.trouble));
  await scene.finish(production.client.admin.archive({ action: "take-over" }));
  await scene.mark();
  assertEquals((await restoreLast(scene)).get("0 key")?.value, "value");
});

for (const how of ["emptied", "halved", "cold"] as const) {
  for (const what of ["part", "round"]) {
    Deno.test(`a ${what} that is ${how} raises an alarm, and a mark waits for a new base`, async () => {
      const { scene, production, bucket, put, restart } = await archived({ limits: OFTEN, keepMs: 60_000 });
      await put("key", "value");
      await scene.until("there is a base", () => bucket.manifests.size > 0);
      Object.assign(scene.limits, NO_UPKEEP);
      await scene.pass(500);
      await put("large", scene.random.bytes(1300));
      const { number } = await scene.mark();
      await scene.mark();
      const base = [...bucket.manifests.values()].at(-1)!;
      bucket.spoil(what === "part" ? partName(base.id, base.parts.length - 1) : logName(number), how);
      await restart("stop");
      await scene.mark();
      assertEquals((await restoreLast(scene)).get("0 key")!.value, "value");
      assert(!isArchiveHealthy(production.status!));
    });
  }
}

Deno.test("a full store is cleared of what has expired, down to one base, and not by a copy", async () => {
  const { scene, production, bucket, put, restart } = await archived({ limits: OFTEN, keepMs: 8000 });
  const image = production.image();
  await put("key", scene.random.bytes(5000));
  await scene.finish(production.client.delete("key"));
  await scene.until("there is a base", () => bucket.manifests.size > 0);
  await scene.finish(production.activeMaster.program!.stopArchiver());
  bucket.fill();
  await scene.pass(9000);
  const copy = await scene.startSite("staging", image);
  await scene.until("the copy is refused", () => copy.status!.isRefused);
  expectNoWrites(scene, "staging");
  await restart("kill");
  await put("key", "later");
  await scene.mark();
  assertEquals((await restoreLast(scene)).get("0 key")!.value, "later");
});

Deno.test("a full store is a problem at once, and keeps what has not expired", async () => {
  const { scene, production, bucket } = await archived({ limits: OFTEN, keepMs: 60_000 });
  await scene.until("there is a base", () => bucket.manifests.size > 0);
  bucket.fill();
  await scene.pass(2000);
  assertMatch(production.status!.warnings[0]!, /store is full.*enlarge/);
  assert(bucket.present.objects.has(logName(1)));
});

Deno.test("without the old key, a base makes later moments restorable", async () => {
  const { scene, production, bucket, put, restart } = await archived({
    isEncrypted: true,
    limits: NO_UPKEEP,
  });
  await put("key", "value");
  for (const lines of [[NEW_KEY, OLD_KEY], [NEW_KEY]]) {
    production.keys = Keys.parse(lines.join("\n"), "/etc/kv keys", scene.random);
    await restart("stop");
    await scene.mark();
  }
  assertEquals((await restoreLast({ ...scene, keys: production.keys })).get("0 key")!.value, "value");
  assertStringIncludes(production.status!.loss, "kv archive verify memory --archive-key '/etc/kv keys'");
  assertEquals([bucket.manifests.size, production.status!.warnings], [1, []]);
  const reply = await scene.finish(production.client.admin.archive({ action: "store" }));
  assertEquals(reply!.keyFile, "/etc/kv keys");
});

Deno.test("a key that only some rounds since the base need is missed too", async () => {
  const { scene, production, put, restart } = await archived({ isEncrypted: true, limits: NO_UPKEEP });
  await put("key", "value");
  for (const lines of [[NEW_KEY, OLD_KEY], [OLD_KEY, NEW_KEY], [OLD_KEY]]) {
    production.keys = Keys.parse(lines.join("\n"), "keys", scene.random);
    await restart("stop");
    await scene.mark();
  }
  assertEquals((await restoreLast({ ...scene, keys: production.keys })).get("0 key")!.value, "value");
});

Deno.test("with a key that reads nothing, the status names take-over, which goes on", async () => {
  const { scene, production, put, restart } = await archived({ isEncrypted: true, limits: NO_UPKEEP });
  await put("key", "value");
  production.keys = Keys.parse(NEW_KEY, "keys", scene.random);
  await restart("stop");
  await scene.until("it is refused", () => production.status!.isRefused);
  assertMatch(production.status!.trouble, /add the right key.*take-over/);
  await scene.finish(production.client.admin.archive({ action: "take-over" }));
  await scene.mark();
  assertEquals((await restoreLast({ ...scene, keys: production.keys })).get("0 key")!.value, "value");
});

for (const how of ["emptied", "halved"] as const) {
  Deno.test(`after a head that is ${how}, the archive goes on with a break, but not at a copy`, async () => {
    const { scene, production, bucket, put, restart } = await archived({ limits: NO_UPKEEP });
    const image = production.image();
    await put("key", "value");
    await scene.mark();
    await put("large", scene.random.bytes(1300));
    await scene.finish(production.activeMaster.program!.stopArchiver());
    bucket.spoil(logName((await catalogOf(scene, bucket.present)).head.number), how);
    const copy = await scene.startSite("staging", image);
    await scene.until("the copy is refused", () => copy.status!.isRefused);
    await restart("kill");
    await scene.until("a cut is stored", () => [...bucket.headers.values()].some(({ cut }) => cut?.isBreak));
    assertEquals((await restoreLast(scene)).get("0 key")!.value, "value");
    expectNoWrites(scene, "staging");
  });
}

Deno.test("an archive whose whole log is gone goes on after a take-over", async () => {
  const { scene, production, bucket, put, restart } = await archived({ limits: OFTEN, keepMs: 60_000 });
  await put("key", "value");
  await scene.until("there is a base", () => bucket.manifests.size > 0);
  await scene.finish(production.activeMaster.program!.stopArchiver());
  for (const name of bucket.headers.keys()) bucket.spoil(name, "deleted");
  await restart("kill");
  await scene.until("it is refused", () => production.status!.isRefused);
  await scene.finish(production.client.admin.archive({ action: "take-over" }));
  const { number } = await scene.mark();
  assert([...bucket.manifests.keys()][0]! > manifestName(number));
  assertEquals((await restoreLast(scene)).get("0 key")!.value, "value");
});

Deno.test("a store that can never work stops a founding, and is a problem at once afterwards", async () => {
  const { scene, production, bucket, restart } = await archived({
    limits: { ...NO_UPKEEP, unprovenMs: 60_000 },
  });
  bucket.faults.ignoresConditions = true;
  const archive = new Archive(bucket.storeFor(production.user.process!, "founder"), Keys.NONE);
  await assertRejects(() => scene.finish(checkIsUsable(archive)), KvError, "ignores If-None-Match");
  await restart("stop");
  await scene.until("it is not healthy", () => !isArchiveHealthy(production.status!), 3000);
});

Deno.test("an archiver that cannot read its archive is soon not healthy", async () => {
  const { scene, production, bucket, restart } = await archived({ limits: NO_UPKEEP });
  await scene.finish(production.activeMaster.program!.stopArchiver());
  bucket.setDown(true);
  await restart("kill");
  await scene.until("it is not healthy", () => !isArchiveHealthy(production.status!), 3000);
  bucket.setDown(false);
  await scene.until("it is healthy", () => isArchiveHealthy(production.status!));
});
