/** What `kv call` refuses, and its help and completion. tests/e2e/call_test.ts runs commands. */

import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { wordsAfter } from "../../../commands/call/table.ts";
import { FakeClient, kv } from "./fake.ts";

Deno.test("call refuses a command about one server or connection by its name", async () => {
  const lines = ["info", "config set a b", "shutdown", "multi", "subscribe a", "memory stats", "auth secret"];
  for (const words of lines.map((line) => line.split(" "))) {
    const { code, stderr } = await kv(new FakeClient(), ["call", ...words]);
    assertEquals(code, 2);
    assertStringIncludes(stderr, `${words[0]!.toUpperCase()} is about one server or connection`);
  }
  assertStringIncludes((await kv(new FakeClient(), ["call", "hgetal"])).stderr, "hgetall");
  assertStringIncludes((await kv(new FakeClient(), ["call", "script", "load", "x"])).stderr, "use EVAL");
});

Deno.test("call has help and completion from the command table", async () => {
  const { stdout } = await kv(new FakeClient(), ["shell"], "help call hdel\ncall help");
  assertMatch(stdout, /^HDEL <key> <field> \.\.\.\n {2}\w/);
  assertMatch(stdout, /^hash\n {2}hdel /m);
  const offered = wordsAfter([])!;
  assertEquals(["hset", "scan", "info"].filter((name) => offered.includes(name)), ["hset", "scan"]);
  assertEquals(wordsAfter(["MEMORY"]), ["usage"]);
  assertEquals(wordsAfter(["hset"]), undefined);
});
