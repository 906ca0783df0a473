/** What cluster clients meet at the shard ports. */

import { assert, assertEquals, assertMatch, assertNotMatch, assertThrows } from "@std/assert";
import { encoded, LAYOUT, machine, SETTLED_MS, SHARDS, TAGS } from "./shards_world.ts";
import { shardAddresses } from "../../../core/host/redis/shard_ports.ts";
import { bytesFromBinary } from "../../../core/platform/bytes.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { BatchKind } from "../../../proto/gen/kv/v1/redis.ts";

function sortedWords(text: string): string[] {
  return text.split(" ").filter((word) => word !== "").sort();
}

Deno.test("shard ports: each pair of a machine and a shard is a node, and the Redis port stays as it is", async () => {
  const { connect, main, state } = await machine();
  const withoutIds = (text: string) => text.replaceAll(/ [0-9a-f]{40}/g, "");
  assertEquals(
    withoutIds(await connect(1)("CLUSTER SLOTS")),
    "0 5461 10.0.0.0 7000 10.0.0.1 7000 10.0.0.2 7000 " +
      "5462 10922 10.0.0.1 7001 10.0.0.0 7001 10.0.0.2 7001 " +
      "10923 16383 10.0.0.2 7002 10.0.0.0 7002 10.0.0.1 7002",
  );
  const lines = (await connect(1)("CLUSTER NODES")).trim().split("\n");
  assertEquals(new Set(lines.map((line) => line.split(" ")[0])).size, 9);
  const own = lines.filter((line) => line.includes("myself"));
  assertEquals(own.length, 1);
  assertMatch(own[0]!, new RegExp(`^${await connect(1)("CLUSTER MYID")} 10.0.0.0:7001@0 myself,slave `));
  assertMatch(await connect(0)("CLUSTER INFO"), /cluster_state:ok .*cluster_known_nodes:9 cluster_size:3 /);
  assertEquals(await connect(0)("ROLE"), "master 1 10.0.0.1 7000 1 10.0.0.2 7000 1");
  assertEquals(await connect(1)("ROLE"), "slave 10.0.0.1 7001 connected 1");
  assertMatch(await connect(1)("HELLO"), / mode cluster role replica/);
  assertMatch(await connect(0)("INFO"), /redis_mode:cluster .* cluster_enabled:1 /);
  assertEquals(
    await main("SET {a}1 x", "CLUSTER SLOTS"),
    "OK ERR This instance has cluster support disabled",
  );

  state.owners = [1, 1, 2];
  state.inSync = [1, 2];
  assertMatch(await connect(0)("CLUSTER NODES"), /10.0.0.0:7000@0 myself,slave /);
  assert(
    !(await connect(0)("CLUSTER SLOTS")).includes("10.0.0.0"),
    "a machine without a replica is not listed",
  );
});

Deno.test("shard ports: a command that gets MOVED has no effect, nor has the rest of its pipeline", async () => {
  const { connect, main } = await machine();
  const send = connect(0);
  assertEquals(await send("SET {a}1 x"), "MOVED 15495 10.0.0.2:7002");
  assertEquals(await connect(1)("GET {c}1"), "MOVED 7365 10.0.0.1:7001");
  assertEquals(await connect(1)("GET {b}1"), "MOVED 3300 10.0.0.0:7000");
  assertEquals(await send(["EVAL", "return 1", "1", "{c}1"]), "MOVED 7365 10.0.0.1:7001");
  // The hash slot of foo is 12182, but ioredis repeats only a pipeline whose errors are equal.
  assertEquals(
    await send("SET {a}1 x", "SET foo x", "PING", "SET {c}1 x"),
    "MOVED 15495 10.0.0.2:7002 MOVED 15495 10.0.0.2:7002 PONG MOVED 7365 10.0.0.1:7001",
  );
  assertMatch(await send("MULTI", "SET {a}1 x", "SET {a}2 x", "EXEC"), /^OK (MOVED 15495 \S+ ){2}EXECABORT/);
  assertEquals(await main("DBSIZE"), "0");
  assertEquals(await send("SET {b}1 x"), "OK");
  assertEquals(await send("GET foo"), "MOVED 12182 10.0.0.2:7002");
});

