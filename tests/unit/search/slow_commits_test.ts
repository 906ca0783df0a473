/** Searches over many slots, in a cluster whose commits are slow. */

import { assert, assertEquals } from "@std/assert";
import { searchable } from "./cluster.ts";

const COMMIT_MS = 200;

async function slowCluster() {
  const base = await searchable({ msn: 37, copies: 2 });
  await base.call("ft.create idx PREFIX 1 doc: SCHEMA n NUMERIC");
  const slowDown = () => {
    for (const from of base.machines) {
      for (const to of base.machines) {
        if (from !== to) base.stage.cluster.network.slow(from.name, to.name, COMMIT_MS / 2);
      }
    }
  };
  return { ...base, slowDown };
}

Deno.test("a search waits for the expiries of all slots together", async () => {
  const { repeat, search, stage, slowDown } = await slowCluster();
  const { scheduler } = stage.cluster;
  await repeat(600, (i) => `hset doc:${i} n ${i}; pexpire doc:${i} ${3000 + 4 * i}`);
  slowDown();
  await stage.pass(3000);
  const startMs = scheduler.nowMs;
  const count = Number(await search("* LIMIT 0 0"));
  const commits = (scheduler.nowMs - startMs) / COMMIT_MS;
  assert(count > 0 && count < 600, `${count} keys are left`);
  // Confirming the read takes round trips too. Waiting for the slots in turn would take dozens.
  assert(commits < 7, `the search took as long as ${commits} commits`);
});

Deno.test("searches, eviction and pipelines that borrow the same keys all complete", async () => {
  const { run, call, client, connect, search, slowDown } = await slowCluster();
  await run(client.admin.setMaxmemory({ bytes: 30_000, policy: "volatile-lru" }));
  slowDown();
  const connections = [connect(), connect()];
  for (let turn = 0; turn < 5; turn++) {
    await call(`hset doc:0 n ${turn}`);
    const replies = connections.flatMap((connection, c) =>
      Array.from({ length: 8 }, (_, i) => [
        connection.send(`set page:${turn}:${c}:${i} ${"x".repeat(1000)} EX 600`),
        connection.send(`hset doc:${i} other ${turn}`),
      ]).flat()
    );
    assertEquals(await search(`@n:[${turn}\t${turn}] NOCONTENT`), "1 doc:0");
    assertEquals((await run(Promise.all(replies))).filter((reply) => !/^(OK|0|1)$/.test(reply)), []);
  }
  assert((await run(client.databases.usage())).some(({ evictedKeys }) => evictedKeys > 0));
});
