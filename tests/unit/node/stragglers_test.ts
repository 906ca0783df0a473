/** Whole clusters in which one or two nodes stay slow, while others pause, restart or leave. */

import { assert, assertEquals } from "@std/assert";
import type { Config } from "../../../core/platform/config.ts";
import { membersOf } from "../../../core/ring/ring.ts";
import { Stage } from "../../sim/stories/stage.ts";
import { type Node, ThreeReplicas } from "./three_replicas.ts";

const KEYS = Array.from({ length: 30 }, (_, i) => [`k${i}`, "v"] as const);

async function started(dataNodes: number, standbys: number, config: Partial<Config>): Promise<Stage> {
  const stage = new Stage({
    ...{ name: "stragglers", about: "", masters: 1, dataNodes, standbys },
    config: { minInSync: 2, ...config },
    script: () => Promise.resolve(),
  });
  stage.start(...stage.cluster.names);
  const { rings } = stage.cluster;
  await stage.until("all are in sync", () => rings.ring?.slots.every(({ isr }) => isr.length === 3)!);
  await stage.pass(3000);
  return stage;
}

function delayPacketsTo({ cluster }: Stage, node: Node, ms: number): void {
  for (const other of cluster.nodes) if (other !== node) cluster.network.slow(other.name, node.name, ms);
}

/** Writes without waiting for the replies, so that some are always in flight. Returns the errors so far. */
function keepWriting({ cluster }: Stage, everyMs: number, entries = KEYS): unknown[] {
  const { program, clock } = cluster.clients[0]!;
  const errors: unknown[] = [];
  clock!.every(everyMs, () => void program!.client.putMany(entries).catch((error) => errors.push(error)));
  return errors;
}

function drained(stage: Stage, node: Node): Promise<void> {
  const { clients, rings } = stage.cluster;
  const { self } = node.program!;
  void clients[0]!.program!.client.admin.drain(self);
  const hasLeft = () => rings.ring!.slots.every(({ isr }) => isr.every(({ id }) => id !== self.id));
  return stage.until("the drained node has no replica in sync", hasLeft, 30_000);
}

function unfitOf({ cluster }: Stage): string[] {
  const unfit = membersOf(cluster.rings.ring!).filter(({ unfit }) => unfit !== undefined);
  return unfit.map(({ ref }) => cluster.machineOf(ref.id)!.name).toSorted();
}

Deno.test("stragglers: a drain ends while another node stands aside", async () => {
  const stage = await started(5, 0, { msn: 13 });
  const { nodes: [slow, leaving], rings, violations } = stage.cluster;
  slow!.disk!.delaySyncs(200);
  keepWriting(stage, 1000);
  await stage.until("it has stepped aside", () => unfitOf(stage).includes(slow!.name), 30_000);
  await drained(stage, leaving!);
  assert(rings.ring!.slots.every(({ isr }) => isr.length >= 2));
  assertEquals([unfitOf(stage), violations], [[slow!.name], []]);
});

for (const [lateMs, stragglers] of [[100, "step-aside"], [400, "stay"]] as const) {
  Deno.test(`stragglers: a busy slot is handed over beside a replica that is ${lateMs} ms away`, async () => {
    const stage = await started(1, 3, { msn: 1, stragglers });
    const { cluster } = stage;
    const [owner, , distant] = cluster.rings.ring!.slots[0]!.isr.map(({ id }) =>
      cluster.machineOf(id) as Node
    );
    delayPacketsTo(stage, distant!, lateMs);
    const errors = keepWriting(stage, 15, KEYS.slice(0, 1));
    await stage.pass(2000);
    await drained(stage, owner!);
    assertEquals([errors, cluster.violations], [[], []]);
  });
}

Deno.test("stragglers: two slow disks that share a slot do not shield each other", async () => {
  const stage = await started(6, 0, { msn: 13 });
  const { cluster } = stage;
  const pair = cluster.rings.ring!.slots[0]!.isr.slice(0, 2).map(({ id }) => cluster.machineOf(id)!);
  keepWriting(stage, 250);
  for (const { disk } of pair) disk!.delaySyncs(60);
  await stage.until("two are unfit", () => unfitOf(stage).length === 2, 30_000);
  await stage.pass(2000);
  assertEquals(unfitOf(stage), pair.map(({ name }) => name).toSorted());
  assert(cluster.rings.ring!.slots.every(({ isr }) => isr.length >= 2));
});

Deno.test("stragglers: a short pause of the owner does not bring one back", async () => {
  const three = await ThreeReplicas.start({ minInSync: 2 });
  const { stage, nodes: [owner, , late] } = three;
  delayPacketsTo(stage, late, 500);
  await stage.pass(20_000);
  const before = three.ring.slots[0]!;
  assertEquals(before.isr.length, 2);
  for (let pauses = 0; pauses < 3; pauses++) {
    owner.process!.heldUntilMs = stage.cluster.scheduler.nowMs + 550;
    await stage.pass(5000);
  }
  assertEquals(three.ring.slots[0], before);
});

Deno.test("stragglers: one that is to stay rejoins after a restart, although its leases arrive expired", async () => {
  const three = await ThreeReplicas.start({ minInSync: 2, stragglers: "stay" });
  const { stage, nodes: [, , late] } = three;
  delayPacketsTo(stage, late, 700);
  await stage.pass(5000);
  await three.restart(late);
  await stage.pass(15_000);
  const settled = three.ring.slots[0]!;
  assertEquals(settled.isr.length, 3);
  await stage.put("later", "2");
  await stage.pass(10_000);
  assertEquals([three.ring.slots[0], await three.problems()], [settled, ""]);
});
