/** The client's option `db`, on a simulated cluster. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { createClient } from "../../../core/client/client.ts";
import type { ConnectedKv } from "../../../core/client/package/kv.ts";
import { RedisCalls } from "../../../core/router/calls.ts";
import { SimClock } from "../../sim/world/clock.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { kv as command } from "../commands/fake.ts";
import { atLevel9, PackageWorld } from "./package_world.ts";

async function inDatabases(): Promise<{ world: PackageWorld; zero: ConnectedKv; one: ConnectedKv }> {
  const world = await PackageWorld.start();
  return { world, zero: world.application().kv, one: world.application("", 1).kv };
}

async function contents(world: PackageWorld, kv: ConnectedKv, options = {}): Promise<string> {
  return (await world.all(kv.list("", options))).map((entry) => `${entry.key}=${entry}`).join(" ");
}

Deno.test("reads, writes, lists and transactions stay in their database", async () => {
  const { world, zero, one } = await inDatabases();
  await world.run(Promise.all([zero.put("a", "0"), zero.put("n", "100"), zero.put("only", "0")]));
  const created = await world.run(one.put("a", "1", { ifAbsent: true }));
  assert(created.ok);
  const [again, sum] = await world.run(Promise.all([one.put("a", "x", { ifAbsent: true }), one.add("n", 2)]));
  assertEquals([again.ok ? undefined : again.current?.text(), sum], ["1", 2]);
  assertEquals(await world.run(Promise.all([one.add("n"), one.add("n")])), [3, 4]);
  await world.run(one.transact(async (tx) => {
    tx.put("b", `${await tx.get("a")}${await tx.get("only")}`);
    tx.delete("only");
  }));
  assertEquals((await world.run(one.getMany(["a", "only"]))).map((each) => each?.text()), ["1", undefined]);
  assertEquals(await contents(world, one), "a=1 b=1undefined n=4");
  assertEquals(await contents(world, one, { reverse: true, after: "n" }), "b=1undefined a=1");
  assertEquals(await world.run(Promise.all([one.count("b"), zero.count("b")])), [1, 0]);
  assert((await world.run(one.delete("a", { ifVersion: created.version }))).ok);
  assertEquals(await world.run(one.deleteAll("")), 2);
  assertEquals([await contents(world, one), await contents(world, zero)], ["", "a=0 n=100 only=0"]);
});

Deno.test("a TTL belongs to the key in its database", async () => {
  const { world, zero, one } = await inDatabases();
  await world.run(Promise.all([zero.put("a", "0"), one.put("a", "1"), one.put("b", "1", { ttlMs: 2000 })]));
  await world.run(one.expire("a", 2000));
  await world.run(Promise.all([one.put("a", "2", { keepTtl: true }), one.persist("b")]));
  assert((await world.run(one.ttl("a")))! <= 2000);
  await world.pass(2100);
  assertEquals([await contents(world, one), await contents(world, zero)], ["b=1", "a=0"]);
});

Deno.test("a Redis client sees the same database, and its collections are no strings", async () => {
  const { world, one } = await inDatabases();
  const call = new RedisCalls(world.stage.cluster.clients[0]!.program!.client).callIn(1);
  await world.run(call("HSET", "h", "f", "v"));
  assertEquals([(await world.failure(one.add("h"))).code, await contents(world, one)], ["refused", ""]);
  await world.run(one.put("h", "text"));
  assertEquals(await world.run(call("GET", "h")), "text");
});

Deno.test("an add in a database that is sent again returns its first sum", async () => {
  const world = await PackageWorld.start();
  const { kv, process } = world.application("", 1);
  await world.run(kv.add("n", 40));
  const { network } = world.stage.cluster;
  network.cut(world.stage.ownerOf("n").name, process.name);
  const sum = kv.add("n", 2, { timeoutMs: 15_000 });
  await world.pass(3000);
  world.heal();
  assertEquals([await world.run(sum), await contents(world, kv)], [42, "n=42"]);
});

Deno.test("a watch and its cursor belong to one database", async () => {
  const { world, zero, one } = await inDatabases();
  const untilCursor = (cursor: string) =>
    world.run((async () => {
      const seen: string[] = [];
      for await (const event of one.resumeWatch({ prefix: "" }, cursor)) {
        if (event.type === "cursor") return { seen, cursor: event.cursor };
        if (event.type === "put") seen.push(`put ${event.entry.key}`);
        if (event.type === "delete") seen.push(`delete ${event.key}`);
      }
      throw new Error("the watch has ended");
    })());
  await world.run(Promise.all([zero.put("a", 0), one.put("b", 1)]));
  const { seen, cursor } = await untilCursor("");
  assertEquals(seen, ["put b"]);
  await world.run(Promise.all([zero.delete("a"), one.delete("b")]));
  assertEquals((await untilCursor(cursor)).seen, ["delete b"]);
  assertEquals((await world.failure(zero.resumeWatch({ prefix: "" }, cursor).next())).code, "invalid");
});

Deno.test("a watch does not ignore a database beside its prefix", async () => {
  const { world, zero } = await inDatabases();
  const what = { prefix: "a", db: 1 };
  for (const events of [zero.watch(what), zero.resumeWatch(what, "")]) {
    assertStringIncludes((await world.failure(events.next())).message, "will not ignore a choice of data");
  }
});

Deno.test("locks and elections of one name in two databases are apart", async () => {
  const { world, zero, one } = await inDatabases();
  await world.run(zero.elect("e", "in 0"));
  const first = await world.run(one.elect("e", "first", { waitMs: 0, ttlMs: 1000 }));
  const second = world.application("", 1).kv.elect("e", "second");
  await world.pass(3000);
  const leaders = async () => (await world.run(Promise.all([zero.leader("e"), one.leader("e")])));
  assertEquals((await leaders()).map((each) => each?.text()), ["in 0", "first"]);
  assertEquals(await world.run(one.count("")), 1, "the waiter's ticket is hidden");
  await world.run(first.resign());
  assert((await world.run(second)).token > first.token);
  assertEquals((await leaders()).map((each) => each?.text()), ["in 0", "second"]);
});

Deno.test("no call uses a database that a server would ignore, or that the cluster lacks", async () => {
  const world = await PackageWorld.start();
  const clients = {
    "finish the upgrade": atLevel9(world.application("", 1)).kv,
    "no database 16": world.application("", 16).kv,
  };
  for (const [message, kv] of Object.entries(clients)) {
    const calls = [
      () => kv.put("a", 1),
      () => kv.get("a"),
      () => kv.ttl("a"),
      () => kv.count(""),
      () => kv.deleteAll(""),
      () => kv.list("").next(),
      () => kv.watch("a").next(),
      () => kv.lock("a"),
      () => kv.transact((tx) => tx.put("a", 1)),
    ];
    for (const call of calls) {
      const error = await world.failure(call());
      assertStringIncludes(error.message, message);
      assertEquals(error.outcome, "not done");
    }
  }
  assertEquals(await contents(world, world.application().kv), "");
});

Deno.test("kv list and kv count read any database by a list, and so refuse servers of 0.9", async () => {
  const { world, zero, one } = await inDatabases();
  const { client } = world.stage.cluster.clients[0]!.program!;
  await world.run(Promise.all([zero.put("a", "0"), one.put("b", "1"), one.put("c", "2")]));
  await world.run(new RedisCalls(client).callIn(1)("HSET", "h", "f", "v"));
  // A command closes its client.
  client.close = () => {};
  const printed = async (line: string) => {
    const { stdout, stderr } = await world.run(command(client, line.split(" ")));
    return stdout + stderr;
  };
  assertEquals(await printed("list --db 1 --after b"), "c\t2\nh\t(hash)\n");
  assertEquals(await printed("list --db all --keys-only --limit 3"), "0\ta\n1\tb\n1\tc\n");
  assertEquals([await printed("count --db 1"), await printed("count")], ["3\n", "1\n"]);

  const { process, transport } = atLevel9(world.application());
  const random = new SeededRandom("old");
  const clock = new SimClock(process, random, { rate: 1, offsetMs: 0, wallAheadMs: 0, timerLateMsMax: 0 });
  const ports = { clock, random, transport, log: () => {} };
  for (const name of ["list", "count"]) {
    const client = createClient({ ...ports, masters: world.stage.cluster.workload.masters });
    const { stdout, stderr } = await world.run(command(client, [name, "--db", "1"]));
    assertEquals(stdout, "");
    assertStringIncludes(stderr, "the use of database 1 needs kv 0.10 on all servers");
  }
});
