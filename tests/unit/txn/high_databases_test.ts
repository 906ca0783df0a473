/** The databases from 16 up, on a simulated cluster. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import type { SavedRow } from "../../../core/client/api.ts";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { Space } from "../../../core/keyspace/rows.ts";
import { DATABASES_MAX } from "../../../core/platform/spaces.ts";
import { withDatabases } from "../../../core/ring/databases.ts";
import { treeFaults } from "../../sim/invariants/space.ts";
import { world } from "../router/world.ts";
import { textOf } from "../fixtures/bytes.ts";

/** 16 to 26 have the codes of internal spaces. The bytes of 14,906 are "::", and those of 31,613 are "{}". */
const DBS = [0, 15, 16, 21, 26, 31, 32, 256, 14_906, 31_613, DATABASES_MAX - 1];
const MEMBERS = Array.from({ length: 40 }, (_, i) => `f${i} ${"v".repeat(600)}`).join(" ");

async function filled(config: Parameters<typeof world>[0]) {
  await resetScripting();
  const base = await world({ databases: DATABASES_MAX, ...config });
  for (const db of DBS) await base.call(`select ${db}; mset a in${db} q:1:b in${db}; hset pages ${MEMBERS}`);
  return base;
}

for (const [msn, largeRows] of [[1, 16_384], [13, 16_384], [13, 2]] as const) {
  const layout = `${msn} slots, largeRows ${largeRows}`;

  Deno.test(`each database has its own keys, and keys move between them: ${layout}`, async () => {
    const { call, stage } = await filled({ msn, largeRows });
    for (const db of DBS) {
      assertEquals(
        await call(`select ${db}; get a; get q:1:b; hlen pages; dbsize`),
        `OK; in${db}; in${db}; 40; 3`,
      );
    }
    assertEquals(await call("select 16; move pages 17; copy a b db 9000"), "OK; 1; 1");
    assertEquals(await call("select 17; hlen pages; select 9000; keys *"), "OK; 40; OK; b");
    assertEquals(await call("swapdb 0 21; get a; select 21; get a"), "OK; in21; OK; in0");
    await stage.pass(2000);
    assertEquals(treeFaults(stage.cluster), []);
    assertEquals(stage.cluster.violations, []);
  });

  Deno.test(`FLUSHDB empties one high database, and FLUSHALL all of them: ${layout}`, async () => {
    const { call, client, run, stage } = await filled({ msn, largeRows });
    const filledDatabases = async () => {
      const sizes = await run(client.databases.sizes({ estimate: false, flush: true }));
      return sizes.flatMap(({ keys }, db) => keys > 0 ? db : []);
    };
    assertEquals(await call("select 16; flushdb"), "OK; OK");
    assertEquals(await filledDatabases(), DBS.filter((db) => db !== 16));
    assertEquals(
      await call("select 777; set early 1; flushall; select 888; set late 1"),
      "OK; OK; OK; OK; OK",
    );
    assertEquals(await filledDatabases(), [888]);
    await stage.pass(2000);
    assertEquals(treeFaults(stage.cluster), []);
    assertEquals(stage.cluster.violations, []);
  });
}

Deno.test("a snapshot has the rows of all high databases", async () => {
  const { client, run } = await filled({ msn: 13 });
  const found: string[] = [];
  const put = (_slot: number, { space, key, value }: SavedRow) => {
    if (space !== Space.Pages && textOf(key) === "a") found.push(`${space} ${textOf(value)}`);
  };
  await run(client.snapshot({ clear() {}, put, delete() {}, setClocks() {} }));
  assertEquals(found.sort(), DBS.map((db) => `${db} in${db}`).sort());
});

Deno.test("keys and hash fields of a high database expire", async () => {
  const { call, client, run, stage } = await filled({ msn: 13 });
  await call("select 500; set short 1 px 100; hset h f 1; hpexpire h 100 fields 1 f");
  await stage.pass(5000);
  const sizes = await run(client.databases.sizes({ estimate: false, flush: false, db: 500 }));
  assertEquals(sizes[500]!.keys, 0);
});

Deno.test("a cluster has only the databases that a node has asked for", async () => {
  const { call, connect, run } = await world({ databases: 20 });
  assertEquals(await call("select 19; set a 1; move a 18"), "OK; OK; 1");
  assertMatch(await call("set a 1; move a 20"), /DB index is out of range/);
  assertMatch(
    await run(connect().send("set a 1", { db: 20 })),
    /no database 20: restart a server with --databases 21/,
  );
});

Deno.test("the number of databases never decreases", async () => {
  const { stage } = await world({ databases: 20 });
  const ring = stage.cluster.rings.ring!;
  assertEquals(ring.databases, 20);
  assertEquals(withDatabases(ring, 17), undefined);
  assert(withDatabases(ring, 64)?.databases === 64);
});

for (const msn of [1, 13]) {
  Deno.test(`a blocked client of a high database is served before a pipelined pop: ${msn} slots`, async () => {
    const { connect, run, stage } = await world({ databases: 20, msn });
    const blocked = connect().send("blpop jobs 0", { db: 19 });
    await stage.pass(500);
    const producer = connect();
    void producer.send("rpush jobs first second", { db: 19 });
    assertEquals(await run(producer.send("lpop jobs", { db: 19 })), "second");
    assertMatch(await run(blocked), /first/);
  });
}
