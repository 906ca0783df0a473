/** `kv export`, `kv import` of JSON lines, and the URLs of other sources. */

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { drawCluster, MemoryCluster, tempDirectory, withoutMarks } from "./bulk_world.ts";
import { fuzz } from "../fuzz.ts";
import { destinationOf } from "../../../core/bulk/destination.ts";
import { BulkPut } from "../../../core/bulk/put.ts";
import { Bar } from "../../../commands/framework/bar.ts";
import { FlagValues } from "../../../commands/framework/command.ts";
import type { Io } from "../../../commands/framework/io.ts";
import { endpointOf } from "../../../commands/import/endpoint_flags.ts";
import { openNameless } from "../../../core/platform/disk.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { TTL_MS_MAX, VALUE_BYTES_MAX } from "../../../core/platform/limits.ts";
import { systemClock, systemRandom } from "../../../core/platform/system.ts";

const line = (key: string, value = "x") => `${JSON.stringify({ key, value })}\n`;

Deno.test("export then import gives back any keys, values and TTLs", () =>
  fuzz(15, async (random) => {
    const source = drawCluster(random, random.below(300));
    const target = new MemoryCluster();
    const startMs = Date.now();
    const { err } = await target.kv(["import"], (await source.kv(["export"])).out);
    assertEquals(err, `${source.stored.size} keys were put\n`);
    assertEquals(target.stored.size, source.stored.size);
    for (const [name, { value, ttlMs }] of source.stored) {
      const imported = target.stored.get(name)!;
      assertEquals([Buffer.compare(imported.value, value), "ttlMs" in imported], [0, ttlMs !== undefined]);
      const lostMs = (ttlMs ?? 0) - (imported.ttlMs ?? 0);
      assert(lostMs >= 0 && lostMs <= Date.now() - startMs, `the TTL lost ${lostMs} ms`);
    }
  }));

Deno.test("export then import: 2 MiB of control bytes, and a TTL of a thousand years", async () => {
  const source = new MemoryCluster().store("a", new Uint8Array(VALUE_BYTES_MAX), 10 * TTL_MS_MAX);
  const { out } = await source.kv(["export"]);
  const target = new MemoryCluster();
  assertEquals((await target.kv(["import"], out)).code, 0);
  assertEquals(target.redis(0, "STRLEN", "a"), VALUE_BYTES_MAX);
  assert(Number(target.redis(0, "PTTL", "a")) > 9.999 * TTL_MS_MAX);
});

Deno.test("export: it says when a prefix matches nothing, and when its output is incomplete", async () => {
  const cluster = new MemoryCluster().store("a", "1");
  assertMatch((await cluster.kv(["export", "all.jsonl"])).err, /^no key begins with "all.jsonl".*> FILE/);
  cluster.failing.set("list", new KvError("unavailable", "no owner"));
  const { code, err } = await cluster.kv(["export"]);
  assertEquals(code, 5);
  assertStringIncludes(err, "after 1 keys");
  assertEquals((await cluster.kv(["export", "b"])).code, 3);
});

