/** `kv get`, `list`, `watch` and the shell on keys of all types and databases, with real processes. */

import { assertEquals, assertMatch } from "@std/assert";
import { Connection } from "../differential/resp.ts";
import { KvProcess, runKv, settles, TempDirectory } from "./harness/process.ts";

const LONG = Array.from({ length: 2500 }, (_, i) => `${i}`);
const lines = (...texts: string[]) => texts.map((text) => `${text}\n`).join("");

Deno.test("the commands show keys of all types and databases", async (t) => {
  await using directory = await TempDirectory.make();
  const ports = ["addr", "http", "redis"].map((flag) => `--${flag}=127.0.0.1:`);
  await using up = new KvProcess(["up", ...ports, "--standbys=1", "--masters=1", "--dir", directory.path]);
  const addr = await up.ready("master");
  using redis = await Connection.open(Number((await up.line(/^ready redis .*:(\d+)$/))[1]));
  await up.errorLine(/^kv is ready/);
  const kv = (...words: string[]) => runKv([...words, "--addr", addr]);
  const shell = (...script: string[]) => runKv(["shell", "--addr", addr], { stdin: lines(...script) });
  const made = await redis.send([
    ["hset", "h", "a\tb", "1", "c", "\xff"],
    ["rpush", "l", "x y", ""],
    ["sadd", "s", "m"],
    ["set", "t", "(hash)"],
    ["xadd", "x", "1-1", "f", "v"],
    ["zadd", "z", "inf", "last", "1.5", "first"],
    ["select", "3"],
    ["set", "h", "text"],
    ["rpush", "long", ...LONG],
    ["sadd", "many", ...LONG],
  ]);
  assertEquals(made.filter(({ mark }) => mark === "-"), []);

  await t.step("get prints a line for each member, page after page", async () => {
    const { code, out, err } = await kv("get", "h");
    assertEquals([code, out, err], [0, lines('"a\\tb"\t1', 'c\t"\\xff"'), "hash with 2 fields\n"]);
    assertEquals((await kv("get", "long", "--db", "3")).out, lines(...LONG));
    const { members, length, type } = JSON.parse((await kv("get", "many", "--db=3", "--output=json")).out);
    const values = members.map(({ value }: { value: string }) => value).sort();
    assertEquals([type, length, values], ["set", LONG.length, LONG.toSorted()]);
  });

  await t.step("a script gets one line for each key, and writes to the selected database", async () => {
    const { code, out, err } = await shell(
      ...["h", "l", "s", "t", "x", "z t none"].map((key) => `get ${key}`),
      "select 3",
      "get h",
      "get long --limit 2",
      "count",
      "list --after h --limit 1",
      "put s text",
      "del s",
      "get s --db 0",
    );
    assertEquals(
      out,
      lines(
        '(hash) {"a\\tb": "1", "c": "\\xff"}',
        '(list) ["x y", ""]',
        '(set) ["m"]',
        '"(hash)"',
        '(stream) {"1-1": {"f": "v"}}',
        'z\t(zset) {"first": 1.5, "last": inf}',
        't\t"(hash)"',
        "none: not found",
        "database 3",
        "text",
        '(list) ["0", "1", ...]',
        "3",
        "long\t(list)",
        "created",
        "deleted",
        '(set) ["m"]',
      ),
      err,
    );
    assertEquals(code, 0);
  });

  await t.step("list names the types, and status counts all databases", async () => {
    const zero = ["h\t(hash)", "l\t(list)", "s\t(set)", 't\t"(hash)"', "x\t(stream)", "z\t(zset)"];
    const all = [...zero.map((line) => `0\t${line}`), "3\th\ttext", "3\tlong\t(list)", "3\tmany\t(set)"];
    assertEquals((await shell("list", "list --db all")).out, lines(...zero, ...all));
    assertMatch(
      (await kv("list", "z", "--output=json")).out,
      /^\{"key":"z","type":"zset","version":\d+\}\n$/,
    );
    await settles("all nodes report their keys", async () => {
      const rows = (await kv("status")).out.split("\n").filter((line) => line.startsWith("data"));
      assertEquals(rows.reduce((sum, row) => sum + Number(row.split(/ +/)[4]), 0), all.length);
    });
  });

  await t.step("watch reports the changes of a collection, and ends at a signal", async () => {
    await using watch = new KvProcess(["watch", "lo", "--db", "3", "--addr", addr]);
    await watch.line(/^changed long/);
    await redis.send([["zadd", "lo w", "1", "a"]]);
    await watch.line(/^changed "lo w"/);
    await redis.send([["del", "lo w"]]);
    await watch.line(/^del /);
    watch.signal("SIGINT");
    assertEquals(await watch.ended(), 0, watch.err);
    assertEquals(watch.out, lines("changed long (list)", 'changed "lo w" (zset)', 'del "lo w"'));
  });

  await t.step("explain and del --prefix work on a collection", async () => {
    const { code, out, err } = await shell("explain z", "del --prefix z --yes", "count z");
    assertEquals(code, 0, err);
    assertMatch(out, /^version \d+$[^]*^1 deleted\n0\n$/m);
  });
});
