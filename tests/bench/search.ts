/**
 * The CPU time of a standalone `kv server` for building indexes, searching and indexed writes, and others' waits
 * meanwhile.
 */

import { readBinary } from "../../core/platform/bytes.ts";
import { choice, integer, listOf } from "../runner/flags.ts";
import { setUp } from "./binary.ts";
import { percentile } from "./failover/figures.ts";
import { hardware, markdownTable, rounded } from "./report.ts";
import { type Cost, Subject } from "./search/subject.ts";
import type { Command } from "./sweep/pipeline.ts";

const PARTS = ["vectors", "tags", "checkpoints", "large"] as const;
const DIMENSIONS = 384;
/** Two things that are compared take turns this many times, after one round that warms the compiler up. */
const ROUNDS = 5;
const SCANS = 36;
const LOOKUPS = 3000;
const HITS = 10;
const BATCH = 500;
/** The same scan: all products with the query, and the ten greatest in order. It prints the microseconds of one. */
const NUMPY = `
import numpy, sys, time
vectors = numpy.random.rand(int(sys.argv[1]), ${DIMENSIONS}).astype("float32")
start = time.process_time()
for query in vectors[:${SCANS}]:
    distances = 1 - vectors @ query
    nearest = numpy.argpartition(distances, ${HITS})[:${HITS}]
    nearest[numpy.argsort(distances[nearest])]
print((time.process_time() - start) * 1e6 / ${SCANS})
`;
const DOCUMENT_SCHEMA = "SCHEMA $.user AS user TAG SORTABLE $.time AS time NUMERIC $.note AS note TEXT";
/** The index that LangGraph.js makes for its checkpoints. */
const CHECKPOINT_SCHEMA = [
  ...["thread_id", "checkpoint_ns", "checkpoint_id", "parent_checkpoint_id", "has_writes", "source"]
    .map((name) => `$.${name} AS ${name} TAG`),
  ...["checkpoint_ts", "step"].map((name) => `$.${name} AS ${name} NUMERIC`),
].join(" ");
const HEAVY_QUERIES = [
  "FT.SEARCH i * SORTBY time DESC",
  "FT.SEARCH i today WITHSCORES",
  "FT.SEARCH i @user:{u1*}",
  "FT.SEARCH i * LIMIT 0 100000",
  "FT.AGGREGATE i * GROUPBY 1 @user REDUCE COUNT 0",
  "FT.SEARCH i * NOCONTENT LIMIT 0 1000000",
  "FT.AGGREGATE i * LOAD 1 @__key GROUPBY 0 REDUCE COUNT_DISTINCT 1 @__key",
];

const args = setUp({
  parts: listOf(choice("what to measure", PARTS), PARTS),
  vectors: integer("the number of vectors", 100_000),
  documents: listOf(integer("the numbers of documents", 0), [10_000, 100_000, 1_000_000]),
});
const comparisons: string[][] = [];
const costs: string[][] = [];
const sizes: string[][] = [];
let longestWaitMs = 0;

function reportCost(what: string, { cpuMs, waitMs }: Cost): void {
  costs.push([what, rounded(cpuMs), rounded(waitMs)]);
  longestWaitMs = Math.max(longestWaitMs, waitMs);
}

/** Reports the medians of two measurements in microseconds, and of their ratios. */
async function compare(what: string, measure: () => Promise<number>, reference: () => Promise<number>) {
  const rounds: { us: number; referenceUs: number }[] = [];
  for (let i = 0; i <= ROUNDS; i++) rounds.push({ us: await measure(), referenceUs: await reference() });
  const medianOf = (figureOf: (round: typeof rounds[number]) => number) =>
    rounded(percentile(rounds.slice(1).map(figureOf), 50));
  comparisons.push([
    what,
    medianOf(({ us }) => us),
    medianOf(({ referenceUs }) => referenceUs),
    medianOf(({ us, referenceUs }) => us / referenceUs),
  ]);
}

