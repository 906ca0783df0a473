/** The empty key, which only Redis commands can use. */

import { assertEquals } from "@std/assert";
import { world } from "./world.ts";
import { keysIn } from "../../../core/bulk/listing.ts";
import type { SavedRow } from "../../../core/client/api.ts";

for (const msn of [1, 13]) {
  Deno.test(`the empty key wakes a client, is saved and exported, survives a restart, and expires: ${msn} slots`, async () => {
    const { call, connect, run, client, stage, ports: { clock } } = await world({ msn });
    const popped = connect().send("BLPOP  0");
    await stage.pass(1000);
    assertEquals(
      [await call("RPUSH  x"), await run(popped), await call("SET  v PX 20000")],
      ["1", " x", "OK"],
    );
    const saved: SavedRow[] = [];
    await run(
      client.snapshot({ put: (_, row) => void saved.push(row), delete() {}, clear() {}, setClocks() {} }),
    );
    const exported = await run(
      Array.fromAsync(keysIn({ client, clock }, { prefix: new Uint8Array(0), db: undefined })),
    );
    assertEquals([...saved, ...exported].map(({ key, value }) => [key.length, value.length]), [
      [0, 1],
      [0, 1],
    ]);
    assertEquals(await run(Array.fromAsync(client.list(""))), []);
    for (const node of stage.cluster.nodes) {
      node.kill("power");
      node.startIn(500);
    }
    await stage.pass(10_000);
    assertEquals(await call("MGET  other"), "v nil");
    await stage.pass(11_000);
    assertEquals([await call("DBSIZE; PING"), stage.cluster.violations], ["0; PONG", []]);
  });
}
