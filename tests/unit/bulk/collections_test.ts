/** Backup, restore, export, import and bring-back with all types and databases, against an in-memory cluster. */

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { createHash } from "node:crypto";
import { gzipSync } from "node:zlib";
import { MemoryCluster, tempDirectory, withoutMarks } from "./bulk_world.ts";
import { bytes, hasty } from "../commands/fake.ts";
import { contentOf, drawKeys, readsOf, type TypedKey } from "./typed_keys.ts";
import { spaceNumber } from "../../../core/platform/spaces.ts";
import { fuzz } from "../fuzz.ts";
import { SnapshotBuffer } from "../../../core/bulk/backup/spool.ts";
import { jsonLine } from "../../../commands/framework/io.ts";
import { keyOfName, Space, spaceOfName, TYPE_NAMES } from "../../../core/keyspace/rows.ts";
import { bytesFromBinary, readBinary } from "../../../core/platform/bytes.ts";
import { jsonField } from "../../../core/platform/text.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { ScratchFile } from "../../../core/bulk/scratch_file.ts";
import { openNameless } from "../../../core/platform/disk.ts";
import { finished } from "../../../core/keyspace/steps.ts";

function clusterWith(keys: readonly TypedKey[]): MemoryCluster {
  const cluster = new MemoryCluster();
  for (const { db, commands } of keys) for (const words of commands) cluster.redis(db, ...words);
  return cluster;
}

function assertSame(target: MemoryCluster, source: MemoryCluster, keys: readonly TypedKey[]): void {
  for (const each of keys) {
    const content = (cluster: MemoryCluster) =>
      contentOf(each, readsOf(each).map((words) => cluster.redis(each.db, ...words)));
    assert(content(target) === content(source), `the ${each.type} ${each.key.slice(0, 3)} differs`);
  }
  assertEquals([target.keyspace.keys.size, target.keyspace.audit()], [keys.length, []]);
}

async function withFile<T>(work: (file: string) => Promise<T>): Promise<T> {
  await using directory = await tempDirectory();
  return await hasty(() => work(`${directory.path}/all.kv`));
}

const numbers = (count: number) => Array.from({ length: count }, (_, i) => `${i}`);

Deno.test("backup then restore, and export then import, give back any keys of any type", () =>
  fuzz(2, (random) =>
    withFile(async (file) => {
      const keys = drawKeys(random, 40);
      const source = clusterWith(keys);
      const restored = new MemoryCluster();
      const imported = new MemoryCluster();
      assertEquals((await source.kv(["backup", file])).err, `40 keys were saved in ${file}\n`);
      assertEquals((await restored.kv(["restore", file])).err, "40 keys were restored\n");
      assertSame(restored, source, keys);
      assertMatch(
        (await restored.kv(["restore", file, "--into-existing"])).err,
        /^0 keys .*; 40 had a value/,
      );
      assertSame(restored, source, keys);
      const { out } = await source.kv(["export"]);
      // The second import replaces each key.
      for (const _ of [1, 2]) assertEquals((await imported.kv(["import"], out)).err, "40 keys were put\n");
      assertSame(imported, source, keys);
    })));

Deno.test("export: the lines of each type, and --db", async () => {
  const cluster = new MemoryCluster().store("a", "1");
  for (
    const words of [
      "HSET h f \xff",
      "RPUSH l x y",
      "ZADD z 1.5 m -inf n",
      "XADD x 5-1 f v",
      "XGROUP CREATE x g 0",
    ]
  ) {
    cluster.redis(0, ...words.split(" "));
  }
  cluster.redis(3, "SADD", "s", "\xc3\xa9");
  cluster.redis(3, "SET", "t", "2");
  const lines = [
    '{"key":"a","value":"1"}',
    '{"key":"h","type":"hash","members":[["f",{"base64":"/w=="}]]}',
    '{"key":"l","type":"list","members":["x","y"]}',
    '{"key":"x","type":"stream","groups":[{"name":"g","lastId":"0-0"}],"entries":[["5-1","f","v"]],' +
    '"state":{"lastId":"5-1","entriesAdded":1,"maxDeletedId":"0-0"}}',
    '{"key":"z","type":"zset","members":[["n","-inf"],["m",1.5]]}',
    '{"db":3,"key":"s","type":"set","members":["é"]}',
    '{"db":3,"key":"t","value":"2"}',
  ].map((line) => `${line}\n`);
  assertEquals(withoutMarks((await cluster.kv(["export"])).out), lines.join(""));
  assertEquals(withoutMarks((await cluster.kv(["export", "--db", "3"])).out), lines.slice(5).join(""));
  assertEquals((await cluster.kv(["export", "--db", "65536"])).code, 2);
  const target = new MemoryCluster();
  await target.kv(["import", "--db", "7", "--prefix", "p:"], lines.join(""));
  assertEquals(
    [target.redis(7, "GET", "p:a"), target.redis(7, "SCARD", "p:s"), target.stored.size],
    ["1", 1, 0],
  );
});

