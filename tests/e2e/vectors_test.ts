/** `search-approximate` in a real server, as a directive and as a flag. */

import { assertEquals, assertGreater, assertMatch } from "@std/assert";
import { seeded } from "../unit/fixtures/random.ts";
import { freePort } from "./harness/ports.ts";
import { settles, TempDirectory } from "./harness/process.ts";
import { startTarget } from "./redis/following.ts";

Deno.test("the directive search-approximate adds codes to an index, unless the flag overrides it", async () => {
  await using stack = new AsyncDisposableStack();
  const file = `${stack.use(await TempDirectory.make()).path}/redis.conf`;
  await Deno.writeTextFile(file, "search-approximate yes\n");
  const http = `127.0.0.1:${freePort()}`;
  const { server } = await startTarget(stack, "--include", file, "--http", http);
  const { below } = seeded(1);
  const letters = () => String.fromCharCode(...Array.from({ length: 64 }, () => 97 + below(26)));
  await server.ask("FT.CREATE i SCHEMA v VECTOR HNSW 6 TYPE UINT8 DIM 64 DISTANCE_METRIC L2");
  // A search waits for the build, so the keys are indexed in the order of their writes. Another order gives other codes,
  // which may miss a neighbour.
  await server.replies("FT.SEARCH i *", /^\*1 :0$/);
  await server.ask(...Array.from({ length: 300 }, (_, i) => `HSET k${i} v ${letters()}`));
  const search = `FT.SEARCH i "*=>[KNN 5 @v $q]" PARAMS 2 q ${letters()} DIALECT 2`;
  const observe = async (setting: RegExp) => {
    assertMatch(await server.ask("CONFIG GET search-approximate"), setting);
    // Until then, a search or FT.INFO may read the remaining keys into a temporary index, which has no codes.
    await settles("the node's index has all documents", async () => {
      assertMatch(await (await fetch(`http://${http}/metrics`)).text(), /^kv_search_documents\S* 300$/m);
    });
    await server.replies(search, /^\*11 :5 /);
    const size = Number(/vector_index_sz_mb \S+ (\S+)/.exec(await server.ask("FT.INFO i"))![1]);
    return { size, nearest: await server.ask(search) };
  };
  const approximate = await observe(/ yes$/);
  await server.stop();
  server.args = [...server.args, "--search-approximate", "no"];
  server.start();
  const exact = await observe(/ no$/);
  assertEquals(approximate.nearest, exact.nearest);
  assertGreater(approximate.size, exact.size);
});
