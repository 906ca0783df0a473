/**
 * Sends jobs that do nothing through BullMQ with its default options, as fast as they complete. It speaks the protocol of
 * program.ts: a request gives the `seconds` of a run. A job's latency lasts from `add` to its completion.
 */

import process from "node:process";
import { createInterface } from "node:readline";
import { Queue, Worker } from "bullmq";

const { connection, concurrency } = JSON.parse(process.argv[2]);
/** Producers wait at this backlog. Otherwise they would outrun the worker, and its share would be measured. */
const BACKLOG_MAX = 8 * concurrency;
const text = "x".repeat(100);

const name = `bench-${concurrency}`;
const queue = new Queue(name, { connection });
const worker = new Worker(name, () => Promise.resolve(), { connection, concurrency });
const waiting = [];
const completion = () => new Promise((resolve) => waiting.push(resolve));
let added = 0;
let latencies = [];
worker.on("completed", ({ data }) => {
  latencies.push(performance.now() - data.addedMs);
  waiting.shift()?.();
});
for (const [part, event] of [[queue, "error"], [worker, "error"], [worker, "failed"]]) {
  part.on(event, (...details) => {
    console.error(details.find((each) => each instanceof Error));
    process.exit(1);
  });
}

async function produce(untilMs) {
  while (performance.now() < untilMs) {
    if (added++ - latencies.length >= BACKLOG_MAX) await completion();
    await queue.add("job", { text, addedMs: performance.now() });
  }
}

/** Ends with an empty queue, so that every job is both added and run within the measured time. */
async function run(seconds) {
  added = 0;
  latencies = [];
  const startMs = performance.now();
  await Promise.all(Array.from({ length: concurrency }, () => produce(startMs + seconds * 1000)));
  while (latencies.length < added) await completion();
  const perSecond = added / (performance.now() - startMs) * 1000;
  latencies.sort((a, b) => a - b);
  const ms = (share) => latencies[Math.floor(added * share)];
  return { operations: added, perSecond, p50Ms: ms(0.5), p99Ms: ms(0.99) };
}

await worker.waitUntilReady();
for await (const line of createInterface({ input: process.stdin })) {
  const { id, seconds } = JSON.parse(line);
  console.log(JSON.stringify({ id, result: await run(seconds) }));
}
process.exit(0);
