/** An index, and queries that use every member of the messages about it. */

import type { QueryKind } from "../../core/keyspace/redis/search/queries.ts";

/** One command, the messages that it has caused, and its reply. */
export interface Exchange {
  readonly kind: QueryKind;
  readonly args: string[];
  readonly rounds: { readonly question: string; readonly answers: string }[];
  readonly reply: string;
}

export const SLOTS = 13;

const SCHEMA =
  "t TEXT WITHSUFFIXTRIE g TAG SORTABLE n NUMERIC v VECTOR FLAT 6 TYPE UINT8 DIM 2 DISTANCE_METRIC L2";
const TEXTS = ["red apples", "running red rivers", "green apple", "runs caf\xc3\xa9"];

export const SETUP: string[][] = [
  `ft.create idx PREFIX 1 doc: SCHEMA ${SCHEMA}`.split(" "),
  ...Array.from({ length: 12 }, (_, i) => {
    const fields = { t: TEXTS[i % 4]!, g: `g${i % 3}`, n: String(i), v: String.fromCharCode(65 + i, 65) };
    return ["hset", `doc:${i}`, ...Object.entries(fields).flat()];
  }),
  ["hset", "doc:endless", "n", "inf"],
  ["hset", "doc:plain", "t", "red"],
  ["hset", "doc:bad", "n", "many"],
];

const REDUCERS = [
  "COUNT 0",
  ...["SUM", "MIN", "MAX", "AVG", "STDDEV", "COUNT_DISTINCT"].map((name) => `${name} 1 @n`),
  "TOLIST 1 @g",
  "QUANTILE 2 @n 0.5",
  "FIRST_VALUE 4 @n BY @n DESC",
].map((reducer, i) => `REDUCE ${reducer} AS r${i}`).join(" ");
const NEAREST = "*=>[KNN 4 @v $p AS d]";

function query(kind: QueryKind, text: string, options: string): [QueryKind, ...string[]] {
  return [kind, text, ...`${options} DIALECT 2`.split(" ")];
}

export const QUERIES: readonly (readonly [QueryKind, ...string[]])[] = [
  query("search", "(apple|run) ~@g:{g1}", "WITHSCORES"),
  query("search", "*ers|re*", "WITHSCORES NOCONTENT"),
  query("search", "*", "SORTBY n DESC WITHSORTKEYS LIMIT 0 20 RETURN 2 n t"),
  query("search", "*", "SORTBY g LIMIT 5 3"),
  query("search", NEAREST, "SORTBY n DESC RETURN 3 t d __key PARAMS 2 p EA"),
  query("aggregate", "@n:[0 99]", `LOAD 1 @n GROUPBY 1 @g ${REDUCERS} SORTBY 1 @g`),
  query("aggregate", "red", "ADDSCORES LOAD 2 @t @__key SORTBY 2 @__key DESC MAX 4"),
  query("aggregate", NEAREST, "LOAD 1 @n PARAMS 2 p EA"),
  ["info"],
];
