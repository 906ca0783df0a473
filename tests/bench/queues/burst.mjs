/**
 * Adds `jobs` jobs at once to a BullMQ queue that nobody has used, again and again. It speaks the protocol of
 * program.ts: a request gives the `seconds` of a run. Only `addBulk` is timed, and a latency is that of a whole burst.
 */

import process from "node:process";
import { createInterface } from "node:readline";
import { Queue } from "bullmq";
import { Redis } from "ioredis";

const { connection: address, jobs } = JSON.parse(process.argv[2]);
const connection = new Redis(address).on("error", (error) => {
  console.error(error);
  process.exit(1);
});
const burst = Array.from({ length: jobs }, () => ({ name: "job", data: { text: "x".repeat(100) } }));
let queues = 0;

async function timeBurst() {
  const queue = new Queue(`burst-${queues++}`, { connection });
  await queue.waitUntilReady();
  const startMs = performance.now();
  await queue.addBulk(burst);
  const takenMs = performance.now() - startMs;
  const waiting = await queue.getWaitingCount();
  if (waiting !== jobs) throw new Error(`${waiting} jobs wait in ${queue.name}, not ${jobs}`);
  await queue.close();
  return takenMs;
}

async function run(seconds) {
  const latencies = [];
  const untilMs = performance.now() + seconds * 1000;
  do latencies.push(await timeBurst()); while (performance.now() < untilMs);
  latencies.sort((a, b) => a - b);
  const operations = jobs * latencies.length;
  const perSecond = operations / latencies.reduce((a, b) => a + b) * 1000;
  const ms = (share) => latencies[Math.floor(latencies.length * share)];
  return { operations, perSecond, p50Ms: ms(0.5), p99Ms: ms(0.99) };
}

for await (const line of createInterface({ input: process.stdin })) {
  const { id, seconds } = JSON.parse(line);
  console.log(JSON.stringify({ id, result: await run(seconds) }));
}
process.exit(0);
