/** `kv txn`: its steps, output and exit codes. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { KvError } from "../../../core/platform/errors.ts";
import { FakeClient, kv } from "./fake.ts";

async function txn(client: FakeClient, line: string, input = "") {
  const { code, stdout } = await kv(client, ["txn", ...line.split(" ")], input);
  return [code, stdout];
}

Deno.test("txn: writes only if every condition holds, and names those that do not", async () => {
  const client = new FakeClient();
  assertEquals(await txn(client, "if-absent a put a -5 put b - ttl 1m", "x\ty"), [0, "committed\n"]);
  assert(client.entries.get("b")!.untilMs! > Date.now());
  assertEquals(await txn(client, "if-version a 1 if-value b z if-version c 3 get a del a"), [
    1,
    "a\t-5\nnot written: the condition failed for b (version 2), c (no value)\n",
  ]);
  assertEquals(await txn(client, "if-value a -5 if-version b 2 del a put get put"), [0, "committed\n"]);
  assertEquals(await txn(client, "get a get get"), [0, "a\nget\tput\n"]);
  const [code, json] = await txn(client, "if-absent get get a put a 1 --output json");
  assertEquals(
    [code, JSON.parse(json as string)],
    [1, {
      outcome: "condition-failed",
      failed: [{ key: "get", version: 4 }],
      values: [{ key: "a", found: false }],
    }],
  );
});

Deno.test("txn: a malformed step is a usage error, and nothing is written", async () => {
  const client = new FakeClient();
  const cases = {
    "put a 1 set b 2": "argument 4 must begin a step",
    "put a 1 put b": "incomplete: put KEY VALUE",
    "put a 1 del b ttl 1s": "ttl must follow a put",
    "put a 1 ttl soon": "not a duration",
    "put a 1 get a": "must come before",
    "if-version a 0 put a 1": "not a version",
    "put a - put b -": "only one VALUE",
  };
  for (const [line, message] of Object.entries(cases)) {
    const { code, stderr } = await kv(client, ["txn", ...line.split(" ")]);
    assertEquals(code, 2, line);
    assertStringIncludes(stderr, message);
  }
  assertEquals(client.entries.size, 0);
});

Deno.test("txn: an unknown outcome has its exit code, and a failed condition fails a script", async () => {
  const client = new FakeClient();
  client.failing.set("lost", new KvError("outcome-unknown", "no reply"));
  assertEquals(await txn(client, "put lost 1"), [5, ""]);
  const { code, stdout } = await kv(
    client,
    ["shell"],
    'txn put a "-" put b 2\ntxn if-absent a del b\nget a\n',
  );
  assertEquals([code, stdout], [1, "committed\nnot written: the condition failed for a (version 1)\n-\n"]);
});
