/** Long strings and documents travel in slices: no command, reply or part has a whole one. */

import { assert, assertEquals, assertMatch, assertNotEquals, assertThrows } from "@std/assert";
import { MemoryCluster, tempDirectory } from "./bulk_world.ts";
import { fuzz } from "../fuzz.ts";
import { printLoosely, randomValue, spoiled } from "../keyspace/json/model.ts";
import { MemoryKeyspace } from "../keyspace/memory.ts";
import type { SeededRandom } from "../../sim/world/random.ts";
import { ContentWriter } from "../../../core/bulk/content.ts";
import { NO_VALUE } from "../../../core/bulk/entry.ts";
import { DocumentDigest } from "../../../core/bulk/slices/document_digest.ts";
import { SliceEdits } from "../../../core/bulk/collections/slice_edits.ts";
import { DEPTH_MAX, parse } from "../../../core/keyspace/json/parser.ts";
import { StreamParser } from "../../../core/keyspace/json/stream_parser.ts";
import { CLOSINGS, JsonError } from "../../../core/keyspace/json/text.ts";
import { type Item, itemOfRecord, type Part } from "../../../core/keyspace/transit/parts.ts";
import { DOCUMENT, documentParts, SLICE_BYTES, slicesOf } from "../../../core/keyspace/transit/slices.ts";
import { finished } from "../../../core/keyspace/steps.ts";
import { binaryFromText, bytesFromBinary, readBinary } from "../../../core/platform/bytes.ts";
import { Prefix, RdbError } from "../../../core/rdb/format.ts";
import { Input } from "../../../core/rdb/input.ts";
import { encodeByte, encodeLength } from "../../../core/rdb/output.ts";
import { readStored, type Stored } from "../../../core/bulk/collections/stored.ts";
import { STORED_TYPE_NAMES } from "../../../core/keyspace/rows.ts";
import { ScratchFile } from "../../../core/bulk/scratch_file.ts";
import { openNameless } from "../../../core/platform/disk.ts";
import { RdbWriter } from "../../../core/bulk/rdb/writer.ts";
import { RdbReader } from "../../../core/bulk/rdb/reader.ts";
import { RDB_VERSION } from "../../../core/rdb/format.ts";

const times = <T>(count: number, make: (i: number) => T) => Array.from({ length: count }, (_, i) => make(i));
const canonical = (text: string) => finished(parse({ spend: () => {} }, text, "nearest")).text;

const MEMBERS = times(
  700,
  (i) => [`m"\\\n'é]${i}`, i % 3 === 0 ? null : { none: null, text: "t".repeat(500) }],
);
/** Long values of each kind within each other, with names that a path must escape, and floats that Redis would round. */
const VALUE = {
  "": [1, times(6000, (i) => Math.sin(i) * 10 ** (i % 40 - 20)), Number.MAX_VALUE, "s".repeat(100_000), []],
  'a"\\\0 é': { members: Object.fromEntries(MEMBERS), text: '€\\"\u0001😀'.repeat(40_000) },
  log: times(1300, (i) => ({ i, text: "event ".repeat(165) })),
};
const TEXT = canonical(binaryFromText(JSON.stringify(VALUE)));
const STRING = "0123456\xff\x80".repeat(500_000);

function newCluster(): MemoryCluster {
  const cluster = new MemoryCluster();
  cluster.keyspace.budget = Infinity;
  return cluster;
}

/** A cluster that has no memory for a large request, or for reading a value whole. */
function smallCluster(): MemoryCluster {
  const cluster = newCluster();
  cluster.onUnit = (calls) => {
    const isLarge = calls.flat().join("").length > 2 * SLICE_BYTES;
    const readsWhole = ["GET", "GETRANGE", "JSON.GET"].includes(calls[0]![0]!);
    if (isLarge || readsWhole) throw new Error("OOM the command needs more memory");
  };
  return cluster;
}

function* cutAtRandom(random: SeededRandom, text: string, bytesMax: number): Generator<string> {
  for (let at = 0; at < text.length;) yield text.slice(at, at += 1 + random.below(bytesMax));
}

function parsedInSlices(slices: Iterable<string>, shortBytesMax: number): string {
  const levels = [{ start: "", closing: "", items: [] as string[] }];
  const named = (name: string | undefined, text: string) => name === undefined ? text : `${name}:${text}`;
  const parser = new StreamParser({
    value: (name, text) => levels.at(-1)!.items.push(named(name, text)),
    open: (name, opening) =>
      levels.push({ start: named(name, opening), closing: CLOSINGS[opening], items: [] }),
    characters: (text) => levels.at(-1)!.items.push(text.slice(1, -1)),
    close() {
      const { start, closing, items } = levels.pop()!;
      levels.at(-1)!.items.push(start + items.join(closing === '"' ? "" : ",") + closing);
    },
  }, shortBytesMax);
  for (const slice of slices) parser.add(slice);
  parser.end();
  return levels[0]!.items.join();
}