Deno.test("shard ports: a foreign command with the port's own behind it is served there, in order", async () => {
  const { connect } = await machine();
  for (const library of ["SE.Redis", "ioredis"]) {
    const send = connect(0);
    await send(`CLIENT SETINFO LIB-NAME ${library}`);
    assertEquals(
      await send(`SET {a}1 ${library}`, "PING", "GET {c}1", "RENAME {a}1 {b}1", "GET {b}1"),
      `OK PONG nil OK ${library}`,
    );
    assertEquals(await send("MULTI", "SET {a}1 x", "SET {b}1 x", "EXEC"), "OK QUEUED QUEUED OK OK");
    assertMatch(
      await send("GET {a}1", "GET", "NOSUCH {b}1", "EVAL x y {b}1"),
      /^MOVED 15495 \S+ (ERR .*){3}/,
    );
  }

  const send = connect(0);
  const packet = encoded("SET {a}1 new") + encoded("MGET {b}1 {a}1");
  for (const part of [packet.slice(0, -20), packet.slice(-20)]) {
    send.client.receiver.data(bytesFromBinary(part));
    assertEquals(await send(), part.length > 20 ? "OK" : "x new", "the own command arrives in two parts");
  }
});

Deno.test("shard ports: MOVED does not name its own port, if all machines announce one address", async () => {
  const { connect, main } = await machine();
  assertEquals(await main("CONFIG SET cluster-preferred-endpoint-type unknown-endpoint"), "OK");
  assertEquals(await connect(0)("SET {c}1 x"), "MOVED 7365 :7001");
  assertEquals(await connect(1)("SET {c}1 x"), "OK");
});

Deno.test("shard ports: a promoted port answers and closes the clients that remember roles", async () => {
  const { connect, main, state, stage } = await machine();
  await stage.pass(SETTLED_MS);
  const remembering = [...SHARDS.map((shard) => connect(shard)), main];
  for (const send of remembering) await send("CLIENT SETINFO LIB-NAME SE.Redis");
  const other = connect(1);
  state.owners = [1, 0, 2];
  assertEquals(await remembering[1]!("INCR {c}1", "INCR {c}1"), "1 2");
  await stage.pass(SETTLED_MS);
  assertEquals(remembering.map(({ client }) => client.isClosed), [false, true, false, false]);
  assert(!other.client.isClosed);
});

Deno.test("shard ports: what has begun at a port ends there, on the keys of any shards", async () => {
  const { connect } = await machine();
  const send = connect(0);
  assertEquals(await send("MSET {b}1 1 {c}1 2 {a}1 3"), "OK");
  assertEquals(await send("INCR {b}1", "INCR {a}1"), "2 4");
  assertEquals(await send("MULTI", "INCR {b}1"), "OK QUEUED");
  assertEquals(await send("INCR {a}1", "EXEC"), "QUEUED 3 5");
  assertEquals(await send("WATCH {b}1"), "OK");
  assertEquals(await send("GET {a}1", "UNWATCH"), "5 OK");
  const replica = connect(1);
  assertEquals(await replica("READONLY", "GET {c}1"), "OK 2");
  assertEquals(await replica("READWRITE", "GET {c}1"), "OK MOVED 7365 10.0.0.1:7001");
});

Deno.test("shard ports: ioredis is moved from another shard's port, also behind a command in flight", async () => {
  const { connect, main } = await machine();
  const send = connect(0);
  assertEquals(await send("CLIENT SETINFO LIB-NAME ioredis"), "OK");
  assertEquals(await send("INCR {b}1", "INCR {a}1"), "1 MOVED 15495 10.0.0.2:7002");
  assertEquals(await main("EXISTS {a}1"), "0");
});

Deno.test("shard ports: ioredis is moved in the end, even if the port's own commands always follow", async () => {
  const { connect, stage } = await machine();
  for (const [library, wanted] of [["ioredis", "MOVED 15495 10.0.0.2:7002 OK"], ["SE.Redis", "OK OK"]]) {
    const send = connect(0);
    await send(`CLIENT SETINFO LIB-NAME ${library}`);
    assertEquals(await send("SET {a}1 x", "SET {b}1 x"), "OK OK");
    await stage.pass(SETTLED_MS);
    assertEquals(await send("SET {a}1 x", "SET {b}1 x"), wanted);
  }
});

