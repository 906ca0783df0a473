/** `kv compare`, between an in-memory cluster and the installed Redis. */

import { assertEquals } from "@std/assert";
import { MemoryCluster } from "./bulk_world.ts";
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
] as const;

Deno.test(
  "compare: equal keys of all types are equal, and each kind of difference is named",
  needs("redis-8"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const [redis, cluster] = [await startReferenceRedis(stack), new MemoryCluster()];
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
    const { code, out } = await cluster.kv(["compare", url]);
    const lines = PLANTED.map(([, planted, how]) => `${planted.split(" ")[1]} (database 2): ${how}`);
    assertEquals([code, out.replaceAll(/\d+ s\b/g, "N s").split("\n")], [1, [
      ...lines,
      "11 of 41 keys differ",
      "",
    ]]);
    assertEquals((await cluster.kv(["compare", `${url}/1`, "--db", "1"])).code, 0);
    assertEquals((await cluster.kv(["compare", `${url}/1`])).code, 1);
  },
);
