/** The commands with which tools back up a Redis. */

import { assertEquals, assertMatch } from "@std/assert";
import { FrontWorld } from "./front_world.ts";

Deno.test("no reply makes a backup job believe in a file", async () => {
  const client = (await FrontWorld.start()).connect();
  for (const command of ["save", "bgsave", "bgsave schedule"]) {
    assertMatch(await client.ask(command), /^-ERR .*use kv backup/);
  }
  assertEquals(await client.ask("lastsave", "bgsave now"), ":0 -ERR syntax error");
});
