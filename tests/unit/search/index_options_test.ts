/** The options of FT.CREATE: what FILTER admits, and how all of them are stored and copied. */

import { assertEquals, assertMatch, assertThrows } from "@std/assert";
import { parseExpression } from "../../../core/keyspace/search/aggregate/expression.ts";
import type { Place } from "../../../core/keyspace/search/aggregate/instructions.ts";
import { creatingCalls, madePermanent, supportedIndexes } from "../../../core/bulk/indexes.ts";
import { CatalogEntry } from "../../../core/keyspace/redis/search/catalog.ts";
import {
  canRunOn,
  createWords,
  parseAlter,
  parseCreate,
  parseStored,
  planQuery,
} from "../../../core/keyspace/search/engine.ts";
import { MemoryKeyspace } from "../keyspace/memory.ts";

const OPTIONS = [
  "FILTER @n>1",
  "LANGUAGE German",
  "LANGUAGE_FIELD __language",
  "TEMPORARY 60",
  "NOOFFSETS",
  "NOFIELDS",
  "NOFREQS",
];
const FULL = `i ${OPTIONS.join(" ")} SCHEMA n NUMERIC`;

function keysOf(kv: MemoryKeyspace): string {
  return (kv.call("FT.SEARCH i * NOCONTENT") as string[]).slice(1).join(" ");
}

Deno.test("FILTER admits the documents for which its expression is true", () => {
  const cases = {
    '@kind=="cat"': "a",
    '@kind!="cat"': "b",
    "@n<10": "a",
    "@n==5||@size==7": "a c",
    "@size>1": "c",
    "@size!=1": "b c",
    "@none==@other": "",
    "!exists(@kind)": "c",
    'startswith(@__key,"b")': "b",
    "@size*2>0": "c",
    "floor(@n)>=10": "b",
    'lower(@kind)!="dog"': "a b",
    "!exists(@n)||abs(@n)==5": "a c",
  };
  for (const [filter, keys] of Object.entries(cases)) {
    const kv = new MemoryKeyspace();
    for (const hash of ["a kind cat count 5", "b kind Cat count 50 size big", "c size 7"]) {
      kv.call(`HSET ${hash}`);
    }
    kv.call(`FT.CREATE i FILTER ${filter} SCHEMA count AS n NUMERIC`);
    assertEquals(keysOf(kv), keys, filter);
  }
  assertMatch(new MemoryKeyspace().wire("FT.CREATE i FILTER @n> SCHEMA n TAG"), /^-Syntax error/);
});

Deno.test("an excluded document is no failure, and FT.DROPINDEX DD keeps it", () => {
  const kv = new MemoryKeyspace();
  kv.call('FT.CREATE i ON JSON FILTER @kind=="cat" SCHEMA $.kind AS kind TAG $.n AS n NUMERIC');
  kv.call('JSON.SET a $ {"kind":"cat"}');
  kv.call('JSON.SET b $ {"kind":"dog"}');
  kv.call('JSON.SET c $ {"kind":"dog","n":"many"}');
  assertEquals(keysOf(kv), "a");
  assertMatch(kv.wire("FT.INFO i"), /hash_indexing_failures\r\n:0/);
  kv.call("FT.DROPINDEX i DD");
  assertEquals([kv.call("EXISTS a"), kv.call("EXISTS b c")], [0, 2]);
});

Deno.test("the former index answers nothing once FT.ALTER has changed what its filter reads", () => {
  const former = parseCreate("i FILTER @n>1 SCHEMA t TAG".split(" "));
  const answers = (field: string) =>
    canRunOn(planQuery(parseAlter(former, `SCHEMA ADD ${field}`.split(" ")), "search", ["*"]), former);
  assertEquals([answers("count AS n NUMERIC"), answers("count NUMERIC")], [false, true]);
});

Deno.test("all options come back from the stored words, and a copy can leave out TEMPORARY", () => {
  const definition = parseStored(FULL.split(" "));
  assertEquals(parseStored(createWords(definition)), definition);
  const copy = madePermanent(new CatalogEntry(createWords(definition)));
  assertEquals(copy.definition, { ...definition, temporarySeconds: undefined });
});

Deno.test("TEMPORARY is refused, and a copy of an index that has it says so", () => {
  assertMatch(new MemoryKeyspace().wire(`FT.CREATE ${FULL}`), /^-.*does not support TEMPORARY.*TTL/);
  const warnings: string[] = [];
  const [copy] = supportedIndexes([{ words: FULL.split(" "), aliases: [] }], (text) => warnings.push(text));
  assertMatch(warnings.join(), /without TEMPORARY/);
  assertEquals(parseCreate(creatingCalls(copy!)[0]!.slice(1)), copy!.definition);
});

Deno.test("FT.DROPINDEX DD keeps what the FILTER of Redis leaves out", () => {
  const cases = { "!@deleted": "", "!(@word>1)": "absent nine", "@deleted>@ten": "nine" };
  for (const [filter, keys] of Object.entries(cases)) {
    const kv = new MemoryKeyspace();
    const hashes = { absent: "t x", nine: "deleted 9 ten 10", zero: "deleted 0 word big" };
    for (const [key, fields] of Object.entries(hashes)) kv.call(`HSET ${key} ${fields}`);
    kv.call(`FT.CREATE i FILTER ${filter} SCHEMA deleted NUMERIC ten NUMERIC`);
    kv.call("FT.ALTER i SCHEMA ADD t TAG");
    kv.call("FT.DROPINDEX i DD");
    assertEquals(Object.keys(hashes).filter((key) => kv.call(`EXISTS ${key}`) === 0).join(" "), keys, filter);
  }
});

Deno.test("an index that 0.9 has stored keeps its lenient FILTER", () => {
  const words = "i ON HASH PREFIX 1 a SCORE 1 FILTER !@deleted SCHEMA t AS t TAG SEPARATOR ,".split(" ");
  const stored = parseStored(words);
  assertEquals([stored.isFilterLenient, createWords(stored)], [true, words]);
  const resultOf = (text: string, place: Place) => {
    const row = new Map([["zero", "0"], ["nine", "9"], ["ten", "10"], ["word", "big"]]);
    const evaluation = parseExpression(text, place, (name) => name !== "word").start(row);
    while (!evaluation.isDone) evaluation.advance();
    return evaluation.pop();
  };
  for (const text of ["!@deleted", "!@zero", "@nine < @ten", "!(@word > 1)"]) {
    assertEquals(resultOf(text, "lenient index"), 1, text);
  }
  assertThrows(() => resultOf("!@deleted", "index"), Error, "missing");
});
