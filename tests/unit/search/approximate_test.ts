/** Approximate KNN, compared with the exact search of the same vectors. */

import { assert, assertEquals, assertGreater, assertLess } from "@std/assert";
import { estimateBytes, execute, planQuery } from "../../../core/keyspace/search/engine.ts";
import { Chunks } from "../../../core/keyspace/search/index/codes/chunks.ts";
import { Quantizer, widthOf } from "../../../core/keyspace/search/index/codes/quantizer.ts";
import { CHUNK_ROWS } from "../../../core/keyspace/search/index/codes/scanner.ts";
import { workspace } from "../../../core/keyspace/search/index/codes/workspace.ts";
import { ELEMENT_BYTES, vectorOf } from "../../../core/keyspace/search/index/elements.ts";
import { finished } from "../../../core/keyspace/steps.ts";
import { readBinary } from "../../../core/platform/bytes.ts";
import { seeded } from "../fixtures/random.ts";
import { searchable } from "./cluster.ts";
import { floats, hash, meter, Slots } from "./slots.ts";

const METRICS = ["L2", "IP", "COSINE"];
const CLUSTERS = 32;

function field(metric = "L2", dimensions = 128, type = "FLOAT32"): string {
  return `VECTOR HNSW 6 TYPE ${type} DIM ${dimensions} DISTANCE_METRIC ${metric}`;
}

/** Returns a source of points around cluster `i`, whose elements lie between `shift` and `shift + 120`. */
function clusters(dimensions = 128): (i: number, shift?: number) => number[] {
  const { below } = seeded(dimensions);
  const centres = Array.from({ length: CLUSTERS }, () => Array.from({ length: dimensions }, () => below(90)));
  return (i, shift = 0) => centres[i % CLUSTERS]!.map((element) => shift + element + below(30));
}

/** An exact and an approximate index of the same documents. Their first field is the vector `v`. */
class Twins {
  readonly exact: Slots;
  readonly approximate: Slots;

  constructor(create = `SCHEMA v ${field()} n NUMERIC`) {
    this.exact = new Slots(create);
    this.approximate = new Slots(create, 1, true);
  }

  get both(): Slots[] {
    return [this.exact, this.approximate];
  }

  blobOf(point: readonly number[]): string {
    const options = this.exact.definition.fields[0]!.vector!;
    const { bytes } = vectorOf({ ...options, metric: "L2" }, point)!;
    return readBinary(bytes.subarray(0, point.length * ELEMENT_BYTES[options.elementType]));
  }

  put(i: number, point: readonly number[]): void {
    const document = hash({ v: this.blobOf(point), n: i });
    for (const slots of this.both) slots.put(`k${i}`, document);
  }

  fill(count: number, pointOf: (i: number) => readonly number[]): this {
    for (let i = 0; i < count; i++) this.put(i, pointOf(i));
    return this;
  }

  argsOf(point: readonly number[], filter = "*", count = 10): string[] {
    const options = `SORTBY d RETURN 1 d LIMIT 0 ${count} DIALECT 2 PARAMS 2 q`.split(" ");
    return [`${filter}=>[KNN ${count} @v $q AS d]`, ...options, this.blobOf(point)];
  }

  /** Asserts that both give the same keys and distances. Returns how many vectors the approximate one has compared. */
  agree(point: readonly number[], filter?: string, count?: number): number {
    const vectors = this.approximate.indexes[0]!.tables.fields[0]!.vectors!;
    const { measure } = vectors;
    let compared = 0;
    vectors.measure = (...args) => {
      compared += args[2];
      measure.apply(vectors, args);
    };
    const args = this.argsOf(point, filter, count);
    assertEquals(this.approximate.run("search", ...args), this.exact.run("search", ...args));
    vectors.measure = measure;
    return compared;
  }
}

for (const type of Object.keys(ELEMENT_BYTES)) {
  Deno.test(`codes of ${type} rule most vectors out, and keep the nearest, in each metric`, () => {
    for (const [i, metric] of METRICS.entries()) {
      const dimensions = [101, 130, 96][i]!;
      const pointOf = clusters(dimensions);
      const shift = type === "INT8" ? -40 : 0;
      const twins = new Twins(`SCHEMA v ${field(metric, dimensions, type)}`).fill(
        780,
        (i) => pointOf(i, shift),
      );
      for (let query = 0; query < 12; query++) assertLess(twins.agree(pointOf(query, shift)), 300, metric);
    }
  });
}