Deno.test("import: a wrong line is named with its cause; earlier lines are put, and no later one", async () => {
  const cases: [string | Uint8Array, RegExp][] = [
    ['{"key":"b"}', /it has no value/],
    ['{"key":"b","value":42}', /"value" is not a string/],
    ['{"key":"b","value":"\\ud800"}', /lone surrogate/],
    ['{"key":"b","value":"","valueBase64":""}', /both/],
    [line("b".repeat(1025)), /1025 bytes, over the limit of 1024/],
    ...["ttl", "ttlms", "TTL_seconds", "expiresMs", "expire_at", "EX"].map((name): [string, RegExp] => [
      `{"key":"b","value":"","${name}":60}`,
      new RegExp(`the field "${name}"`),
    ]),
    ...["0", "-1", '"60"'].map((
      ttl,
    ): [string, RegExp] => [`{"key":"b","value":"","ttlMs":${ttl}}`, /"ttlMs"/]),
    ['{"key":"b","value":"","ttlMs":1e400}', /after the last date/],
    ['[{"key":"b","value":""}]', /JSON array/],
    ["null", /not a JSON object/],
    ['{"key":"b","val', /not valid JSON: the line is cut off/],
    ['{"key":"b","value":""},', /trailing comma/],
    ['{"kvBackup":1}', /kv restore/],
    [Buffer.from(line("b", "café"), "latin1"), /not UTF-8/],
  ];
  for (const [wrong, cause] of cases) {
    const cluster = new MemoryCluster();
    cluster.limits.keyBytesMax = 1024;
    const input = Buffer.concat([line("a"), wrong, "\n", line("c")].map((part) => Buffer.from(part)));
    const { code, err } = await cluster.kv(["import"], input);
    assertEquals([code, cluster.texts()], [2, { a: "x" }], err);
    assertMatch(err, /^kv: standard input, line 2\b.*1 keys were put/);
    assertMatch(err, cause);
  }
});

Deno.test("import: a file as people save it; other fields are named once; --skip and --prefix", async () => {
  await using directory = await tempDirectory();
  const cluster = new MemoryCluster();
  const file = `${directory.path}/keys.jsonl`;
  cluster.limits.keyBytesMax = 4;
  const noted = (key: string) => `  {"key":"${key}", "value":"2", "note":"", "version":7, "ttlMs":null} `;
  await Deno.writeTextFile(
    file,
    `\ufeff${line("a").trim()}\r\n\r\n${noted("b")}\r # a comment\n${line("long")}${noted("c")}`,
  );
  const { code, err } = await cluster.kv(["import", file, "--prefix", "p:", "--skip"]);
  assertEquals([code, cluster.texts()], [0, { "p:a": "x", "p:b": "2", "p:c": "2" }]);
  assertMatch(
    err,
    /^warning: .*line 3: the field "note".*\n.*line 5: the key has 6 bytes.*\n1 keys were skipped\n3 keys/,
  );
  assertMatch((await cluster.kv(["import", "missing.jsonl"])).err, /there is no file missing.jsonl/);
});

Deno.test("import: the last line of a key wins, also if an earlier put is slow", async () => {
  const cluster = new MemoryCluster();
  let isFirst = true;
  cluster.onPut = (key) => {
    if (key !== "a" || !isFirst) return;
    isFirst = false;
    return new Promise((resolve) => setTimeout(resolve, 5));
  };
  const others = Array.from({ length: 200 }, (_, i) => line(`k${i}`)).join("");
  const { err } = await cluster.kv(["import"], line("a", "1") + line("a", "2") + others + line("a", "3"));
  assertEquals([cluster.texts()["a"], err], ["3", "203 keys were put\n"]);
});

Deno.test("import: a cluster that fails after the first write gives a count and exit code 5", async () => {
  const cluster = new MemoryCluster();
  cluster.onPut = (key) => key !== "a" && Promise.reject(new KvError("disk-full", "the disk is full"));
  assertEquals((await cluster.kv(["import"], line("b"))).code, 3);
  const { code, err } = await cluster.kv(["import"], `${line("a")}${line("b")}not JSON\n`);
  assertEquals(code, 5);
  assertStringIncludes(err, "1 keys were written. b: the disk is full");
});

Deno.test("bulk put: large values never exceed what the client may have in flight", async () => {
  const cluster = new MemoryCluster();
  cluster.store = () => cluster;
  const value = new Uint8Array(VALUE_BYTES_MAX);
  const options = {
    ...cluster.limits,
    clock: systemClock,
    random: systemRandom,
    timeoutMs: 1000,
    budgetBytes: Infinity,
    openScratch: openNameless,
  };
  const puts = new BulkPut(await destinationOf(cluster, options), new Bar({} as Io, 0));
  await puts.run(
    ReadableStream.from([Array.from({ length: 100 }, (_, i) => ({ key: Uint8Array.of(i), value }))]),
  );
  assertEquals(puts.written, 100);
});