function randomVector(): Uint8Array {
  return new Uint8Array(new Float32Array(DIMENSIONS).map(Math.random).buffer);
}

async function numpyUs(count: number): Promise<number> {
  const env = { OPENBLAS_NUM_THREADS: "1", OMP_NUM_THREADS: "1" };
  const { success, stdout } = await new Deno.Command("python3", { args: ["-c", NUMPY, `${count}`], env })
    .output();
  if (!success) throw new Error("python3 cannot run NumPy; install python3-numpy");
  return Number(readBinary(stdout));
}

async function measureVectors(count: number): Promise<void> {
  await using parts = new AsyncDisposableStack();
  const kv = await Subject.start(parts);
  await kv.repeat(count, BATCH, (i) => ["HSET", `v:${i}`, "v", randomVector()]);
  const schema = `SCHEMA v VECTOR FLAT 6 TYPE FLOAT32 DIM ${DIMENSIONS} DISTANCE_METRIC COSINE`;
  const vectors = `${rounded(count)} vectors`;
  reportCost(`building an index of ${vectors}`, await kv.build("i", schema, count));
  const share = await kv.bytesOf("i") / (4 * DIMENSIONS * count);
  sizes.push([`an index of ${vectors}, as a multiple of their bytes`, rounded(share)]);
  const options = "SORTBY d RETURN 1 d DIALECT 2 PARAMS 2 q".split(" ");
  const search = () => ["FT.SEARCH", "i", `*=>[KNN ${HITS} @v $q AS d]`, ...options, randomVector()];
  await kv.settle();
  await compare(`KNN ${HITS} in ${vectors} / NumPy`, () => kv.repeat(SCANS, 1, search), () => numpyUs(count));
  reportCost(`KNN ${HITS}, ${SCANS} times`, await kv.costOf(...Array.from({ length: SCANS }, search)));
}

/** A server with an index of this many documents, and the measurements of a search and of reading its hits. */
async function withDocuments(parts: AsyncDisposableStack, count: number) {
  const kv = await Subject.start(parts);
  const documentOf = (i: number) => ({
    user: `u${Math.floor(i / HITS)}`,
    time: 1.8e9 + i,
    note: `note ${i % 997} of today`,
  });
  await kv.repeat(count, BATCH, (i) => ["JSON.SET", `d:${i}`, "$", JSON.stringify(documentOf(i))]);
  const documents = `${rounded(count)} documents`;
  reportCost(`building an index of ${documents}`, await kv.build("i", `ON JSON ${DOCUMENT_SCHEMA}`, count));
  sizes.push([`an index of ${documents}, in bytes for each`, rounded(await kv.bytesOf("i") / count)]);
  await kv.settle();
  const user = () => Math.floor(Math.random() * count / HITS);
  const get = () => {
    const first = user() * HITS;
    return ["JSON.MGET", ...Array.from({ length: HITS }, (_, i) => `d:${first + i}`), "$"];
  };
  return {
    kv,
    documents,
    searchUs: () => kv.repeat(LOOKUPS, 1, () => `FT.SEARCH i @user:{u${user()}} DIALECT 2`),
    keysUs: () => kv.repeat(LOOKUPS, 1, () => `FT.SEARCH i @user:{u${user()}} NOCONTENT DIALECT 2`),
    getUs: () => kv.repeat(LOOKUPS, 1, get),
  };
}

