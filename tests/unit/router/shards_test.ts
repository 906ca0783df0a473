/** A cluster of shards: what stays in one needs no other, the rest is atomic, and machines come and go. */

import { assert, assertEquals } from "@std/assert";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import type { DataNode } from "../../../core/node/data_node.ts";
import { layoutOfShards } from "../../../core/platform/limits.ts";
import { placementOf } from "../../../core/ring/placement.ts";
import { sameRef } from "../../../core/ring/ring.ts";
import type { Machine } from "../../sim/machine.ts";
import { Stage } from "../../sim/stories/stage.ts";
import { world } from "./world.ts";

/** With three shards, these tags are in the shards 0, 1 and 2. */
const TAGS = ["{b}", "{c}", "{a}"];

async function threeShards() {
  const base = await world(layoutOfShards(3));
  const { cluster } = base.stage;
  assertEquals(TAGS.map((tag) => cluster.slotOf(tag)), [0, 1, 2]);
  /** The length of each shard's log. */
  const logs = () =>
    TAGS.map((tag, shard) => {
      const { program } = base.stage.ownerOf(tag) as Machine<DataNode>;
      return program!.ownership.ownerAt(shard).committedLsn;
    });
  return { ...base, logs };
}

Deno.test("shards: a script on the undeclared keys of one tag writes to one log", async () => {
  await resetScripting();
  const { call, logs, stage } = await threeShards();
  // The prefix through the second colon is in another shard than the tag.
  const tag = TAGS.find((each) => stage.cluster.slotOf(each) !== stage.cluster.slotOf("a:b:"))!;
  const queue = `a:b:${tag}`;
  const before = logs();
  const script = "for i=1,9 do redis.call('SET',KEYS[1]..i,i) end".replaceAll(" ", "\t");
  assertEquals(await call(`eval ${script} 1 ${queue}`), "nil");
  await stage.pass(2000);
  const grown = logs().map((lsn, shard) => lsn - before[shard]!);
  assertEquals(grown, TAGS.map((each) => each === tag ? 1 : 0));
});

Deno.test("shards: a transaction over all shards is seen by the native client and by each shard", async () => {
  const { call, client, run } = await threeShards();
  const keys = TAGS.map((tag) => `${tag}balance`);
  for (const key of keys) await run(client.put(key, "10"));
  assertEquals(await call(keys.map((key) => `incr ${key}`).join("; ")), "11; 11; 11");
  for (const key of keys) {
    assertEquals(await call(`get ${key}`), "11");
    assertEquals(await run(client.add(key, 1)).then(() => call(`get ${key}`)), "12");
  }
  assertEquals(await call(`mget ${keys.join(" ")}`), "12 12 12");
});

/** A cluster whose data nodes start one by one. */
function growing(shards: number, dataNodes: number) {
  const shape = { masters: 1, dataNodes, standbys: 0, config: layoutOfShards(shards) };
  const stage = new Stage({ name: "shards", about: "", ...shape, script: () => Promise.resolve() });
  const { cluster } = stage;
  stage.start(...[...cluster.masters, ...cluster.clients].map(({ name }) => name));
  const ring = () => cluster.rings.ring!;
  const settle = (members: number) =>
    stage.until("each shard is where it should be", () => {
      if (cluster.rings.ring === undefined) return false;
      const { nodes, standbys, slots } = ring();
      const { wanted } = placementOf(ring());
      return nodes.length + standbys.length === members &&
        slots.every(({ owner, isr }, slot) =>
          sameRef(owner, wanted[slot]?.ref) && isr.length === Math.min(3, members)
        );
    }, 120_000);
  const shares = () =>
    [...Map.groupBy(ring().slots, ({ owner }) => owner!.id).values()].map(({ length }) => length).sort();
  return { stage, nodes: cluster.dataNodes, ring, settle, shares };
}

Deno.test("shards: each machine that joins gets an even share", async () => {
  const { nodes, ring, settle, shares } = growing(12, 6);
  const expected = [[12], [6, 6], [4, 4, 4], [3, 3, 3, 3], [2, 2, 2, 3, 3], Array(6).fill(2)];
  for (const [i, node] of nodes.entries()) {
    node.start();
    await settle(i + 1);
    assertEquals(shares(), expected[i]);
  }
  const replicas = Map.groupBy(placementOf(ring()).copies.flat(), ({ id }) => id);
  assertEquals([...replicas.values()].map(({ length }) => length), Array(6).fill(4));
});

Deno.test("shards: the shares are even after a killed machine returns, and after each drain", async () => {
  const { stage, nodes, ring, settle, shares } = growing(12, 5);
  for (const [i, node] of nodes.entries()) {
    node.start();
    await settle(i + 1);
  }
  const victim = nodes[1]!;
  const { id } = victim.program!.self;
  victim.kill("power");
  await stage.until(
    "its shards have failed over",
    () => ring().slots.every(({ owner }) => owner && owner.id !== id),
  );
  victim.start();
  await stage.until("it owns a shard again", () => ring().slots.some(({ owner }) => owner?.id === id));
  await settle(5);
  assertEquals(shares(), [2, 2, 2, 3, 3]);

  const { client } = stage.cluster.clients[0]!.program!;
  for (const [i, expected] of [[3, 3, 3, 3], [4, 4, 4]].entries()) {
    const drain = client.admin.drain(nodes[i]!.program!.self);
    await settle(expected.length);
    await drain;
    assertEquals(shares(), expected);
  }
});

for (const how of ["drained", "lost"]) {
  Deno.test(`shards: a further machine is an empty spare, and replaces one that is ${how}`, async () => {
    const { stage, nodes, ring, settle, shares } = growing(3, 4);
    for (const [i, node] of nodes.entries()) {
      node.start();
      await settle(i + 1);
    }
    const spare = nodes[3]!.program!.self;
    assertEquals(ring().standbys.map(({ ref }) => ref), [spare]);
    assert(ring().slots.every(({ isr }) => !isr.some((ref) => sameRef(ref, spare))));
    await stage.put(TAGS[1]!, "kept");
    const leaver = stage.ownerOf(TAGS[1]!) as Machine<DataNode>;
    const { client } = stage.cluster.clients[0]!.program!;
    const drain = how === "drained" ? client.admin.drain(leaver.program!.self) : undefined;
    if (how === "lost") leaver.kill("power");
    const hasLabel = () => ring().nodes.some(({ ref, standIn }) => sameRef(ref, spare) && !standIn);
    await stage.until("the spare has the label", hasLabel);

    await settle(3);
    await drain;
    assertEquals(shares(), [1, 1, 1]);
    assertEquals(ring().slots[1]!.owner, spare);
    assertEquals((await stage.get(TAGS[1]!)).kind, "value");
  });
}
