/** `kv compare`, between an in-memory cluster and the installed Redis. */

import { assertEquals, assertMatch } from "@std/assert";
import { MemoryCluster, tempDirectory } from "./bulk_world.ts";
import { drawKeys } from "./typed_keys.ts";
import { startReferenceRedis } from "../../differential/redis.ts";
import { needs } from "../../runner/tools.ts";
import { SeededRandom } from "../../sim/world/random.ts";

/** Commands for both sides; one for Redis alone; and what that makes of the key. */
const PLANTED = [
  ["SET a 1", "DEL a", "it is only here"],
  ["DEL b", "SET b 1", "it is missing here"],
  ["SADD c 1", "SET c 1", "it is a set here, and a string there"],
  ["RPUSH d 1 2", "LMOVE d d LEFT RIGHT", "the content of the list differs"],
  ["HSET e f 1 g 2", "HSET e f 2 g 1", "the content of the hash differs"],
  ["ZADD f 1 m", "ZADD f 1.0000000000000002 m", "the content of the zset differs"],
  ["SADD g 1", "SADD g 2", "the set has the length 1 here, and 2 there"],
  [
    "XADD h 1 f v,XGROUP CREATE h g 0,XREADGROUP GROUP g c STREAMS h >",
    "XACK h g 1-0",
    "the content of the stream differs",
  ],
  ["SETRANGE i 999 x", "SETBIT i 7 1", "the content of the string differs"],
  ["SET j 1", "EXPIRE j 1000", "its TTL is none here, and N s there"],
  ["SET k 1 EX 9000", "EXPIRE k 1000", "its TTL is N s here, and N s there"],
  [
    "XADD l 1 f v",
    "XSETID l 1-0 ENTRIESADDED 2",
    "its entries-added and max-deleted-entry-id are 1 and 0-0 here, and 2 and 0-0 there",
  ],
] as const;

Deno.test(
  "compare: equal keys of all types are equal, and each kind of difference is named",
  needs("redis-8"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const redis = await startReferenceRedis(stack);
    const cluster = new MemoryCluster();
    const url = `redis://127.0.0.1:${(await redis.send([["CONFIG", "GET", "port"]]))[0]!.items![1]!.text}`;
    const both = async (db: number, commands: readonly (readonly string[])[]) => {
      for (const words of commands) cluster.redis(db, ...words);
      await redis.send([["SELECT", `${db}`], ...commands]);
    };
    // A stall between the two reads of a TTL would look like a difference.
    for (const { db, commands } of drawKeys(new SeededRandom(1), 30)) {
      await both(db, commands.filter(([name]) => name !== "PEXPIRE"));
    }
    assertEquals(await cluster.kv(["compare", url]), { code: 0, out: "all 30 keys are equal\n", err: "" });

    for (const [common, planted] of PLANTED) {
      await both(
        2,
        common.split(",").map((line) => line.split(" ")),
      );
      await redis.send([planted.split(" ")]);
    }
    await both(2, [["XADD", "m", "1", "f", "v"], ["XGROUP", "CREATE", "m", "g", "1"]]);
    await redis.send([["XGROUP", "SETID", "m", "g", "1", "ENTRIESREAD", "1"]]);
    const { code, out, err } = await cluster.kv(["compare", url]);
    assertMatch(err, /^warning: m .* another entries-read/);
    const lines = PLANTED.map(([, planted, how]) => `${planted.split(" ")[1]} (database 2): ${how}`);
    assertEquals(
      [code, out.replaceAll(/\d+ s\b/g, "N s").split("\n")],
      [1, [
        ...lines,
        "12 of 43 keys differ",
        "",
      ]],
    );
    assertEquals((await cluster.kv(["compare", `${url}/1`, "--db", "1"])).code, 0);
    assertEquals((await cluster.kv(["compare", `${url}/1`])).code, 1);
    await redis.send([["FUNCTION", "LOAD", "#!lua name=shop\nredis.register_function('f', function() end)"]]);
    assertMatch((await cluster.kv(["compare", url])).err, /the function library shop is missing here/);
  },
);

Deno.test("compare: a stream of Redis 6 has no counters that could differ", async () => {
  await using directory = await tempDirectory();
  const cluster = new MemoryCluster();
  const path = `${directory.path}/dump.rdb`;
  // The stream s: no nodes, no entries, the last ID 5-5, and no groups. Then no checksum.
  Deno.writeFileSync(path, Buffer.from(`REDIS0009\x0f\x01s\0\0\x05\x05\0\xff${"\0".repeat(8)}`, "latin1"));
  for (const [id, code] of [["5-5", 0], ["5-6", 1]] as const) {
    cluster.redis(0, "XADD", "s", "MAXLEN", "0", id, "f", "v");
    assertEquals((await cluster.kv(["compare", path])).code, code);
  }
});
