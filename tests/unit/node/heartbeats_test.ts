/** Neither an fsync nor records hold up heartbeats. */

import { assert, assertEquals } from "@std/assert";
import { cluster as methods } from "../../../core/rpc/server_messages.ts";
import type { ReplicateBatch } from "../../../proto/gen/kv/v1/cluster.ts";
import { cluster } from "./cluster.ts";
import { ThreeReplicas } from "./three_replicas.ts";

/** Advances the simulation, and asserts that the owner keeps its lease all the time. */
async function assertLeased({ stage, nodes: [owner] }: ThreeReplicas, forMs: number): Promise<void> {
  for (let ms = 0; ms < forMs; ms += 20) {
    await stage.pass(20);
    assert(owner.program!.replica(0)!.owner?.hasLease, `no lease after ${ms} ms`);
  }
}

for (const [i, who] of ["the owner", "a follower"].entries()) {
  Deno.test(`heartbeats: a stalled fsync of ${who} ends no lease, and moves no slot`, async () => {
    const three = await ThreeReplicas.start();
    const { stage, nodes } = three;
    // The simulation sets this limit itself. Without it, a node chooses as it does in production.
    Reflect.deleteProperty(stage.cluster.plan.config, "syncNowBytesMax");
    await three.restart(nodes[i]!);
    await three.reunite();
    await stage.until("the slot is back", () => three.owner === nodes[0]);
    const { epoch } = three.ring.slots[0]!;
    nodes[i]!.disk!.delaySyncs(1200);
    const put = stage.cluster.clients[0]!.program!.client.put("key", "1");
    await assertLeased(three, 1000);
    nodes[i]!.disk!.delaySyncs(0);
    await assertLeased(three, 5000);
    assertEquals([(await put).outcome, three.ring.slots[0]!.epoch], ["created", epoch]);
  });
}

/** Three replicas, whose replication streams to the last one each carry this many bytes in a millisecond. */
async function throttled(bytesPerMs: number): Promise<ThreeReplicas> {
  const three = await ThreeReplicas.start();
  const [owner, , follower] = three.nodes;
  const { transport, clock } = owner.world!;
  const open = transport.stream.bind(transport);
  transport.stream = (to, method, replies) => {
    const stream = open(to, method, replies);
    if (method.path !== methods.replicate.path) return stream;
    let sent = Promise.resolve();
    const send: typeof stream.send = (message) => {
      const records = (message as ReplicateBatch).records.slice();
      sent = sent.then(async () => {
        if (records.length > 1000) await clock.sleep(records.length / bytesPerMs);
        stream.send({ ...message, records });
      });
      return true;
    };
    return { ...stream, send };
  };
  await three.restart(follower);
  await three.reunite();
  return three;
}

function writeMuch({ stage }: ThreeReplicas): Promise<unknown> {
  const entries = Array.from({ length: 30 }, (_, i) => [`key${i}`, "v".repeat(50_000)] as const);
  return stage.cluster.clients[0]!.program!.client.putMany(entries);
}

Deno.test("heartbeats: records on a slow link end no lease, and their follower stays in sync", async () => {
  const three = await throttled(1100);
  const { isrSeq } = three.ring.slots[0]!;
  let isWritten = false;
  void writeMuch(three).then(() => isWritten = true);
  await assertLeased(three, 1000);
  assert(!isWritten);
  await assertLeased(three, 2000);
  assertEquals([isWritten, three.ring.slots[0]!.isrSeq, three.stage.cluster.violations], [true, isrSeq, []]);
});

Deno.test("heartbeats: the bypass does not hide a stream that is stuck", async () => {
  const three = await throttled(0.001);
  three.stage.cluster.masters[0]!.kill("power");
  writeMuch(three).catch(() => {});
  await three.stage.pass(5000);
  assertEquals(three.owner?.name, undefined);
});

Deno.test("heartbeats: the bypass brings no lease from a follower that knows a later owner", async () => {
  const three = await throttled(0.001);
  three.stage.cluster.masters[0]!.kill("power");
  writeMuch(three).catch(() => {});
  await assertLeased(three, 1000);
  three.nodes[2].program!.ownership.heard(0, three.ring.slots[0]!.epoch + 1);
  await three.stage.pass(600);
  assertEquals(three.owner?.name, undefined);
});

Deno.test("heartbeats: a stall of all disks drives no follower out", async () => {
  const { stage } = await cluster({ msn: 1, syncNowBytesMax: 0 });
  const { nodes, rings } = stage.cluster;
  await stage.pass(2000);
  const { isrSeq } = rings.ring!.slots[0]!;
  for (const { disk } of nodes) disk!.delaySyncs(1500);
  await stage.put("key", "1");
  assertEquals(rings.ring!.slots[0]!.isrSeq, isrSeq);
});
