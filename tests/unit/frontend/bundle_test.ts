/** A pipeline's short commands travel as one unit, and each still has the result that it would have alone. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { decodeReply } from "../../../core/keyspace/protocol/reply.ts";
import { layoutOfShards } from "../../../core/platform/limits.ts";
import { decodeCompletion, newUnit } from "../../../core/keyspace/redis/unit.ts";
import { RunnableRedisUnit } from "../../../core/node/redis/runnable_unit.ts";
import { bytesFromBinary, readBinary } from "../../../core/platform/bytes.ts";
import { MEMBER } from "../../../core/platform/ports.ts";
import { KeyUses } from "../../../core/storage/entries/key_uses.ts";
import { observe } from "../txn/spies.ts";
import { MemoryKeyspace } from "../keyspace/memory.ts";
import { finished } from "../../../core/keyspace/steps.ts";
import { frontEndOnCluster } from "./cluster_world.ts";
import { TestClient } from "./front_world.ts";

class Pipeliner extends TestClient {
  #unread = "";
  #awaited: PromiseWithResolvers<string>[] = [];

  /** Sends the commands in one chunk, which ends with `rest`. */
  pipeline(commands: readonly string[], rest = ""): Promise<string[]> {
    const replies = commands.map(() => Promise.withResolvers<string>());
    this.#awaited.push(...replies);
    this.receiver.data(bytesFromBinary(commands.map((text) => `${text}\r\n`).join("") + rest));
    return Promise.all(replies.map(({ promise }) => promise));
  }

  override write(bytes: Uint8Array): boolean {
    this.#unread += readBinary(bytes);
    for (;;) {
      const decoded = decodeReply(this.#unread, (message) => message);
      if (decoded === undefined) return true;
      this.#unread = this.#unread.slice(decoded[1]);
      this.#awaited.shift()?.resolve(String(decoded[0]));
    }
  }
}

async function pipelining(config: Parameters<typeof frontEndOnCluster>[0] = {}) {
  const base = await frontEndOnCluster({ msn: 1, ...config });
  const connect = async () => {
    const client = base.attach(new Pipeliner("b:1"));
    // A new connection expects large replies.
    await base.run(client.pipeline([...Array(80).fill("PING"), "SET text abc"]));
    return client;
  };
  const connection = await connect();
  return {
    ...base,
    connection,
    connect,
    subscriber: base.connect(),
    pipeline: (...texts: string[]) => base.run(connection.pipeline(texts)),
    bundleSizes: () =>
      base.batches.flatMap(({ units }) => units).filter(({ isBundle }) => isBundle).map(({ calls }) =>
        calls.length
      ),
  };
}

const WRONG_TYPE = "WRONGTYPE Operation against a key holding the wrong kind of value";

for (const [msn, sizes] of [[1, [3, 2, 3]], [13, []]] as const) {
  Deno.test(`bundles: commands keep their order, replies and errors (${msn} slots)`, async () => {
    const { pipeline, bundleSizes } = await pipelining({ msn });
    const steps = [
      ["SET n 1", "OK"],
      ["INCR text", "ERR value is not an integer or out of range"],
      ["INCR n", "2"],
      ["GET n", "2"],
      ["INCR n", "3"],
      ["INCR n", "4"],
      ["GET n", "4"],
      ["HGET n f", WRONG_TYPE],
      ["MGET text none", "abc,"],
      ["BLPOP n 0", WRONG_TYPE],
    ] as const;
    assertEquals(await pipeline(...steps.map(([text]) => text)), steps.map(([, reply]) => reply));
    assertEquals(bundleSizes(), [...sizes]);
  });
}

Deno.test("bundles: a command that goes alone does not overtake those before it", async () => {
  const { pipeline } = await pipelining();
  assertMatch((await pipeline("SET a 1", "SET b 1", "BLPOP b 1"))[2]!, /^WRONGTYPE/);
  assertEquals(await pipeline("SET c 1", "SET d 1", "DEL d", "GET c", "GET d"), [
    "OK",
    "OK",
    "1",
    "1",
    "null",
  ]);
});

Deno.test("bundles: pushes and pops form one, unless a blocked client must be served between them", async () => {
  const { pipeline, connect, run, stage, bundleSizes } = await pipelining();
  const commands = ["LPUSH q a", "RPOP q", "ZINCRBY z 1 m"];
  assertEquals([await pipeline(...commands), bundleSizes()], [["1", "a", "1"], [3]]);
  const worker = await connect();
  // In the first round, the worker's first try is still in flight.
  for (const [waitMs, score] of [[0, "2"], [100, "3"]] as const) {
    const popped = worker.pipeline(["BLPOP q 0"]);
    if (waitMs > 0) await stage.pass(waitMs);
    assertEquals(await pipeline(...commands), ["1", "null", score]);
    assertEquals([await run(popped), bundleSizes()], [["q,a"], [3]]);
  }
  assertEquals([await pipeline(...commands), bundleSizes()], [["1", "a", "4"], [3, 3]]);
});

