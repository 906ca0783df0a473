/**
 * A busy application with a cluster client: `journey.mjs PORT HOST...`. It prints each job and each increment that the
 * server has acknowledged, and ignores errors. After SIGUSR2 it only runs the jobs that are left.
 */

import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import { Cluster } from "ioredis";

const COUNTERS = 12;

const [port, ...hosts] = process.argv.slice(2);
const connection = new Cluster(hosts.map((host) => ({ host, port: Number(port) }))).on("error", () => {});
const queue = new Queue("{b}", { connection }).on("error", () => {});
let isAdding = true;
process.on("SIGUSR2", () => isAdding = false);

// A job that runs during a switch stalls, and runs again at the next cluster.
new Worker("{b}", ({ id }) => Promise.resolve(id), {
  connection,
  concurrency: 4,
  lockDuration: 5000,
  stalledInterval: 1000,
  maxStalledCount: 1000,
}).on("error", () => {});

async function repeat(everyMs, write) {
  while (isAdding) {
    await write().then(console.log, () => sleep(200));
    await sleep(everyMs);
  }
}

for (let i = 0; i < COUNTERS; i++) {
  repeat(200, async () => `counted counter${i} ${await connection.incr(`counter${i}`)}`);
}
repeat(50, async () => {
  const { id } = await queue.add(
    "job",
    {},
    { jobId: crypto.randomUUID(), delay: Math.random() < 0.2 ? 300 : 0 },
  );
  return `added ${id}`;
});
