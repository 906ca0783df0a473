/** The commands, on a keyspace in memory, against the installed Redis. */

import { assert, assertEquals } from "@std/assert";
import { MemoryTarget } from "./memory_target.ts";
import { startReferenceRedis } from "../../differential/redis.ts";
import { compareWithRedis } from "../../differential/run.ts";
import type { Resp } from "../../differential/resp.ts";
import { needs } from "../../runner/tools.ts";
import { FAR_SECONDS } from "../../differential/times.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { contentOf, drawKeys, readsOf } from "../bulk/typed_keys.ts";

Deno.test(
  "random commands get the replies and notifications of Redis",
  needs("redis-8"),
  async () => {
    await using stack = new AsyncDisposableStack();
    assert(await compareWithRedis(new MemoryTarget(), await startReferenceRedis(stack), 15_000) > 0);
  },
);

Deno.test(
  "so do they when ordinary strings are paged, and ordinary elements are in pieces",
  needs("redis-8"),
  async () => {
    await using stack = new AsyncDisposableStack();
    assert(
      await compareWithRedis(new MemoryTarget(Date.now, 1), await startReferenceRedis(stack), 10_000) > 0,
    );
  },
);

Deno.test(
  "HyperLogLogs pass between kv and Redis, sparse and dense",
  needs("redis-8"),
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
        const replies = await side.send([
          ["set", "other", value!.text!],
          ["pfcount", "other"],
          ["pfcount", "own", "other"],
        ]);
        assertEquals(replies.slice(1), [estimate, estimate]);
        assertEquals(value!.text![4], count > 300 ? "\x00" : "\x01");
      }
    }
  },
);

Deno.test("any value passes between kv and Redis by DUMP and RESTORE", needs("redis-8"), async () => {
  await using stack = new AsyncDisposableStack();
  const sides = [new MemoryTarget(), await startReferenceRedis(stack)];
  const copy = async (from: number, key: string) => {
    const [payload] = await sides[from]!.send([["dump", key]]);
    assertEquals(
      (await sides[1 - from]!.send([["restore", key, "0", payload!.text!, "replace"]]))[0]!.text,
      "OK",
    );
  };
  const plain = ({ mark, text, items }: Resp): unknown =>
    items?.map(plain) ?? (mark === ":" ? Number(text) : text);
  for (const drawn of drawKeys(new SeededRandom(1), 30)) {
    const { key, type, commands } = drawn;
    const field = ["fields", "1", "expiring"];
    const content = async () => [
      contentOf(drawn, (await sides[1]!.send(readsOf(drawn))).map(plain)),
      await sides[1]!.send([["hexpiretime", key, ...field]]),
    ];
    await sides[1]!.send([
      ...commands,
      ["persist", key],
      ["hsetex", key, "exat", `${FAR_SECONDS}`, ...field, "v"],
    ]);
    const before = await content();
    await copy(1, key);
    await copy(0, key);
    assertEquals(await content(), before, `the ${type} ${key.slice(0, 6)}`);
  }
});
