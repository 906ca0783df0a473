/** Scripts on a keyspace in memory, against the installed Redis. */

import { assertEquals } from "@std/assert";
import { PROBES } from "./probes.ts";
import { MemoryKeyspace } from "../keyspace/memory.ts";
import { startReferenceRedis } from "../../differential/redis.ts";
import { parseResp } from "../../differential/resp.ts";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { needs } from "../../runner/tools.ts";

Deno.test("lua: scripts get the replies of Redis", needs("redis-7.0"), async (t) => {
  await using stack = new AsyncDisposableStack();
  const redis = await startReferenceRedis(stack);
  await resetScripting();
  for (const [family, scripts] of Object.entries(PROBES)) {
    await t.step(family, async () => {
      for (const protocol of [2, 3] as const) {
        await redis.send([["hello", `${protocol}`]]);
        for (const script of scripts) {
          const args = ["eval", script, "1", "k", "a"];
          const [, expected] = await redis.send([["del", "k"], args]);
          assertEquals(parseResp(new MemoryKeyspace(protocol).wire(...args))?.[0], expected, script);
        }
      }
    });
  }
});
