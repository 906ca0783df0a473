/** A row means the same to a small script and to one that a worker runs. */

import { assertEquals } from "@std/assert";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { WorkerPool } from "../../../core/txn/worker/pool.ts";
import { world } from "../router/world.ts";
import { observe } from "./spies.ts";

const LARGE_ROWS = 200;

for (const msn of [1, 13]) {
  for (const writes of [1, LARGE_ROWS + 1]) {
    Deno.test(`any size: uses and expiry in a script with ${writes} writes, with an MSN of ${msn}`, async () => {
      await resetScripting();
      const { stage, run, call, connect } = await world({ msn, largeRows: LARGE_ROWS });
      let isLarge = false;
      using _ = observe(WorkerPool.prototype, "take", () => isLarge = true);
      const evaluate = (body: string, key: string) => {
        const script = `for i = 1, ${writes} do redis.call('set', 'filler' .. i, 1) end ${body}`;
        return run(connect().send("", { calls: [["eval", script, "1", key]] }));
      };
      await call("set idle v");
      await call("set read v");
      await call("set brief v px 4400");
      await stage.pass(4500);

      assertEquals(await evaluate("return redis.call('object', 'idletime', 'idle')", "idle"), "4");
      assertEquals(await evaluate("return redis.call('get', 'read')", "read"), "v");
      assertEquals(await call("object idletime read"), "0");
      assertEquals(await evaluate("return redis.call('append', 'brief', 'new')", "brief"), "3");
      assertEquals(await call("ttl brief"), "-1");

      const restore = "redis.call('restore', 'old', 0, redis.call('dump', 'read'), 'idletime', 1000)";
      assertEquals(
        await evaluate(`${restore} return redis.call('object', 'idletime', 'old')`, "old"),
        "1000",
      );
      assertEquals(await call("object idletime old"), "1000");
      assertEquals(isLarge, writes > LARGE_ROWS);
    });
  }
}

Deno.test("any size: a large MULTI has all its replies, also of a long string that it scans again and again", async () => {
  const { run, call, connect } = await world({ msn: 1, largeRows: LARGE_ROWS });
  let isLarge = false;
  using _ = observe(WorkerPool.prototype, "take", () => isLarge = true);
  const part = "0123456789".repeat(50_000);
  for (let i = 0; i < 6; i++) await call(`append long ${part}`);
  const writes = Array.from({ length: 2 * LARGE_ROWS }, (_, i) => `incrby n${i} ${i}`);
  const replies = await run(connect().send([...writes, ...Array(4).fill("get long"), "get none"].join("; ")));
  const expected = [...writes.keys(), ...Array(4).fill(part.repeat(6)), "nil"].join("; ");
  assertEquals([isLarge, replies === expected], [true, true]);
});
