/** The commands, on a keyspace in memory, against the installed Redis. */

import { assert, assertEquals } from "@std/assert";
import { MemoryTarget } from "./memory_target.ts";
import { startReferenceRedis } from "../../differential/redis.ts";
import { compareWithRedis } from "../../differential/run.ts";
import { needs } from "../../runner/tools.ts";

Deno.test(
  "random commands get the replies and notifications of Redis",
  needs("redis-7.0"),
  async () => {
    await using stack = new AsyncDisposableStack();
    assert(await compareWithRedis(new MemoryTarget(), await startReferenceRedis(stack), 15_000) > 0);
  },
);

Deno.test(
  "so do they when ordinary strings are paged, and ordinary elements are in pieces",
  needs("redis-7.0"),
  async () => {
    await using stack = new AsyncDisposableStack();
    assert(
      await compareWithRedis(new MemoryTarget(Date.now, 1), await startReferenceRedis(stack), 10_000) > 0,
    );
  },
);

Deno.test(
  "HyperLogLogs pass between kv and Redis, sparse and dense",
  needs("redis-7.0"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const sides = [new MemoryTarget(), await startReferenceRedis(stack)];
    for (const count of [0, 300, 20_000]) {
      const add = ["pfadd", "own", ...Array.from({ length: count }, (_, i) => `element ${i}`)];
      const made = await Promise.all(
        sides.map((side) => side.send([add, ["pfcount", "own"], ["get", "own"]])),
      );
      for (const [i, side] of sides.entries()) {
        const [, estimate, value] = made[1 - i]!;
        const replies = await side.send([["set", "other", value!.text!], ["pfcount", "other"], [
          "pfcount",
          "own",
          "other",
        ]]);
        assertEquals(replies.slice(1), [estimate, estimate]);
        assertEquals(value!.text![4], count > 300 ? "\x00" : "\x01");
      }
    }
  },
);
