/** The longest keys and the largest elements, through every route into and out of kv. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { settles, TempDirectory } from "../harness/process.ts";
import { startSource, startTarget } from "../redis/following.ts";
import type { Words } from "../../differential/dice.ts";
import { Connection } from "../../differential/resp.ts";
import { needs, REFERENCE_REDIS } from "../../runner/tools.ts";
import { KEY_BYTES_MAX } from "../../../core/platform/limits.ts";

/** So many overfill any message or record that only counts its keys. */
const KEYS = 300;
/** From 256 MiB on, a length takes one more byte in a page. `KV_ELEMENT_MIB=511` tries the limit, with 12 GiB of memory. */
const ELEMENT_BYTES = Number(Deno.env.get("KV_ELEMENT_MIB") ?? 257) * 2 ** 20;

const longKey = (number: number) => `${number}:`.padEnd(KEY_BYTES_MAX, "k");

async function start(stack: AsyncDisposableStack, ...flags: string[]) {
  const source = await startSource(
    stack,
    REFERENCE_REDIS,
    "--rdbcompression no --client-output-buffer-limit replica 0 0 0",
  );
  const target = await startTarget(stack, ...flags);
  const address = await target.server.process.ready("redis");
  const connection = stack.use(await Connection.open(Number(address.split(":")[1])));
  const ask = async (...words: Words) => (await connection.send([words.map(String)]))[0]!;
  const kv = async (...words: string[]) => {
    const { code, out, err } = await target.kv(...words);
    assertEquals(code, 0, out + err);
  };
  const { path } = stack.use(await TempDirectory.make());
  const follow = async () => {
    await ask("REPLICAOF", "127.0.0.1", source.port);
    await source.caughtUp(target.server.process);
  };
  return { source, target, ask, kv, follow, backup: `${path}/backup` };
}

for (const msn of [1, 13]) {
  Deno.test(`largest: many of the longest keys, with an MSN of ${msn}`, needs("redis-8"), async () => {
    await using stack = new AsyncDisposableStack();
    const { source, target, ask, kv, follow, backup } = await start(stack, "--msn", `${msn}`);
    const keys = Array.from({ length: KEYS }, (_, i) => longKey(i));
    const write = (key: string, i: number) =>
      i % 10 === 0 ? ["HSET", key, "f", i] : ["SET", key, i, "EX", 100_000];
    await source.send(keys.slice(0, KEYS / 2).map(write));
    await follow();
    await source.send(keys.slice(KEYS / 2).map(write));
    await source.caughtUp(target.server.process);
    await ask("REPLICAOF", "NO", "ONE");
    assertEquals((await ask("KEYS", "*")).items?.length, KEYS);
    assertEquals((await ask("EXISTS", ...keys)).text, `${KEYS}`);
    assertEquals((await ask("EVAL", "return #redis.call('keys', '*')", 0)).text, `${KEYS}`);
    await kv("backup", backup);
    assertEquals((await ask("FLUSHALL")).text, "OK");
    await kv("restore", backup);
    await kv("export", source.url, "--replace");
    assertEquals((await ask("DEL", ...keys)).text, `${KEYS}`);
    await kv("import", source.url);
    await target.server.process.kill();
    target.server.start();
    await target.server.process.ready("redis");
    await target.assertEqualTo(source.url);
    assertEquals(await target.server.ask("CONFIG SET maxmemory-policy allkeys-lru maxmemory 1mb"), "+OK");
    await settles("they are evicted", async () => assertMatch(await target.server.ask("DBSIZE"), /^:1?\d$/));
  });
}

Deno.test("largest: an element of each type", needs("redis-8"), async (t) => {
  await using stack = new AsyncDisposableStack();
  const { source, target, ask, kv, follow, backup } = await start(stack, "--memory-bytes-max", "12GiB");
  const element = "x".repeat(ELEMENT_BYTES);
  /** The command that adds an element, and a script that measures it. */
  const types: Readonly<Record<string, [Words, string]>> = {
    hash: [["HSET", "k", "f"], "redis.call('hget', 'k', 'f')"],
    list: [["RPUSH", "k", "short"], "redis.call('lindex', 'k', 1)"],
    set: [["SADD", "k"], "redis.call('srandmember', 'k')"],
    zset: [["ZADD", "k", 1], "redis.call('zrange', 'k', 0, 0)[1]"],
    stream: [["XADD", "k", "1-1", "f"], "redis.call('xrange', 'k', '-', '+')[1][2][2]"],
  };
  for (const [type, [add, read]] of Object.entries(types)) {
    await t.step(type, async () => {
      await source.send([["FLUSHALL"]]);
      await follow();
      await source.send([[...add, element]]);
      await source.caughtUp(target.server.process);
      await ask("REPLICAOF", "NO", "ONE");
      assertEquals((await ask("EVAL", `return #${read}`, 1, "k")).text, `${ELEMENT_BYTES}`);
      if (type !== "hash" && type !== "stream") return;
      await kv("backup", backup + type);
      await ask("FLUSHALL");
      await kv("restore", backup + type);
      await kv("export", source.url, "--replace");
      assert((await source.send([["SAVE"]]))[0]!.text === "OK");
      await kv("import", `${source.path}/dump.rdb`);
      await target.assertEqualTo(source.url);
    });
  }
});
