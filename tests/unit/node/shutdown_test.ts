/** Stops and stalls do not leave a slot with fewer replicas that may lead than `minInSync`. */

import { assertEquals, assertMatch, assertThrows } from "@std/assert";
import { KvError } from "../../../core/platform/errors.ts";
import { replaceFileNow } from "../../../core/platform/replace_file.ts";
import { bareRecord, RecordKind } from "../../../core/storage/log/record.ts";
import { ThreeReplicas } from "./three_replicas.ts";

const CONFIG = { minInSync: 2, waitForCopiesMs: 600_000 };

/** The first two start without the last one. They do not wait for it, and the election is clean. */
async function assertServedByFirstTwo(three: ThreeReplicas): Promise<void> {
  const [, second, first] = three.nodes;
  for (const node of [first, second]) node.start();
  await three.served();
  assertEquals([await three.valueOf("early"), (await three.stage.put("k", "1")).kind], ["1", "written"]);
  await three.reunite();
  assertEquals([await three.problems(), three.stage.cluster.violations], ["", []]);
  assertEquals(three.ring.slots[0]!.alone, undefined);
}

Deno.test("shutdown: the second node to stop stays in sync if the coordinator ends with it", async () => {
  const three = await ThreeReplicas.start(CONFIG);
  const [last, second, first] = three.nodes;
  const { ensemble } = three.stage.cluster;
  for (const node of [first, second]) await three.stop(node);
  await three.stage.pass(2000);
  ensemble.outage(true);
  await three.stage.pass(10_000);
  await three.stop(last);
  await three.stage.pass(10_000);
  ensemble.outage(false);
  await assertServedByFirstTwo(three);
});

Deno.test("shutdown: if the coordinator lives on, the last node serves reads, and takes the second back as it stops", async () => {
  const three = await ThreeReplicas.start(CONFIG);
  const [last, second, first] = three.nodes;
  for (const node of [first, second]) await three.stop(node);
  await three.inSync(1);
  assertEquals(await three.valueOf("early"), "1");
  await three.stop(last);
  await assertServedByFirstTwo(three);
});

Deno.test("shutdown: no late record makes the note of a clean stop void", async () => {
  const three = await ThreeReplicas.start(CONFIG);
  const { storage, ownership: { cleanStop } } = three.nodes[1].program!;
  const save = cleanStop.save.bind(cleanStop);
  let refusals = 0;
  cleanStop.save = async (isConfirmed) => {
    await save(isConfirmed);
    const { lastEpoch, lastLsn } = storage.slot(0);
    assertThrows(
      () => storage.append(bareRecord(RecordKind.EpochStart, 0, lastEpoch + 1, lastLsn + 1)),
      KvError,
    );
    refusals++;
  };
  await three.stop(three.nodes[1]);
  assertEquals(refusals, 1);
});

Deno.test("shutdown: a failover leaves the lost owner in sync if minInSync needs it", async () => {
  const three = await ThreeReplicas.start(CONFIG);
  const [owner, , first] = three.nodes;
  await three.stop(first);
  const { epoch } = three.ring.slots[0]!;
  owner.kill("process");
  await three.stage.until("the slot has another owner", () => three.ring.slots[0]!.epoch > epoch);
  assertEquals(three.ring.slots[0]!.isr.length, 2);
  assertEquals(await three.valueOf("early"), "1");
});

Deno.test("shutdown: a stalled last follower stays in sync while writes are refused, until another can replace it", async () => {
  const three = await ThreeReplicas.start(CONFIG);
  const [owner, stalled, other] = three.nodes;
  await three.stop(other);
  // It goes on granting leases, but acknowledges no record.
  stalled.program!.storage.whenSynced = () => {};
  void three.stage.ask("k", { kind: "put", value: "1" });
  await three.stage.pass(30_000);
  assertEquals(three.stage.inSync(0), [owner.name, stalled.name]);
  assertMatch(await three.problems(), /no writes, only reads: .* does not keep up, and minInSync is 2/);
  assertMatch(owner.program!.ownership.ownerAt(0).writeRefusal()!.message, /does not keep up/);
  assertEquals(await three.valueOf("early"), "1");
  other.start();
  assertEquals((await three.stage.put("l", "2")).kind, "written");
  assertEquals(three.stage.inSync(0), [owner.name, other.name]);
});

for (const harm of ["a copy from an earlier stop", "its older files beside the note of its last stop"]) {
  Deno.test(`shutdown: a node that starts on ${harm} waits for the other replicas`, async () => {
    const three = await ThreeReplicas.start(CONFIG);
    const [last, second, first] = three.nodes;
    await three.stop(second);
    const older = second.disk!.copy();
    await three.reunite();
    await three.stop(first);
    await three.stage.put("k", "acknowledged");
    for (const node of [second, last]) await three.stop(node);
    if (harm.includes("note")) {
      const path = "/data/stopped.json";
      replaceFileNow(older, "/data", "stopped.json", second.disk!.copy().content(path));
    }
    second.disk!.putBack(older);
    three.stage.cluster.reduced(second);
    for (const node of [first, second]) node.start();
    await three.stage.pass(30_000);
    assertEquals(three.owner?.name, undefined);
    await three.reunite();
    assertEquals(await three.valueOf("k"), "acknowledged");
  });
}
