/** Queries read snapshots while their index changes, and a change costs only what it must. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import {
  canRunOn,
  execute,
  parseAlter,
  planQuery,
  SearchIndex,
} from "../../../core/keyspace/search/engine.ts";
import type { PartialListing } from "../../../core/keyspace/search/query/listing.ts";
import { finished, type Steps } from "../../../core/keyspace/steps.ts";
import { fuzz } from "../fuzz.ts";
import { floats, hash, meter, Slots } from "./slots.ts";

const QUERIES = [
  "*",
  "@g:{g1|g2}",
  "@n:[10 90]",
  '"w1 w2" | rare*',
  "-w3 running",
  "*=>[KNN 9 @v $q]",
  "@g:{g0}=>[KNN 9 @v $q]",
];

Deno.test("a query answers for its snapshot, whatever changes meanwhile", () =>
  fuzz(1, (random) => {
    const slots = new Slots(
      "SCHEMA g TAG n NUMERIC t TEXT v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2",
    );
    const index = slots.indexes[0]!;
    // Work is so dear that it pauses often, also within one document.
    const dear = { spend: (fuel: number) => slots.fuel.spend(400 * fuel), spent: slots.fuel.spent };
    const word = () => ["running", `rare${random.below(3000)}`, "w1", "w2", "w3"][random.below(5)];
    const put = (key: string) => {
      const t = Array.from({ length: 1 + random.below(6) }, word).join(" ");
      const n = random.below(100);
      return index.put(dear, key, hash({ g: `g${random.below(3)}`, n, t, v: floats([random.number()]) }));
    };
    function* changes(): Steps<void> {
      for (;;) {
        const key = `k${random.below(1200)}`;
        yield* random.below(5) === 0 ? index.delete(dear, key) : put(key);
      }
    }
    function* check(query: string): Steps<void> {
      const options = ["NOCONTENT", "WITHSCORES", "LIMIT", "0", "2000", "DIALECT", "2"];
      const plan = planQuery(slots.definition, "search", [
        query,
        ...options,
        "PARAMS",
        "2",
        "q",
        floats([0]),
      ]);
      using snapshot = index.snapshot();
      const atOnce = finished(execute(meter(), snapshot, plan, slots.source)) as PartialListing;
      for (let delay = random.below(50); delay > 0; delay--) yield;
      const slowly = (yield* execute(dear, snapshot, plan, slots.source)) as PartialListing;
      assert(atOnce.total > 0, query);
      assertEquals(JSON.stringify([...slowly.hits]), JSON.stringify([...atOnce.hits]), query);
    }
    for (let i = 0; i < 1200; i++) finished(put(`k${i}`));
    const writer = changes();
    for (const queries of [...QUERIES.map((query) => [query]), QUERIES]) {
      const running = new Set(queries.map(check));
      while (running.size > 0) {
        for (const steps of running) {
          for (let count = random.below(6); count > 0; count--) writer.next();
          if (steps.next().done) running.delete(steps);
        }
      }
    }
    do finished(index.sweep(dear)); while (index.hasGarbage);
    assertEquals(index.tables.keys.size, index.statistics().documents, "no old version is left");
  }));

Deno.test("a snapshot counts a term's documents exactly while one is half added or half deleted", () => {
  const slots = new Slots("SCHEMA t TEXT");
  const index = slots.indexes[0]!;
  const dear = { spend: (fuel: number) => slots.fuel.spend(1e4 * fuel), spent: slots.fuel.spent };
  const filler = Array.from({ length: 300 }, (_, i) => `w${i}`);
  for (let i = 0; i < 50; i++) slots.put(`k${i}`, hash({ t: `red green ${filler} blue` }));
  const { words } = index.tables;
  for (const _ of index.put(dear, "k7", hash({ t: `blue green red ${filler}` }))) {
    using snapshot = index.snapshot();
    for (const word of ["red", "green", "blue"]) {
      assertEquals(snapshot.countOf(slots.fuel, words, words.terms.find(word)), 50);
    }
  }
});

Deno.test("a busy document leaves only one old version for a snapshot", () => {
  const slots = new Slots("SCHEMA n NUMERIC");
  slots.put("k", hash({ n: 0 }));
  using _snapshot = slots.indexes[0]!.snapshot();
  for (let n = 1; n < 50; n++) slots.put("k", hash({ n }));
  assertEquals(slots.indexes[0]!.oldVersions, 1);
});

Deno.test("a document is indexed again exactly if an indexed field has changed", () => {
  const slots = new Slots("ON JSON SCHEMA $.a[*] AS a TAG $.b AS b TAG");
  assertEquals(slots.put("k", '{"a":["x","y"],"views":1}'), "indexed");
  assertEquals(slots.put("k", '{"views":2,"a":["x","y"]}'), "unchanged");
  for (const text of ['{"a":["x"],"b":"y"}', '{"a":["y"],"b":"x"}', '{"a":["y"],"b":""}', '{"a":["y"]}']) {
    assertEquals(slots.put("k", text), "indexed", text);
  }
});

Deno.test("a word that takes a deleted word's place gets its own stem", () => {
  const slots = new Slots("SCHEMA t TEXT");
  slots.put("stays", hash({ t: "happy" }));
  slots.put("k", hash({ t: "running" }));
  slots.delete("k");
  slots.put("k", hash({ t: "connected happy" }));
  assertEquals(slots.keys("connection happiness"), ["k"]);
});

Deno.test("words of each length are found, and so are their stems when they come again", () => {
  const slots = new Slots("SCHEMA t TEXT");
  const roots = [1, 2, 3, 4, 5, 1019, 1020, 1021].map((length) => `${"b".repeat(length)}ake`);
  const t = roots.map((root) => `${root.toUpperCase()}S, \n ${root}\\-x`).join(" ");
  for (const key of ["first", "second"]) slots.put(key, hash({ t }));
  for (const root of roots) {
    for (const query of [`${root}s`, `${root}\\-x`, ...root.length < 10 ? [root] : []]) {
      assertEquals(slots.keys(query), ["first", "second"], query);
    }
  }
});

Deno.test("a document that needs too much memory fails, and leaves nothing behind", () => {
  const bytesMax = 100_000;
  const slots = new Slots("ON JSON SCHEMA $.t AS t TEXT $.g[*] AS g TAG $.n AS n NUMERIC");
  const index = slots.indexes[0] = new SearchIndex(slots.definition, bytesMax);
  const words = Array.from({ length: 9000 }, (_, i) => `w${i}`);
  slots.put("other", JSON.stringify({ t: "small", notIndexed: "x".repeat(2 * bytesMax) }));
  for (
    const large of [
      { t: words.join(" ") },
      { t: " ".repeat(bytesMax) },
      { g: words },
      { n: words.map(() => 1) },
    ]
  ) {
    slots.put("k", '{"t":"small"}');
    assertEquals(slots.put("k", JSON.stringify(large)), "failed");
    assertEquals(slots.keys("small"), ["other"]);
    const { terms, lastError, bytes } = index.statistics();
    assertMatch(lastError!, /memory that one document may take/);
    assertEquals(terms, 1);
    assert(bytes < bytesMax, `the index has grown to ${bytes} bytes`);
  }
});

Deno.test("the index from before FT.ALTER answers only queries that search no added field", () => {
  const former = new Slots("SCHEMA t TEXT g TAG").definition;
  const added = "SCHEMA ADD u TEXT n NUMERIC INDEXMISSING v VECTOR FLAT 6 TYPE INT8 DIM 1 DISTANCE_METRIC L2";
  const altered = parseAlter(former, added.split(" "));
  const canRun = (query: string, options = "LIMIT 0 1") =>
    canRunOn(
      planQuery(altered, "search", [query, ...`${options} PARAMS 2 q x DIALECT 2`.split(" ")]),
      former,
    );
  for (const query of ["*", "@g:{x}", "@t:word", "-@t:(one|two)"]) assert(canRun(query, "RETURN 1 n"), query);
  assert(canRun("word", "INFIELDS 1 t"));
  const needy = [
    "word",
    "@t|u:word",
    "@g:{x} -@n:[1 2]",
    "ismissing(@n)",
    "*=>[KNN 1 @v $q]",
    "@v:[VECTOR_RANGE 1 $q]",
  ];
  for (const query of needy) assert(!canRun(query), query);
  assert(!canRun("*", "SORTBY n"));
});
