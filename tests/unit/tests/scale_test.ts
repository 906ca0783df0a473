/** Pins how the counts of `sim scale` depend on the number of nodes. The runs are deterministic. */

import { assert, assertEquals } from "@std/assert";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { Fleet } from "../../sim/scale/fleet.ts";
import type { LoadName } from "../../sim/scale/loads.ts";
import { busiest, type Counts, divided, mean, measure } from "../../sim/scale/meter.ts";

const SHAPE = { standbys: 0, isRebalanced: true, msn: 31 };

/** Per operation of one data node's share. */
async function cost(fleet: Fleet, name: LoadName, durationMs: number) {
  const { operations, dataNodes, standbys } = await measure(fleet, name, durationMs);
  const share = operations / dataNodes.length;
  assert(share > 20, `${name}: only ${operations} operations`);
  return {
    busiest: divided(busiest(dataNodes), share),
    mean: divided(mean(dataNodes), share),
    standby: divided(busiest(standbys), share),
  };
}

function assertWithin(counts: Counts, limits: Partial<Counts>, what: string): void {
  for (const kind of Object.keys(limits) as (keyof Counts)[]) {
    assert(
      counts[kind] > 0 && counts[kind] <= limits[kind]!,
      `${what}: ${counts[kind]} ${kind}, over ${limits[kind]}`,
    );
  }
}

Deno.test("scale: five times the nodes do five times the work, and no node pays more than a constant", async (t) => {
  await resetScripting();
  const small = await Fleet.start({ ...SHAPE, dataNodes: 3 });
  const large = await Fleet.start({ ...SHAPE, dataNodes: 15 });
  await t.step("an idle node talks to the master and to a few neighbours", async () => {
    await large.pass(5000);
    const { dataNodes, master } = await measure(large, "idle", 1000);
    // Heartbeats with all other nodes would be 370.
    assertWithin(busiest(dataNodes), { messages: 200 }, "a data node");
    assertWithin(master, { messages: 10 * dataNodes.length }, "the master");
  });
  for (const name of ["put", "SET"] as const) {
    await t.step(`${name} costs a request, two replications, their replies, and three fsyncs`, async () => {
      const few = await cost(small, name, 100);
      const many = await cost(large, name, 100);
      assertWithin(many.mean, { messages: 10.5, syncs: 3.2, bytes: 1.1 * few.mean.bytes }, "the mean node");
      assertWithin(many.busiest, { messages: 2 * many.mean.messages }, "the busiest node");
    });
  }
  await t.step("a job costs its own commits, and write-backs to the slots of its keys only", async () => {
    assertWithin((await cost(large, "queues", 250)).mean, { messages: 60, syncs: 15 }, "the mean node");
  });
});

Deno.test("scale: a single standby receives every write of every data node", async () => {
  const { standby } = await cost(await Fleet.start({ ...SHAPE, dataNodes: 6, standbys: 1 }), "put", 100);
  assertEquals(Math.round(standby.messages / 6), 2);
});

Deno.test("scale: with a shard for each node, a job of a tagged queue costs the same on 3 and on 12 nodes", async () => {
  const costOfJob = async (shards: number) => {
    await resetScripting();
    const fleet = await Fleet.start({ ...SHAPE, dataNodes: shards, shards });
    return (await cost(fleet, "queues", 250)).mean;
  };
  const few = await costOfJob(3);
  const many = await costOfJob(12);
  // About five of the messages confirm reads.
  assertWithin(few, { messages: 48, syncs: 11.5 }, "the mean node of 3");
  assertWithin(many, { messages: 1.1 * few.messages, syncs: 1.1 * few.syncs }, "the mean node of 12");
});
