/** The CPU time, recall, build and memory of approximate vector search, beside those of the exact one and of hnswlib. */

import { readBinary } from "../../core/platform/bytes.ts";
import { choice, integer, listOf, text, toggle } from "../runner/flags.ts";
import { setUp } from "./binary.ts";
import { hardware, markdownTable, rounded } from "./report.ts";
import { type Algorithm, ALGORITHMS, type Pair, pairInProcess, pairInServer } from "./vectors/pairs.ts";
import { QUERIES, VectorSet } from "./vectors/set.ts";

const HITS = 10;
/** The two indexes take turns after this many queries. */
const TURN_QUERIES = 50;
/** This many queries let the compiler finish before any is timed. */
const WARMING_QUERIES = { FLAT: 5, HNSW: 500 };

const args = setUp({
  sets: listOf(text("fashion, or a number of clustered vectors", "SET"), ["fashion", "100000"]),
  metrics: listOf(choice("other metrics than the set's usual one", ["L2", "IP", "COSINE"]), undefined),
  queries: integer("the number of queries", QUERIES, { max: QUERIES }),
  engine: toggle("measure kv's search engine in this process, without a server"),
  only: choice("measure only one of them", ["kv", "hnswlib"]),
  links: integer("hnswlib's M", 16),
  effort: integer("hnswlib's ef_construction", 200),
}, "It needs Debian's packages python3-hnswlib and dataset-fashion-mnist.");

async function nearest(pair: Pair, algorithm: Algorithm, query: Uint8Array): Promise<string[]> {
  const options = "NOCONTENT DIALECT 2 PARAMS 2 q".split(" ");
  return await pair.keysOf(algorithm, [`*=>[KNN ${HITS} @v $q]`, ...options, readBinary(query)]);
}

/** Runs all queries on both indexes. Returns the mean time of one, and the recall of the approximate index. */
async function search(pair: Pair, set: VectorSet) {
  const queryMs = { FLAT: 0, HNSW: 0 };
  const hits = { FLAT: new Set<string>(), HNSW: new Set<string>() };
  for (let start = 0; start < args.queries; start += TURN_QUERIES) {
    for (const algorithm of ALGORITHMS) {
      const beforeMs = pair.usedMs();
      for (let i = start; i < Math.min(args.queries, start + TURN_QUERIES); i++) {
        for (const key of await nearest(pair, algorithm, set.query(i))) hits[algorithm].add(`${i} ${key}`);
      }
      queryMs[algorithm] += (pair.usedMs() - beforeMs) / args.queries;
    }
  }
  return { queryMs, recall: hits.FLAT.intersection(hits.HNSW).size / hits.FLAT.size };
}

async function kvRows(set: VectorSet, metric: string): Promise<string[][]> {
  await using parts = new AsyncDisposableStack();
  const pair = args.engine ? pairInProcess(set, metric) : await pairInServer(parts, set, metric);
  const bytes = { FLAT: await pair.bytesOf("FLAT"), HNSW: await pair.bytesOf("HNSW") };
  for (const algorithm of ALGORITHMS) {
    for (let i = 0; i < WARMING_QUERIES[algorithm]; i++) {
      await nearest(pair, algorithm, set.query(i % QUERIES));
    }
  }
  const { queryMs, recall } = await search(pair, set);
  console.error(
    `before replacing half: ${JSON.stringify({ queryMs, recall, buildMs: pair.buildMs, bytes })}`,
  );
  await pair.replaceHalf();
  const later = await search(pair, set);
  const costsOf = (algorithm: Algorithm) =>
    [queryMs[algorithm], pair.buildMs[algorithm] / 1000, bytes[algorithm] / 2 ** 20].map(rounded);
  const ratios = [queryMs, pair.buildMs, bytes].map(({ FLAT, HNSW }) => (HNSW / FLAT).toFixed(3));
  return [
    ["kv, exact", ...costsOf("FLAT"), "1", "1"],
    ["kv, approximate", ...costsOf("HNSW"), recall.toFixed(4), later.recall.toFixed(4)],
    ["approximate / exact", ...ratios, "", ""],
  ];
}

async function graphRows(set: VectorSet, metric: string): Promise<string[][]> {
  const { buildMs, searches } = await set.graphFigures(metric, args.links, args.effort);
  return searches.map(({ ef, queryMs, recall }) => {
    return [`hnswlib, ef ${ef}`, rounded(queryMs), rounded(buildMs / 1000), "", recall.toFixed(4), ""];
  });
}

for (const name of args.sets) {
  await using parts = new AsyncDisposableStack();
  const set = await VectorSet.make(parts, name);
  for (const metric of args.metrics ?? [set.usualMetric]) {
    const rows = [
      ...args.only === "hnswlib" ? [] : await kvRows(set, metric),
      ...args.only === "kv" ? [] : await graphRows(set, metric),
    ];
    const head = [`${set.title}, ${metric}`, "query, ms", "build, s", "MiB", "recall", "with half replaced"];
    console.log(`${markdownTable(head, rows)}\n`);
  }
}
console.log(hardware());