Deno.test("bounds hold and are tight, for dense and sparse vectors of any size", () => {
  const { number, below } = seeded(1);
  const { elements } = workspace();
  for (const dimensions of [64, 65, 224, 384, 1000, 8448, 32_768]) {
    for (const nonZeros of dimensions > 1000 ? [500] : [1, 3, dimensions]) {
      const options = new Slots(`SCHEMA v ${field("IP", dimensions)}`).definition.fields[0]!.vector!;
      const quantizer = new Quantizer(options, new Float64Array(dimensions));
      const chunks = new Chunks(widthOf(options));
      chunks.add();
      const draw = () => new Map(Array.from({ length: nonZeros }, () => [below(dimensions), number() - 0.3]));
      const load = (point: Map<number, number>) => {
        elements.fill(0, 0, dimensions);
        point.forEach((value, i) => elements[i] = value);
      };
      const points = Array.from({ length: CHUNK_ROWS }, draw);
      for (const [place, point] of points.entries()) {
        load(point);
        quantizer.encode(chunks.view(0), place);
      }
      // Each error is a multiple of the distance between the estimate and its bound.
      const errors = points.slice(0, 20).flatMap((query) => {
        load(query);
        const { estimates, bounds } = chunks.scan(0, quantizer.prepare(), Infinity);
        return points.map((point, place) => {
          let distance = 1;
          point.forEach((value, i) => distance -= value * elements[i]!);
          return (estimates[place]! - distance) / (estimates[place]! - bounds[place]!);
        });
      });
      const shareAbove = (limit: number) => errors.filter((error) => error > limit).length / errors.length;
      const what = `${nonZeros} of ${dimensions} elements`;
      assertLess(shareAbove(1), 0.004, what);
      assertGreater(shareAbove(1 / 3), 0.08, what);
    }
  }
});

Deno.test("chunks keep their contents as their memories grow and multiply", () => {
  const chunks = new Chunks(2048);
  for (let i = 0; i < 255; i++) {
    chunks.add();
    chunks.view(i).fill(i + 1);
  }
  for (let i = 0; i < 255; i++) {
    assertEquals([chunks.view(i)[0], chunks.view(i)[chunks.chunkBytes - 1]], [i + 1, i + 1]);
  }
  assertGreater(chunks.bytes, 255 * chunks.chunkBytes);
  assertLess(chunks.bytes, 260 * chunks.chunkBytes);
});

Deno.test("random directions, which codes suit badly, keep their recall", () => {
  const { number } = seeded(2);
  const pointOf = () => Array.from({ length: 64 }, () => number() - 0.5);
  const twins = new Twins(`SCHEMA v ${field("L2", 64)}`).fill(20_000, pointOf);
  let missed = 0;
  for (let i = 0; i < 10; i++) {
    const blob = floats(pointOf());
    const [exact, found] = twins.both.map((slots) =>
      new Set(slots.keys("*=>[KNN 500 @v $q]", "PARAMS", "2", "q", blob))
    );
    missed += exact!.difference(found!).size;
  }
  assertLess(missed, 5);
});

Deno.test("a shortlist may have rows of several segments of vectors", () => {
  const pointOf = clusters(64);
  const twins = new Twins(`SCHEMA v ${field("L2", 16_388, "FLOAT64")}`);
  const zeros = Array(16_388 - 64).fill(0);
  twins.fill(300, (i) => pointOf(i).concat(zeros));
  for (let i = 0; i < 4; i++) assertLess(twins.agree(pointOf(i).concat(zeros)), 150);
});

Deno.test("a vector is found at once, in a new row or in a reused one", () => {
  const pointOf = clusters();
  const twins = new Twins().fill(500, pointOf);
  for (let i = 0; i < 80; i++) {
    const point = pointOf(i + 7);
    twins.put(i < 20 ? 500 + i : 5 * i, point);
    twins.agree(point, "*", 1);
  }
  for (const slots of twins.both) for (let i = 0; i < 500; i += 2) slots.delete(`k${i}`);
  for (let i = 0; i < CLUSTERS; i++) twins.agree(pointOf(i));
});

Deno.test("filters and rights apply before the nearest are chosen", () => {
  const pointOf = clusters();
  const twins = new Twins().fill(2048, pointOf);
  assertLess(twins.agree(pointOf(1), "@n:[1000 +inf]"), 300);
  assertEquals(twins.agree(pointOf(1), "@n:[2 6]"), 5);
  assertEquals(twins.agree(pointOf(1), "(-@n:[3 +inf])"), 3);
  for (const slots of twins.both) slots.source.admits = (key) => Number(key.slice(1)) % CLUSTERS !== 1;
  twins.agree(pointOf(1));
});

Deno.test("a document with several vectors is listed once, with its least distance", () => {
  const pointOf = clusters();
  const twins = new Twins(`ON JSON SCHEMA $.v[*] AS v ${field()}`);
  for (let i = 0; i < 300; i++) {
    const document = JSON.stringify({ v: [pointOf(i), pointOf(i + 1), pointOf(i)] });
    for (const slots of twins.both) slots.put(`k${i}`, document);
  }
  for (let i = 0; i < CLUSTERS; i++) assertLess(twins.agree(pointOf(i)), 700);
});