function unlessRefused(read: () => string): string | undefined {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof JsonError)) throw error;
  }
}

Deno.test("slices: a text that is cut anywhere is parsed, or refused, like the whole text", () =>
  fuzz(1500, (random) => {
    const escapes = `"${
      times(20, () => random.pick(["\\ud83d\\ude00", "\\\\", '\\"', "\xe2\x82\xac", "u"])).join("")
    }"`;
    const sound = random.chance(0.2) ? escapes : printLoosely(random, randomValue(random, 3));
    for (const text of [sound, spoiled(random, sound)]) {
      const parsed = unlessRefused(() => parsedInSlices(cutAtRandom(random, text, 9), 1 + random.below(30)));
      // The members of a long object are reported with their duplicates.
      assertEquals(parsed && canonical(parsed), unlessRefused(() => canonical(text)), text);
    }
  }));

Deno.test("slices: the limit of depth counts long and short values together", () => {
  const nested = (depth: number) => "[".repeat(depth) + "]".repeat(depth);
  for (const shortBytesMax of [1, 100]) {
    assertEquals(parsedInSlices([nested(DEPTH_MAX)], shortBytesMax), nested(DEPTH_MAX));
    assertThrows(() => parsedInSlices([nested(DEPTH_MAX + 1)], shortBytesMax), JsonError);
  }
});

Deno.test("slices: a document's digest depends on its value alone", () =>
  fuzz(2, (random) => {
    const digestOf = (value: unknown, shortBytesMax: number, indent = 0) => {
      const digest = new DocumentDigest(shortBytesMax);
      const text = binaryFromText(JSON.stringify(value, undefined, indent));
      for (const slice of cutAtRandom(random, text, 20_000)) digest.add(slice);
      return digest.end();
    };
    const members = MEMBERS.slice(0, 100);
    const value = { object: Object.fromEntries(members), array: members, string: "é".repeat(20_000) };
    const expected = digestOf(value, Infinity);
    assertEquals(digestOf({ ...value, object: Object.fromEntries(members.toReversed()) }, 20, 1), expected);
    const changes = [
      { array: members.toReversed() },
      { object: { ...value.object, more: 1 } },
      { string: `${value.string}.` },
    ];
    for (const change of changes) assertNotEquals(digestOf({ ...value, ...change }, 1000), expected);
  }));

Deno.test("slices: long values pass through every file between clusters that cannot take them whole", async () => {
  await using directory = await tempDirectory();
  const file = `${directory.path}/file`;
  const source = smallCluster();
  source.redis(1, "JSON.SET", "document", "$", TEXT, "EXACT");
  source.redis(1, "JSON.SET", "medium", "$", JSON.stringify(VALUE.log));
  source.redis(1, "SET", "string", STRING);
  for (const key of ["document", "string"]) source.redis(1, "EXPIRE", key, "36000");
  const copy = async (words: string[], input = "") => {
    const target = smallCluster();
    assertMatch((await target.kv(words, input)).err, /^3 keys were (restored|put)\n$/);
    assert(target.redis(1, "JSON.GET", "document") === TEXT, "the document differs");
    assert(target.redis(1, "JSON.GET", "medium") === JSON.stringify(VALUE.log), "the medium one differs");
    assert(target.redis(1, "GET", "string") === STRING, "the string differs");
    assertEquals(["document", "medium", "string"].map((key) => target.redis(1, "TTL", key) !== -1), [
      true,
      false,
      true,
    ]);
    assertEquals([target.keyspace.keys.size, target.keyspace.audit()], [3, []]);
  };
  await copy(["import"], (await source.kv(["export"])).out);
  await source.kv(["backup", file]);
  await copy(["restore", file]);
  const { out } = await source.kv(["export", "--format", "rdb"], "", readBinary);
  await Deno.writeFile(file, bytesFromBinary(out));
  await copy(["import", file]);
  // A TTL would age while the file's values are digested, and after 2 s it would count as a difference.
  using cleanup = new DisposableStack();
  const nowMs = Date.now();
  cleanup.adopt(Date.now, (now) => Date.now = now);
  Date.now = () => nowMs;
  assertEquals((await source.kv(["compare", file])).code, 0);
  source.redis(1, "JSON.SET", "document", "$.log[700].i", "0");
  source.redis(1, "SETRANGE", "string", "3000000", "x");
  const compared = await source.kv(["compare", file]);
  assertMatch(compared.out + compared.err, /document.*differs\n.*string.*differs\n/);
});