Deno.test("export: a long list that shifts between two pages is an error, not a wrong list", async () => {
  const cluster = new MemoryCluster();
  for (let i = 0; i < 21; i++) cluster.redis(0, "RPUSH", "l", ...numbers(1000));
  cluster.onUnit = ([args]) => args![0] === "LRANGE" && args![2] !== "0" && cluster.redis(0, "LPOP", "l");
  const { code, out, err } = await cluster.kv(["export"]);
  assertEquals(code, 5);
  assertStringIncludes(err, "l: it has changed while it was read");
  const target = new MemoryCluster();
  assertMatch((await target.kv(["import"], out)).err, /the input is cut off/);
  assertEquals(target.keyspace.keys.size, 0);
});

Deno.test("restore: a collection appears whole or not at all, whichever step fails", () =>
  withFile(async (file) => {
    const source = new MemoryCluster();
    source.redis(2, "RPUSH", "l", ...numbers(1200));
    await source.kv(["backup", file]);
    for (const fault of ["the node fails", "the temporary key expires"]) {
      for (const step of [3, 4, 5]) {
        const target = new MemoryCluster();
        const lengths = new Set();
        let steps = 0;
        target.onUnit = () => {
          lengths.add(target.redis(2, "LLEN", "l"));
          if (++steps !== step) return;
          if (fault === "the node fails") throw new Error("TRYAGAIN no owner");
          target.keyspace.keys.clear();
        };
        const { code } = await target.kv(["restore", file]);
        assertEquals(
          [code !== 0, target.keyspace.keys.size, [...lengths]],
          [true, 0, [0]],
          `${fault} at step ${step}`,
        );
      }
    }
  }));

Deno.test("restore and import: one element beyond the limit leaves out its whole collection", () =>
  withFile(async (file) => {
    const source = new MemoryCluster().store("a", "1");
    for (const number of numbers(1400)) source.redis(1, "XADD", "s", "*", "field", number);
    source.redis(1, "XGROUP", "CREATE", "s", "x".repeat(2000), "0");
    await source.kv(["backup", file]);
    const { out } = await source.kv(["export"]);
    for (const words of [["restore", file], ["import"]]) {
      const target = new MemoryCluster();
      target.limits.keyBytesMax = 1024;
      const refused = await target.kv(words, out);
      assertEquals([refused.code, target.keyspace.keys.size], [2, 0]);
      assertStringIncludes(refused.err, "a name of 2000 bytes, over the limit of 1024");
      assertMatch((await target.kv([...words, "--skip"], out)).err, /\b1 (keys )?were skipped/);
      assertEquals([target.texts(), target.keyspace.keys.size], [{ a: "1" }, 0]);
    }
  }));

Deno.test("backup: a damaged collection is named, and the rest is saved", () =>
  withFile(async (file) => {
    const source = new MemoryCluster().store("a", "1");
    source.redis(4, "SADD", "torn", ...numbers(900));
    source.keyspace.pages.delete(source.keyspace.pages.keys().next().value!);
    source.redis(0, "SADD", "whole", ...numbers(900));
    const { code, err } = await source.kv(["backup", file]);
    assertEquals(code, 4);
    assertMatch(err, /^2 keys were saved.*\ntorn \(database 4\): the set is damaged\n/);
  }));

