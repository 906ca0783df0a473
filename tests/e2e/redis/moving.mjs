/**
 * An application that is stopped, and started on another server: `moving.mjs PORT [last]`. It prints each job that it adds
 * or runs, and leaves a backlog. With `last` it only works that off.
 */

import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import Redis from "ioredis";

const [port, isLast] = process.argv.slice(2);
const connection = { host: "127.0.0.1", port: Number(port) };
const queue = new Queue("moving", { connection });
const redis = new Redis(connection);
let isStopping = false;
process.on("SIGTERM", () => isStopping = true);

const worker = new Worker("moving", async ({ name }) => {
  console.log(`ran ${name}`);
  await redis.multi().incr("runs").hincrby("runs by job", name, 1).exec();
  if (!isLast) await sleep(400);
}, { connection, lockDuration: 600_000, concurrency: isLast ? 16 : 1 });

async function add(count) {
  const jobs = Array.from(
    { length: count },
    (_, i) => ({ name: crypto.randomUUID(), opts: [{}, { delay: 500 }, { priority: 1 }][i % 5] }),
  );
  await queue.addBulk(jobs);
  await redis.incrby("added", count);
  for (const { name } of jobs) console.log(`added ${name}`);
}

if (!isLast) await add(200);
while (isLast ? await queue.count() > 0 : !isStopping) {
  if (!isLast) await add(2);
  await sleep(800);
}
await worker.close();
await Promise.all([queue.close(), redis.quit()]);
process.exit(0);
