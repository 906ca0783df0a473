/** What `kv call` refuses, and its help and completion. tests/e2e/call_test.ts runs commands. */

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { printReply } from "../../../commands/call/reply.ts";
import { wordsAfter } from "../../../commands/call/table.ts";
import { type Context, ExitCode, FlagValues, outputFlag } from "../../../commands/framework/command.ts";
import { ParameterStore } from "../../../core/frontend/config/store.ts";
import { jointRules, portRulesOf } from "../../../core/frontend/port_rules.ts";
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

Deno.test("call is refused while a server may run 0.9, before it starts a front end", async () => {
  const client = new FakeClient();
  client.ringChanges = { level: 9 };
  for (const words of [["get", "a"], ["hset", "h", "f", "v", "--db", "1"]]) {
    const { code, stdout, stderr } = await kv(client, ["call", ...words]);
    assertEquals([code, stdout], [ExitCode.other, ""]);
    assertStringIncludes(stderr, "call needs kv 0.10 on all servers, and the ring is at level 9");
  }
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

Deno.test("Ctrl-C in the shell cuts a long reply to a read short, and not that to a write", async () => {
  const reply = Array.from({ length: 10_000 }, (_, i) => `item ${i}`);
  const printedLines = async (isRead: boolean) => {
    const interrupt = new AbortController();
    let lines = 0;
    const out = (text: string) => {
      lines += text.split("\n").length - 1;
      interrupt.abort();
    };
    const flags = new FlagValues([outputFlag], {});
    const context = { io: { out, signal: interrupt.signal }, flags } as unknown as Context;
    await printReply(context, reply, isRead).catch(() => {});
    return lines;
  };
  assert(await printedLines(true) < reply.length);
  assertEquals(await printedLines(false), reply.length);
});

Deno.test("a node reports the commands that its port has renamed, and none of their new names", () => {
  const renames = [["KEYS", "secret"], ["secret", "hidden"], ["DEBUG", ""]] as const;
  const given = { "rename-command": renames, "bf-initial-size": 7, "requirepass": "secret" };
  const rules = portRulesOf(new ParameterStore(given), "write");
  assertEquals([rules.renamedCommands, rules.parameters], [["keys", "debug"], '{"bf-initial-size":7}']);
  const joint = jointRules([portRulesOf(new ParameterStore(), "none"), rules]);
  assertEquals([joint.renames?.sent, joint.paused], [["keys", "debug"], "write"]);
  assertEquals(joint.parameters["bf-initial-size"], 7);
});
