/** Expiry keeps up with writers, and expired data neither has writes refused nor live keys evicted. */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { Space } from "../../../core/keyspace/rows.ts";
import type { DataNode } from "../../../core/node/data_node.ts";
import type { Machine } from "../../sim/machine.ts";
import { world } from "../router/world.ts";

const VALUE = "v".repeat(1000);
const namesOf = (prefix: string, count: number) => Array.from({ length: count }, (_, i) => `${prefix}${i}`);
const pairsOf = (prefix: string, count: number, value = "1") =>
  namesOf(prefix, count).map((name) => `${name} ${value}`).join(" ");

async function expiring(config: Parameters<typeof world>[0]) {
  const base = await world(config);
  const { stage, run, client } = base;
  const nodes = (stage.cluster.nodes as readonly Machine<DataNode>[]).map(({ program }) => program!);
  return {
    ...base,
    nodes,
    storage: () => (stage.ownerOf("key") as Machine<DataNode>).program!.storage,
    /** Sets maxmemory to the present data, plus `roomBytes`. */
    async limit(policy: string, roomBytes: number) {
      await stage.pass(500);
      const used = (await run(client.databases.usage())).flatMap(({ bytes }) => bytes).reduce((a, b) =>
        a + b
      );
      await run(client.admin.setMaxmemory({ bytes: used + roomBytes, policy }));
      await stage.pass(1000);
    },
  };
}

/** Stops the periodic passes, as if they had fallen behind. Only a sweep on demand then deletes. */
function stopPeriodicPasses(nodes: readonly DataNode[]): void {
  for (const { storage } of nodes) Object.defineProperty(storage, "hasExpiry", { value: false });
}

Deno.test("expiry: one pass deletes all that is due, in few records, and lets other writes in", async () => {
  const { call, stage, storage } = await expiring({ msn: 1 });
  const atMs = Number(await call("SET probe 1 PX 5000; PEXPIRETIME probe").then((text) => text.slice(4)));
  for (let i = 0; i < 10; i++) await call(`MSETEX 2000 ${pairsOf(`k${i}:`, 2000)} PXAT ${atMs}`);
  const slot = storage().slot(0);
  const { lastLsn } = slot;
  await stage.until("the expiry has begun", () => slot.lastLsn > lastLsn);
  assert(slot.lastLsn - lastLsn <= 20, "the deletes are not all appended at once");
  await stage.pass(300);
  assertEquals([slot.keys, slot.expired], [0, 20_001]);
  assert(slot.lastLsn - lastLsn < 120, `${slot.lastLsn - lastLsn} records`);
});

Deno.test("expiry: commands that give fields TTLs work off the hash's backlog", async () => {
  const { call, client, run, stage } = await expiring({ msn: 1 });
  await run(client.databases.pauseExpiry(60_000));
  await call("HSET h lasting 1");
  for (let i = 0; i < 6; i++) {
    await call(`HSETEX h PX 50 FIELDS 300 ${pairsOf(`f${i}:`, 300)}`);
    await stage.pass(100);
  }
  assertEquals(await call("HLEN h"), "301");
});

const FILLINGS = {
  keys: (name: string) => `SET ${name} ${VALUE} PX 6000`,
  fields: (name: string) => `HSETEX hash PX 6000 FIELDS 1 ${name} ${VALUE}`,
};

for (const msn of [1, 13]) {
  for (const [what, filling] of Object.entries(FILLINGS)) {
    const filled = async (policy: string, roomBytes: number) => {
      const base = await expiring({ msn });
      stopPeriodicPasses(base.nodes);
      await base.call(`HSET hash lasting 1; MSET ${pairsOf("live", 20)}`);
      for (const name of namesOf("short", 40)) await base.call(filling(name));
      await base.limit(policy, roomBytes);
      return base;
    };

    Deno.test(`expiry: expired ${what} make room before a write is refused (${msn} slots)`, async () => {
      const { call, stage } = await filled("noeviction", 0);
      assertMatch(await call("SET early 1"), /^OOM/);
      await stage.pass(6000);
      for (const name of namesOf("new", 20)) assertEquals(await call(`SET ${name} ${VALUE}`), "OK");
    });

    Deno.test(`expiry: expired ${what} go before a live key is evicted (${msn} slots)`, async () => {
      const { call, client, run, stage } = await filled("allkeys-lru", 2000);
      await stage.pass(6000);
      for (const name of namesOf("new", 20)) await call(`SET ${name} ${VALUE}`);
      await stage.pass(1000);
      assertEquals((await run(client.databases.usage())).filter(({ evictedKeys }) => evictedKeys > 0), []);
      assertEquals(await call(`EXISTS ${namesOf("live", 20).join(" ")}`), "20");
    });
  }
}

for (const how of ["a put", "a transaction", "a large command"]) {
  Deno.test(`expiry: ${how} waits until the pages of an expired collection have left a full budget`, async () => {
    const { call, client, nodes, run, stage } = await expiring({ msn: 1, minInSync: 3, largeRows: 8 });
    stopPeriodicPasses(nodes);
    await call(`RPUSH list ${Array(900).fill(VALUE).join(" ")}`);
    await stage.pass(2000);
    await call("PEXPIRE list 3000");
    for (const { storage: { memory } } of nodes) {
      Object.assign(memory, { bytesMax: memory.usedBytes - 6_000 });
    }
    const write = async () => {
      if (how === "a put") await run(client.put("key", "1"));
      else if (how === "a transaction") {
        await run(client.transact((tx) => Promise.resolve(tx.put("key", "1"))));
      } else assertEquals(await call(`MSET ${pairsOf("key", 30)}`), "OK");
    };
    await stage.pass(1000);
    await assertRejects(write, Error, how === "a large command" ? "OOM" : "memory");
    await stage.pass(3000);
    await write();
  });
}

Deno.test("expiry: the pages of an expired collection go when a native read finds it first", async () => {
  const { call, client, nodes, run, stage } = await expiring({ msn: 1 });
  stopPeriodicPasses(nodes);
  const pages = () => nodes.reduce((sum, { storage }) => sum + storage.slot(0).rowsIn(Space.Pages), 0);
  await call(`RPUSH list ${Array(100).fill(VALUE).join(" ")}`);
  await call("PEXPIRE list 1000");
  await stage.pass(2000);
  assert(pages() > 0);
  assertEquals(await run(client.get("list")), undefined);
  await stage.until("the pages are gone", () => pages() === 0, 10_000);
});

for (const policy of ["noeviction", "allkeys-lru"]) {
  Deno.test(`expiry: a sweep ends although further fields expire during each commit (${policy})`, async () => {
    const { call, client, limit, run, stage } = await expiring({ msn: 1 });
    const hashes = namesOf("hash", 300);
    await call(hashes.map((key, i) => `HSETEX ${key} PX ${2000 + 50 * i} FIELDS 1 short 1`).join("; "));
    await call(hashes.map((key) => `HSET ${key} lasting 1`).join("; "));
    await limit(policy, 1000);
    const owner = stage.ownerOf("key");
    for (const { name } of stage.cluster.nodes) stage.cluster.network.slow(owner.name, name, 150);
    await stage.pass(1500);
    await call(`SET big ${VALUE.repeat(100)}`);
    if (policy === "noeviction") return assertMatch(await call("SET more 1"), /^OOM/);
    await stage.pass(3000);
    assert((await run(client.databases.usage())).some(({ evictedKeys }) => evictedKeys > 0));
  });
}
