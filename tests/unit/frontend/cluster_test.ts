/** What the clients of Redis Cluster are told. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { FrontWorld } from "./front_world.ts";
import { Machines } from "./machines_world.ts";
import { ParameterStore } from "../../../core/frontend/config/store.ts";
import { bytesFromBinary } from "../../../core/platform/bytes.ts";
import { sha1Hex } from "../../../core/platform/sha1.ts";
import { LEVEL } from "../../../core/ring/features.ts";

const [A, B, C] = [1, 2, 3].map((n) => sha1Hex(`node-${n}`));

/** The addresses in CLUSTER SLOTS, the master first. */
function addressesIn(slots: string): string[] {
  return [...slots.matchAll(/\*4 (\S+) :(\d+) \w{40}/g)].map(([, host, port]) => `${host}:${port}`);
}

Deno.test("cluster: every front end reports the same one shard, at the announced addresses", async () => {
  const machines = new Machines({ isCluster: true });
  for (const [i, id] of [A, B, C].entries()) {
    const { redis } = await machines.start(i + 1);
    const ask = (...lines: string[]) => machines.ask(redis.connect(), ...lines);
    assertEquals(
      await ask("CLUSTER SLOTS"),
      `*1 *5 :0 :16383 *4 192.0.2.1 :6379 ${A} *0 *4 192.0.2.2 :6379 ${B} *0 *4 192.0.2.3 :6379 ${C} *0`,
    );
    const lines = (await ask("CLUSTER NODES")).split("\n").map((line) => line.split(" "));
    assertEquals(
      lines.map((words) => [words[0], words[1], words[2]!.replace("myself,", ""), words[3], words[8]]),
      [
        [A, "192.0.2.1:6379@0", "master", "-", "0-16383"],
        [B, "192.0.2.2:6379@0", "slave", A, undefined],
        [C, "192.0.2.3:6379@0", "slave", A, undefined],
      ],
    );
    assertEquals(lines.filter((words) => words[2]!.includes("myself")).map(([own]) => own), [id]);
    assertEquals(await ask("CLUSTER MYID"), id);
    const shards = await ask("CLUSTER SHARDS");
    assertMatch(shards, /^\*1 \*4 slots \*2 :0 :16383 nodes \*3 /);
    assertEquals(
      [...shards.matchAll(/ id (\w+) port :6379 .*? role (\w+)/g)].map((match) => match.slice(1)),
      [
        [A, "master"],
        [B, "replica"],
        [C, "replica"],
      ],
    );
    assertMatch(await ask("CLUSTER INFO"), /cluster_state:ok .*cluster_known_nodes:3 /);
    assertMatch(await ask(`CLUSTER REPLICAS ${A}`), /^\*2 /);
    assertEquals(await ask("READONLY", "SET a 1", "READWRITE", "ASKING"), "+OK +OK +OK +OK");
    assertMatch(
      await ask("HELLO", "INFO server"),
      / mode cluster .*redis_mode:cluster/,
    );
    assertEquals(addressesIn(await machines.ask(redis.connect(true), "CLUSTER SLOTS"))[0], "192.0.2.1:6380");
  }
});

Deno.test("cluster: hash slots are those of Redis, and the commands that build a cluster are refused", async () => {
  const machines = new Machines({ isCluster: true, hasUsers: true });
  const client = (await machines.start(1)).redis.connect();
  assertMatch(await machines.ask(client, "CLUSTER SLOTS"), /^-NOAUTH/);
  const keys = ["somekey", "foo{hash_tag}", "bar{hash_tag}"];
  assertEquals(
    await machines.ask(client, "AUTH root", ...keys.map((key) => `CLUSTER KEYSLOT ${key}`)),
    "+OK :11058 :2515 :2515",
  );
  assertMatch(await machines.ask(client, "CLUSTER MEET 10.0.0.9 6379"), /^-ERR .*--peers/);
});

Deno.test("cluster: a slow node stays listed, and a silent one is marked as failed", async () => {
  const machines = new Machines({ isCluster: true });
  const { redis } = await machines.start(1);
  const ask = (line: string) => machines.ask(redis.connect(), line);
  machines.delaysMs.set(3, 200);
  await machines.pass(10_000);
  assertEquals(addressesIn(await ask("CLUSTER SLOTS")).length, 3);
  machines.delaysMs.set(3, Infinity);
  await machines.pass(6000);
  assertEquals(addressesIn(await ask("CLUSTER SLOTS")), ["192.0.2.1:6379", "192.0.2.2:6379"]);
  assertMatch(await ask("CLUSTER NODES"), /192.0.2.3:6379@0 slave,fail .* disconnected/);
  machines.delaysMs.set(2, Infinity);
  await machines.pass(6000);
  assertEquals(addressesIn(await ask("CLUSTER SLOTS")).length, 3, "the master is never listed alone");
});

Deno.test("cluster: the last master stays listed during a failover, and the new one right after it", async () => {
  const machines = new Machines({ isCluster: true });
  const client = (await machines.start(3)).redis.connect();
  machines.delaysMs.set(1, Infinity);
  await machines.pass(1500);
  assertEquals(addressesIn(await machines.ask(client, "CLUSTER SLOTS"))[0], "192.0.2.1:6379");
  machines.failOver();
  assertEquals(addressesIn(await machines.ask(client, "CLUSTER SLOTS")), [
    "192.0.2.2:6379",
    "192.0.2.3:6379",
  ]);
});

Deno.test("cluster: a front end without a link to the owner closes its connections, and does not name itself", async () => {
  const machines = new Machines({ isCluster: true });
  const { redis } = await machines.start(3);
  const client = redis.connect();
  machines.delaysMs.set(1, Infinity);
  await machines.pass(4500);
  assert(client.isClosed);
  assertMatch(await machines.ask(redis.connect(), "CLUSTER SLOTS"), /^-CLUSTERDOWN/);
  assertMatch(await machines.ask(redis.connect(), "CLUSTER INFO"), /cluster_state:fail/);
});

Deno.test("cluster: the keys of a hash slot are counted and listed, and a pipeline shares one scan", async () => {
  const world = await FrontWorld.start({}, false, {
    parameters: new ParameterStore({ "cluster-enabled": "yes" }),
  });
  const { client } = world.frontEnd.accounts.anonymous!;
  const keys = ["a", "{a}x", "somekey"].map(bytesFromBinary);
  let scans = 0;
  const scan = () =>
    Promise.resolve({ keys, visited: keys.length, slotsDone: 1, position: 0, scans: ++scans });
  Object.assign(client.databases, { scan });
  Object.assign(client, {
    ring: () => Promise.resolve({ level: LEVEL, slots: [{ owner: { id: "a" } }], nodes: [], standbys: [] }),
  });
  const ask = (...lines: string[]) => world.connect().ask(...lines.map((line) => `CLUSTER ${line}`));
  assertEquals(
    [await ask("COUNTKEYSINSLOT 15495", "COUNTKEYSINSLOT 0", "COUNTKEYSINSLOT 11058"), scans],
    [":2 :0 :1", 1],
  );
  assertEquals(await ask("GETKEYSINSLOT 15495 9", "GETKEYSINSLOT 15495 1"), "*2 $1 a $4 {a}x *1 $1 a");
  assertEquals(
    await ask("SLOT-STATS ORDERBY key-count LIMIT 1", "LINKS"),
    "*1 *2 :15495 *2 $9 key-count :2 *0",
  );
  assertMatch(await ask("COUNTKEYSINSLOT 16384"), /^-ERR Invalid slot$/);
});
