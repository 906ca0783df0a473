/** An import or restore leaves the target equal to the source, or names what differs. */

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { MemoryCluster, tempDirectory } from "./bulk_world.ts";
import { bytes, hasty } from "../commands/fake.ts";
import { keyOfName, spaceOfName } from "../../../core/keyspace/rows.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { NameSet } from "../../../core/bulk/name_set.ts";
import { ScratchFile } from "../../../core/bulk/scratch_file.ts";
import { readBinary } from "../../../core/platform/bytes.ts";
import { openNameless } from "../../../core/platform/disk.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { systemClock } from "../../../core/platform/system.ts";
import { CATALOG_KEY } from "../../../core/keyspace/redis/scripting/libraries.ts";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";

const lines = (...all: object[]) => all.map((each) => `${JSON.stringify(each)}\n`).join("");
const A = lines({ key: "a", value: "new" });
const USED = ["0 a", "0 p:a", "0 p:jobs", "3 a", "3 p:b"];

function usedCluster(): MemoryCluster {
  const cluster = new MemoryCluster().store("a", "old").store("p:a", "old");
  cluster.redis(0, "RPUSH", "p:jobs", "done");
  cluster.redis(3, "MSET", "a", "old", "p:b", "old");
  return cluster;
}

function keysOf({ stored, keyspace }: MemoryCluster): string[] {
  const typed = keyspace.keys.keys().map((name) => `${spaceOfName(name)} ${keyOfName(name)}`);
  return [...stored.keys().map((key) => `0 ${key}`), ...typed].sort();
}

Deno.test("import: extra keys under the prefix and in the database are named, and --replace deletes them", async () => {
  const cases: [string[], string[]][] = [
    [[], ["0 a"]],
    [["--prefix", "p:"], ["0 a", "0 p:a", "3 a"]],
    [["--db", "3"], ["0 a", "0 p:a", "0 p:jobs", "3 a"]],
    [["--db", "0", "--prefix", "p:"], ["0 a", "0 p:a", "3 a", "3 p:b"]],
  ];
  for (const [flags, left] of cases) {
    const cluster = usedCluster();
    const extra = USED.length - left.length;
    const { code, err } = await cluster.kv(["import", ...flags], A);
    assertEquals([code, keysOf(cluster), err.match(/^.*: the source does not/gm)?.length], [0, USED, extra]);
    assertStringIncludes(err, `warning: ${extra} keys are only in this cluster`);
    assertStringIncludes(
      (await cluster.kv(["import", ...flags, "--replace"], A)).err,
      `${extra} keys were deleted`,
    );
    assertEquals(keysOf(cluster), left);
    assertEquals((await cluster.kv(["import", ...flags], A)).err, "1 keys were put\n");
  }
});

Deno.test("import --replace: a bad source deletes nothing, and a skipped key stays", async () => {
  const cluster = usedCluster();
  const large = A + lines({ key: "p:a", value: "too late", ttlMs: 1e19 });
  for (
    const input of ["", `${A}{"key`, large, A + lines({ key: "s", type: "set", members: ["m"], more: true })]
  ) {
    assertEquals([(await cluster.kv(["import", "--replace"], input)).code, keysOf(cluster)], [2, USED]);
  }
  cluster.onPut = (key) => key === "p:jobs" && Promise.reject(new KvError("unavailable", "no owner"));
  const { code, err } = await cluster.kv(["import", "--replace", "--skip"], large);
  assertEquals([code, cluster.texts()], [5, { a: "new", "p:a": "old" }]);
  assertStringIncludes(err, "1 keys were written, 2 deleted. p:jobs: no owner");
});

Deno.test("import: a user who may not list is warned, and cannot --replace", async () => {
  const cluster = usedCluster();
  cluster.failing.set("list", new KvError("forbidden", "no right"));
  assertEquals([(await cluster.kv(["import", "--replace"], A)).code, cluster.texts()["a"]], [6, "old"]);
  assertMatch((await cluster.kv(["import"], A)).err, /^warning: cannot tell .*\n1 keys were put/);
});

Deno.test("import: a warning lists only a part of a much larger target; --verbose and --replace all", async () => {
  const cluster = new MemoryCluster();
  for (let i = 0; i < 10_500; i++) cluster.store(`k${i}`, "");
  assertStringIncludes((await cluster.kv(["import"], A)).err, "at least 10000 keys");
  assertEquals((await cluster.kv(["import", "--verbose"], A)).err.match(/^k\d+:/gm)?.length, 10_500);
  await cluster.kv(["import", "--replace"], A);
  assertEquals(keysOf(cluster), ["0 a"]);
});