Deno.test("slices: a document has the lines that it had in one record, as release 0.7 wrote it", () => {
  for (const text of [TEXT, JSON.stringify(VALUE.log)]) {
    const writer = new ContentWriter();
    const linesOf = (
      part: Part,
    ) => [...writer.lines({ key: "k" }, { value: NO_VALUE, part }, { version: 1 })];
    const whole = linesOf({ type: DOCUMENT, items: [itemOfRecord([text])], isFirst: true, isLast: true });
    assert([...documentParts([text])].flatMap(linesOf).join("") === whole.join(""));
  }
});

Deno.test("slices: a document in pieces that is not JSON is refused before any of it is written", async () => {
  const lines = `{"key":"a","piece":"[1,"}\n{"key":"a","type":"${DOCUMENT}","members":[{"long":3}]}`;
  const { code, err } = await newCluster().kv(["import"], lines);
  assertMatch(err, /line 2: .*its text is not JSON/);
  assertEquals(code, 2);
});

Deno.test("slices: an export never mixes two versions of a value", async () => {
  for (const [changes, hasRoom] of [[3, false], [Infinity, true], [Infinity, false]] as const) {
    const source = hasRoom ? newCluster() : smallCluster();
    const { onUnit } = source;
    let count = 0;
    const change = () => source.redis(1, "SET", "busy", `${count++ % 2}`.repeat(9 * SLICE_BYTES));
    change();
    source.onUnit = (calls) => {
      onUnit(calls);
      if (count < changes) change();
    };
    const { code, out, err } = await source.kv(["export"]);
    if (changes === Infinity && !hasRoom) {
      assertMatch(err, /busy.*: it has changed while it was read/);
      assertNotEquals(code, 0);
      continue;
    }
    const value = out.trim().split("\n").map((line) => JSON.parse(line).piece ?? "").join("");
    assert(value === value[0]!.repeat(9 * SLICE_BYTES), err);
  }
});

Deno.test("slices: a server without GETSLICE is read whole, and one with room is written whole", async () => {
  const source = newCluster();
  source.redis(1, "JSON.SET", "document", "$", TEXT, "EXACT");
  source.redis(1, "BF.INSERT", "filter", "CAPACITY", "500000", "ITEMS", ...times(100, String));
  const expected = await source.kv(["export"]);
  source.onUnit = ([call]) => {
    if (call![0] === "GETSLICE") throw new Error("ERR unknown command");
  };
  assert((await source.kv(["export"])).out === expected.out);
  const written = (edits: SliceEdits) =>
    [...documentParts([TEXT])].flatMap((part) => [...edits.take({ key: NO_VALUE }, part)]);
  assertEquals(written(new SliceEdits(2 * TEXT.length)).map(({ items }) => items[0]!.words[0] === TEXT), [
    true,
  ]);
  assertEquals(written(new SliceEdits(TEXT.length / 2)).length, written(new SliceEdits()).length);
});

Deno.test("rights: a load needs neither appends for a long document, nor DEL for small collections", async () => {
  const text = JSON.stringify(["s".repeat(2 * SLICE_BYTES)]);
  const document = [["JSON.SET", "document", "$", text]];
  const hashes = times(130, (i) => ["HSET", `hash${i}`, `${i}`, "1"]);
  for (
    const [denied, writes] of [
      ["JSON.ARRAPPEND", document],
      ["JSON.STRAPPEND", document],
      ["DEL", hashes],
    ] as const
  ) {
    const source = newCluster();
    for (const words of writes) source.redis(1, ...words);
    const { out } = await source.kv(["export"]);
    const target = newCluster();
    target.tellsTime = true;
    target.onUnit = (calls) => {
      if (calls.some(([name]) => name === denied)) throw new Error("NOPERM this user may not run it");
    };
    const { code, err } = await target.kv(["import"], out);
    assertEquals(code, 0, `${denied}: ${err}`);
    assert((await target.kv(["export"])).out === out, denied);
  }
});

Deno.test("slices: GETSLICE answers any cursor, and RESTORE joins a document's slices", () => {
  const kv = new MemoryKeyspace();
  kv.budget = Infinity;
  kv.call("JSON.SET", "document", "$", TEXT, "EXACT");
  kv.call("SET string abc");
  kv.call("RPUSH list a");
  assertEquals(kv.call("GETSLICE missing 0"), null);
  assertMatch(`${kv.call("GETSLICE list 0")}`, /^-WRONGTYPE/);
  assertEquals(kv.call("GETSLICE string -1"), "-ERR invalid cursor");
  for (const key of ["document", "string"]) {
    for (const cursor of ["9999999999", "0.0.0.0", "2.9999.1"]) {
      assert(Array.isArray(kv.call("GETSLICE", key, cursor)));
    }
  }
  kv.call("RESTORE", "copy", "0", kv.call("DUMP document") as string);
  assert(kv.call("JSON.GET copy") === TEXT);
});

