/** The index against a plain scan of its documents, and what its work costs. */

import { assert, assertAlmostEquals, assertEquals } from "@std/assert";
import { DueKeys } from "../../../core/keyspace/search/index/due_keys.ts";
import type { Fuel } from "../../../core/keyspace/search/words.ts";
import { finished, type Steps } from "../../../core/keyspace/steps.ts";
import { readBinary } from "../../../core/platform/bytes.ts";
import { estimateBytes } from "../../../core/keyspace/search/engine.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { fuzz } from "../fuzz.ts";
import { floats, hash, Slots } from "./slots.ts";

const vectorField = (dimensions: number, metric = "L2", type = "FLOAT32") =>
  `v VECTOR FLAT 6 TYPE ${type} DIM ${dimensions} DISTANCE_METRIC ${metric}`;

Deno.test("after random puts and deletes, searches find what a scan finds", () =>
  fuzz(2, (random) => {
    const slots = new Slots(`SCHEMA g TAG n NUMERIC t TEXT ${vectorField(1)}`, 1 + random.below(2));
    const model = new Map<string, { tags: string[]; n: number; words: string[]; x: number }>();
    const tag = () => `g${random.below(random.below(2) === 0 ? 3 : 500)}`;
    const word = () => `w${random.below(12)}`;
    const scan = (holds: (document: NonNullable<ReturnType<typeof model.get>>) => boolean) =>
      [...model].filter(([, document]) => holds(document)).map(([key]) => key).sort();
    for (let step = 1; step <= 6000; step++) {
      const key = `k${random.below(2000)}`;
      // The index first grows, and then shrinks.
      if (random.below(10) < (step < 3000 ? 1 : 9)) {
        slots.delete(key);
        model.delete(key);
      } else {
        const tags = [tag(), tag()];
        const words = [word(), word(), word()];
        const n = random.below(100);
        const x = random.below(1000);
        slots.put(key, hash({ g: tags.join(), n, t: words.join(" "), v: floats([x]) }));
        model.set(key, { tags, n, words, x });
      }
      if (step % 500 !== 0) continue;
      const a = tag();
      const b = tag();
      const min = random.below(100);
      assertEquals(
        slots.keys(`@g:{${a}|${b}}`).sort(),
        scan(({ tags }) => tags.includes(a) || tags.includes(b)),
      );
      assertEquals(slots.keys(`@n:[(${min} ${min + 30}]`).sort(), scan(({ n }) => n > min && n <= min + 30));
      assertEquals(slots.keys(`"w1 w2"`).sort(), scan(({ words }) => `${words},`.includes("w1,w2,")));
      assertEquals(
        slots.keys("-w3 @g:{g1*}").sort(),
        scan(({ tags, words }) => !words.includes("w3") && tags.some((each) => each.startsWith("g1"))),
      );
      const byDistance = (p: string, q: string) => model.get(p)!.x - model.get(q)!.x;
      const origin = ["PARAMS", "2", "q", floats([0])];
      assertEquals(
        slots.keys("*=>[KNN 20 @v $q]", "SORTBY", "__v_score", ...origin),
        scan(() => true).sort(byDistance).slice(0, 20),
      );
      const nearest = scan(({ n }) => n >= 50).sort(byDistance).slice(0, 20);
      assertEquals(slots.keys("@n:[50 inf]=>[KNN 20 @v $q]", ...origin), nearest);
    }
  }));

