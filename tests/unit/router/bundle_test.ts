/** A pipeline's short writes travel as one unit, and each still has the result that it would have alone. */

import { assertEquals, assertMatch } from "@std/assert";
import { CommandError } from "../../../core/keyspace/redis/reply.ts";
import type { Unit } from "../../../core/router/backend.ts";
import { plain, world } from "./world.ts";

async function pipelining(config: Parameters<typeof world>[0] = {}) {
  const base = await world({ msn: 1, ...config });
  await base.call("SET text abc");
  const { lane } = base.connect();
  const send = (text: string, isFollowed: boolean, more: Partial<Unit> = {}) =>
    new Promise<string>((resolve) =>
      lane.run(
        { calls: [text.split(" ")], multi: false, db: 0, protocol: 2, ...more },
        (result) =>
          resolve(result instanceof CommandError ? result.message : result.replies.map(plain).join()),
        { nowMs: base.ports.clock.monotonicMs(), isFollowed },
      )
    );
  return {
    ...base,
    lane,
    send,
    pipeline: (...texts: string[]) =>
      base.run(Promise.all(texts.map((text, i) => send(text, i < texts.length - 1)))),
    bundleSizes: () =>
      base.batches.flatMap(({ units }) => units).filter(({ isBundle }) => isBundle).map(({ calls }) =>
        calls.length
      ),
  };
}

for (const [msn, sizes] of [[1, [3, 2]], [13, []]] as const) {
  Deno.test(`bundles: commands keep their order, replies and errors (${msn} slots)`, async () => {
    const { pipeline, bundleSizes } = await pipelining({ msn });
    assertEquals(
      await pipeline("SET n 1", "INCR text", "INCR n", "GET n", "INCR n", "INCR n", "BLPOP n 0"),
      [
        "OK",
        "ERR value is not an integer or out of range",
        "2",
        "2",
        "3",
        "4",
        "WRONGTYPE Operation against a key holding the wrong kind of value",
      ],
    );
    assertEquals(bundleSizes(), [...sizes]);
  });
}

Deno.test("bundles: a blocking command does not overtake the writes before it", async () => {
  const { pipeline } = await pipelining();
  assertMatch((await pipeline("SET a 1", "SET b 1", "BLPOP b 1"))[2]!, /^WRONGTYPE/);
});

Deno.test("bundles: a refusal concerns only its command, and later ones wait for the others", async () => {
  const { pipeline, bundleSizes } = await pipelining({ keyBytesMax: 100 });
  const replies = await pipeline("INCR n", `SET ${"k".repeat(101)} 1`, "INCR n", "DEL n", "INCR n");
  assertMatch(replies.splice(1, 1)[0]!, /^ERR the key has 101 bytes/);
  assertEquals([replies, bundleSizes()], [["1", "2", "1", "1"], [3]]);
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
  const { pipeline, killAtCommit, call, bundleSizes } = await pipelining();
  killAtCommit("n");
  assertEquals(await pipeline("INCR n", "INCR n", "INCR n"), ["1", "2", "3"]);
  assertEquals([await call("GET n"), bundleSizes()], ["3", [3]]);
});

Deno.test("bundles: each database has its own, and none waits for input that may never come", async () => {
  const { send, run, lane, bundleSizes } = await pipelining();
  const replies = [0, 0, 1, 1].map((db) => send("INCR n", true, { db }));
  assertEquals(lane.isWriting, true);
  assertEquals([await run(Promise.all(replies)), bundleSizes()], [["1", "2", "1", "2"], [2, 2]]);
});
