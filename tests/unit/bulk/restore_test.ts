/** The choices of `kv restore`: a part of the keys, a dry run, TTLs, and damaged collections. */

import { assert, assertAlmostEquals, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { gunzipSync, gzipSync } from "node:zlib";
import { MemoryCluster, tempDirectory } from "./bulk_world.ts";
import { hasty } from "../commands/fake.ts";
import { Space } from "../../../core/keyspace/rows.ts";
import type { User } from "../../../proto/gen/kv/v1/ring.ts";
import { ITEM_WORDS_MAX } from "../../../core/keyspace/transit/parts.ts";

const HOUR_MS = 3_600_000;
const BOSS: User = { name: "boss", tokenHash: "", admin: true, rules: [] };

async function backupOf(cluster: MemoryCluster) {
  const directory = await tempDirectory();
  const file = `${directory.path}/all.kv`;
  await hasty(() => cluster.kv(["backup", file]));
  const restore = (into: MemoryCluster, ...flags: string[]) =>
    hasty(() => into.kv(["restore", file, ...flags]));
  return { ...directory, file, restore };
}

function shop(): MemoryCluster {
  const cluster = new MemoryCluster().store("user:1", "ada").store("user:2", "bob").store("cart:1", "old");
  cluster.redis(0, "HSET", "user:3", "name", "cy");
  cluster.redis(2, "SET", "user:1", "old");
  return cluster;
}

/** The shop after a bad deployment. */
function spoiledShop(): MemoryCluster {
  const cluster = new MemoryCluster().store("user:1", "ada").store("user:2", "eve").store("user:9", "new");
  cluster.store("cart:1", "new").store("cart:2", "new");
  cluster.redis(2, "MSET", "user:1", "new", "user:8", "new");
  cluster.ringChanges = { clusterId: "another" };
  return cluster;
}

Deno.test("restore: --only and --db touch no other key, no library and no user", async () => {
  const source = shop();
  source.ringChanges = { users: [BOSS] };
  await using backup = await backupOf(source);
  const target = spoiledShop();
  target.redis(Space.System, "SET", "library", "code");
  target.onUnit = ([call]) => assert(!["function", "script"].includes(call![0]!), "a library is touched");
  const carts = { "cart:1": "new", "cart:2": "new" };

  assertMatch((await backup.restore(target, "--only", "user:")).err, /has keys in the part to restore/);
  const { code, err } = await backup.restore(target, "--only", "user:", "--db", "0", "--replace");
  assertEquals(code, 0, err);
  assertEquals(target.texts(), { "user:1": "ada", "user:2": "bob", ...carts });
  assertEquals(target.redis(0, "HGET", "user:3", "name"), "cy");
  assertEquals(target.redis(2, "MGET", "user:1", "user:8"), ["new", "new"]);

  assertEquals((await backup.restore(target, "--db", "2", "--replace")).code, 0);
  assertEquals(target.redis(2, "MGET", "user:1", "user:8"), ["old", null]);
  assertEquals(target.texts(), { "user:1": "ada", "user:2": "bob", ...carts });
  assertEquals((await target.ring()).users ?? [], []);
});

Deno.test("restore: a part in which the cluster has no keys needs no flag, and wrong parts are refused", async () => {
  await using backup = await backupOf(shop());
  const target = new MemoryCluster().store("other", "stays");
  for (
    const wrong of [["--only", ""], ["--only", "cart:*"], ["--db", "65536"], ["--db", "0", "--users", "yes"]]
  ) {
    assertEquals((await backup.restore(target, "--replace", ...wrong)).code, 2, wrong.join(" "));
  }
  assertEquals((await backup.restore(target, "--only", "cart:")).err, "1 keys were restored\n");
  assertEquals(target.texts(), { other: "stays", "cart:1": "old" });
});

Deno.test("restore: a dry run names what would change, and changes nothing", async () => {
  await using backup = await backupOf(shop());
  const target = spoiledShop();
  const before = target.texts();
  const { code, out, err } = await backup.restore(target, "--dry-run", "--only", "user:");
  assertEquals(
    [code, out.trimEnd().split("\n")],
    [0, [
      "create user:3: a hash",
      "change user:2: the content of the string differs",
      "change user:1 (database 2): the content of the string differs",
      "delete user:9: a string that only the cluster has",
      "delete user:8 (database 2): a string that only the cluster has",
      "1 keys would be created, 2 changed and 2 deleted; 1 are equal",
    ]],
  );
  assertStringIncludes(err, "this restore needs --replace");
  const keeping = await backup.restore(target, "--dry-run", "--into-existing");
  assertStringIncludes(
    keeping.out,
    "1 keys would be created, 0 changed and 0 deleted; 6 differ and would stay",
  );
  assertEquals([target.texts(), target.redis(0, "EXISTS", "user:3"), target.asked], [before, 0, []]);
});

Deno.test("restore: a damaged collection stops it, and with --skip the cluster's key stays", async () => {
  const source = new MemoryCluster().store("a", "1");
  source.redis(4, "SADD", "torn", ...Array.from({ length: 900 }, (_, i) => `${i}`));
  source.keyspace.pages.delete(source.keyspace.pages.keys().next().value!);
  await using backup = await backupOf(source);
  const target = new MemoryCluster();
  target.redis(4, "SADD", "torn", "good");
  const { code, err } = await backup.restore(target, "--replace");
  assertEquals([code, target.texts(), target.asked], [2, {}, []]);
  assertMatch(err, /^torn \(database 4\): it is damaged in the backup\n.*Nothing was restored; --skip/);
  assertEquals((await backup.restore(target, "--replace", "--db", "0")).code, 0);
  assertMatch(
    (await backup.restore(target, "--replace", "--skip")).err,
    /1 keys were restored; 1 were skipped/,
  );
  assertEquals(target.redis(4, "SMEMBERS", "torn"), ["good"]);
});

Deno.test("restore: --ttl remaining gives keys and fields what they had left", async () => {
  const source = new MemoryCluster().store("lock", "1", HOUR_MS);
  source.redis(0, "HSET", "hash", "field", "1");
  source.redis(0, "HPEXPIRE", "hash", `${HOUR_MS}`, "FIELDS", "1", "field");
  await using backup = await backupOf(source);
  // As if the backup were two hours older, and its keys had three hours left then.
  const text = gunzipSync(Deno.readFileSync(backup.file)).toString();
  const older = text.replace(/"atMs":(\d+)/, (_, atMs) => `"atMs":${atMs - 2 * HOUR_MS}`);
  Deno.writeFileSync(backup.file, gzipSync(older));
  for (const [ttl, hours] of [["absolute", 1], ["remaining", 3]] as const) {
    const target = new MemoryCluster();
    await backup.restore(target, "--ttl", ttl);
    const [fieldMs] = target.redis(0, "HPTTL", "hash", "FIELDS", "1", "field") as number[];
    assertAlmostEquals(target.stored.get("lock")!.ttlMs!, hours * HOUR_MS, HOUR_MS / 4);
    assertAlmostEquals(fieldMs!, hours * HOUR_MS, HOUR_MS / 4);
  }
});

/** Its nodes report a clock that is this far ahead. */
function clusterWithClock(aheadMs: number): MemoryCluster {
  const cluster = new MemoryCluster();
  const status = cluster.status.bind(cluster);
  cluster.status = async () => {
    const { ring, servers } = await status();
    const wallMs = Date.now() + aheadMs;
    return { ring, servers: servers.map((server) => ({ ...server, reply: { ...server.reply, wallMs } })) };
  };
  return cluster;
}

Deno.test("restore: expiry times stay exact if the clocks agree, and TTLs stay if they do not", async () => {
  const source = new MemoryCluster();
  const expiresMs = Date.now() + HOUR_MS;
  source.redis(1, "SET", "string", "1");
  source.redis(1, "RPUSH", "list", "1");
  for (const key of ["string", "list"]) source.redis(1, "PEXPIREAT", key, `${expiresMs}`);
  await using backup = await backupOf(source);
  for (const aheadMs of [0, HOUR_MS]) {
    const target = clusterWithClock(aheadMs);
    const words: string[] = [];
    target.onUnit = (calls) => words.push(...calls.flat());
    await backup.restore(target);
    assertEquals(words.filter((word) => word === `${expiresMs}`).length, aheadMs === 0 ? 2 : 0);
    assertAlmostEquals(Number(target.redis(1, "PEXPIRETIME", "list")), expiresMs, aheadMs / 4);
  }
});

Deno.test("import: a collection whose date passes on its way still replaces the old value", async () => {
  const target = clusterWithClock(0);
  target.redis(1, "SET", "list", "old");
  target.onUnit = () => {
    for (const untilMs = Date.now() + 3; Date.now() < untilMs;);
  };
  const line = JSON.stringify({ db: 1, key: "list", type: "list", members: ["a"], ttlMs: 1 });
  const { code, err } = await target.kv(["import"], line);
  assertEquals([code, target.keyspace.keys.size], [0, 0], err);
});

Deno.test("restore: small keys share transactions, and each is still counted, kept or refused by itself", async () => {
  const source = new MemoryCluster();
  for (let i = 0; i < 200; i++) {
    source.redis(1, "SET", `string ${i}`, "saved");
    source.redis(2, "SET", `expiring ${i}`, "saved", "PX", `${HOUR_MS}`);
    source.redis(2, "HSET", `hash ${i}`, "field", "saved");
  }
  await using backup = await backupOf(source);
  const target = clusterWithClock(0);
  target.redis(1, "SET", "string 7", "present");
  target.redis(2, "MSET", "expiring 7", "present", "hash 7", "present");
  let units = 0;
  target.onUnit = () => units++;
  assertMatch(
    (await backup.restore(target, "--into-existing")).err,
    /^597 keys were restored; 3 had a value/,
  );
  assert(units < 100, `${units} transactions`);
  assertEquals(target.redis(2, "MGET", "expiring 7", "hash 7", "expiring 8"), [
    "present",
    "present",
    "saved",
  ]);
  assertEquals([target.redis(1, "GET", "string 7"), target.keyspace.keys.size], ["present", 600]);

  assertMatch((await backup.restore(target, "--replace")).err, /^600 keys were restored/);
  assertEquals([target.redis(2, "HGET", "hash 7", "field"), target.keyspace.keys.size], ["saved", 600]);

  target.onUnit = (calls) => assert(!calls.flat().includes("hash 9"), "NOPERM not this key");
  const { code, err } = await backup.restore(target, "--replace");
  assertEquals(code, 5);
  assertStringIncludes(err, "hash 9 (database 2): not this key");
});

Deno.test("restore: keys that the cluster has no database for are named before any is written", async () => {
  const source = new MemoryCluster().store("plain", "v");
  source.redis(20, "SET", "odd", "v");
  await using backup = await backupOf(source);
  const target = new MemoryCluster();
  const { code, err } = await backup.restore(target);
  assertEquals([code, target.texts()], [2, {}], err);
  assertMatch(err, /restart a server with --databases 21$/m);
  assertMatch((await backup.restore(target, "--skip")).err, /odd.*\n1 keys were restored; 1 were skipped/);
});

Deno.test("restore: a stream's entry may have more fields than a line can list", async () => {
  const source = new MemoryCluster();
  source.keyspace.budget = Infinity;
  source.keyspace.atomically(({ call }) =>
    call(["XADD", "s", "1-1", ...Array(ITEM_WORDS_MAX + 2).fill("\xff")])
  );
  await using backup = await backupOf(source);
  const target = new MemoryCluster();
  target.keyspace.budget = Infinity;
  assertMatch((await backup.restore(target)).err, /^1 keys were restored$/m);
  const [copy, original] = [target, source].map((each) =>
    JSON.stringify(each.redis(0, "XRANGE", "s", "-", "+"))
  );
  assert(copy === original);
});