Deno.test("each kernel gives the distance of plain arithmetic", () => {
  const arrays = {
    FLOAT32: Float32Array,
    FLOAT64: Float64Array,
    FLOAT16: Float16Array,
    INT8: Int8Array,
    UINT8: Uint8Array,
  };
  for (const type of [...Object.keys(arrays), "BFLOAT16"]) {
    const blobOf = (numbers: number[]) => {
      if (type === "BFLOAT16") return floats(numbers).replaceAll(/..(..)/gs, "$1");
      return readBinary(new Uint8Array(new arrays[type as keyof typeof arrays](numbers).buffer));
    };
    const query = [3, 0, 1, 7, 2, 5, 9];
    const stored = type === "UINT8" ? [200, 1, 0, 4, 4, 8, 2] : [-20, 1, 0, 4, -4, 8, 2];
    const dot = (a: number[], b: number[]) => a.reduce((sum, x, i) => sum + x * b[i]!, 0);
    const expected = {
      L2: dot(query, query) + dot(stored, stored) - 2 * dot(query, stored),
      IP: 1 - dot(query, stored),
      COSINE: 1 - dot(query, stored) / Math.sqrt(dot(query, query) * dot(stored, stored)),
    };
    for (const [metric, distance] of Object.entries(expected)) {
      const slots = new Slots(`SCHEMA ${vectorField(7, metric, type)}`);
      slots.put("k", hash({ v: blobOf(stored) }));
      const options = ["PARAMS", "2", "q", blobOf(query), "RETURN", "1", "d", "DIALECT", "2"];
      const [, , fields] = slots.run("search", "*=>[KNN 1 @v $q AS d]", ...options);
      const tolerance = type.endsWith("16") ? 0.01 : 1e-6;
      assertAlmostEquals(Number((fields as string[])[1]), distance, tolerance, `${type} ${metric}`);
    }
  }
});

Deno.test("the estimates from the high halves of vectors rule out no near one", () =>
  fuzz(6, (random) => {
    for (const metric of ["L2", "IP", "COSINE"]) {
      const slots = new Slots(`SCHEMA g TAG ${vectorField(16, metric)}`);
      const scale = [1e-30, 1, 1, 1000, 1e19][random.below(5)]!;
      const center = Array.from({ length: 16 }, () => scale * (random.number() - 0.5));
      // The vectors differ mostly in their low halves.
      const near = () => floats(center.map((element) => element * (1 + random.number() / 100)));
      for (let i = 0; i < 700; i++) slots.put(`k${i}`, hash({ g: "x", v: near() }));
      const options = ["PARAMS", "2", "q", near(), "SORTBY", "d"];
      // A search for all vectors can rule out none.
      const all = slots.keys("*=>[KNN 701 @v $q AS d]", ...options);
      assertEquals(slots.keys("*=>[KNN 5 @v $q AS d]", ...options), all.slice(0, 5), metric);
      assertEquals(slots.keys("@g:{x}=>[KNN 5 @v $q AS d]", ...options), all.slice(0, 5), metric);
    }
  }));

Deno.test("vectors are found in every segment, and take at most 1.2 times their bytes", () => {
  const dimensions = 32_768;
  const count = 530;
  const slots = new Slots(`SCHEMA ${vectorField(dimensions)}`);
  const index = slots.indexes[0]!;
  const zeros = "\0".repeat(4 * (dimensions - 1));
  for (let i = 0; i < count; i++) {
    finished(index.put(slots.fuel, `k${i}`, hash({ v: zeros + floats([i]) })));
    if (i >= 20) {
      assert(index.bytes <= 1.2 * 4 * dimensions * (i + 1), `${index.bytes} bytes for ${i + 1} vectors`);
    }
  }
  const nearest = (x: number) => slots.keys("*=>[KNN 3 @v $q]", "PARAMS", "2", "q", zeros + floats([x]));
  assertEquals(nearest(0), ["k0", "k1", "k2"]);
  assertEquals(nearest(511.75), ["k512", "k511", "k513"]);
});

Deno.test("a key that is not admitted is neither returned nor counted, and takes no place among the nearest", () => {
  const slots = new Slots(`SCHEMA ${vectorField(1)}`);
  for (const i of [1, 2, 3]) slots.put(`k${i}`, hash({ v: floats([i]) }));
  slots.source = { ...slots.source, admits: (key) => key !== "k1" };
  assertEquals(slots.run("search", "*", "LIMIT", "0", "0"), [2]);
  assertEquals(slots.keys("*=>[KNN 2 @v $q]", "PARAMS", "2", "q", floats([0])), ["k2", "k3"]);
  assertEquals(slots.run("aggregate", "*", "GROUPBY", "0", "REDUCE", "COUNT", "0", "AS", "c"), [1, [
    "c",
    "2",
  ]]);
});