/** Compares the last number of documents with the first. Those in between serve to time the build and `DD`. */
async function measureTags(counts: readonly number[]): Promise<void> {
  await using parts = new AsyncDisposableStack();
  for (const count of counts.slice(1, -1)) {
    await using ownParts = new AsyncDisposableStack();
    const { kv, documents } = await withDocuments(ownParts, count);
    reportCost(`FT.DROPINDEX i DD, of ${documents}`, await kv.costOf("FT.DROPINDEX i DD"));
  }
  const many = await withDocuments(parts, counts.at(-1)!);
  const few = await withDocuments(parts, counts[0]!);
  await compare(
    `a tag with ${HITS} hits in ${many.documents} / in ${few.documents}`,
    many.searchUs,
    few.searchUs,
  );
  await compare("the same with NOCONTENT", many.keysUs, few.keysUs);
  await compare("the search with content / JSON.MGET of its hits", many.searchUs, many.getUs);
  for (const command of [...HEAVY_QUERIES, "FLUSHALL"]) {
    reportCost(`${command}, of ${many.documents}`, await many.kv.costOf(command));
  }
}

function checkpointOf(step: number): string {
  const idOf = (step: number) => `1ef${String(step).padStart(5, "0")}-aaaa-6bbb-8ccc-0123456789ab`;
  const messages = Array(3).fill({ role: "user", content: "hello there ".repeat(20) });
  return JSON.stringify({
    thread_id: `thread-${step % 500}`,
    checkpoint_ns: "__empty__",
    checkpoint_id: idOf(step),
    parent_checkpoint_id: idOf(step - 1),
    checkpoint: { v: 4, id: idOf(step), channel_values: { messages }, channel_versions: { messages: step } },
    metadata: { source: "loop", step },
    checkpoint_ts: 1.8e12 + step,
    has_writes: "false",
    source: "loop",
    step,
  });
}

async function measureCheckpoints(): Promise<void> {
  await using parts = new AsyncDisposableStack();
  const kv = await Subject.start(parts);
  await kv.build("i", `ON JSON PREFIX 1 indexed: SCHEMA ${CHECKPOINT_SCHEMA}`, 0);
  const plain = await Subject.start(parts);
  let step = 1;
  const write = (): Command => ["JSON.SET", `indexed:${step}`, "$", checkpointOf(step++)];
  for (const [how, count, depth] of [["in pipelines of 50", 4000, 50], ["one at a time", 800, 1]] as const) {
    // A search waits until all writes are indexed.
    const indexedUs = () => kv.repeat(count, depth, write, "FT.SEARCH i @thread_id:{none}");
    await compare(
      `a checkpoint's write, ${how} / without an index`,
      indexedUs,
      () => plain.repeat(count, depth, write),
    );
  }
}

async function measureLargeDocuments(): Promise<void> {
  await using parts = new AsyncDisposableStack();
  const kv = await Subject.start(parts);
  const words = Array.from({ length: 1_000_000 }, (_, i) => `word${i % 300_000}`);
  const messages = words.slice(0, 200_000).map((text, time) => ({ text, time }));
  await kv.costOf(
    ["HSET", "hash", "text", words.join(" ")],
    ["JSON.SET", "json", "$", JSON.stringify({ messages })],
  );
  await kv.settle();
  reportCost("indexing a hash with a million words", await kv.build("h", "SCHEMA text TEXT", 1));
  const schema = "ON JSON SCHEMA $.messages[*].text AS text TAG $.messages[*].time AS time NUMERIC";
  reportCost("indexing a document with 200,000 objects", await kv.build("j", schema, 1));
  reportCost("deleting both", await kv.costOf("DEL hash json", "FT.SEARCH h *", "FT.SEARCH j *"));
}

if (args.parts.includes("vectors")) await measureVectors(args.vectors);
if (args.parts.includes("tags")) await measureTags(args.documents);
if (args.parts.includes("checkpoints")) await measureCheckpoints();
if (args.parts.includes("large")) await measureLargeDocuments();
console.log([
  markdownTable(["in CPU time", "us", "reference, us", "ratio"], comparisons),
  markdownTable(["work", "CPU time, ms", "longest wait, ms"], costs),
  markdownTable(["memory", "kv server"], sizes),
  `The longest wait of another client was ${rounded(longestWaitMs)} ms of the event loop's CPU time.`,
  hardware(),
].join("\n\n"));