Deno.test("the centre follows data that drift, and searches are right meanwhile", () => {
  const pointOf = clusters();
  const twins = new Twins().fill(1024, pointOf);
  for (let i = 0; i < 2048; i++) {
    twins.put(i % 1024, pointOf(i, 500));
    if (i % 16 === 0) twins.agree(pointOf(i / 16, i % 32 === 0 ? 500 : 0));
  }
  assertLess(twins.agree(pointOf(3, 500)), 250);
});

Deno.test("extreme vectors are compared exactly, and do not spoil the centre", () => {
  const pointOf = clusters();
  const factors = [0, NaN, Infinity, 1e-30, 1e-18, 1e6, 1e17, 1e30];
  for (const metric of METRICS) {
    const scaled = (i: number) => pointOf(i, 200).map((element) => element * (factors[i % 100] ?? 1));
    const twins = new Twins(`SCHEMA v ${field(metric)}`).fill(1024, scaled);
    for (const i of factors.keys()) twins.agree(scaled(i));
    assertLess(twins.agree(scaled(50)), 400, metric);
  }
});

Deno.test("vectors whose distances tie are chosen by their keys", () => {
  const point = clusters()(0);
  const { number } = seeded(3);
  for (const metric of METRICS) {
    const twins = new Twins(`SCHEMA v ${field(metric)}`).fill(
      1024,
      () => point.map((each) => each + 1e-5 * number()),
    );
    for (let i = 0; i < 10; i++) twins.agree(point.map((each) => each + 1000 * i * number()));
  }
});

Deno.test("paused searches keep their snapshots while rows are reused and encoded anew", () => {
  const pointOf = clusters();
  const twins = new Twins().fill(1000, pointOf);
  const { approximate, exact } = twins;
  for (const slots of twins.both) for (let i = 0; i < 1000; i += 5) slots.delete(`k${i}`);
  const fuel = meter();
  const dear = { spend: (amount: number) => fuel.spend(1000 * amount), spent: fuel.spent };
  using snapshots = new DisposableStack();
  const begin = (slots: Slots, args: string[]) => {
    const plan = planQuery(slots.definition, "search", args);
    return execute(dear, snapshots.use(slots.indexes[0]!.snapshot()), plan, slots.source);
  };
  const searches = new Set([1, 2].map((i) => {
    const args = twins.argsOf(pointOf(i));
    return { steps: begin(approximate, args), expected: finished(begin(exact, args)) };
  }));
  let puts = 0;
  while (searches.size > 0) {
    for (const search of searches) {
      const { done, value } = search.steps.next();
      for (let i = 0; i < 150 && puts < 4000; i++) {
        twins.put(puts++ % 1000, pointOf(i, i % 4 === 1 ? 0 : 300));
      }
      if (!done) continue;
      assert("hits" in value && "hits" in search.expected);
      assertEquals([...value.hits], [...search.expected.hits]);
      searches.delete(search);
    }
  }
  assertEquals(puts, 4000);
});

Deno.test("codes count as memory, and FLAT fields and short vectors have none", () => {
  const extraBytesOf = (vector: string, dimensions: number) => {
    const { exact, approximate } = new Twins(`SCHEMA v ${vector}`).fill(512, clusters(dimensions));
    const estimate = (isApproximate: boolean) => estimateBytes(exact.definition, 512, 0, isApproximate);
    return [approximate.indexes[0]!.bytes - exact.indexes[0]!.bytes, estimate(true) - estimate(false)];
  };
  for (const bytes of extraBytesOf(field(), 128)) assert(bytes >= 512 * 24 && bytes < 512 * 28, `${bytes}`);
  assertEquals(extraBytesOf(field().replace("HNSW", "FLAT"), 128), [0, 0]);
  assertEquals(extraBytesOf(field("L2", 63), 63), [0, 0]);
});

Deno.test("nodes make codes only with searchApproximate", async () => {
  const results = [];
  for (const config of [{}, { searchApproximate: "yes" }] as const) {
    const { call, repeat, replyTo } = await searchable({ msn: 1, ...config });
    const { below } = seeded(4);
    const letters = () => String.fromCharCode(...Array.from({ length: 64 }, () => 97 + below(26)));
    await call(`FT.CREATE idx SCHEMA v ${field("L2", 64, "UINT8")}`);
    await repeat(300, (i) => `HSET k${i} v ${letters()}`);
    const reply = await replyTo("search", [
      "*=>[KNN 5 @v $q]",
      "PARAMS",
      "2",
      "q",
      letters(),
      "DIALECT",
      "2",
    ]);
    const info = readBinary(await replyTo("info", []));
    results.push({ reply, size: Number(/vector_index_sz_mb\s+\S+\s+(\S+)/.exec(info)![1]) });
  }
  assertEquals(results[1]!.reply, results[0]!.reply);
  assertGreater(results[1]!.size, results[0]!.size);
});