Deno.test("bundles: a refusal concerns only its command, and later ones wait for the others", async () => {
  const { pipeline, bundleSizes } = await pipelining({ keyBytesMax: 100 });
  const replies = await pipeline("INCR n", `SET ${"k".repeat(101)} 1`, "INCR n", "DEL n", "INCR n");
  assertMatch(replies.splice(1, 1)[0]!, /^ERR the key has 101 bytes/);
  assertEquals([replies, bundleSizes()], [["1", "2", "1", "1"], [3]]);
});

Deno.test("bundles: each message is published once and in order, also through a failover", async () => {
  const { pipeline, run, stage, killAtCommit, bundleSizes, subscriber } = await pipelining();
  await run(subscriber.subscribe("channel", "news"));
  assertEquals(await pipeline("PUBLISH news 1", "PUBLISH other 2", "PUBLISH news 3"), ["1", "0", "1"]);
  killAtCommit("n");
  assertEquals(await pipeline("PUBLISH news 4", "INCR n", "PUBLISH news 5"), ["1", "1", "1"]);
  await stage.pass(3000);
  assertEquals([subscriber.messages, bundleSizes()], [["news 1", "news 3", "news 4", "news 5"], [3, 3]]);
});

Deno.test("bundles: above maxmemory, a command that frees memory runs, and admits no other", async () => {
  const { pipeline, call, run, client, stage, bundleSizes } = await pipelining();
  await call(`HSET h a ${"v".repeat(500)} b 1`);
  await run(client.admin.setMaxmemory({ bytes: 1, policy: "noeviction" }));
  await stage.pass(1000);
  const replies = await pipeline("HSET h a 1", "SET new 1");
  assertEquals([replies.map((reply) => reply.split(" ")[0]), bundleSizes()], [["0", "OOM"], [2]]);
});

Deno.test("bundles: each command runs once through a failover", async () => {
  const { pipeline, killAtCommit, call, bundleSizes } = await pipelining({ minInSync: 1 });
  killAtCommit("n");
  assertEquals(await pipeline("INCR n", "INCR n", "INCR n"), ["1", "2", "3"]);
  assertEquals([await call("GET n"), bundleSizes()], ["3", [3]]);
  killAtCommit("n");
  assertEquals(await pipeline("SET n 1", "SET m 2"), ["OK", "OK"]);
});

Deno.test("bundles: each database has its own, and none waits for input that may never come", async () => {
  const { connection, run, bundleSizes } = await pipelining();
  const replies = connection.pipeline(["INCR n", "INCR n", "SELECT 1", "INCR n", "INCR n"], "INC");
  assertEquals([await run(replies), bundleSizes()], [["1", "2", "OK", "1", "2"], [2, 2]]);
});

Deno.test("bundles: statistics and the slow log count each command", async () => {
  const { pipeline } = await pipelining();
  await pipeline("CONFIG RESETSTAT", "GET text", "GET none", "GET text", "STRLEN text");
  await pipeline("SET a 1", "SET b 1", "INCR text", "SET c 1");
  const [info] = await pipeline("INFO everything");
  for (
    const line of ["get:calls=3,", "strlen:calls=1,", "set:calls=3,", "hits:3", "misses:1", "ERR:count=1"]
  ) {
    assert(info!.includes(line), line);
  }
  await pipeline("CONFIG SET slowlog-log-slower-than 0", "SLOWLOG RESET", "GET a", "GET b", "GET c");
  assertEquals(await pipeline("SLOWLOG LEN"), ["4"]);
});

Deno.test("bundles: each command counts as a use of its key", async () => {
  const { pipeline, bundleSizes } = await pipelining();
  let uses = 0;
  using _ = observe(KeyUses.prototype, "touch", () => void uses++);
  await pipeline("APPEND text d", "APPEND text e", "APPEND text f");
  await pipeline("GET text", "STRLEN text");
  assertEquals([uses, bundleSizes()], [5, [3, 2]]);
});

Deno.test("bundles: a command that only inspects a key is no use of it, whatever comes with it", async () => {
  const { pipeline, stage, bundleSizes } = await pipelining();
  await pipeline("SET idle 1");
  await stage.pass(3000);
  for (const name of ["TTL", "PTTL", "EXPIRETIME", "PEXPIRETIME", "EXISTS", "TYPE"]) {
    await pipeline("GET text", `${name} idle`, `${name} idle`, "GET text");
    assertEquals(bundleSizes().at(-1), 2);
    assert(Number((await pipeline("OBJECT IDLETIME idle"))[0]) >= 3, name);
  }
});