/** Runs the steps, and returns the most fuel that one of them has spent. */
function dearestStep(fuel: Fuel, steps: Steps<unknown>): number {
  let most = 0;
  for (let isDone = false; !isDone;) {
    const before = fuel.spent();
    isDone = steps.next().done === true;
    most = Math.max(most, fuel.spent() - before);
  }
  return most;
}

Deno.test("a large document is added, replaced and deleted in short steps", () => {
  const slots = new Slots("ON JSON SCHEMA $.a.t AS t TEXT $.a.g AS g TAG $.a.n[*] AS n NUMERIC");
  const index = slots.indexes[0]!;
  const n = Array.from({ length: 20_000 }, (_, i) => i);
  const g = n.map((i) => `w${i}`);
  for (let round = 0; round < 2; round++) {
    slots.documents.set("k", JSON.stringify({ a: { t: g.join(" "), g, n: [...n, round] } }));
    assert(dearestStep(slots.fuel, index.put(slots.fuel, "k", slots.open("k")!)) < 5000);
  }
  assertEquals(slots.keys('"w11998 w11999" @g:{w7} @n:[9000 9000]'), ["k"]);
  assert(dearestStep(slots.fuel, index.delete(slots.fuel, "k")) < 5000);
  assertEquals(index.has("k"), false);
});

Deno.test("the next change of an index finishes one that was dropped halfway", () => {
  const slots = new Slots("SCHEMA t TEXT");
  const index = slots.indexes[0]!;
  const words = Array.from({ length: 3000 }, (_, i) => `w${i}`);
  const steps = index.put(slots.fuel, "long", hash({ t: words.join(" ") }));
  while (index.tables.keys.size === 0) assertEquals(steps.next().done, false);
  slots.put("short", hash({ t: "w2999" }));
  assertEquals(slots.keys("w2999").sort(), ["long", "short"]);
});

Deno.test("the keys that are due come in the order of their times", () => {
  const due = new DueKeys();
  for (const [key, atMs] of Object.entries({ a: 30, b: 10, c: 20, d: 5, e: 6 })) due.set(key, atMs);
  due.set("d", 40);
  due.set("e", Infinity);
  assertEquals(due.at(30, Infinity), ["b", "c", "a"]);
  assertEquals(due.at(30, 2), ["b", "c"]);
  assertEquals(due.at(9, 2), []);
});

Deno.test("a long list of a reducer travels between slots in parts, and stays whole", () => {
  const slots = new Slots("SCHEMA n NUMERIC", 2);
  for (let i = 0; i < 500; i++) slots.put(`k${i}`, hash({ n: i }));
  const reducers = "REDUCE COUNT_DISTINCT 1 @n AS d REDUCE COUNT 0 AS c".split(" ");
  assertEquals(slots.run("aggregate", "*", "GROUPBY", "0", ...reducers), [1, ["d", "500", "c", "500"]]);
});

Deno.test("the search for a tag costs the same among few and many documents", () => {
  const fuelAmong = (count: number) => {
    const slots = new Slots("SCHEMA g TAG all TAG n NUMERIC");
    for (let i = 0; i < count; i++) slots.put(`k${i}`, hash({ g: `g${Math.floor(i / 10)}`, all: "x", n: i }));
    const before = slots.fuel.spent();
    assertEquals(slots.keys("@all:{x} @n:[0 inf] @g:{g7}").length, 10);
    return slots.fuel.spent() - before;
  };
  assertAlmostEquals(fuelAmong(5000), fuelAmong(100), 0.01);
});

