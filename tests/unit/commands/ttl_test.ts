import { assert, assertEquals } from "@std/assert";
import { bytes, FakeClient, run } from "./fake.ts";

Deno.test("ttl prints a duration that expire takes, or never", async () => {
  const client = new FakeClient();
  assertEquals(await run(client, "ttl", "a"), [1, "", "not found\n"]);
  const info = { key: bytes("a"), value: bytes(""), version: 1, type: "hash", bytes: 0 };
  client.databases.describe = (db) => Promise.resolve(db === 0 ? info : { ...info, ttlMs: 1500 });
  assertEquals(await run(client, "ttl", "a"), [0, "never\n", ""]);
  assertEquals(await run(client, "ttl", "a", "--db", "1"), [0, "1500ms\n", ""]);
});

Deno.test("expire sets and removes a TTL", async () => {
  const client = new FakeClient();
  assertEquals(await run(client, "expire", "a", "1h"), [1, "not found\n", ""]);
  await client.put("a", "1");
  assertEquals(await run(client, "expire", "a", "1h"), [0, "updated\n", ""]);
  assert(client.entries.get("a")!.untilMs !== undefined);
  assertEquals(await run(client, "expire", "a", "never"), [0, "updated\n", ""]);
  assertEquals(client.entries.get("a")!.untilMs, undefined);
  for (const wrong of ["30", "0s", "soon"]) assertEquals((await run(client, "expire", "a", wrong))[0], 2);
  assertEquals((await run(client, "put", "a", "2", "--ttl", "1s", "--keep-ttl"))[0], 2);
});