Deno.test("slices: a compressed string of an RDB file is expanded slice by slice", () =>
  fuzz(1, (random) => {
    const literals = times(256, () => readBinary(random.bytes(32)));
    // Each reference copies 264 bytes from 8 KiB before, which is the most for both.
    const stored = literals.map((run) => `\x1f${run}`).join("") + "\xff\xff\xff".repeat(4000);
    const expected = "".padEnd(8192 + 264 * 4000, literals.join(""));
    const read = (length: number) => {
      const head = encodeByte(Prefix.Compressed) + encodeLength(stored.length) + encodeLength(length);
      return [...slicesOf(Input.of(bytesFromBinary(head + stored)).passString())].join("");
    };
    assert(read(expected.length) === expected);
    for (const wrong of [-264, -1, 1]) assertThrows(() => read(expected.length + wrong), RdbError);
  }));

Deno.test("parts: a stored value of any type is read with few of its pages at a time", async () => {
  const item = "i".repeat(10_000);
  const appends: Record<string, (i: number) => string[]> = {
    "APPEND": () => [item],
    "RPUSH": () => [item],
    "HSET": (i) => [`${i}`, item],
    "SADD": (i) => [i + item],
    "XADD": () => ["*", "f", item],
    "BF.LOADCHUNK": (i) => [`${1 + (i + 1) * item.length}`, item],
    "JSON.ARRAPPEND": () => ["$", `"${item}"`],
  };
  for (const [command, wordsOf] of Object.entries(appends)) {
    const kv = new MemoryKeyspace();
    if (command === "JSON.ARRAPPEND") kv.call("JSON.SET k $ []");
    if (command === "BF.LOADCHUNK") kv.call("BF.RESERVE k 0.01 5000000");
    for (let i = 0; i < 500; i++) kv.call(command, "k", ...wordsOf(i));
    const [row] = kv.keys.values();
    let readBytes = 0;
    const page = (name: string) => {
      const bytes = kv.pages.get(String.fromCharCode(kv.slotOf("k")) + name);
      readBytes += bytes?.length ?? 0;
      return bytes;
    };
    const stored = { type: STORED_TYPE_NAMES[row!.type] as Stored["type"], root: row!.value, page };
    let parts = 0;
    for await (const _ of readStored(stored, 0)) {
      // The first part includes the attempts that find the size of the items.
      assert(
        readBytes < (parts++ === 0 ? 4 : 1.5) * 2 ** 20,
        `${command}: ${readBytes} bytes for part ${parts}`,
      );
      readBytes = 0;
    }
    assert(parts > 15, command);
  }
});

Deno.test("parts: a list is exported in smaller pages from a server that lacks the memory for a large one", async () => {
  const source = newCluster();
  source.redis(1, "RPUSH", "list", ...times(1500, (i) => `${i}`.padEnd(1000)));
  const expected = await source.kv(["export"]);
  source.onUnit = (calls) => {
    const isLarge = calls.some(([name, , from, to]) => name === "LRANGE" && Number(to) - Number(from) > 300);
    if (isLarge) throw new Error("OOM the command needs more memory");
  };
  assert((await source.kv(["export"])).out === expected.out);
});

Deno.test("parts: a stream's pending entries wait on disk while an RDB file is written", () => {
  using scratch = new ScratchFile(openNameless);
  const chunks: Uint8Array[] = [];
  const writer = new RdbWriter((bytes) => chunks.push(bytes), scratch, 0, RDB_VERSION);
  const pending = times(
    1000,
    (i): Item => ({ section: "pending", words: ["g", "c", `${i + 1}-1`, "5", "1"] }),
  );
  const items: Item[] = [{ section: "groups", words: ["g", "1000-1", ""] }, ...pending, {
    section: "state",
    words: ["1000-1", "1000", ""],
  }];
  finished(
    writer.addPart(
      { key: NO_VALUE, value: NO_VALUE },
      { type: "stream", items, isFirst: true, isLast: true },
      undefined,
    ),
  );
  writer.end();
  const file = Buffer.concat(chunks);
  assert(scratch.append(NO_VALUE).position > 0.9 * file.length);
  const readAt = (at: number, length: number) => file.subarray(at, at + length);
  const reader = new RdbReader(
    { name: "file", size: file.length, readAt },
    { warn() {}, warnOfMissedKeys() {} },
  );
  const read = reader.keys().flatMap(({ part }) => part!.items).filter(({ section }) =>
    section === "pending"
  );
  assertEquals(read.map(({ words }) => words).toArray(), pending.map(({ words }) => words));
});
