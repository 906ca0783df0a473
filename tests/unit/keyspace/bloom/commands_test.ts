/** The Bloom filter commands: against the replies of RedisBloom, against a plain array of bits, and their cost. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { BitArray } from "../../../../core/keyspace/bloom/bit_array.ts";
import { encodeShape, newLayer, Option, parseShape } from "../../../../core/keyspace/bloom/shape.ts";
import { murmur32 } from "../../../../core/keyspace/murmur.ts";
import { finished } from "../../../../core/keyspace/steps.ts";
import { Collection } from "../../../../core/keyspace/tree/collection.ts";
import { readBinary } from "../../../../core/platform/bytes.ts";
import { sealPayload } from "../../../../core/rdb/payload.ts";
import { fuzz } from "../../fuzz.ts";
import { MemoryKeyspace } from "../memory.ts";
import { recordedCases } from "../recorded.ts";

const itemsUpTo = (count: number, prefix = "item") =>
  Array.from({ length: count }, (_, i) => `${prefix}${i}`);

function unlimited(): MemoryKeyspace {
  const kv = new MemoryKeyspace();
  kv.budget = Infinity;
  return kv;
}

function chunksOf(kv: MemoryKeyspace, key: string): [cursor: number, chunk: string][] {
  const chunks: [number, string][] = [];
  for (;;) {
    const next = kv.call("bf.scandump", key, chunks.at(-1)?.[0] ?? 0) as [number, string];
    if (next[0] === 0) return chunks;
    chunks.push(next);
  }
}

Deno.test("Bloom commands reply as RedisBloom does, and set the same bits", () => {
  for (const { name, protocol, steps } of recordedCases("bloom")) {
    const kv = new MemoryKeyspace(protocol);
    for (const [args, expected] of steps) {
      const reply = kv.wire(...args);
      assertEquals(reply.startsWith("-") ? "-" : reply, expected, `${name}: ${args[0]} ${args[1]}`);
    }
    assertEquals(kv.audit(), [], name);
  }
});

Deno.test("the buffered bit array equals a plain one, while it grows through all numbers of levels", () =>
  fuzz(6, (random) => {
    const collection = new Collection({
      read: () => undefined,
      spend: () => {},
      random: () => 0,
      pieceBytes: Infinity,
    }, undefined);
    const array = new BitArray(collection, () => {}, 8, "");
    const model = new Set<number>();
    for (const length of [8, 1500, 60_000, 1_400_000, 50_000_000, 2 ** 32]) {
      array.growTo(length);
      const window = Math.min(length, 70_000);
      const start = random.below(length - window + 1);
      const drawBit = () =>
        8 * (random.chance(0.5) ? start + random.below(window) : random.below(length)) + random.below(8);
      for (let i = 0; i < 300; i++) {
        const bits = Array.from({ length: 8 }, drawBit);
        array.set(bits);
        for (const bit of bits) model.add(bit);
      }
      const from = start + random.below(window);
      const written = new Uint8Array(random.below(start + window - from)).map(() =>
        random.chance(0.99) ? 0 : 1
      );
      finished(array.write(from, readBinary(written)));
      for (const bit of model) if (bit >= 8 * from && bit < 8 * (from + written.length)) model.delete(bit);
      written.forEach((byte, i) => byte && model.add(8 * (from + i)));

      const expected = new Uint8Array(window);
      for (const bit of model) {
        assert(array.has(bit), `bit ${bit} of ${length} bytes is lost`);
        const at = Math.floor(bit / 8) - start;
        if (at >= 0 && at < window) expected[at]! |= 1 << bit % 8;
      }
      for (const bit of Array.from({ length: 300 }, drawBit)) assertEquals(array.has(bit), model.has(bit));
      assert(
        readBinary(finished(array.read(start, start + window))) === readBinary(expected),
        `${length} bytes`,
      );
    }
  }));

Deno.test("a large filter keeps its items and bits through chunks, DUMP and RENAME to another slot", () => {
  const kv = unlimited();
  const items = itemsUpTo(6000);
  kv.call("bf.reserve", "f", "1e-30", 4000);
  kv.call("bf.madd", "f", ...items);
  const chunks = chunksOf(kv, "f");
  assertEquals(chunks.length, 3);
  for (const chunk of chunks) assertEquals(kv.call("bf.loadchunk", "loaded", ...chunk), "+OK");
  assertEquals(kv.call("restore", "restored", 0, kv.call("dump", "f") as string), "+OK");
  assert(kv.slotOf("f") !== kv.slotOf("renamed"));
  kv.call("rename", "f", "renamed");
  for (const key of ["loaded", "restored", "renamed"]) {
    assert(`${chunksOf(kv, key)}` === `${chunks}`, key);
    assertEquals(kv.call("bf.mexists", key, ...items), items.map(() => true), key);
    assertEquals(kv.call("bf.exists", key, "other"), false, key);
  }
  assertEquals(kv.audit(), []);
});

Deno.test("an add to a filter for a million items writes a few rows, and an unused filter takes no room", () => {
  const kv = unlimited();
  kv.call("bf.reserve", "huge", "0.001", 10 ** 9);
  kv.call("bf.reserve", "f", "0.01", 10 ** 6);
  assertEquals(kv.pages.size, 0);
  kv.call("bf.madd", "f", ...itemsUpTo(5000));
  const rows = () => [...kv.pages.values(), ...kv.keys.values().map(({ value }) => value)];
  const written: Uint8Array[] = [];
  const added = itemsUpTo(200, "more");
  for (const item of added) {
    const before = new Set(rows());
    assertEquals(kv.call("bf.add", "f", item), true);
    written.push(...rows().filter((row) => !before.has(row)));
  }
  const bytes = written.reduce((sum, { length }) => sum + length, 0);
  assert(written.length / added.length < 4, `${written.length / added.length} rows for an add`);
  assert(bytes / added.length < 5000, `${bytes / added.length} bytes for an add`);
  const before = new Set(rows());
  assertEquals(kv.call("bf.add", "f", added[0]!), false);
  assert(rows().every((row) => before.has(row)), "an item that is present writes nothing");
});

Deno.test("a filter stays within its limits, and keeps what it has", () => {
  const kv = unlimited();
  assertMatch(`${kv.call("bf.reserve", "f", "1e-30", 10 ** 9)}`, /^-ERR .* over the limit of 4294967296$/);
  assertEquals(kv.call("exists", "f"), 0);
  kv.call("bf.reserve", "f", "1e-323", 1, "expansion", 1);
  assertMatch(
    `${kv.call("bf.madd", "f", "a", "b", "c")}`,
    /^true,-ERR problem inserting into filter[^,]*,[^,]*$/,
  );
  assertEquals(kv.call("bf.mexists", "f", "a", "b"), [true, false]);
});

Deno.test("a filter of an early RedisBloom has its 32-bit hash, and grows by powers of two", () => {
  // SMHasher's check value of MurmurHash2 is the hash of the hashes of the first 256 prefixes of 0, 1, 2 ...
  const bytes = String.fromCharCode(...Array(256).keys());
  const hashes = Uint32Array.from({ length: 256 }, (_, i) => murmur32(bytes.slice(0, i), 256 - i));
  assertEquals(murmur32(readBinary(new Uint8Array(hashes.buffer)), 0), 0x27864c1e);
  const kv = unlimited();
  kv.call(
    "bf.loadchunk",
    "f",
    1,
    encodeShape({ items: 0, options: 0, expansion: 2, layers: [newLayer(100, 0.01, 0)!] }),
  );
  const items = itemsUpTo(150);
  kv.call("bf.madd", "f", ...items);
  assertEquals(kv.call("bf.mexists", "f", ...items), items.map(() => true));
  const [, first, second] = kv.call("bf.debug", "f") as string[];
  assertEquals(first, "bytes:128 bits:1024 hashes:7 hashwidth:32 capacity:106 size:106 ratio:0.01");
  assertMatch(second!, /^bytes:512 bits:4096 hashes:8 hashwidth:32 capacity:371 /);
});

Deno.test("a damaged first chunk or payload is refused, or gives a filter that works", () =>
  fuzz(300, (random) => {
    const kv = unlimited();
    const spoil = (text: string) => {
      const at = random.below(text.length);
      return text.slice(0, at) + String.fromCharCode(random.below(256)) + text.slice(at + random.below(3));
    };
    kv.call("bf.insert", "f", "capacity", 2, "items", "a", "b", "c");
    const chunk = spoil(chunksOf(kv, "f")[0]![1]);
    const payload = finished(sealPayload([spoil((kv.call("dump", "f") as string).slice(0, -10))], 10));
    for (const call of [["bf.loadchunk", "g", 1, chunk], ["restore", "h", 0, readBinary(payload)]]) {
      const key = call[1]!;
      if (kv.call(...call) !== "+OK") assertEquals(kv.call("exists", key), 0);
      else if (kv.call("bf.add", key, "new") === true) assertEquals(kv.call("bf.exists", key, "new"), true);
    }
    assertEquals(kv.audit(), []);
  }));

Deno.test("a layer cannot claim more bits than it has bytes", () => {
  const layer = newLayer(100, 0.01, Option.NotRounded)!;
  for (const change of [{ bits: layer.bits + 1 }, { bitsExponent: 11 }, { bits: 0 }, { hashes: 2 ** 31 }]) {
    assertEquals(
      parseShape(encodeShape({ items: 0, options: 5, expansion: 2, layers: [{ ...layer, ...change }] })),
      undefined,
    );
  }
});

Deno.test("a filter sends the notifications of any key, and none of its own", () => {
  const kv = new MemoryKeyspace();
  for (const line of ["bf.add f a", "bf.add f b", "expire f 100", "bf.add f c", "del f"]) kv.call(line);
  assertEquals(kv.notifications, ["n new 0 f", "g expire 0 f", "g del 0 f"]);
});
