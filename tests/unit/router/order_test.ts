/** Strict order: what a pipeline costs, and what becomes of it in a failover or an outage. */

import { assert, assertEquals } from "@std/assert";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { messageOf } from "../../../core/platform/errors.ts";
import { BatchKind } from "../../../proto/gen/kv/v1/redis.ts";
import { SimFrontEnd } from "../../sim/transactions/front_end.ts";
import { RedisClient } from "../../sim/transactions/redis_client.ts";
import { SimSockets } from "../../sim/world/sockets.ts";
import { type Connection, world } from "./world.ts";

const range = (count: number) => Array.from({ length: count }, (_, i) => i);
const pipeline = (connection: Connection, texts: string[]) =>
  Promise.all(texts.map((text) => connection.send(text)));

const SHAPES: Readonly<Record<string, (key: string) => string[]>> = {
  "SETs": (key) => [`set ${key} 1`],
  "SETs with a TTL": (key) => [`set ${key} 1 ex 100`],
  "reads and writes": (key) => [`get ${key}-other`, `incr ${key}`],
  "jobs for a queue": (key) => [`hset ${key} field 1`, `lpush queue ${key}`],
  "writes and messages": (key) => [`set ${key} 1`, `publish changed ${key}`],
  "messages to many channels": (key) => [`publish ${key} 1`],
  "transactions": (key) => [`incr ${key}; incr ${key}-other`],
  "scripts": (key) => [`eval return(redis.call('incr',KEYS[1])) 1 rate:${key}:minute`],
};

Deno.test("order: ten times the commands take no more commits", async (t) => {
  const { connect, count, run, stage } = await world();
  const records = () =>
    range(stage.cluster.plan.config.msn).reduce(
      (sum, slot) => sum + stage.cluster.invariants.truth(slot).committed,
      0,
    );
  await resetScripting();
  for (const [shape, [name, commandsOf]] of Object.entries(SHAPES).entries()) {
    await t.step(name, async () => {
      for (const length of [12, 120]) {
        const before = { batches: count(BatchKind.WRITE_BATCH), records: records() };
        const texts = range(length).flatMap((i) => commandsOf(`k${shape}-${length}-${i}`));
        for (const reply of await run(pipeline(connect(), texts))) assert(/^(OK|nil|\d)/.test(reply), reply);
        await stage.pass(1500);
        const batches = count(BatchKind.WRITE_BATCH) - before.batches;
        const logged = records() - before.records;
        assert(batches <= 3, `${batches} batches for ${texts.length} commands`);
        // Each slot grants its keys, and gets them back.
        assert(
          logged > 0 && logged <= 4 * stage.cluster.plan.config.msn,
          `${logged} records for ${texts.length} commands`,
        );
      }
    });
  }
});

Deno.test("order: a connection is told of the keys that are gathered for it", async () => {
  const { connect, run } = await world();
  const connection = connect();
  await run(connection.send("set alone 1"));
  assertEquals(connection.gatheredKeys, 0);
  await run(pipeline(connection, range(60).map((i) => `set k${i} 1`)));
  assert(connection.gatheredKeys >= 50, `${connection.gatheredKeys} keys`);
});

Deno.test("order: pipelined FCALLs share commits, and see a library that was replaced before them", async () => {
  const { count, ports, run, stage } = await world();
  const machine = { ...stage.cluster.clients[0]!.program!.world, transport: ports.transport };
  await resetScripting();
  await run(new SimFrontEnd(machine, "10.0.5.1:6379", ports.masters).start());
  const open = () => new RedisClient(new SimSockets(machine), "10.0.5.1:6379");
  const redis = open();
  const admin = open();
  const load = (by: number) => {
    const body = `function(keys) return redis.call('incrby', keys[1], ${by}) end`;
    return ["FUNCTION", "LOAD", "REPLACE", `#!lua name=lib\nredis.register_function('add', ${body})`];
  };
  const add = (key: string) => ["FCALL", "add", "1", key];
  await run(admin.send(...load(1)));
  const before = count(BatchKind.WRITE_BATCH);
  const sums = await run(Promise.all(redis.pipeline(range(120).map((i) => add(`k${i}`)))));
  assertEquals(sums, range(120).map(() => 1));
  const batches = count(BatchKind.WRITE_BATCH) - before;
  assert(batches > 0 && batches <= 12, `${batches} batches`);
  await run(admin.send(...load(2)));
  assertEquals(await run(Promise.all(redis.pipeline([add("a"), load(3), add("b")]))), [2, "lib", 3]);
});

