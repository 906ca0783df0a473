/** A search reflects every acknowledged write, however a key has changed, on a simulated cluster. */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { decodeReply, replyTextOf } from "../../../core/keyspace/protocol/reply.ts";
import { floorKey } from "../../../core/keyspace/floors.ts";
import { RowType, Space } from "../../../core/keyspace/rows.ts";
import { joined } from "../../../core/platform/bytes.ts";
import { type LogRecord, RecordKind } from "../../../core/storage/engine.ts";
import type { DataNode } from "../../../core/node/data_node.ts";
import { Searches } from "../../../core/router/search.ts";
import type { Machine } from "../../sim/machine.ts";
import { world } from "../router/world.ts";

const CREATE = "ft.create idx PREFIX 1 doc: SCHEMA tag TAG n NUMERIC";
const ENDLESS = { isOver: () => false };

async function indexed(config: Parameters<typeof world>[0]) {
  await resetScripting();
  const base = await world(config);
  const { stage, run, call } = base;
  const searches = new Searches(
    stage.cluster.clients[0]!.program!.client,
    base.ports,
    {
      timeoutMs: 20_000,
    },
  );
  const ask = async (...args: string[]) => {
    const reply = await searches.run("search", "idx", args, 2);
    return decodeReply(replyTextOf(joined(reply)), String)![0] as (string | number | string[])[];
  };
  const keysOf = async (query: string) =>
    (await ask(query, "NOCONTENT", "LIMIT", "0", "9999")).slice(1).sort();
  const machines = stage.cluster.nodes as readonly Machine<DataNode>[];
  return {
    ...base,
    keysOf,
    machines,
    /** The keys that the owners find, sorted and joined. */
    find: async (query: string) => (await run(keysOf(query))).join(" "),
    /** Writes the keys doc:0 and so on, with the tag `a`. */
    async fill(count: number) {
      for (let from = 0; from < count; from += 200) {
        const numbers = Array.from({ length: Math.min(200, count - from) }, (_, i) => from + i);
        await call(numbers.map((i) => `hset doc:${i} tag a n ${i}`).join("; "));
      }
    },
    ownersIndex: () => machines.find(({ program }) => program!.ownsAll)!.program!.indexes.all[0]!.slots[0]!,
    gauge: (machine: Machine<DataNode>, name: string) =>
      machine.program!.metrics().find((metric) => metric.name === name)!.values[0]![1],
  };
}

for (const msn of [1, 13]) {
  Deno.test(`a search sees each way of changing a key (${msn} slots)`, async () => {
    const { call, fill, find, stage, run } = await indexed({ msn });
    await call("hset doc:old tag a");
    assertEquals(await call(CREATE), "OK");
    const expect = async (command: string, keys: string) => {
      await call(command);
      assertEquals(await find("@tag:{a}"), keys, command);
    };
    await expect("hset other tag a", "doc:old");
    await expect("hset doc:1 tag a; hset doc:2 tag a; hset doc:3 tag a; del doc:old", "doc:1 doc:2 doc:3");
    await expect("rename doc:1 doc:2", "doc:2 doc:3");
    await expect("move doc:2 1", "doc:3");
    await expect("swapdb 0 1", "doc:2");
    await expect("copy doc:2 doc:4", "doc:2 doc:4");
    await expect("set doc:2 text", "doc:4");
    await expect("eval return(redis.call('hset','doc:5','tag','a','n','1')) 0", "doc:4 doc:5");
    await expect("pexpire doc:4 3000; hpexpire doc:5 3000 FIELDS 1 tag", "doc:4 doc:5");
    await run(stage.cluster.clients[0]!.program!.client.databases.pauseExpiry(60_000));
    await stage.pass(3100);
    assertEquals(await find("@tag:{a}"), "", "the sweep is paused, so the search itself finds the expiries");
    assertEquals(await find("@n:[1 1]"), "doc:5");
    await fill(200);
    await call(Array.from({ length: 200 }, (_, i) => `hpexpire doc:${i} 3000 FIELDS 1 tag`).join("; "));
    await stage.pass(3100);
    assertEquals(await find("@tag:{a}"), "", "one slot's expiries take more than one batch");
  });

  Deno.test(`a search goes on after a failed document with a TTL has gone, or a filtered one (${msn} slots)`, async () => {
    const { call, find, stage } = await indexed({ msn });
    await call(`${CREATE.replace("SCHEMA", "FILTER !exists(@hidden) SCHEMA")}; hset doc:good tag a`);
    for (const key of ["doc:expired", "doc:deleted"]) {
      await call(`hset ${key} tag a n bad; pexpire ${key} 3000`);
      await call(`hset ${key}:hidden tag a hidden 1; pexpire ${key}:hidden 3000`);
    }
    assertEquals(await find("*"), "doc:good");
    await call("del doc:deleted; del doc:deleted:hidden");
    await stage.pass(3100);
    assertEquals(await find("*"), "doc:good");
  });

  Deno.test(`a search waits for a new index, and a flush drops it (${msn} slots)`, async () => {
    const { call, fill, run, keysOf, find, machines, gauge, stage } = await indexed({ msn });
    await fill(1500);
    await call(CREATE);
    assertEquals((await run(keysOf("@tag:{a}"))).length, 1500);
    await call(`flushall; ${CREATE}; hset doc:new tag a`);
    assertEquals(await find("*"), "doc:new");
    await call("flushall");
    await assertRejects(() => find("*"), Error, "idx: no such index");
    await stage.pass(12_000);
    for (const machine of machines) assertEquals(gauge(machine, "kv_search_bytes"), 0, machine.name);
  });

  Deno.test(`followers keep the index through a failover, a snapshot and a restart (${msn} slots)`, async () => {
    const { call, find, stage, machines, gauge } = await indexed({ msn });
    await call(`${CREATE}; hset doc:1 tag a`);
    await stage.pass(500);
    const holders = machines.filter((machine) => gauge(machine, "kv_search_documents") === 1);
    assert(holders.length > 1, "a follower has indexed the document without being asked");
    const first = stage.ownerOf("doc:1");
    first.kill("power");
    await stage.pass(5000);
    await call("hset doc:2 tag a; hset doc:1 tag b");
    assertEquals(await find("@tag:{a}"), "doc:2");
    first.start();
    await stage.pass(20_000);
    for (const machine of machines) machine.kill("power");
    for (const machine of machines) machine.start();
    await stage.pass(10_000);
    assertEquals(await find("@tag:{a}"), "doc:2");
    assertEquals(await find("@tag:{b}"), "doc:1");
  });

  Deno.test(`a transaction searches its own writes (${msn} slots)`, async () => {
    const { call } = await indexed({ msn });
    const search = "ft.search idx @tag:{a} NOCONTENT";
    assertEquals(await call(`hset doc:1 tag a; ${CREATE}; ${search}`), "1; OK; 1 doc:1");
    assertEquals(await call(`hset doc:1 tag b; hset doc:2 tag a; ${search}`), "0; 1; 1 doc:2");
    assertEquals(await call(search), "1 doc:2");
  });

  Deno.test(`DD deletes only the indexed documents (${msn} slots)`, async () => {
    const { call } = await indexed({ msn });
    await call(`${CREATE}; hset doc:good n 1; hset doc:bad n x; set doc:text x; hset other n 1`);
    assertEquals(await call("ft.dropindex idx DD"), "OK");
    assertEquals(await call("exists doc:good"), "0");
    assertEquals(await call("exists doc:bad doc:text other"), "3");
    assertEquals(await call("ft.dropindex idx"), "Unknown Index name");
  });
}