Deno.test("shard ports: clients follow a hand-over and a failure, and are not sent back and forth", async () => {
  const { connect, state, stage } = await machine();
  const send = connect(0);
  assertEquals(await send("SET {b}1 x"), "OK");
  state.owners = [1, 0, 2];
  assertEquals(await connect(1)("SET {c}1 x"), "OK", "the new master does not go by an old lookup");
  assertEquals(await send("GET {b}1"), "x", "the new master may still send clients to the former one");
  await stage.pass(SETTLED_MS);
  assertEquals(await send("GET {b}1"), "MOVED 3300 10.0.0.1:7000");
  state.failed.add(1);
  assertEquals(await send("GET {b}1"), "x", "a live machine stands in for a failed owner");
  state.isCutOff = true;
  assertMatch(await send("CLUSTER SLOTS"), /^CLUSTERDOWN/);
});

Deno.test("shard ports: a dead machine stays in CLUSTER NODES as failed, but gets no clients", async () => {
  const { connect, state, stage } = await machine();
  const send = connect(0);
  assertNotMatch(await send("CLUSTER NODES"), /fail/);
  state.failed.add(2);
  state.inSync = [0, 1];
  state.owners = [0, 1, 1];
  await stage.pass(SETTLED_MS);
  assertEquals((await send("CLUSTER NODES")).match(/10\.0\.0\.2:\S+ slave,fail /g)?.length, SHARDS.length);
  assertNotMatch(await send("CLUSTER SLOTS"), /10\.0\.0\.2/);
  state.failed.clear();
  assertNotMatch(await send("CLUSTER NODES"), /fail/);
});

Deno.test("shard ports: a front end that is about to stop sends its clients to another one", async () => {
  const { connect, main, frontEnd, stage } = await machine();
  const send = connect(0);
  const reader = connect(0);
  assertEquals(await send("SET {b}1 x"), "OK");
  assertEquals(await reader("READONLY"), "OK");
  let hasEnded = false;
  void frontEnd.redirectShardClients().then(() => hasEnded = true);
  assertEquals(await send("GET {b}1"), "x", "the others may still send clients here");
  await stage.pass(200);
  assertEquals(await send("GET {b}1"), "MOVED 3300 10.0.0.1:7000");
  assertEquals(await reader("GET {b}1"), "MOVED 3300 10.0.0.1:7000");
  assertNotMatch(await send("CLUSTER SLOTS"), /10\.0\.0\.0/);
  assert(!hasEnded, "the clients get no time to follow");
  assertEquals(await main("GET {b}1"), "x");
  await stage.until("the front end may stop", () => hasEnded);
});

Deno.test("shard ports: their scans are disjoint, and together cover all keys", async () => {
  const { connect, main } = await machine();
  const keysOf = (shard: number) => Array.from({ length: 2 + shard }, (_, i) => `${TAGS[shard]}${i}`);
  await main(...SHARDS.flatMap(keysOf).map((key) => `SET ${key} x`));
  assertEquals(await main("DBSIZE"), "9");
  for (const shard of SHARDS) {
    const send = connect(shard);
    const keys = keysOf(shard);
    const inScript = (command: string) =>
      send(["EVAL", "return redis.call(unpack(ARGV))", "0", ...command.split(" ")]);
    for (const ask of [send, inScript]) {
      assertEquals(sortedWords(await ask("KEYS *")), keys);
      assertEquals(await ask("DBSIZE"), `${keys.length}`);
      assert(keys.includes(await ask("RANDOMKEY")));
      const scanned: string[] = [];
      let cursor = "0";
      do {
        const [next, ...page] = (await ask(`SCAN ${cursor} COUNT 2`)).split(" ");
        scanned.push(...page);
        cursor = next!;
      } while (cursor !== "0");
      assertEquals(scanned.sort(), keys);
    }
    assertMatch(await send("INFO keyspace"), new RegExp(`db0:keys=${keys.length},`));
  }
});

