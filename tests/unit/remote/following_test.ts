/** The real follower between a modelled Redis and a simulated cluster. */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { keysIn } from "../../../core/bulk/listing.ts";
import { Migration } from "../../sim/following/migration.ts";
import { runFollowingSeed } from "../../sim/following/run.ts";
import { messageOf } from "../../../core/platform/errors.ts";
import { RedisCalls } from "../../../core/router/calls.ts";
import { readCheckpoint, Replayer, unfollow } from "../../../core/router/replay.ts";

async function following(seed: number): Promise<Migration> {
  const migration = new Migration(seed);
  await migration.untilWhole();
  migration.follower.start();
  await migration.writeFor(1000);
  await migration.expectEqual();
  return migration;
}

Deno.test("following: WAIT counts only what has committed", async () => {
  const migration = await following(2);
  const { cluster, primary, follower } = migration;
  const before = primary.acknowledged;
  for (const node of cluster.nodes) cluster.network.cut(follower.name, node.name);
  await migration.writeFor(1500);
  assertEquals(primary.acknowledged, before);
  cluster.network.healAll();
  await migration.expectEqual();
});

Deno.test("following: a source that has lost its keys takes none from the cluster", async () => {
  const migration = await following(2);
  const { primary, follower } = migration;
  const { databases } = primary.dataset;
  const before = structuredClone(databases);
  let reason = "";
  migration.onGivingUp = (given) => reason = given;
  follower.retired = true;
  for (const keys of databases) keys.clear();
  databases[0]!.set("new", 1);
  primary.restart();
  await migration.until("the follower decides", () => !follower.alive || primary.isReplicaCurrent);
  assertMatch(reason, /with only 1 keys, so kv keeps its \d+ keys/);
  await migration.expectKeys(before);
});

for (const [seed, slots] of [[1, "several slots"], [2, "one slot"]] as const) {
  Deno.test(`following: after a forced owner, a cluster of ${slots} stops or is whole`, async () => {
    const migration = await following(seed);
    const { cluster, follower, parts: { client, backend } } = migration;
    const [behind, ...others] = cluster.nodes;
    const entries = () => cluster.rings.ring!.slots;
    migration.onGivingUp = () => {};
    follower.retired = true;
    behind!.kill("process");
    await migration.writeFor(1000);
    await migration.untilCaughtUp();
    for (const node of others) node.kill("process");
    behind!.start();
    await migration.writeFor(5000);
    await migration.finish(client.admin.forceOwner({
      slots: entries().map(({ epoch, isrSeq }, slot) => ({ slot, epoch, isrSeq })),
      node: behind!.program!.self,
      by: "a test",
      ownerIsDead: true,
      acceptEmpty: false,
    }));
    // The operator has given up what kv had acknowledged to the source.
    migration.primary.dropReplica();
    migration.primary.acknowledged = undefined;
    for (const node of others) node.start();
    if (entries().length === 1) return await migration.expectEqual();
    await migration.until("the follower stops", () => !follower.alive);
    const { state, error = "" } = await migration.finish(readCheckpoint(backend));
    assertEquals(state, "stopped");
    assertMatch(error, /may have lost writes/);
  });
}

Deno.test("following: only a restart of the source or an overflow of its backlog costs a snapshot", async () => {
  const migration = await following(2);
  const { cluster: { counts }, primary } = migration;
  for (const breakLink of [() => primary.promote(), () => primary.dropReplica()]) {
    breakLink();
    await migration.writeFor(500);
    await migration.expectEqual();
  }
  assertEquals(counts.get("partial resynchronization after a promotion"), 1);
  assertEquals(counts.get("partial resynchronization"), 1);
  primary.dropReplica();
  for (let i = 0; i < 500; i++) primary.write();
  await migration.expectEqual();
  assertEquals(counts.get("the backlog has overflowed"), 1);
});

Deno.test("following: during a new snapshot, a key that stays reads as itself or as LOADING", async () => {
  for (const seed of [2, 3]) {
    const migration = await following(seed);
    const { primary, parts: { client, backend } } = migration;
    const call = new RedisCalls(client, backend).callIn(0);
    primary.dataset.databases[0]!.set("stays", 7);
    primary.restart();
    await migration.expectEqual();
    const { snapshots } = primary;
    const replies = new Set<string>();
    primary.restart();
    while (primary.snapshots === snapshots || !primary.isReplicaCurrent) {
      const reply = await migration.finish(call("GET", "stays").then(String, messageOf));
      replies.add(reply.split(":")[0]!);
    }
    assertEquals([...replies].sort(), ["7", "Redis is loading the dataset in memory"]);
    await migration.expectEqual();
  }
});

Deno.test("following: a partial copy refuses every kind of read, under each writer, until the following ends", async () => {
  const migration = new Migration(3);
  await migration.untilWhole();
  const { parts, parts: { client, backend } } = migration;
  const role = { source: "old:6379", runner: "import" } as const;
  const first = new Replayer(parts, role, undefined);
  await migration.finish(first.takeOver());
  await migration.finish(first.commit({ isPartial: true }));
  const { following } = await migration.finish(client.ring());
  await migration.finish(new Replayer(parts, role, following).takeOver());
  const call = new RedisCalls(client, backend).callIn(0);
  const ignore = () => {};
  const reads: (() => Promise<unknown>)[] = [
    () => call("MGET", "a", "b"),
    () => call("EVAL_RO", "return redis.pcall('GET', KEYS[1])", "1", "a"),
    () => client.get("a"),
    () => client.count(""),
    () => Array.fromAsync(client.list("")),
    () => Array.fromAsync(client.list("", { keysOnly: true })),
    () => client.databases.browse(0, ""),
    () => client.databases.describe(0, "a"),
    () => client.databases.sizes({ estimate: false, flush: false }),
    () => client.snapshot({ clear: ignore, put: ignore, delete: ignore, setClocks: ignore }),
  ];
  for (const read of reads) {
    await assertRejects(
      () => migration.finish(read()),
      Error,
      "only a part of the keys of old:6379",
      `${read}`,
    );
  }
  const everything = { prefix: new Uint8Array(), db: undefined };
  await migration.finish(Array.fromAsync(keysIn(parts, everything, { takesPartialCopy: true })));
  assert((await migration.finish(unfollow(parts)))?.isPartial);
  for (const read of reads) await migration.finish(read());
});

Deno.test("following: through random faults, no write is lost or doubled", async () => {
  for (const seed of [1, 3, 4]) {
    assertEquals((await runFollowingSeed(seed)).violation, undefined, `seed ${seed}`);
  }
});

Deno.test("following: a seed decides the whole run", async () => {
  const first = await runFollowingSeed(2);
  assertEquals(first.violation, undefined);
  assertEquals(await runFollowingSeed(2), first);
});
