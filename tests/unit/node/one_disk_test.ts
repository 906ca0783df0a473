/** With the default settings, no acknowledged write of three nodes rests on one disk, and no old disk serves alone. */

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { healthOf } from "../../../core/health/health.ts";
import { type Config, defaultConfig } from "../../../core/platform/config.ts";
import { layoutOfShards } from "../../../core/platform/limits.ts";
import { membersOf } from "../../../core/ring/ring.ts";
import { Stage } from "../../sim/stories/stage.ts";
import { cluster } from "./cluster.ts";
import { ThreeReplicas } from "./three_replicas.ts";

const { minInSync, waitForCopiesMs, healAfterMs } = defaultConfig();
const DEFAULTS = { minInSync, waitForCopiesMs };

/** Whether a write is acknowledged within a few seconds. */
async function takesWrites(stage: Stage, key = "k"): Promise<boolean> {
  const client = stage.cluster.clients[0]!.program!;
  let kind: string | undefined;
  void client.operate(key, { kind: "put", value: client.value() }, 8000).then((answer) => kind = answer.kind);
  await stage.until("the write ends", () => kind !== undefined);
  return kind === "written";
}

const LAYOUTS = { "a single slot": { msn: 1 }, "shards": layoutOfShards(2), "a labelled ring": {} };

for (const [name, layout] of Object.entries(LAYOUTS)) {
  Deno.test(`one disk: with ${name}, the last of three nodes refuses writes until a dead one is drained`, async () => {
    const { stage, client, run } = await cluster({ ...layout, healAfterMs: 5000 });
    await stage.put("k", "1");
    const last = stage.ownerOf("k");
    const [first, second] = stage.cluster.nodes.filter((node) => node !== last);
    const { self } = first!.program!;
    for (const node of [first!, second!]) node.kill("process");
    await stage.pass(15_000);
    assert(!await takesWrites(stage), "giving nodes up lowers nothing");
    assertEquals((await stage.get("k")).kind, "value");
    await run(client.admin.drain(self));
    assert(await takesWrites(stage));
  });
}

Deno.test("one disk: while a second replica catches up, the refusal says to wait for it", async () => {
  const three = await ThreeReplicas.start(DEFAULTS);
  const [a, b, c] = three.nodes;
  b.kill("process");
  await three.inSync(2);
  await three.stage.put("k", "1");
  c.kill("process");
  await three.inSync(1);
  three.stage.cluster.network.slow(a.name, b.name, 200);
  b.start();
  const refusal = () => `${a.program!.ownership.ownerAt(0).writeRefusal()?.message}`;
  await three.stage.until("it says so", () => /requires 2; wait until .+ has caught up/.test(refusal()));
  await three.inSync(2);
  assert(await takesWrites(three.stage));
});

Deno.test("one disk: the refusal and the status name the ways out", async () => {
  const three = await ThreeReplicas.start(DEFAULTS);
  const [, b, c] = three.nodes;
  for (const node of [b, c]) node.kill("process");
  await three.inSync(1);
  await three.stage.pass(100);
  assertMatch(
    `${three.owner!.program!.ownership.ownerAt(0).writeRefusal()?.message}`,
    /minInSync requires 2; start another node, or remove a dead one with kv admin drain/,
  );
  for (const waitMs of [0, 2 * healAfterMs]) {
    await three.stage.pass(waitMs);
    assertMatch(
      await three.problems(),
      /no writes, only reads: .*kv admin drain 10\S+, or restart its node with minInSync 1/,
    );
  }
});

for (const config of [{ minInSync: 1 }, { copies: 2 }] satisfies Partial<Config>[]) {
  Deno.test(`one disk: with ${JSON.stringify(config)}, the last of three nodes takes writes`, async () => {
    const { stage } = await cluster({ msn: 1, ...config });
    for (const node of stage.cluster.standbys) node.kill("process");
    assert(await takesWrites(stage));
  });
}

Deno.test("one disk: a standby of two nodes goes on taking writes, and the status says what is left", async () => {
  const shape = { masters: 1, dataNodes: 1, standbys: 1 };
  const stage = new Stage({ name: "pair", about: "", ...shape, config: {}, script: () => Promise.resolve() });
  stage.start(...stage.cluster.names);
  const { rings, dataNodes: [owner], clients: [client] } = stage.cluster;
  await stage.until(
    "both are in sync",
    () => rings.ring?.slots.every(({ isr }) => isr.length === 2) ?? false,
  );
  owner!.kill("process");
  assert(await takesWrites(stage));
  let notes: readonly string[] | undefined;
  void client!.program!.client.status().then(({ servers }) => notes = healthOf(rings.ring, servers).notes);
  await stage.until("the status answers", () => notes !== undefined);
  assertMatch(notes!.join("\n"), /^Only one disk is left for slots 0\.\.12: .* acknowledges writes alone/);
});