Deno.test("rewriting documents takes no more memory, and deleting them gives it back", () => {
  const slots = new Slots("SCHEMA g TAG SORTABLE n NUMERIC t TEXT");
  const index = slots.indexes[0]!;
  const empty = index.bytes;
  const write = (round: number) => {
    for (let i = 0; i < 500; i++) {
      slots.put(`k${i}`, hash({ g: `g${round}x${i}`, n: round + i, t: `running w${round}x${i}` }));
    }
  };
  write(10);
  const first = index.bytes;
  const estimate = estimateBytes(slots.definition, 500, 500 * 30);
  assert(estimate > first / 2 && estimate < first * 2, `${estimate} bytes estimated, ${first} used`);
  for (let round = 11; round < 30; round++) write(round);
  assert(index.bytes < 1.2 * first, `${index.bytes} bytes after ${first}`);
  for (const key of slots.documents.keys()) slots.delete(key);
  assertEquals(index.bytes, empty);
});

Deno.test("a document that turns bad leaves the index, and is reported", () => {
  const slots = new Slots("ON JSON SCHEMA $.n AS n NUMERIC");
  assertEquals(slots.put("k", '{"n":1}'), "indexed");
  assertEquals(slots.put("k", '{"n":"1"}'), "failed");
  assertEquals(slots.keys("*"), []);
  const { failures, lastErrorKey } = slots.indexes[0]!.statistics();
  assertEquals(failures, 1);
  assertEquals(lastErrorKey, "k");
});

Deno.test("TEXT fields beyond the bits of a mask are told apart", () => {
  const slots = new Slots(`SCHEMA ${Array.from({ length: 40 }, (_, i) => `t${i} TEXT`).join(" ")}`);
  for (const i of [3, 31, 35]) slots.put(`k${i}`, hash({ [`t${i}`]: "running" }));
  assertEquals(slots.keys("@t35:run"), ["k35"]);
  assertEquals(slots.keys("@t3|t31:runn*"), ["k3", "k31"]);
});

Deno.test("several slots give the reply of one", () => {
  const random = new SeededRandom(1);
  const layouts = [1, 4].map((count) => new Slots(`SCHEMA t TEXT g TAG n NUMERIC ${vectorField(1)}`, count));
  for (let i = 0; i < 200; i++) {
    const t = Array.from({ length: 1 + random.below(6) }, () => `word${random.below(20)}`).join(" ");
    const document = hash({
      t,
      g: `g${random.below(5)}`,
      n: i === 7 ? "inf" : random.below(50),
      v: floats([i]),
    });
    for (const slots of layouts) slots.put(`k${i}`, document);
  }
  const vector = ["PARAMS", "2", "q", floats([90]), "DIALECT", "2"];
  const reducers = "REDUCE MAX 1 @n REDUCE QUANTILE 2 @n 0.5 REDUCE COUNT_DISTINCT 1 @n REDUCE SUM 1 @n";
  const commands: Parameters<Slots["run"]>[] = [
    ["search", "word1* | @g:{g1}", "WITHSCORES", "LIMIT", "5", "20"],
    ["search", "*", "SORTBY", "n", "DESC", "WITHSORTKEYS"],
    ["search", "*=>[KNN 15 @v $q]", "SORTBY", "n", "LIMIT", "2", "3", ...vector],
    ["aggregate", "*", ...`GROUPBY 1 @g ${reducers} SORTBY 1 @g`.split(" ")],
    ["aggregate", "*", ...`LOAD 1 @n FILTER @n>9 SORTBY 1 @n LIMIT 3 9`.split(" ")],
    ["aggregate", "*=>[KNN 15 @v $q]", ..."GROUPBY 1 @g REDUCE COUNT 0 SORTBY 1 @g".split(" "), ...vector],
  ];
  for (const command of commands) {
    const alone = layouts[0]!.run(...command);
    assert(alone.length > 2, command.join(" "));
    assertEquals(layouts[1]!.run(...command), alone, command.join(" "));
  }
});
