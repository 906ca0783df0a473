/** The table of `kv status`. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { program } from "../../../commands/program.ts";
import { UnreachableError } from "../../../core/platform/errors.ts";
import { REPLY } from "../client/insight_world.ts";
import { FakeClient, node, recordingIo } from "./fake.ts";

Deno.test("status: a table that fits, and all details with --verbose", async () => {
  const client = new FakeClient();
  const slot = {
    slot: 0,
    epoch: 1,
    lastLsn: 9,
    committedLsn: 9,
    keys: 3,
    bytes: 700,
    damaged: false,
    reason: "",
  };
  const slots = [{ ...slot, serving: true }, { ...slot, serving: false }];
  const sync = { owned: 2, copiesLeast: 2, copiesMost: 3, followed: 0 };
  client.servers = [
    { address: "m:1", node: undefined, reply: { ...REPLY, role: "master", version: "1.0" } },
    { address: "a:1", node: node("a:1", 68), sync, reply: { ...REPLY, role: "data", slots, version: "1.0" } },
    { address: "s:1", node: undefined, standby: true, error: new UnreachableError("gone") },
  ];
  const status = async (columns: number | undefined, ...flags: string[]) => {
    const io = { ...recordingIo(), columns };
    await program(["status", ...flags], io, () => Promise.resolve(client));
    return io.stdout();
  };
  const table = async (columns?: number) => (await status(columns)).split("\n").slice(-6, -2);
  for (const columns of [undefined, 0, 200]) {
    assertEquals(await table(columns), [
      "ROLE     ADDRESS  STATE      SLOTS  KEYS  SIZE    REPLICAS  FOLLOWS  MEMORY  UP     VERSION",
      "master   m:1      active     -      -     -       -         -        -       1 min  1.0",
      "data     a:1      serving    1/2    6     1.4 KB  2-3       0        -       1 min  1.0",
      "standby  s:1      no answer  -      -     -       -         -        -       -      -",
    ]);
  }
  assertEquals((await table(60))[0], "ROLE     ADDRESS  STATE      SLOTS  KEYS  SIZE    REPLICAS");
  assertStringIncludes(await status(200), `\nring level ${(await client.ring()).level}\n`);
  assertStringIncludes(await status(200, "--verbose"), "data a:1 label 68, 1 of 2 slots served");

  client.servers = client.servers.with(0, {
    address: "m:1",
    node: undefined,
    reply: { ...REPLY, role: "master", version: "2.0" },
  });
  assertEquals((await table(40)).map((line) => line.split(" ").at(-1)), ["VERSION", "2.0", "1.0", "-"]);

  const address = "kv-data-0.kv-data.production.svc.cluster.local:9701";
  client.servers = client.servers.map((server) => ({ ...server, address }));
  assertStringIncludes((await table())[2]!, `${address}  serving`);
  for (const line of [...await table(), ...(await status(200)).split("\n")]) assert(line.length <= 100, line);
});
