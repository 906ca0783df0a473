/** The waits for a machine that stays away after a power loss: for its ZooKeeper, its slots and its replicas. */

import { assert, assertEquals } from "@std/assert";
import type { Config } from "../../../core/platform/config.ts";
import { Silences } from "../../../core/platform/silences.ts";
import { Fleet, type Host } from "../../sim/peers/fleet.ts";
import { nodeAddress } from "../../sim/peers/server.ts";
import { primaryFirst, start } from "./helpers.ts";

/** Cuts the power of three machines, of which one is out of sync, and starts all but the primary. */
async function withoutPrimary(config: Partial<Config> = {}) {
  const fleet = new Fleet(12, { waitForCopiesMs: 30_000, ...config });
  const [primary, heir, behind] = await primaryFirst(fleet, await fleet.found());
  behind.machine.kill("power");
  assert(await fleet.write([primary]));
  await fleet.pass(2000);
  for (const { machine } of [primary, heir]) machine.kill("power");
  start(heir, behind);
  return { fleet, primary, heir, two: [heir, behind] };
}

async function untilWrite(fleet: Fleet, hosts: readonly Host[]): Promise<number> {
  const startMs = fleet.around.scheduler.nowMs;
  assert(await fleet.write(hosts));
  return fleet.around.scheduler.nowMs - startMs;
}

function assertBetween(ms: number, leastMs: number, mostMs: number): void {
  assert(ms >= leastMs && ms <= mostMs, `${ms} ms`);
}

for (const msn of [1, 13]) {
  Deno.test(`waits: those for one missing machine take as long as the longest: ${msn} slots`, async () => {
    const { fleet, two } = await withoutPrimary({ msn });
    assertBetween(await untilWrite(fleet, two), 30_000, 35_000);
    assertEquals(await fleet.lostKeys(two), []);
  });
}

Deno.test("waits: a new master does not wait again for an owner that its machine has waited for", async () => {
  const fleet = new Fleet(13);
  const [, ...two] = await primaryFirst(fleet, await fleet.found());
  // A node saves its ring up to a second late.
  await fleet.pass(2000);
  for (const { machine } of fleet.hosts) machine.kill("power");
  start(...two);
  assertBetween(await untilWrite(fleet, two), 10_000, 14_500);
});

Deno.test("waits: an answer of the missing machine restarts the wait", async () => {
  const { fleet, primary, two } = await withoutPrimary();
  await fleet.pass(25_000);
  start(primary);
  // It answers, but cannot register.
  primary.machine.program!.zooKeeper.javaStartMs = 60_000;
  await fleet.pass(2000);
  primary.machine.kill("power");
  assertBetween(await untilWrite(fleet, two), 29_000, 35_000);
});

Deno.test("waits: the time in which a machine reaches nobody does not count", async () => {
  const { fleet, two } = await withoutPrimary();
  for (const host of two) fleet.isolate(host);
  await fleet.pass(32_000);
  fleet.around.network.healAll();
  assertBetween(await untilWrite(fleet, two), 30_000, 42_000);
});

Deno.test("waits: the time in which a machine is paused, and asks nobody, does not count", async () => {
  // The first pause comes before the election has begun, and the second one during it.
  for (const beforeMs of [5000, 25_000]) {
    const { fleet, heir, two } = await withoutPrimary();
    await fleet.pass(beforeMs);
    heir.machine.pause();
    await fleet.pass(60_000);
    heir.machine.resume();
    assertBetween(beforeMs + await untilWrite(fleet, two), 30_000, 45_000);
  }
});

Deno.test("waits: a pause does not count towards the wait before ZooKeeper starts", async () => {
  const { fleet, heir, two } = await withoutPrimary();
  await fleet.pass(2000);
  for (const { machine } of two) machine.pause();
  await fleet.pass(60_000);
  for (const { machine } of two) machine.resume();
  await fleet.pass(5000);
  assertEquals(heir.machine.program!.zooKeeper.starts, 0);
});

Deno.test("waits: an empty machine at the missing one's address does not restart the wait for ever", async () => {
  const { fleet, primary, two } = await withoutPrimary();
  fleet.wipe(primary);
  start(primary);
  assertBetween(await untilWrite(fleet, two), 30_000, 50_000);
});

Deno.test("waits: never stays never", async () => {
  const { fleet, primary, two } = await withoutPrimary({ waitForCopiesMs: "never" });
  assert(!await fleet.write(two, 120_000));
  const { problems } = await fleet.health(two);
  assert(problems.some(({ todo }) => todo.includes(nodeAddress(primary.address))));
  start(primary);
  assert(await fleet.write(two));
});

Deno.test("silences: only time between calls without any answer counts towards a later wait", () => {
  let nowMs = 0;
  const silences = new Silences({ nowMs: () => nowMs });
  const fail = (askedMs: number, failedMs: number) => {
    nowMs = failedMs;
    silences.unanswered("a", askedMs);
    silences.heard("b");
  };
  silences.heard("b");
  fail(100, 110);
  fail(900, 1000);
  nowMs = 2000;
  silences.heard("b");
  assertEquals([silences.silentMs("a"), silences.silentMs("b")], [900, 0]);
  assertEquals([silences.begin(900).isOverFor("a"), silences.begin(901).isOverFor("a")], [true, false]);
  silences.answeredFor("a");
  assert(!silences.begin(900).isOverFor("a"));
  // This call was under way when the answer came.
  fail(1500, 2500);
  assertEquals(silences.silentMs("a"), 500);
});

Deno.test("silences: an isolation interrupts a silence, which goes on afterwards", () => {
  let nowMs = 0;
  const silences = new Silences({ nowMs: () => nowMs });
  const ask = (seconds: number, isIsolated: boolean) => {
    for (let i = 0; i < seconds; i++) {
      nowMs += 1000;
      silences.unanswered("a", nowMs - 1000);
      if (!isIsolated) silences.heard("b");
    }
    return silences.silentMs("a");
  };
  silences.heard("b");
  assertEquals([ask(5, false), ask(60, true), ask(1, false), ask(3, false)], [5000, 5000, 5000, 8000]);
});
