/** Strings and elements beyond one line, through backup, restore, export and import. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { MemoryCluster, tempDirectory } from "./bulk_world.ts";
import { contentOf, readsOf, type TypedKey } from "./typed_keys.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { bytesFromBinary, readBinary } from "../../../core/platform/bytes.ts";

/** Pieces end within its characters. */
const TEXT = "\xe2\x82\xac".repeat(720_000);
const BINARY = readBinary(new SeededRandom(1).bytes(1001)).repeat(2200);

const KEYS = ([
  ["string", "SET", TEXT, "EX", "360000"],
  ["string", "SETBIT", "80000000", "0"],
  ["list", "RPUSH", "a", "l".repeat(17 << 20), BINARY, "b"],
  ["hash", "HSET", TEXT, BINARY, "f", "v"],
  ["set", "SADD", TEXT, "a"],
  ["zset", "ZADD", "1.5", BINARY, "2", "a"],
  ["stream", "XADD", "1-1", "f", TEXT, "", "v"],
] as const).map(([type, command, ...words], i): TypedKey => ({
  db: i % 2,
  key: `key${i}`,
  type,
  commands: [[command, `key${i}`, ...words]],
}));

Deno.test("long values come back from a backup, an export and an RDB file", async () => {
  await using directory = await tempDirectory();
  const source = new MemoryCluster();
  const file = `${directory.path}/file`;
  for (const { db, commands } of KEYS) source.redis(db, ...commands[0]!);
  const copy = async (words: string[], input = "") => {
    const target = new MemoryCluster();
    assertMatch((await target.kv(words, input)).err, /^7 keys were (restored|put)\n$/);
    for (const key of KEYS) {
      const [a, b] = [source, target].map((each) =>
        contentOf(key, readsOf(key).map((words) => each.redis(key.db, ...words)))
      );
      assert(a === b, `${words[0]}: ${key.key} differs`);
    }
    assertEquals([target.keyspace.keys.size, target.keyspace.audit()], [KEYS.length, []]);
  };
  await source.kv(["backup", file]);
  await copy(["restore", file]);
  await copy(["import"], (await source.kv(["export"])).out);
  await Deno.writeFile(
    file,
    bytesFromBinary((await source.kv(["export", "--format", "rdb"], "", readBinary)).out),
  );
  await copy(["import", file]);
});

Deno.test("import: pieces that do not make up their key are refused", async () => {
  const piece = '{"key":"a","piece":"xy"}\n';
  for (
    const [input, problem] of [
      [piece, /cut off: its last line has a "piece"/],
      [`${piece}{"key":"b","long":2}`, /line 2: .* does not continue that key/],
      [`${piece}{"key":"a","long":4}`, /needs 4 bytes, but the pieces before it have 2/],
      [`${piece}{"key":"a","type":"list","members":[{"long":1}]}`, /needs 1 bytes/],
      ['{"key":"a","long":2}', /has no value/],
    ] as const
  ) {
    const cluster = new MemoryCluster();
    assertMatch((await cluster.kv(["import"], input)).err, problem);
    assertEquals([cluster.stored.size, cluster.keyspace.keys.size], [0, 0]);
  }
});