Deno.test("name set: the difference is exact for any bytes, in memory or in the file", () => {
  using file = new ScratchFile(openNameless);
  const random = new SeededRandom(1);
  const draw = () => {
    const names = Array.from({ length: 20_000 }, () => readBinary(random.bytes(1 + random.below(2))));
    const set = new NameSet(file, 50);
    for (const name of names) set.add(name);
    return { set, model: new Set(names) };
  };
  const a = draw();
  const b = draw();
  assertEquals([...a.set.without(b.set)].sort(), [...a.model.difference(b.model)].sort());
  assert(file.append(bytes("")).position > 100_000, "most names have left memory");
});

Deno.test("restore: kept keys and libraries are named, and --replace makes all equal", async () => {
  await using directory = await tempDirectory();
  const source = new MemoryCluster().store("a", "new");
  const target = usedCluster();
  const file = `${directory.path}/f`;
  const load = (cluster: MemoryCluster, name: string, result: number, own = name) =>
    cluster.redis(
      0,
      "function",
      CATALOG_KEY,
      "load",
      `#!lua name=${name}\nredis.register_function('${own}', function() return ${result} end)`,
    );
  await resetScripting();
  const names = ["same", "changed", "missing", "moved"];
  for (const name of names) load(source, name, 1);
  load(target, "same", 1);
  load(target, "changed", 2);
  load(target, "other", 2, "moved");
  const results = () =>
    String(target.redis(0, "script", CATALOG_KEY, "export")).match(/(?<=return )\d/g)!.map(Number);
  const restore = (...flags: string[]) => hasty(() => target.kv(["restore", file, ...flags]));
  assertMatch((await source.kv(["backup", file])).err, /^1 keys were saved/);
  assertMatch((await source.kv(["backup", file, "--verify"])).out, /^complete: 1 keys/);
  assertMatch((await restore()).err, /has 5 keys.*--replace/);
  assertEquals((await restore("--into-existing", "--replace")).code, 2);
  const { err } = await restore("--into-existing");
  assertMatch(err, /^a: it exists[^]*^p:jobs: the source does not[^]*^warning: 4 keys/m);
  assertMatch(
    err,
    /changed differs.*\n.*other is not in.*\n.*moved was not restored.*\n.*restored: missing\n/,
  );
  assertEquals(results(), [1, 2, 2, 1]);
  assertEquals((await restore("--replace")).code, 0);
  assertEquals([keysOf(target), target.texts(), results()], [keysOf(source), { a: "new" }, [1, 1, 1, 1]]);
});

Deno.test("restore: a stream keeps its producers, its window and its released entries", async () => {
  await using directory = await tempDirectory();
  const file = `${directory.path}/f`;
  const source = new MemoryCluster();
  const target = new MemoryCluster();
  const id = "9000000000000-1";
  for (
    const call of [
      "XADD s 9000000000000-0 f v",
      "XCFGSET s IDMP-MAXSIZE 7",
      "XADD s IDMP p a * f v",
      "XGROUP CREATE s g $",
      `XNACK s g FATAL IDS 1 ${id} FORCE`,
      "XTRIM s MAXLEN 0",
    ]
  ) source.redis(0, call);
  await source.kv(["backup", file]);
  assertEquals((await hasty(() => target.kv(["restore", file]))).code, 0);
  for (const call of ["XINFO STREAM s FULL", "XADD s IDMP p a * f v"]) {
    assertEquals(target.redis(0, call), source.redis(0, call));
  }
});

Deno.test("import: a TTL grows neither behind a slow collection, nor by a slow write", async () => {
  const { now } = Date;
  const { wallMs, monotonicMs } = systemClock;
  const startMs = Date.now();
  let nowMs = startMs;
  Date.now = systemClock.wallMs = systemClock.monotonicMs = () => nowMs;
  try {
    const cluster = new MemoryCluster();
    const ttlMs = 600_000;
    cluster.onUnit = (calls) =>
      calls.some(([name]) => name === "RPUSH" || name === "SET") && (nowMs += 10_000);
    const list = { db: 1, key: "list", type: "list", members: ["m"] };
    await cluster.kv(
      ["import"],
      lines(
        { ...list, more: true },
        { ...list, ttlMs },
        { key: "behind", value: "", ttlMs },
        { db: 1, key: "slow", value: "", ttlMs },
      ),
    );
    assertEquals(cluster.stored.get("behind")!.ttlMs, ttlMs - 20_000);
    for (const key of ["list", "slow"]) {
      assertEquals(cluster.redis(1, "PEXPIRETIME", key), startMs + ttlMs, key);
    }
  } finally {
    Date.now = now;
    Object.assign(systemClock, { wallMs, monotonicMs });
  }
});

Deno.test("import: a write may wait for a minute, unless --timeout-ms is given", async () => {
  const cluster = new MemoryCluster();
  const timeouts = [] as unknown[];
  const put = cluster.put.bind(cluster);
  cluster.put = (key, value, options) => {
    timeouts.push(options?.timeoutMs);
    return put(key, value, options);
  };
  for (const flags of [[], ["--timeout-ms", "900"]]) await cluster.kv(["import", ...flags], A);
  assertEquals(timeouts, [60_000, 900]);
});
