/** The listing of all databases, as an export uses it. */

import { assertEquals } from "@std/assert";
import { keysIn } from "../../../core/bulk/listing.ts";
import type { Client } from "../../../core/client/api.ts";
import { createClient } from "../../../core/client/client.ts";
import { atLevel9 } from "../client/package_world.ts";
import { bytesOf, textOf } from "../fixtures/bytes.ts";
import { world } from "../router/world.ts";

async function listing() {
  const base = await world();
  const { run, ports: { clock } } = base;
  const names = async (client: Client) => {
    const keys = await run(
      Array.fromAsync(keysIn({ client, clock }, { prefix: bytesOf(""), db: undefined })),
    );
    return keys.map(({ space, key, type }) => `${space} ${textOf(key)} ${type}`);
  };
  return { ...base, names };
}

Deno.test("a listing leaves out the keys of a lock's waiters, in every database", async () => {
  const { call, names, ports, run, stage } = await listing();
  const client = createClient({ ...ports, db: 3 });
  await call("SET first 1");
  await run(client.lock("job"));
  client.lock("job").catch(() => {});
  await stage.pass(1000);
  assertEquals(await call("SELECT 3; DBSIZE"), "OK; 2");
  assertEquals(await names(client), ["0 first string", "3 job string"]);
  client.close();
});

Deno.test("a listing has all databases during an upgrade too", async () => {
  const { call, names, ports, run } = await listing();
  await call("SET a 1; SELECT 3; SET b 1; SADD c 1");
  const client = createClient(atLevel9({ ...ports, transport: { ...ports.transport } }));
  assertEquals((await run(client.ring())).level, 9);
  assertEquals(await names(client), ["0 a string", "3 b string", "3 c set"]);
  client.close();
});