Deno.test("a search sees the writes to keys that another slot has borrowed", async () => {
  const { call, find } = await indexed({ msn: 13 });
  await call(CREATE);
  const keys = [..."abcdefgh"].map((name) => `doc:${name}`);
  for (let round = 0; round < 5; round++) {
    await call(keys.map((key) => `hset ${key} n ${round}`).join("; "));
    assertEquals(await find(`@n:[${round} ${round}]`), keys.join(" "));
  }
});

Deno.test("an index is built anew when its replica is replaced", async () => {
  const { call, machines, stage, gauge, run } = await indexed({ msn: 1 });
  await call(`${CREATE}; hset doc:1 tag a`);
  await stage.pass(500);
  const follower = machines.find((each) =>
    !each.program!.ownsAll && gauge(each, "kv_search_documents") === 1
  )!;
  const { storage, indexes } = follower.program!;
  const index = indexes.all[0]!.slots[0]!;
  await run(storage.drop(0).then(() => assert(index.isEmpty, "the index has none of the dropped rows")));
});

Deno.test("an index counts toward the memory budget, and one that cannot fit is refused", async () => {
  const { call, fill, machines, stage } = await indexed({ msn: 1, memoryBytesMax: 64 << 20 });
  await fill(1000);
  const { memory } = machines.find(({ program }) => program!.ownsAll)!.program!.storage;
  const vector = "v VECTOR FLAT 6 TYPE FLOAT64 DIM 8192 DISTANCE_METRIC L2";
  assertMatch(await call(`ft.create big SCHEMA ${vector}`), /^OOM .*the index needs about/);
  const before = memory.usedBytes;
  await call(CREATE);
  await stage.pass(500);
  assert(memory.searchBytes > 10_000);
  assert(memory.usedBytes >= before + memory.searchBytes - memory.searchFreeBytes);
  assertMatch(await call(`ft.create most FILTER !contains(@__key,"77") SCHEMA ${vector}`), /^OOM /);
  assertEquals(await call(`ft.create few FILTER contains(@__key,"77") SCHEMA ${vector}`), "OK");
});

