/**
 * Sends jobs that do nothing through BullMQ with its default options, as fast as they complete. Prints `warm` after the
 * warm-up, and then `result` with the number of completed jobs and the seconds.
 */

import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";

const { connection, seconds, concurrency } = JSON.parse(process.argv[2]);
/** Producers wait at this backlog. Otherwise they would outrun the worker, and its share would be measured. */
const BACKLOG_MAX = 8 * concurrency;
/** V8 has compiled the code of all processes by then. A slow machine stops warming up after six times `seconds`. */
const WARM_JOBS = 5000;
const data = { text: "x".repeat(100) };

const queue = new Queue("bench", { connection });
const worker = new Worker("bench", () => Promise.resolve(), { connection, concurrency });
const waiting = [];
let [added, completed] = [0, 0];
worker.on("completed", () => (completed++, waiting.shift()?.()));
for (const part of [queue, worker]) {
  part.on("error", (error) => {
    console.error(error);
    process.exit(1);
  });
}

async function produce() {
  for (;;) {
    if (added++ - completed >= BACKLOG_MAX) await new Promise((resolve) => waiting.push(resolve));
    await queue.add("job", data);
  }
}

await worker.waitUntilReady();
for (let i = 0; i < concurrency; i++) produce();
const warmByMs = performance.now() + 6 * seconds * 1000;
while (completed === 0 || completed < WARM_JOBS && performance.now() < warmByMs) await sleep(10);
const [before, startMs] = [completed, performance.now()];
console.log("warm");
await sleep(seconds * 1000);
console.log(`result ${completed - before} ${(performance.now() - startMs) / 1000}`);
process.exit(0);