/** A backup of one slot, with a correct checksum. */
function backupOf(format: number, entries: readonly Record<string, unknown>[]): Uint8Array {
  const text = entries.map(jsonLine).join("");
  const keys = entries.filter(({ more }) => !more).length;
  const sha256 = createHash("sha256").update(text).digest("hex");
  const ends = jsonLine({ slot: 0, keys, sha256 }) + jsonLine({ end: true, keys, versions: 1 });
  return gzipSync(jsonLine({ kvBackup: format, clusterId: "c", slots: 1, atMs: 1 }) + text + ends);
}

Deno.test("restore: format 1 with rows of other databases", () =>
  withFile(async (file) => {
    Deno.writeFileSync(file, backupOf(1, [{ key: "a", value: "0" }, { space: 3, row: "a", value: "3" }]));
    const target = new MemoryCluster();
    assertEquals((await target.kv(["restore", file])).code, 0);
    assertEquals([target.texts(), target.redis(3, "GET", "a")], [{ a: "0" }, "3"]);
  }));

Deno.test("verify and import refuse a collection that could not be written, and name the cause", () =>
  withFile(async (file) => {
    const set = { key: "k", type: "set", members: ["a"] };
    const state = { lastId: "9-0" };
    const stream = { key: "k", type: "stream", groups: [{ name: "g", lastId: "0-0" }], state };
    const pending = { group: "g", consumer: "c", id: "1-0", deliveredMs: 1, deliveries: 1 };
    const cases: [Record<string, unknown>[], RegExp][] = [
      [[{ ...set, type: "tree" }], /"type" is not/],
      [[{ ...set, db: 65_536 }], /"db" is not an integer from 0 to 65535/],
      [[{ ...set, members: [] }], /no members/],
      [[{ ...set, members: [7] }], /neither a well-formed string/],
      [[{ ...set, type: "hash" }], /not \[field, value\]/],
      [[{ ...set, type: "zset", members: [["a", "nan"]] }], /a score is not/],
      [[{ ...set, more: true }], /"more"/],
      [[{ ...set, more: true }, { ...set, type: "list" }], /does not continue/],
      [[{ ...stream, state: undefined }], /needs "state"/],
      [[{ ...stream, entries: [["2-0", "f", "v"], ["2-0", "f", "v"]] }], /do not ascend/],
      [[{ ...stream, entries: [["10-0", "f", "v"]] }], /"lastId" is below/],
      [[{ ...stream, entries: [["*", "f", "v"]] }], /a stream ID/],
      [[{ ...stream, entries: [["1-0", "f"]] }], /an entry is not/],
      [[{ ...stream, entries: [["1-0", "f", "v"]], state: { ...state, entriesAdded: 0 } }], /"entriesAdded"/],
      [[{ ...stream, groups: [...stream.groups, ...stream.groups] }], /occurs twice/],
      [[{ ...stream, groups: [{ name: "g".repeat(61_441), lastId: "0-0" }] }], /a name of 61441 bytes/],
      [[{ ...stream, pending: [{ ...pending, group: "other" }] }], /unknown group/],
      [[{ ...stream, pending: [pending, pending] }], /do not ascend/],
      [
        [{ ...stream, entries: [["1-0", "f", "v"]], state: undefined, more: true }, stream],
        /the order in a stream/,
      ],
    ];
    for (const [entries, cause] of cases) {
      const target = new MemoryCluster();
      Deno.writeFileSync(file, backupOf(2, entries));
      for (const words of [["backup", file, "--verify"], ["import"]]) {
        const { code, err } = await target.kv(words, entries.map(jsonLine).join(""));
        assertMatch(err, cause);
        assertEquals([code, target.keyspace.keys.size], [2, 0], err);
      }
    }
  }));

Deno.test("spool: the last write of each row counts, in memory or in the file, and no file is to be seen", async () => {
  await using directory = await tempDirectory();
  using scratch = new ScratchFile(() => openNameless(directory.path));
  const spool = new SnapshotBuffer(scratch, undefined, 3000);
  const random = new SeededRandom(1);
  const model = [new Map<string, string>(), new Map<string, string>()];
  for (let version = 1; version < 3000; version++) {
    const slot = random.below(2);
    const key = `k${random.below(40)}`;
    const value = "v".repeat(random.below(300));
    if (random.chance(0.002)) {
      spool.clear(slot);
      model[slot]!.clear();
    } else if (random.chance(0.2)) {
      spool.delete(slot, 0, bytes(key));
      model[slot]!.delete(key);
    } else {
      spool.put(slot, {
        space: 0,
        key: bytes(key),
        value: bytes(value),
        version,
        type: undefined,
        expiresMs: undefined,
      });
      model[slot]!.set(key, `${value} ${version}`);
    }
  }
  for (const [slot, expected] of model.entries()) {
    const rows = finished(spool.rowsOf(slot)).keys().map(({ key, value, version }) =>
      `${readBinary(key)},${readBinary(value)} ${version}`
    );
    assertEquals(rows.toArray(), [...expected.keys()].sort().map((key) => `${key},${expected.get(key)}`));
  }
  assertEquals([...Deno.readDirSync(directory.path)], []);
});

