/** The interpreter has the changes that Redis has made to Lua 5.1. */

import { assert, assertEquals } from "@std/assert";
import { MemoryKeyspace } from "../keyspace/memory.ts";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";

Deno.test("lua: long strings cost the same wherever they differ", async () => {
  await resetScripting();
  const redis = Object.assign(new MemoryKeyspace(), { budget: Infinity });
  const costs = [0, 1, 5, 800, 1596].map((at) => {
    const texts = Array.from(
      { length: 1000 },
      (_, n) => (".".repeat(at) + String(n).padStart(4, "0")).padEnd(1600, "."),
    );
    assertEquals(redis.call("eval", "return #ARGV", 0, ...texts), texts.length);
    return redis.spent;
  });
  assert(Math.max(...costs) < 1.2 * Math.min(...costs), `the costs are ${costs}`);
});

Deno.test("lua: a variadic function gets stack for two copies of its parameters", async () => {
  await resetScripting();
  const parameters = 190;
  const valueBytes = 16;
  const names = Array.from({ length: parameters }, (_, n) => `p${n}`);
  // The function does nothing that would make the stack grow later.
  const script = `
    local thread = coroutine.create(function(${names}, ...) if p0 then return ... end end)
    collectgarbage('stop')
    local before = collectgarbage('count')
    coroutine.resume(thread)
    return 1024 * (collectgarbage('count') - before)`;
  const grownBytes = new MemoryKeyspace().call("eval", script, 0) as number;
  assert(grownBytes >= 2 * parameters * valueBytes, `the stack has grown by ${grownBytes} bytes`);
});
