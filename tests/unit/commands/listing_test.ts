/** The commands on many keys at once. */

import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { PartialFailure } from "../../../core/client/bulk.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { program } from "../../../commands/program.ts";
import { bytes, FakeClient, kv, recordingIo } from "./fake.ts";

async function withKeys(...keys: string[]): Promise<FakeClient> {
  const client = new FakeClient();
  for (const key of keys) await client.put(key, `of ${key}`);
  return client;
}

async function run(client: FakeClient, ...words: string[]) {
  const { code, stdout, stderr } = await kv(client, words);
  return [code, stdout, stderr];
}

Deno.test("list and count: the keys with a prefix, in order, from a given key on", async () => {
  const client = await withKeys("b:2", "a:1", "b:1", "b:3");
  assertEquals(await run(client, "list"), [0, "a:1\tof a:1\nb:1\tof b:1\nb:2\tof b:2\nb:3\tof b:3\n", ""]);
  assertEquals(await run(client, "list", "b:", "--keys-only", "--after", "b:1", "--limit", "1"), [
    0,
    "b:2\n",
    "",
  ]);
  assertEquals(await run(client, "list", "b:3", "--output", "json"), [
    0,
    '{"key":"b:3","value":"of b:3","version":4}\n',
    "",
  ]);
  assertEquals(await run(client, "count", "b:"), [0, "3\n", ""]);
});

Deno.test("a prefix without keys is reported, with a hint if it looks like a pattern", async () => {
  const client = await withKeys("job:1");
  assertEquals(await run(client, "list", "x\x1b"), [0, "", 'no key begins with "x\\x1b"\n']);
  assertEquals(await run(client, "list", "job:", "--after", "job:1"), [0, "", ""]);
  for (const words of [["list", "job*"], ["count", "job*"], ["del", "--prefix", "job*"]]) {
    assertStringIncludes(
      (await kv(client, words)).stderr,
      'no key begins with "job*". A prefix is not a pattern',
    );
  }
});

Deno.test("get: several keys, each with its name", async () => {
  const client = await withKeys("a", "c");
  assertEquals(await run(client, "get", "a", "b", "c"), [1, "a\tof a\nc\tof c\n", "b: not found\n"]);
  assertEquals(await run(client, "get", "a", "c"), [0, "a\tof a\nc\tof c\n", ""]);
});

Deno.test("add: prints the sum, also for a negative amount; an invalid TTL is refused", async () => {
  const client = new FakeClient();
  assertEquals(await run(client, "add", "n"), [0, "1\n", ""]);
  assertEquals(await run(client, "add", "--", "n", "-3"), [0, "-2\n", ""]);
  const [code, , stderr] = await run(client, "add", "n", "--ttl", "soon");
  assertEquals(code, 2);
  assertStringIncludes(String(stderr), '--ttl "soon" is not a duration');
});

Deno.test("del --prefix: prints the count, and needs confirmation", async () => {
  const client = await withKeys("a:1", "a:2", "b");
  const [code, , stderr] = await run(client, "del", "--prefix", "a:");
  assertEquals([code, client.entries.size], [2, 3]);
  assertStringIncludes(String(stderr), '"a:" and will be deleted: 2');
  assertEquals((await run(client, "del", "--prefix", "a:", "--yes")).slice(0, 2), [0, "2 deleted\n"]);
  assertEquals((await run(client, "del"))[0], 2);
});

Deno.test("del --prefix: a failure halfway prints the count, and the outcome is unknown", async () => {
  const client = await withKeys("a:1", "a:2");
  const failure = new PartialFailure(
    1,
    new KvError("unavailable", "no owner"),
    "stopped after deleting 1 key",
  );
  client.deleteAll = () => Promise.reject(failure);
  const { code, stdout, stderr } = await kv(client, ["del", "--prefix", "a:", "--yes"]);
  assertEquals([code, stdout], [5, "1 deleted\n"]);
  assertStringIncludes(stderr, "stopped after deleting 1 key. Run the command again");
  const json = await kv(client, ["del", "--prefix", "a:", "--yes", "--output", "json"]);
  assertEquals(JSON.parse(json.stdout), { prefix: "a:", deleted: 1, incomplete: true });
});