Deno.test("shard ports: each notifies of its own keys, and publishes at its own shard", async () => {
  const { connect, main, batches } = await machine();
  const subscribers = SHARDS.map((shard) => connect(shard));
  for (const send of subscribers) await send("SUBSCRIBE news __keyevent@0__:set __keyspace@0__:{c}1");
  await main("SET {c}1 x");
  assertEquals(await subscribers[0]!(), "");
  assertEquals(await subscribers[1]!(), "message __keyspace@0__:{c}1 set message __keyevent@0__:set {c}1");
  assertEquals(await subscribers[2]!(), "");

  assertEquals(await connect(2)("PUBLISH news hello"), "3");
  assertEquals(batches.findLast(({ kind }) => kind === BatchKind.WRITE_BATCH)!.slot, 2);
  for (const send of subscribers) assertEquals(await send(), "message news hello");

  assertEquals(await connect(0)("SSUBSCRIBE {c}"), "MOVED 7365 10.0.0.1:7001");
  const atReplica = connect(1);
  assertEquals(await atReplica("SSUBSCRIBE {c}"), "ssubscribe {c} 1");
  assertEquals(await connect(1)("SPUBLISH {c} hello"), "1");
  assertEquals(await atReplica(), "smessage {c} hello");
});

Deno.test("shard ports: every master takes the same change of the libraries", async () => {
  const { connect, main, batches } = await machine();
  const load = (result: number) => [
    "FUNCTION",
    "LOAD",
    `#!lua name=lib\nredis.register_function('f', function() return ${result} end)`,
  ];
  for (const shard of SHARDS) assertEquals(await connect(shard)(load(1)), "lib");
  const slots = batches.filter(({ kind }) => kind === BatchKind.WRITE_BATCH).map(({ slot }) => slot);
  assertEquals(new Set(slots), new Set([0]), "several shards contend for the libraries' rows");
  assertMatch(await connect(0)(load(2)), /already exists/);
  assertMatch(await main(load(1)), /already exists/);
  for (const shard of SHARDS) assertEquals(await connect(shard)("FUNCTION DELETE lib"), "OK");
  assertEquals(await main("FUNCTION DELETE lib"), "ERR Library not found");
});

Deno.test("shard ports: the flag needs shards, and room for a port for each", () => {
  const redis = "10.0.0.1:6379";
  assertEquals(shardAddresses(7000, { msn: 1, hash: "fnv1a32" }, redis), ["10.0.0.1:7000"]);
  assertThrows(() => shardAddresses(7000, { msn: 137, hash: "fnv1a32" }, redis), KvError, "needs shards");
  assertThrows(() => shardAddresses(65_534, LAYOUT, redis), KvError, "the highest port");
  assertThrows(() => shardAddresses(6377, LAYOUT, redis), KvError, "6379 is the Redis port");
});

Deno.test("shard ports: a flush empties only the port's shard, and the indexes go with the last keys", async () => {
  const { connect, main } = await machine();
  // This front end is the master of shard 0 alone, and serves the keys of others only after READONLY.
  const second = connect(1);
  await second("READONLY");
  const [a, b, c] = SHARDS.map((shard) => `${TAGS[shard]}k`);
  await main(`MSET ${a} x ${b} x ${c} x`, "FT.CREATE i SCHEMA t TAG");
  assertEquals(await connect(0)("FLUSHALL"), "OK");
  assertEquals([await main(`MGET ${a} ${b} ${c}`), await main("FT._LIST")], ["nil x x", "i"]);
  const script =
    `redis.call('set', KEYS[1] .. 2, 'y') redis.call('set', KEYS[2] .. 2, 'y') redis.call('flushdb')
    return {redis.call('dbsize'), redis.call('exists', KEYS[1]), redis.call('exists', KEYS[2])}`;
  assertEquals(await second(["EVAL", script, "2", b!, c!]), "0 0 1");
  assertEquals(sortedWords(await main("KEYS *")), [c, `${c}2`]);
  assertEquals(await connect(2)("FLUSHDB ASYNC"), "OK");
  assertEquals([await main("DBSIZE"), await main("FT._LIST")], ["0", ""]);
});