Deno.test("spool: pages are found by name, among many runs and index blocks", async () => {
  await using directory = await tempDirectory();
  using scratch = new ScratchFile(() => openNameless(directory.path));
  const spool = new SnapshotBuffer(scratch, undefined, 100_000);
  const random = new SeededRandom(2);
  const model = new Map();
  for (let version = 1; version < 5000; version++) {
    const name = `page${random.below(1000)}`;
    const value = `${version}`.repeat(random.pick([0, 1, 100, 5000]));
    const row = { space: Space.Pages, key: bytes(name), value: bytes(value), version };
    if (random.chance(0.2)) {
      spool.delete(0, row.space, row.key);
      model.delete(name);
    } else {
      spool.put(0, { ...row, type: undefined, expiresMs: undefined });
      model.set(name, value);
    }
  }
  const rows = finished(spool.rowsOf(0));
  for (const name of ["a", ...Array.from({ length: 1000 }, (_, i) => `page${i}`), "z"]) {
    const page = rows.page(name);
    assertEquals(page && readBinary(page), model.get(name), name);
  }
  assertEquals(rows.keys().toArray(), []);
});

/** The lines of a quarantine file. */
function quarantineOf({ keyspace }: MemoryCluster): string {
  const line = (space: number, name: string, fields: object) =>
    jsonLine({
      ...space === 0 ? {} : { space: spaceNumber(space) },
      ...jsonField(space === 0 ? "key" : "row", bytesFromBinary(name)),
      ...fields,
      version: 9e6,
    });
  return [
    ...[...keyspace.keys].map(([name, { type, value, expiresAtMs }]) =>
      line(spaceOfName(name), keyOfName(name), {
        ...type === 0 ? jsonField("value", value) : { type: TYPE_NAMES[type], ...jsonField("root", value) },
        expiresMs: expiresAtMs || undefined,
      })
    ),
    ...[...keyspace.pages].map(([name, value]) =>
      line(Space.Pages, name.slice(1), jsonField("value", value))
    ),
  ].join("");
}

Deno.test("bring-back: collections come back whole or are named as damaged, and newer keys stay", () =>
  withFile(async (file) => {
    const keys = drawKeys(new SeededRandom(5), 12);
    const source = clusterWith(keys);
    const target = new MemoryCluster();
    source.redis(2, "SADD", "torn", ...numbers(900));
    source.keyspace.pages.delete(source.keyspace.pages.keys().toArray().at(-1)!);
    for (const key of ["older", "newer", "raced"]) source.redis(2, "RPUSH", key, "aside");
    for (const key of ["older", "raced", "newer"]) target.redis(2, "SADD", key, "here");
    // The target went on alone after its second write.
    const alone = [{ epoch: 1, lastEpoch: 0, lastLsn: 2 }];
    target.ringChanges = { slots: (await target.ring()).slots.map((entry) => ({ ...entry, alone })) };
    target.onUnit = () => target.redis(2, "SADD", "raced", "meanwhile");
    Deno.writeTextFileSync(file, quarantineOf(source));
    const { code, out } = await target.kv(["admin", "bring-back", file, "--absent", "--yes"]);
    assertEquals(out.split("\n"), [
      "as it is: newer (database 2)",
      "as it is: raced (database 2)",
      "damaged: torn (database 2)",
      "13 keys brought back",
      "",
    ]);
    assertEquals(
      [code, target.redis(2, "LPOP", "older"), target.redis(2, "SCARD", "newer")],
      [0, "aside", 1],
    );
    assertEquals(target.redis(2, "DEL", "newer", "raced", "torn"), 2);
    assertSame(target, source, keys);
  }));