Deno.test("import: URLs are read as people write them, and no error shows a password", async () => {
  const read = (url: string) => {
    const { host, port, user, password, tls, database } = endpointOf(url, new FlagValues([], {}));
    return [host, port, user, password, tls !== undefined, database];
  };
  assertEquals(read("redis://cache"), ["cache", 6379, undefined, undefined, false, undefined]);
  assertEquals(read("rediss://:p@s/s#@[::1]:7/2"), ["::1", 7, undefined, "p@s/s#", true, 2]);
  assertEquals(read("redis://ada:a%40b@h/?db=1"), ["h", 6379, "ada", "a@b", false, 1]);
  assertEquals(read(" ETCDS://root:100%@h/"), ["h", 2379, "root", "100%", true, undefined]);
  assertEquals(read("valkey://h/3"), read("redis://h/3"));
  assertEquals(read("valkeys://h"), read("rediss://h"));
  const wrong = [
    "http://a:sesame@h",
    "a:sesame@h:1",
    "redis://sesame@h",
    "redis://:sesame",
    "etcd://h?password=sesame",
  ];
  for (const url of wrong) {
    const { code, err } = await new MemoryCluster().kv(["import", url]);
    assertEquals(code, 2, url);
    assertEquals(err.includes("sesame"), false);
  }
});

Deno.test("import: a source that accepts the connection but never completes the TLS handshake times out", async () => {
  // The kernel completes the TCP handshake, as it does for a frozen server.
  using silent = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  for (const scheme of ["rediss", "etcds"]) {
    const url = `${scheme}://127.0.0.1:${silent.addr.port}`;
    const { code, err } = await new MemoryCluster().kv(["import", url, "--timeout-ms", "200"]);
    assertEquals(code, 3, err);
    assertStringIncludes(err, "does not answer: no reply for 200 ms (--timeout-ms)");
  }
});

Deno.test("export: the URL of a database is a prefix if keys begin with it", async () => {
  const cluster = new MemoryCluster().store("redis://known", "1");
  const { code, err } = await cluster.kv(["export", "etcd://u:sesame@127.0.0.1"]);
  assertEquals([code, err.includes("sesame")], [2, false]);
  assertEquals(withoutMarks((await cluster.kv(["export", "redis://"])).out), line("redis://known", "1"));
});

Deno.test("import and restore: a file of Redis is named as one, with a way out", async () => {
  await using directory = await tempDirectory();
  const file = `${directory.path}/dump`;
  for (const start of ["REDIS0010\xfa\tredis-ver", "VALKEY080\xfa", "*2\r\n$6\r\nSELECT\r\n"]) {
    const content = Buffer.from(start, "latin1");
    await Deno.writeFile(file, content);
    for (const words of [["import"], ["import", file], ["restore", file]]) {
      const { code, err } = await new MemoryCluster().kv(words, content);
      assertEquals(code, 2);
      assertMatch(
        err,
        /is an (RDB|append-only) file .* kv import |is cut off/,
      );
    }
  }
});

Deno.test("import: an RDB file that is empty, compressed or without its header is named as that", async () => {
  await using directory = await tempDirectory();
  const cases = [
    ["a.rdb", "", /is empty/],
    ["a.rdb.gz", "\x1f\x8b\x08\0", /gunzip/],
    ["b.rdb", "\0".repeat(20), /no header/],
    ["c.rdb", '{"key":"a","value":"b"}', /1 keys were put/],
  ] as const;
  for (const [name, content, message] of cases) {
    Deno.writeFileSync(`${directory.path}/${name}`, Buffer.from(content, "latin1"));
    assertMatch((await new MemoryCluster().kv(["import", `${directory.path}/${name}`])).err, message);
  }
});
