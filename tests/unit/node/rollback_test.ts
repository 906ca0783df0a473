/** Disks and coordinators that come back with less: no committed write is dropped silently, and no alarm is false. */

import { assert, assertEquals, assertMatch, assertRejects, assertStringIncludes } from "@std/assert";
import { KvError } from "../../../core/platform/errors.ts";
import { asideOf, ThreeReplicas } from "./three_replicas.ts";

const LOST = '"key":"k","value":"lost"';

/**
 * While c is down, a and b acknowledge k = lost. Then the coordinator and b are rolled back, and b and c serve. No
 * ring records that anything is amiss.
 */
async function forked(history: (three: ThreeReplicas) => Promise<unknown>): Promise<ThreeReplicas> {
  const three = await ThreeReplicas.start({ minInSync: 2 });
  const [, b, c] = three.nodes;
  const oldRing = three.ring;
  const oldDisk = b.disk!.copy();
  c.kill("process");
  await history(three);
  await three.rollCoordinatorBack(oldRing);
  b.disk!.putBack(oldDisk);
  b.start();
  c.start();
  await three.served();
  assertEquals([await three.valueOf("k"), three.ring.slots[0]!.alone], [undefined, undefined]);
  return three;
}

async function assertQuarantined(three: ThreeReplicas): Promise<void> {
  await three.reunite();
  assertStringIncludes(asideOf(three.nodes[0]), LOST);
  assertMatch(await three.problems(), /keeps quarantined replicas of slot 0/);
  assertEquals(three.stage.cluster.violations, []);
}

Deno.test("rollback: two epochs with one number are told apart, and the loser's writes are quarantined", async () => {
  let epoch = 0;
  const three = await forked(async (three) => {
    await three.restart(three.nodes[0]);
    await three.stage.put("k", "lost");
    await three.stage.pass(1000);
    epoch = three.ring.slots[0]!.epoch;
  });
  while (three.ring.slots[0]!.epoch < epoch) await three.restart(three.owner!);
  for (let i = 0; i < 10; i++) await three.stage.put("k", "kept");
  assertEquals(three.ring.slots[0]!.epoch, epoch);
  await assertQuarantined(three);
  assertEquals(await three.valueOf("k"), "kept");
  assertMatch(three.nodes[0].disk!.aside()[0]!, /-shared-\d+\.jsonl$/);
});

Deno.test("rollback: a write is quarantined although its commit had reached no disk", async () => {
  const three = await forked(async ({ stage }) => {
    await stage.put("k", "lost");
  });
  await assertQuarantined(three);
  assertMatch(asideOf(three.nodes[0]), /"value":"lost","version":\d+,"committed":false/);
});

Deno.test("rollback: a busy follower quarantines a write of a term that the owner has too", async () => {
  const three = await ThreeReplicas.start({ minInSync: 2 });
  const { stage, nodes: [a, b, c], ring: oldRing } = three;
  c.kill("process");
  await stage.put("early", "2");
  // An old copy of a has the term without c, so the terms of b show nothing amiss.
  const oldDisk = a.disk!.copy();
  await stage.put("k", "lost");
  for (let passedMs = 0; passedMs < 300; passedMs += 10) {
    await stage.put("other", `${passedMs}`);
    await stage.pass(10);
  }
  await three.rollCoordinatorBack(oldRing);
  a.disk!.putBack(oldDisk);
  a.start();
  c.start();
  await three.served();
  assertEquals(await three.valueOf("k"), undefined);
  await three.reunite();
  assertStringIncludes(asideOf(b), LOST);
});

Deno.test("rollback: a node that knows a later epoch than the ring does not take the slot down", async () => {
  let epoch = 0;
  const three = await forked(async (three) => {
    for (let i = 0; i < 4; i++) await three.restart(three.stage.ownerOf("k") as typeof three.nodes[0]);
    await three.stage.put("k", "lost");
    await three.stage.pass(1000);
    epoch = three.ring.slots[0]!.epoch;
  });
  await three.stage.put("k", "kept");
  assert(three.ring.slots[0]!.epoch < epoch);
  await assertQuarantined(three);
  assertEquals(await three.valueOf("k"), "kept");
});

Deno.test("rollback: a node that has only started terms of its own raises no alarm", async () => {
  const three = await forked(async (three) => {
    await three.restart(three.nodes[0]);
    await three.stage.pass(1000);
  });
  await three.stage.put("k", "kept");
  await three.reunite();
  assertEquals(await three.problems(), "");
});

Deno.test("rollback: an owner that has less than a replica out of sync waits for force-owner", async () => {
  const three = await ThreeReplicas.start();
  const [a, b, c] = three.nodes;
  const oldDisk = a.disk!.copy();
  await three.stage.put("k", "acknowledged");
  await three.stage.pass(1000);
  for (const node of [b, c]) await three.stop(node);
  await three.inSync(1);
  a.kill("process");
  a.disk!.putBack(oldDisk);
  three.stage.cluster.forgetHistory();
  for (const node of [a, b]) node.start();
  await three.stage.pass(20_000);
  assertEquals(three.owner?.name, undefined);
  assertStringIncludes(
    await three.problems(),
    `kv admin force-owner 0 ${b.program!.address} --accept-data-loss`,
  );
  await three.force(b);
  await three.reunite();
  assertEquals([await three.valueOf("k"), await three.problems()], ["acknowledged", ""]);
});

Deno.test("rollback: with waitForCopiesMs never, a restarted owner serves alone only if it is forced to", async () => {
  const three = await ThreeReplicas.start({ waitForCopiesMs: "never" });
  const [a] = three.nodes;
  await assertRejects(() => three.force(a), KvError, "is alive and has an intact replica");
  for (const node of three.nodes) node.kill("process");
  a.start();
  await three.stage.pass(120_000);
  assertEquals(three.owner?.name, undefined);
  assertStringIncludes(
    await three.problems(),
    `kv admin force-owner 0 ${a.program!.address} --accept-data-loss`,
  );
  await three.force(a);
  await three.served();
  assertEquals(await three.valueOf("early"), "1");
});

for (const hasMore of [true, false]) {
  const what = hasMore ? "quarantines what it has beyond it" : "raises no alarm if it has nothing more";
  Deno.test(`rollback: a node that returns after an owner was forced ${what}`, async () => {
    const three = await ThreeReplicas.start();
    const [a, b, c] = three.nodes;
    await three.stop(c);
    if (hasMore) await three.stage.put("k", "lost");
    await three.stage.pass(1000);
    for (const node of [a, b]) node.kill("process");
    c.start();
    await three.stage.pass(10_000);
    await three.force(c, true);
    await three.stage.put("early", "2");
    await three.reunite();
    assertEquals([a, b].map((node) => asideOf(node).includes(LOST)), [hasMore, hasMore]);
    assertEquals(await three.problems() !== "", hasMore);
  });
}
