/** TTLs of hash fields in backups, exports and RDB files, and in `kv compare`. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { gunzipSync } from "node:zlib";
import { MemoryCluster, tempDirectory } from "./bulk_world.ts";
import { bytesFromBinary, readBinary } from "../../../core/platform/bytes.ts";

const FAR_MS = 4_102_444_800_000;
const FIELDS = Array.from({ length: 1200 }, (_, i) => `f${i}`);
const TIMES = FIELDS.map((_, i) => i % 3 === 0 ? -1 : FAR_MS + i);

function filled(): MemoryCluster {
  const cluster = new MemoryCluster();
  for (const [i, field] of FIELDS.entries()) {
    cluster.redis(2, `HSETEX h ${TIMES[i]! < 0 ? "" : `PXAT ${TIMES[i]} `}FIELDS 1 ${field} v`);
  }
  return cluster;
}

function timesIn(cluster: MemoryCluster): number[] {
  assertEquals([cluster.redis(2, "HLEN h"), cluster.keyspace.audit()], [FIELDS.length, []]);
  return cluster.redis(2, "HPEXPIRETIME", "h", "FIELDS", `${FIELDS.length}`, ...FIELDS) as number[];
}

Deno.test("a backup keeps the expiry times of fields, and a key that exists stays", async () => {
  await using directory = await tempDirectory();
  const path = `${directory.path}/backup`;
  const source = filled();
  const target = new MemoryCluster();
  source.redis(2, `HSETEX taken PXAT ${FAR_MS} FIELDS 1 f v`);
  await source.kv(["backup", path]);
  assertMatch(gunzipSync(await Deno.readFile(path)).toString(), /^{"kvBackup":4,/);
  target.redis(2, "SET taken x");
  assertEquals((await target.kv(["restore", path, "--into-existing"])).code, 0);
  assertEquals([timesIn(target), target.redis(2, "GET taken")], [TIMES, "x"]);
});

Deno.test("an export has the TTLs of fields, which count from the import", async () => {
  const target = new MemoryCluster();
  const startMs = Date.now();
  await target.kv(["import"], (await filled().kv(["export"])).out);
  const tookMs = Date.now() - startMs;
  assert(timesIn(target).every((atMs, i) => atMs >= TIMES[i]! && atMs <= TIMES[i]! + tookMs + 2));
  const wrong = await target.kv(["import"], '{"key":"k","type":"hash","members":[["f","v",{"ttl":5}]]}');
  assertMatch(wrong.err, /"ttlMs" is not an integer/);
});

Deno.test("an RDB file keeps the times; fields that have expired are left out; compare names a difference", async () => {
  await using directory = await tempDirectory();
  const path = `${directory.path}/dump.rdb`;
  const source = filled();
  const target = new MemoryCluster();
  // In the file these have expired long ago.
  source.keyspace.offsetMs.set("gone", 1000 - FAR_MS);
  for (const field of FIELDS) source.redis(2, `HSETEX gone PXAT ${FAR_MS} FIELDS 1 ${field} v`);
  const exported = async (...flags: string[]) =>
    (await source.kv(["export", "--format", "rdb", ...flags], "", readBinary)).out;
  assertMatch(await exported("--db", "0"), /^REDIS0010/);
  await Deno.writeFile(path, bytesFromBinary(await exported()));
  target.redis(2, "SET gone old");
  assertEquals((await target.kv(["import", path])).code, 0);
  assertEquals(
    [timesIn(target), target.redis(2, "DBSIZE"), (await target.kv(["compare", path])).code],
    [TIMES, 1, 0],
  );
  for (
    const [change, how] of [
      ["HPERSIST h FIELDS 1 f1", /^h .*: a field with a TTL there has none or is missing here/],
      [`HPEXPIREAT h ${FAR_MS + 9000} FIELDS 1 f1`, /a field differs: its TTL is/],
      [`HSETEX h PXAT ${FAR_MS} FIELDS 1 f1 w`, /a field differs: the content/],
    ] as const
  ) {
    target.redis(2, change);
    assertMatch((await target.kv(["compare", path])).out, how);
  }
});
