/** The lease under which an export suspends the `maxmemory` of its target. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { machine } from "../frontend/shards_world.ts";
import { SUSPENSION_MS, withSuspension } from "../../../core/ring/maxmemory.ts";

/** It holds about 45 keys of {@link cache}. */
const LIMIT = 50_000;
const KEYS = 100;
const SUSPEND = "CONFIG SET kv-maxmemory-suspended";

async function cache(policy: string) {
  const base = await machine();
  const { main } = base;
  assertEquals(await main(`CONFIG SET maxmemory ${LIMIT} maxmemory-policy ${policy}`), "OK");
  assertEquals(await main(`${SUSPEND} yes`), "OK");
  for (let i = 0; i < KEYS; i++) assertEquals(await base.call(`SET key${i} ${"v".repeat(1000)}`), "OK");
  return { ...base, keys: async () => Number(await main("DBSIZE")) };
}

Deno.test("suspension: it lasts while it is renewed, through a failover, and then ends by itself", async () => {
  const { main, keys, stage } = await cache("allkeys-lru");
  for (let renewals = 0; renewals < 3; renewals++) {
    if (renewals === 1) stage.ownerOf("key0").kill("process");
    await stage.pass(SUSPENSION_MS / 2);
    assertEquals(await main(`${SUSPEND} yes`), "OK");
  }
  assertEquals([await keys(), await main("CONFIG GET maxmemory")], [KEYS, `maxmemory ${LIMIT}`]);
  for (const master of stage.cluster.masters) master.kill("process");
  await stage.pass(SUSPENSION_MS + 2000);
  assert(await keys() < KEYS / 2);
});

Deno.test("suspension: it ends at once if the export says so", async () => {
  const { main, stage } = await cache("noeviction");
  assertEquals(await main(`${SUSPEND} no`), "OK");
  await stage.pass(1000);
  assertMatch(await main("SET more 1"), /^OOM /);
  assertMatch(await main(`${SUSPEND} maybe`), /must be yes or no/);
});

Deno.test("suspension: it changes no ring without a limit", async () => {
  const ring = (await machine()).stage.cluster.rings.ring!;
  assert(withSuspension(ring, true, 1) === ring);
});