for (const order of [[1, 2], [2, 1]] as const) {
  Deno.test(`one disk: if the owner's is lost, the status names the follower that left last, ${order}`, async () => {
    const three = await ThreeReplicas.start(DEFAULTS);
    const early = three.nodes[order[0]];
    const late = three.nodes[order[1]];
    early.kill("process");
    await three.stage.put("k", "paid");
    late.pause("paused");
    await three.inSync(1);
    three.stage.cluster.lose(three.nodes[0]);
    early.start();
    late.resume();
    await three.stage.pass(10_000);
    assertStringIncludes(await three.problems(), `kv admin force-owner 0 ${late.program!.address} `);
    await three.force(late, true);
    assertEquals(await three.valueOf("k"), "paid");
  });
}

for (const index of [0, 1]) {
  Deno.test(`old disk: node ${index} does not serve alone, and gets the later writes from the others`, async () => {
    const three = await ThreeReplicas.start(DEFAULTS);
    const old = three.nodes[index]!;
    const oldDisk = old.disk!.copy();
    await three.stage.put("early", "2");
    for (const node of three.nodes) node.kill("process");
    old.disk!.putBack(oldDisk);
    three.stage.cluster.reduced(old);
    old.start();
    await three.stage.pass(2 * healAfterMs);
    assertEquals(three.owner?.name, undefined);
    assertMatch(
      await three.problems(),
      /waits for most replicas.*start the servers that are down.*kv admin force-owner 0/,
    );
    await three.reunite();
    assertEquals([await three.valueOf("early"), await three.problems()], ["2", ""]);
  });
}

Deno.test("old disk: an empty replacement makes no majority, even after a further restart", async () => {
  const three = await ThreeReplicas.start(DEFAULTS);
  const [a, b] = three.nodes;
  three.stage.cluster.lose(b);
  await three.inSync(2);
  for (const node of three.nodes) node.kill("process");
  for (const node of [a, b]) node.start();
  await three.stage.pass(40_000);
  await three.restart(a);
  await three.stage.pass(40_000);
  assertEquals(three.owner?.name, undefined);
  await three.force(a);
  await three.stage.put("k", "1");
  assertEquals(await three.valueOf("early"), "1");
});

for (
  const [when, waitMs] of [["at once", 0], ["after the lost nodes were given up", 2 * healAfterMs]] as const
) {
  Deno.test(`old disk: two empty replacements that come ${when} make no majority`, async () => {
    const three = await ThreeReplicas.start(DEFAULTS);
    const [a, b, c] = three.nodes;
    const oldDisk = a.disk!.copy();
    await three.stage.put("early", "2");
    for (const node of [b, c]) three.stage.cluster.lose(node);
    await three.inSync(1);
    await three.stage.pass(waitMs);
    a.kill("process");
    a.disk!.putBack(oldDisk);
    three.stage.cluster.reduced(a);
    for (const node of [b, c, a]) node.start();
    await three.stage.pass(2 * healAfterMs);
    assertEquals(three.owner?.name, undefined);
    assertMatch(await three.problems(), /waits for most replicas.*kv admin force-owner 0/);
    await three.force(a);
    await three.stage.put("k", "1");
  });
}

Deno.test("old disk: two of three serve, although only one was in sync", async () => {
  const three = await ThreeReplicas.start(DEFAULTS);
  const [a, b, c] = three.nodes;
  await three.stop(c);
  await three.stage.put("early", "2");
  for (const node of [a, b]) node.kill("process");
  for (const node of [a, c]) node.start();
  await three.stage.until("the slot is served", () => three.owner !== undefined, 60_000);
  await three.stage.put("k", "1");
  assertEquals(await three.valueOf("early"), "2");
});

Deno.test("old disk: a lone node serves after a clean stop, and waits after a crash until the others are drained", async () => {
  const three = await ThreeReplicas.start(DEFAULTS);
  const [a, b, c] = three.nodes;
  const { self } = b.program!;
  for (const node of [b, c]) node.kill("process");
  await three.inSync(1);
  await three.stop(a);
  a.start();
  await three.served();
  await three.restart(a);
  await three.stage.pass(2 * healAfterMs);
  assertEquals(three.owner?.name, undefined);
  await three.drain(self);
  await three.stage.put("k", "1");
});

Deno.test("old disk: with a time in waitForCopiesMs, a lone node serves after it", async () => {
  const three = await ThreeReplicas.start({ waitForCopiesMs: 2000 });
  for (const node of three.nodes) node.kill("process");
  three.nodes[0].start();
  await three.served();
  assertEquals(await three.valueOf("early"), "1");
});

Deno.test("old disk: a cluster of one node restarts together with two new ones", async () => {
  const shape = { masters: 1, dataNodes: 1, standbys: 2, config: { msn: 1 } };
  const stage = new Stage({ name: "growth", about: "", ...shape, script: () => Promise.resolve() });
  const { rings, dataNodes: [first], standbys } = stage.cluster;
  stage.start("master1", "client1", first!.name);
  await stage.put("k", "1");
  first!.kill("process");
  for (const node of standbys) node.start();
  await stage.until("three are listed", () => membersOf(rings.ring!).length === 3);
  first!.start();
  await stage.until("three are in sync", () => rings.ring!.slots[0]!.isr.length === 3);
  assert(await takesWrites(stage));
});
