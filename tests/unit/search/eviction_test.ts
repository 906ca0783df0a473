/** A cache whose index fills the memory budget evicts only what is needed. */

import { assert, assertEquals } from "@std/assert";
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