Deno.test("watch: existing keys, then changes", async () => {
  const client = await withKeys("a:1", "b");
  const watch = client.watch.bind(client);
  const hasBegun = Promise.withResolvers<void>();
  client.watch = (...args) => {
    hasBegun.resolve();
    return watch(...args);
  };
  const watching = run(client, "watch", "a:", "--limit", "4");
  await hasBegun.promise;
  await client.delete("a:1");
  await client.put("a:2", "two");
  await client.put("b", "not watched");
  await client.put("a:2", "three");
  assertEquals(await watching, [0, 'put a:1 "of a:1"\ndel a:1\nput a:2 two\nput a:2 three\n', ""]);
});

Deno.test("export and import: all comes back, whatever the bytes; a wrong line is named", async () => {
  const client = await withKeys("a:1", "b");
  await client.put(new Uint8Array([97, 58, 255]), new Uint8Array([0, 255]));
  const { stdout } = await kv(client, ["export", "a:"]);
  assertMatch(stdout, /^{"key":"a:1","value":"of a:1" *}\n{"keyBase64":"[^"]+","valueBase64":"AP8=" *}\n$/);
  const other = new FakeClient();
  const { code, stderr } = await kv(other, ["import"], stdout);
  assertEquals([code, stderr, other.entries.size], [0, "2 keys were put\n", 2]);
  assertEquals((await other.get(new Uint8Array([97, 58, 255])))?.value, new Uint8Array([0, 255]));
  const wrong = await kv(other, ["import", "--prefix", "x:"], `${stdout}{"key":1}\n`);
  assertEquals([wrong.code, other.entries.size], [2, 4]);
  assertStringIncludes(wrong.stderr, 'line 3: "key" is not a string');
  assertEquals((await other.get("x:a:1"))?.value, bytes("of a:1"));
});

for (const shell of ["bash", "zsh", "fish"]) {
  Deno.test(`completion: a script for ${shell} that knows commands, words and flags`, async () => {
    const { code, stdout } = await kv(new FakeClient(), ["completion", shell]);
    assertEquals(code, 0);
    for (const word of ["explain", "can-stop", "if-absent", "timeout-ms", "tls", "help"]) {
      assertStringIncludes(stdout, word);
    }
  });
}

Deno.test("bench speed: prints throughput and latency, and leaves no keys", async () => {
  const client = await withKeys("a");
  const { code, stdout } = await kv(client, ["bench", "speed", "--seconds", "1"]);
  assertEquals([code, client.entries.size], [0, 1]);
  assertMatch(
    stdout,
    /^[\d,]+ writes\/s, 64 in flight: p50 .*\n( {2}up to .*\n)+[\d,]+ reads\/s/,
  );
  const { writes } = JSON.parse(
    (await kv(client, ["bench", "speed", "--seconds", "1", "--output", "json"])).stdout,
  );
  assertEquals(writes.p50Us <= writes.p99Us, true);
});

Deno.test("list and get: on a terminal, keys with spaces are quoted; in a pipe a tab ends them", async () => {
  const client = new FakeClient();
  await client.putMany([["a", "b c "], ["a b", "c"]]);
  for (const words of [["list"], ["get", "a", "a b"]]) {
    const io = { ...recordingIo(), columns: 80 };
    await program(words, io, () => Promise.resolve(client));
    assertEquals(io.stdout(), 'a\t"b c "\n"a b"\tc\n');
    assertEquals((await kv(client, words)).stdout, "a\tb c \na b\tc\n");
  }
});

Deno.test("a database that does not exist is refused before anything is read", async () => {
  const lines = [
    "get a --db 65536",
    "list --db=-1",
    "watch --db all",
    "count --db x",
    "list --db all --after a",
  ];
  for (const line of [...lines, "shell --db 1.5"]) {
    const { code, stdout, stderr } = await kv(new FakeClient(), line.split(" "));
    assertEquals([code, stdout, stderr.includes("database")], [2, "", true], line);
  }
});

Deno.test("a database that the cluster lacks is a usage error, and does not look empty", async () => {
  for (const line of ["get a", "list", "count", "watch", "export", "export --format rdb", "shell"]) {
    const { code, stdout, stderr } = await kv(new FakeClient(), [...line.split(" "), "--db", "16"]);
    assertEquals([code, stdout, stderr.includes("no database 16")], [2, "", true], line);
  }
});