Deno.test("bundles: once one is split, no reply waits in memory for the later ones", async () => {
  const { pipeline, connection, run, call, batches, bundleSizes } = await pipelining();
  const bytes = 4 << 20;
  await call(`SETRANGE large ${bytes - 1} x`);
  const sent: number[] = [];
  using _ = observe(connection, "write", () => void sent.push(batches.length));
  const replies = await run(connection.pipeline([...Array(12).fill("GET large"), "EXISTS large"]));
  assertEquals([replies.map(({ length }) => length), bundleSizes()], [[...Array(12).fill(bytes), 1], [12]]);
  assert(sent[0]! < batches.length, "the first reply is written before the last command is sent");
  assertMatch((await pipeline("INFO commandstats"))[0]!, /cmdstat_get:calls=12,/);
});

Deno.test("bundles: one that is split for another connection's cache keeps its place", async () => {
  const { pipeline, connect, run, bundleSizes } = await pipelining();
  const reader = await connect();
  await run(reader.pipeline(["CLIENT TRACKING ON", "GET text"]));
  const replies = await pipeline("APPEND text d", "INCR text", "INCR n", "PING", "INCR n", "INCR n");
  assertMatch(replies.splice(1, 1)[0]!, /^ERR value is not an integer/);
  // After the first write, no key is cached.
  assertEquals([replies, bundleSizes()], [["4", "1", "PONG", "2", "3"], [2]]);
});

Deno.test("bundles: queued and silenced commands form none", async () => {
  const { pipeline, connection, stage, call, bundleSizes } = await pipelining();
  assertEquals(await pipeline("MULTI", "INCR n", "INCR n", "DISCARD"), ["OK", "QUEUED", "QUEUED", "OK"]);
  void connection.pipeline([], "CLIENT REPLY OFF\r\nINCR n\r\nINCR n\r\n");
  await stage.pass(100);
  assertEquals([await pipeline("CLIENT REPLY ON"), await call("GET n"), bundleSizes()], [["OK"], "2", []]);
});

Deno.test("bundles: their replies are joined, and not sent one by one", () => {
  const unit = { ...newUnit([["SET", "a", "1"], ["SET", "b", "1"]]), multi: true, isBundle: true };
  const runnable = new RunnableRedisUnit({ ...unit, joinsReplies: true });
  const completion = finished(runnable.run(new MemoryKeyspace().context, MEMBER));
  assertEquals(decodeCompletion(completion, unit).replies, []);
});

Deno.test("among shards, a connection that keeps to one forms bundles, and so do stores to all", async () => {
  const { pipeline, bundleSizes } = await pipelining(layoutOfShards(3));
  const sets = (count: number, keyOf: (i: number) => string) =>
    Array.from({ length: count }, (_, i) => `SET ${keyOf(i)} ${i}`);
  assertEquals(await pipeline(...sets(40, (i) => `key${i}`)), Array(40).fill("OK"));
  assertEquals(bundleSizes(), [40]);
  // Two commits cost less than borrowing a key.
  assertEquals(await pipeline("SET {a} 1", "INCR {a}", "INCR {b}"), ["OK", "2", "1"]);
  const values = Array.from({ length: 40 }, (_, i) => `${i}`);
  assertEquals(await pipeline(...values.map((i) => `GET key${i}`)), values);
  assertEquals(bundleSizes(), [40]);
  await pipeline(...sets(16, (i) => `{a}${i}`));
  const before = bundleSizes().length;
  // The tags a and b are in different shards.
  const replies = await pipeline(
    ...sets(5, (i) => `{a}${i}`),
    "MSET {a}x 1 {b}x 2",
    ...sets(3, (i) => `{a}${i}`),
  );
  assertEquals(replies, Array(9).fill("OK"));
  assertEquals(bundleSizes().slice(before), [5, 3]);
  assertEquals(await pipeline("GET {a}4", "MGET {a}x {b}x", "GET {b}x"), ["4", "1,2", "2"]);
});

Deno.test("among shards, each store of a bundle runs once if an owner dies meanwhile", async () => {
  const { stage, run, connection, pipeline } = await pipelining(layoutOfShards(3));
  const keys = Array.from({ length: 30 }, (_, i) => `count${i}`);
  const counting = keys.map((key) => `INCR ${key}`);
  await pipeline(...counting);
  const replies = connection.pipeline(counting);
  await stage.pass(1);
  stage.ownerOf(keys[0]!).kill("power");
  assertEquals(await run(replies), keys.map(() => "2"));
  assertEquals(await pipeline(...keys.map((key) => `GET ${key}`)), keys.map(() => "2"));
});