Deno.test("order: 50 connections of two front ends contend for the same keys, and none fails", async () => {
  const { call, connect, count, newRouter, run } = await world();
  const routers = [newRouter(), newRouter()];
  await run(Promise.all(
    range(50).map(async (id) => {
      const connection = connect(routers[id % 2]);
      for (const _ of range(2)) await pipeline(connection, range(20).map((i) => `incr c${(i + id) % 20}`));
    }),
  ));
  assert(count(BatchKind.WRITE_BATCH) <= 50, `${count(BatchKind.WRITE_BATCH)} batches`);
  for (const i of range(20)) assertEquals(await call(`get c${i}`), "100");
});

Deno.test("order: front ends whose gathered batches are slow meet at one slot", async () => {
  const { batches, connect, newRouter, run, stage } = await world({ msn: 31 });
  const { clients, names, network } = stage.cluster;
  const connections = range(3).map(() => connect(newRouter()));
  const slotsOfRound = async () => {
    const before = batches.length;
    await run(
      Promise.all(connections.map((each, id) => pipeline(each, range(60).map((i) => `incr c${i + id}`)))),
    );
    return new Set(batches.slice(before).filter(({ units }) => units.length > 1).map(({ slot }) => slot))
      .size;
  };
  assert(await slotsOfRound() > 1);
  for (const name of names) network.slow(name, clients[0]!.name, 600);
  await slotsOfRound();
  network.healAll();
  assertEquals(await slotsOfRound(), 1);
});

Deno.test("order: nothing is sent while an earlier write is inquired about", async () => {
  const { batches, call, connect, killAtCommit, run, stage } = await world();
  const other = range(40).map((i) => `k${i}`).find((key) => stage.ownerOf(key) !== stage.ownerOf("data"))!;
  await call("get data");
  await call(`get ${other}`);
  killAtCommit("data");
  const connection = connect();
  const first = connection.send("incr data");
  await stage.pass(200);
  assertEquals(await run(Promise.all([first, connection.send(`incr ${other}`)])), ["1", "1"]);
  assertEquals(batches.slice(-2).map(({ kind }) => kind), [BatchKind.INQUIRY, BatchKind.WRITE_BATCH]);
});

Deno.test("order: commands behind one that times out never run", async (t) => {
  const { call, connect, run, stage } = await world({ copies: 1 });
  const live = range(200).map((i) => `k${i}`).filter((key) => stage.ownerOf(key) !== stage.ownerOf("data"));
  const version = live.pop()!;
  const { world: ports, workload: { masters } } = stage.cluster.clients[0]!.program!;
  await run(new SimFrontEnd(ports, "10.0.5.1:6379", masters).start());
  stage.ownerOf("data").kill("process");
  const codesOf = (replies: string[]) => replies.map((reply) => reply.split(" ")[0]);

  await t.step("even if they are younger", async () => {
    const connection = connect();
    const first = connection.send("set data 1");
    await stage.pass(1000);
    const replies = await run(Promise.all([first, connection.send(`set ${version} 1`)]));
    assertEquals(codesOf(replies), ["TRYAGAIN", "TRYAGAIN"]);
    assertEquals(await run(connection.send(`get ${version}`)), "nil");
  });

  await t.step("of a gathered batch, a prefix runs", async () => {
    const texts = [...live.slice(0, 8), "data", version].map((key) => `set ${key} 1`);
    const replies = await run(pipeline(connect(), texts));
    assertEquals(codesOf(replies), [...range(8).map(() => "OK"), "TRYAGAIN", "TRYAGAIN"]);
    assertEquals(await call(`get ${version}`), "nil");
  });

  await t.step("nor do those that the front end has received but not parsed", async () => {
    const redis = new RedisClient(new SimSockets(ports), "10.0.5.1:6379");
    const add = ["INCR", version];
    const sent = redis.pipeline([["SET", "data", "1"], ...range(600).map(() => add), ["MULTI"], add, [
      "EXEC",
    ]]);
    const replies = await run(Promise.all(sent.map((reply) => reply.then(String, messageOf))));
    assertEquals(codesOf(replies), [...range(601).map(() => "TRYAGAIN"), "OK", "QUEUED", "TRYAGAIN"]);
    assertEquals(await run(redis.send(...add)), 1);
  });

  await t.step("nor do those behind a flush", async () => {
    const redis = new RedisClient(new SimSockets(ports), "10.0.5.1:6379");
    const sent = redis.pipeline([["FLUSHDB"], ["SET", version, "flushed"]]);
    const replies = await run(Promise.all(sent.map((reply) => reply.then(String, messageOf))));
    assertEquals(codesOf(replies), ["TRYAGAIN", "TRYAGAIN"]);
  });
});
