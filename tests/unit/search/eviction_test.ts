/** A cache whose index fills the memory budget evicts only what is needed. */

import { assert, assertEquals } from "@std/assert";
import { Reader } from "../../../core/node/search/slot_index.ts";
import { searchable } from "./cluster.ts";

/** Each document takes 16 kB in the index, which is far more than it stores. */
const SCHEMA = [..."abcdefghijklmnop"].map((name) =>
  `v AS ${name} VECTOR FLAT 6 TYPE INT8 DIM 1024 DISTANCE_METRIC L2`
);
const VECTOR = "x".repeat(1024);

for (const [msn, batch] of [[1, 20], [13, 20], [1, 1000]] as const) {
  Deno.test(`eviction keeps an indexed cache nearly full (${msn} slots, ${batch} writes at a time)`, async () => {
    const { call, run, client, stage, search, machines } = await searchable({
      msn,
      memoryBytesMax: 64 << 20,
    });
    await call(`ft.create idx SCHEMA ${SCHEMA.join(" ")}`);
    await run(client.admin.setMaxmemory({ bytes: 1 << 30, policy: "allkeys-lru" }));
    const counts: number[] = [];
    for (let written = batch; written <= Math.max(1200, 3 * batch); written += batch) {
      const writes = Array.from({ length: batch }, (_, i) => `hset doc:${written - i} v ${VECTOR}`);
      assertEquals(await call(writes.join("; ")), writes.map(() => 1).join("; "));
      await stage.pass(3 * batch);
      const count = Number(await search("* LIMIT 0 0"));
      if (count < written) counts.push(count);
    }
    // The budget has room for about 500 documents.
    assert(counts.length > 0 && Math.min(...counts) > 350, `the cache held ${counts}`);
    for (const { program } of machines) assertEquals(program!.storage.memory.shortage, "");
  });
}

/** A cache on one replica, whose index the test advances by hand. */
async function cache(schema: readonly string[]) {
  const base = await searchable({ msn: 1, copies: 1, memoryBytesMax: 64 << 20 });
  const { indexes, storage } = base.machines.find(({ program }) => program!.ownsAll)!.program!;
  await base.call(`ft.create idx SCHEMA ${schema.join(" ")}`);
  await base.run(base.client.admin.setMaxmemory({ bytes: 1 << 30, policy: "allkeys-lru" }));
  await base.stage.pass(100);
  indexes.stop();
  const index = () => {
    // A lookup makes the node read the catalog.
    indexes.find("");
    return indexes.all[0]!.slots[0]!;
  };
  let written = 0;
  return {
    ...base,
    index,
    memory: storage.memory,
    write: (count: number) => base.repeat(count, () => `hset doc:${written++} v ${VECTOR}`),
    /** Indexes until the index has this many more documents than it had at its smallest. Then eviction has its turn. */
    async work(documents: number) {
      let least = Infinity;
      const isOver = () => {
        const count = index().index.statistics().documents;
        least = Math.min(least, count);
        return count >= least + documents;
      };
      indexes.advance(index(), { isOver });
      assertEquals(storage.memory.shortage, "");
      await base.stage.pass(50);
    },
  };
}

// The shorter backlog fits beside the documents that are evicted for it. The longer one needs a second pass.
// How much goes for it depends on whether eviction draws indexed documents, or those that wait.
for (const [backlog, passes, keptMin] of [[250, 1, 350], [900, 2, 200]] as const) {
  Deno.test(`searches are served while eviction runs beside a backlog of ${backlog} keys`, async () => {
    const { call, index, write, work } = await cache(SCHEMA);
    await write(450);
    await work(Infinity);
    await write(backlog);
    for (let searches = 0; searches < 2; searches++) {
      using reader = new Reader(index(), 0, 0);
      for (let written = 0; reader.reading === undefined; written += 25) {
        assert(written <= passes * backlog + 50, "the search starves");
        await work(25);
        await write(25);
      }
      assert(Number(await call("dbsize")) > keptMin, "eviction has emptied the cache");
    }
  });
}

Deno.test("FT.ALTER evicts nothing for the second copy of an index", async () => {
  const { call, index, write, work, memory } = await cache(SCHEMA);
  await write(320);
  await work(Infinity);
  assertEquals(await call("ft.alter idx SCHEMA ADD colour TAG"), "OK");
  let peakShare = 0;
  do {
    assert(index().former !== undefined, "the old fields serve");
    await work(10);
    peakShare = Math.max(peakShare, memory.share);
  } while (index().isBuilding);
  assertEquals(await call("dbsize"), "320");
  assert(peakShare > 0.89, `both copies took only ${peakShare} of the budget`);
});
