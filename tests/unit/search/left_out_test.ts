/** The documents that an index leaves out show in the log and in the status. */

import { assertEquals, assertMatch } from "@std/assert";
import { healthOf } from "../../../core/health/health.ts";
import { WARNING_GAP_MS } from "../../../core/node/search/left_out.ts";
import { searchable } from "./cluster.ts";

for (const config of [{ msn: 1 }, { msn: 13, copies: 2 }]) {
  Deno.test(`the status counts the documents that are left out now (${config.msn} slots)`, async () => {
    const { call, repeat, stage, run, client, machines } = await searchable(config);
    const notes = async () => {
      await stage.pass(6000);
      const { ring, servers } = await run(client.status());
      const health = healthOf(ring, servers);
      assertEquals(health.problems, []);
      return health.notes.filter((note) => note.includes("leaves out")).join();
    };
    await repeat(6, (i) => `hset shop:${i} place ${i === 0 ? "1,2" : "unknown"}`);
    await call(
      "hset shop:draft place unknown draft 1; ft.create idx FILTER !exists(@draft) SCHEMA place GEO",
    );
    assertMatch(
      await notes(),
      /miss 5 documents that the search index idx leaves out. Invalid .* GEO field `place`/,
    );
    await call("hset shop:1 place nowhere; hset shop:2 place 3,4; del shop:3; hset shop:4 draft 1");
    assertMatch(await notes(), /miss 2 documents/);
    for (const machine of machines) machine.kill("process");
    for (const machine of machines) machine.start();
    await stage.pass(20_000);
    assertMatch(await notes(), /miss 2 documents/);
    await call("set shop:1 text; pexpire shop:5 1");
    assertEquals(await notes(), "");
  });
}

Deno.test("documents that are left out share one warning a minute", async () => {
  const { call, stage, machines } = await searchable({ msn: 1 });
  const warnings = () =>
    stage.cluster.counts.entries().filter(([text]) => text.includes("leaves out documents"))
      .reduce((sum, [, count]) => sum + count, 0) / machines.length;
  await call("ft.create idx SCHEMA n NUMERIC");
  for (const key of ["a", "b", "c"]) {
    await call(`hset ${key} n many`);
    await stage.pass(1000);
    assertEquals(warnings(), 1);
  }
  await stage.pass(2 * WARNING_GAP_MS);
  assertEquals(warnings(), 2);
});