Deno.test("an index stops growing beyond the memory budget, and deletes make room again", async () => {
  const { call, machines, stage, run, keysOf, connect } = await indexed({ msn: 1, memoryBytesMax: 8 << 20 });
  const { memory } = machines.find(({ program }) => program!.ownsAll)!.program!.storage;
  const vectorOf = (name: string) => `v AS ${name} VECTOR FLAT 6 TYPE INT8 DIM 4096 DISTANCE_METRIC L2`;
  await call(`ft.create idx SCHEMA ${[..."abcdefghijklmnop"].map(vectorOf).join(" ")}`);
  await stage.pass(500);
  // One write adds far more to the index than the budget has room for.
  const script = "for i = 1, 150 do redis.call('hset', 'doc:' .. i, 'v', ('x'):rep(4096)) end";
  await run(connect().send("", { calls: [["eval", script, "0"]] }));
  await stage.pass(3000);
  assert(memory.share < 1.3, `the share of the budget is ${memory.share}`);
  await assertRejects(() => run(keysOf("*")), Error, "does not fit into a node's memory budget");
  await call(`del ${Array.from({ length: 140 }, (_, i) => `doc:${i + 1}`).join(" ")}`);
  await stage.pass(3000);
  assertEquals((await run(keysOf("*"))).length, 10);
  assertEquals(memory.shortage, "");
});

Deno.test("an index that has run out of addresses fails its searches, until deletes make room", async () => {
  const { call, fill, find, ownersIndex, stage } = await indexed({ msn: 1 });
  await call(CREATE);
  await fill(3);
  assertEquals(await find("*"), "doc:0 doc:1 doc:2");
  Object.defineProperty(ownersIndex().index.tables.arena, "isFull", { value: true });
  await call("hset doc:3 tag a");
  await assertRejects(() => find("*"), Error, "the largest size for one shard");
  await call("del doc:0 doc:1");
  await stage.pass(3000);
  assertEquals(await find("*"), "doc:2 doc:3");
});

Deno.test("a floor empties the index before the flushed keys are swept", async () => {
  const { call, ownersIndex } = await indexed({ msn: 1 });
  await call(`${CREATE}; hset doc:1 tag a`);
  const index = ownersIndex();
  index.advance(ENDLESS);
  const row = { type: RowType.String, value: new Uint8Array(0), expiresAtMs: 0 };
  const effects = [{ space: Space.Floors, key: floorKey(0), row, expired: false }];
  index.rows.engine.observers.applying!(0, { kind: RecordKind.Many, effects } as unknown as LogRecord);
  assert(index.isEmpty);
  assert(index.isBuilding);
});

Deno.test("a node without a replica of the catalog learns of new and dropped indexes", async () => {
  const { call, fill, run, keysOf, machines, gauge, stage } = await indexed({ msn: 13, copies: 1 });
  await fill(50);
  await call(CREATE);
  assertEquals((await run(keysOf("*"))).length, 50);
  assert(machines.filter((machine) => Number(gauge(machine, "kv_search_documents")) > 0).length > 1);
  await call("ft.dropindex idx");
  await stage.pass(12_000);
  for (const machine of machines) assertEquals(gauge(machine, "kv_search_indexes"), 0, machine.name);
});

Deno.test("an index follows a large unit, and a search sees all of it or nothing", async () => {
  const { call, fill, run, keysOf, connect } = await indexed({ msn: 1, largeRows: 64 });
  await call(CREATE);
  await fill(400);
  let isDone = false;
  const script = "for i = 0, 399 do redis.call('hset', 'doc:' .. i, 'tag', 'b') end";
  void connect().send("", { calls: [["eval", script, "0"]] }).then(() => isDone = true);
  while (!isDone) assertEquals((await run(keysOf("@tag:{b}"))).length % 400, 0);
  assertEquals((await run(keysOf("@tag:{b}"))).length, 400);
});

Deno.test("a search does not find evicted keys", async () => {
  const { call, fill, run, keysOf, client, stage } = await indexed({ msn: 1 });
  await call(CREATE);
  await fill(400);
  await run(client.admin.setMaxmemory({ bytes: 20_000, policy: "allkeys-lru" }));
  await stage.pass(3000);
  const left = Number(await call("dbsize"));
  assert(left < 400);
  assertEquals((await run(keysOf("*"))).length, left);
});

Deno.test("a thinned index is built anew, and every search meanwhile finds all that is left", async () => {
  const { call, fill, keysOf, machines, ownersIndex, gauge, stage, run } = await indexed({ msn: 1 });
  await call(CREATE);
  await fill(300);
  await stage.pass(500);
  const bytes = () => Math.max(...machines.map((machine) => Number(gauge(machine, "kv_search_bytes"))));
  const freshBytes = bytes();
  await fill(3000);
  await stage.pass(500);
  const thinned = ownersIndex();
  await call(`del ${Array.from({ length: 2700 }, (_, i) => `doc:${i + 300}`).join(" ")}`);
  const searchOn = async () => {
    while (ownersIndex() === thinned || ownersIndex().isBuilding) {
      assertEquals((await keysOf("@tag:{a}")).length, 300);
    }
  };
  await run(Promise.all([searchOn(), searchOn(), searchOn()]));
  await stage.pass(500);
  assert(bytes() <= 2 * freshBytes, `${bytes()} bytes, and fresh ${freshBytes}`);
  assertEquals((await run(keysOf("@n:[0 +inf]"))).length, 300);
});
