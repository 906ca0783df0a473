/** Clocks that are wrong or are set. The simulated store fails a test at any delete that is early by the true time. */

import { assert, assertAlmostEquals, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { logName } from "../../../core/archive/format/names.ts";
import { parseAt } from "../../../core/archive/reading/at.ts";
import { describeTime } from "../../../core/archive/reading/describe.ts";
import { findMoment } from "../../../core/archive/reading/find.ts";
import { readMoment } from "../../../core/archive/restore/moment.ts";
import { MemoryStore } from "../../../core/archive/store/memory.ts";
import { AS_THEY_ARE } from "../../../core/bulk/load.ts";
import { ScratchFile } from "../../../core/bulk/scratch_file.ts";
import { openNameless } from "../../../core/platform/disk.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { Pacer } from "../../../core/platform/pacer.ts";
import { RedisCalls } from "../../../core/router/calls.ts";
import { catalogOf } from "../../sim/archive/audit.ts";
import type { Scene } from "../../sim/archive/scene.ts";
import { archived, NO_UPKEEP, OFTEN } from "./scenes.ts";
import { START_MS, Written } from "./written.ts";

const HOUR_MS = 3_600_000;
const YEAR_MS = 365 * 24 * HOUR_MS;

/** By how much each clock is set forward. The user is the machine that restores. */
interface Steps {
  readonly store?: number;
  readonly servers?: number;
  readonly user?: number;
}

function setClocks({ bucket, production }: Scene, { store = 0, servers = 0, user = 0 }: Steps): void {
  bucket.aheadMs += store;
  for (const { clock } of production.servers) clock!.wallJumps(servers);
  production.user.clock!.wallJumps(user);
}

async function cutAt(scene: Scene, text: string): Promise<number> {
  const catalog = await catalogOf(scene, scene.bucket.present);
  return (await findMoment(catalog, parseAt(text, scene.production.user.clock!.wallMs()))).cut;
}

/** What a restore of the cut would leave of the TTLs of its keys and fields. */
async function restoredTtlsMs(scene: Scene, cut: number): Promise<number[]> {
  const clock = scene.production.user.clock!;
  const catalog = await catalogOf(scene, scene.bucket.present);
  using scratch = new ScratchFile(openNameless);
  const moment = await findMoment(catalog, { kind: "cut", cut });
  const saved = await readMoment(catalog, moment, { scratch, pacer: new Pacer(clock, Infinity) });
  await saved.check(AS_THEY_ARE, () => {});
  const keys = (await Array.fromAsync(saved.keys(AS_THEY_ARE))).flat();
  return keys.flatMap(({ expiresMs, part }) => expiresMs ?? part!.items.map((item) => item.expiresMs!))
    .map((expiresMs) => expiresMs - clock.wallMs());
}

for (
  const [name, steps] of Object.entries<Steps>({
    "the store's clock": { store: YEAR_MS },
    "the servers' clock": { servers: YEAR_MS },
    "every clock": { store: YEAR_MS, servers: YEAR_MS },
  })
) {
  Deno.test(`no history is deleted while ${name} is a year ahead, and all recovers afterwards`, async () => {
    const { scene, production, bucket } = await archived({ limits: OFTEN, keepMs: 12_000 });
    await scene.pass(3000);
    setClocks(scene, steps);
    await scene.pass(4000);
    assertEquals(/no old moment is deleted/.test(production.status!.warnings.join()), name !== "every clock");
    setClocks(scene, { store: -(steps.store ?? 0), servers: -(steps.servers ?? 0) });
    await scene.pass(2500);
    assert(bucket.present.objects.has(logName(1)));
    const { number } = await scene.mark();
    assertEquals([await cutAt(scene, "0s ago"), production.status!.warnings], [number, []]);
    await scene.until("retention goes on", () => !bucket.present.objects.has(logName(number)), 20_000);
  });
}

for (const [name, nodes, msn] of [["alone", 1, 1], ["sharded", 1, 13], ["at a follower", 3, 1]] as const) {
  Deno.test(`a step forward deletes no history after a restart either: ${name}`, async () => {
    const { scene, production, bucket } = await archived({
      nodes,
      isAlone: nodes === 1,
      config: { msn },
      limits: OFTEN,
      keepMs: 60_000,
    });
    await scene.until("there is a base", () => bucket.manifests.size > 0);
    setClocks(scene, { store: YEAR_MS, servers: YEAR_MS });
    await scene.mark();
    const lost = nodes > 1 ? production.owner : undefined;
    // An owner saves its clocks with the cut, and a follower soon after.
    if (lost !== undefined) await scene.pass(1000);
    for (const machine of production.servers) {
      machine.kill("process");
      if (machine === lost) continue;
      machine.start();
      machine.clock!.wallJumps(YEAR_MS);
    }
    const bases = bucket.manifests.size;
    await scene.until("there are further bases", () => bucket.manifests.size >= bases + 3);
    assert(bucket.present.objects.has(logName(1)));
  });
}

Deno.test("while the clocks disagree, not even what has expired is deleted", async () => {
  const { scene, bucket } = await archived({ limits: OFTEN, keepMs: 1000 });
  setClocks(scene, { store: HOUR_MS });
  await scene.pass(5000);
  assert(bucket.present.objects.has(logName(1)));
});

Deno.test("a clock that is set back, and set right while the cluster is down, deletes no history", async () => {
  const { scene, bucket, restart } = await archived({ limits: OFTEN, keepMs: 30_000 });
  await scene.pass(2000);
  setClocks(scene, { store: -YEAR_MS, servers: -YEAR_MS });
  await scene.pass(3000);
  bucket.aheadMs = 0;
  await restart("stop");
  await scene.pass(4000);
  assert(bucket.present.objects.has(logName(1)));
});

for (
  const [name, steps] of Object.entries<Steps>({
    "the store is two hours behind": { store: -2 * HOUR_MS },
    "the store is two hours ahead": { store: 2 * HOUR_MS },
    "the servers are a day ahead": { servers: 24 * HOUR_MS },
    "the servers are two hours behind": { servers: -2 * HOUR_MS },
    "all clocks are set forward": { store: HOUR_MS, servers: HOUR_MS, user: HOUR_MS },
    "all clocks are set back": { store: -HOUR_MS, servers: -HOUR_MS, user: -HOUR_MS },
  })
) {
  Deno.test(`keys and fields keep their TTLs if ${name}`, async () => {
    const { scene, production } = await archived({ limits: { ...NO_UPKEEP, checkEveryMs: 500 } });
    const call = new RedisCalls(production.client).callIn(0);
    await scene.finish(call("SET", "key", "", "EX", "1800"));
    await scene.finish(call("HSET", "hash", "field", ""));
    await scene.finish(call("HEXPIRE", "hash", "1800", "FIELDS", "1", "field"));
    const expiresMs = scene.bucket.nowMs + 1_800_000;
    const before = await scene.mark();
    setClocks(scene, steps);
    await scene.pass(2500);
    for (const { number } of [before, await scene.mark()]) {
      const ttlsMs = await scene.finish(restoredTtlsMs(scene, number));
      assertEquals(ttlsMs.length, 2);
      for (const ttlMs of ttlsMs) assertAlmostEquals(ttlMs, expiresMs - scene.bucket.nowMs, 1000);
    }
  });
}

Deno.test("a time that the clock has shown twice is refused with both cuts; a time ago is not", async () => {
  const { scene } = await archived({ limits: NO_UPKEEP });
  await scene.pass(5000);
  const early = await scene.mark();
  await scene.pass(3000);
  setClocks(scene, { store: -6000, servers: -6000, user: -6000 });
  await scene.pass(4500);
  const { number } = await scene.mark();
  const twice = describeTime(early.cut!.atMs);
  const { message } = await assertRejects(() => cutAt(scene, twice), KvError, "ambiguous");
  assertMatch(message, new RegExp(`cut ${early.number} .*, cut \\d+ `));
  assertEquals(await cutAt(scene, "0s ago"), number);
  await assertRejects(() => cutAt(scene, "6s ago"), KvError, "ambiguous");
});

Deno.test("each printed time names its own cut, also one in the future or beside a step", async () => {
  const written = new Written();
  const times = new Map<number, number>();
  for (const stepMs of [undefined, undefined, YEAR_MS, undefined, -YEAR_MS, undefined]) {
    written.atMs += (stepMs ?? 0) - 750;
    times.set(await written.round({}, {}, { stepMs }), written.atMs);
  }
  const catalog = await written.catalog();
  const find = (text: string, nowMs = written.atMs) => findMoment(catalog, parseAt(text, nowMs));
  for (const [cut, atMs] of times) assertEquals((await find(describeTime(atMs))).cut, cut);
  await assertRejects(() => find("1s ago", written.atMs - HOUR_MS), KvError, "clock is 1 h behind");
});

Deno.test("a time ago never goes by an owner's clock that is known or suspected to be wrong", async () => {
  const nowMs = START_MS + 10 * HOUR_MS;
  /** The owner's clock was two hours ahead. There is a cut every minute for three hours, and then none. */
  const find = async (stoppedForMs: number, text: string) => {
    const written = new Written(new MemoryStore({ wallMs: () => nowMs }));
    written.atMs = nowMs - stoppedForMs - HOUR_MS;
    for (let i = 0; i < 180; i++) {
      written.atMs += 59_000;
      await written.round({}, {}, { storeAheadMs: -2 * HOUR_MS });
    }
    return (await findMoment(await written.catalog(), parseAt(text, nowMs))).cut;
  };
  assertEquals(await find(300_000, "6m ago"), 179);
  await assertRejects(() => find(300_000, "1m ago"), KvError, "after the archive's last moment");
  // By now the last cut is in the past by both clocks, so either may have been the wrong one.
  await assertRejects(() => find(3 * HOUR_MS, "3h 30m ago"), KvError, "ambiguous");
});
