/** `kv status` at a terminal. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { program } from "../../../commands/program.ts";
import { UnreachableError } from "../../../core/platform/errors.ts";
import { REPLY } from "../client/insight_world.ts";
import { FakeClient, node, recordingIo } from "./fake.ts";

Deno.test("status: a table at a terminal, and all details with --verbose", async () => {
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
  const status = async (...flags: string[]) => {
    const io = { ...recordingIo(), columns: 200 };
    await program(["status", ...flags], io, () => Promise.resolve(client));
    return io.stdout();
  };
  assertEquals((await status()).split("\n").slice(-5, -1), [
    "ROLE     ADDRESS  STATE      SLOTS  KEYS  SIZE    REPLICAS  UP     VERSION",
    "master   m:1      active     -      -     -       -         1 min  1.0",
    "data     a:1      label 68   1/2    6     1.4 KB  2-3       1 min  1.0",
    "standby  s:1      no answer",
  ]);
  assertStringIncludes(await status("--verbose"), "data a:1 label 68, 1 of 2 slots served");
});
