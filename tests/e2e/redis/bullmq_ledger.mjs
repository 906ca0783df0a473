/**
 * An application with one BullMQ queue, which it reaches through `kv redis`. It adds each job once and without an ID, so
 * that a doubled request makes a second job. At SIGTERM it stops adding, works until the queue is empty, and exits.
 * runbook/application.ts reads what it prints.
 *
 *     bullmq_ledger.mjs OPTIONS_AS_JSON
 */

import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";

const { queueName, instance, port, password } = JSON.parse(process.argv[2]);
const connection = { host: "127.0.0.1", port, password };
const PAUSE_MS = 200;
/** A job whose worker has lost a reply returns when its lock expires, however often that happens. */
const WORKER_OPTIONS = { concurrency: 5, lockDuration: 60_000, stalledInterval: 5000, maxStalledCount: 1000 };

let isAdding = true;
process.on("SIGTERM", () => isAdding = false);

function report(error) {
  console.log(`failed ${new Date().toISOString()} ${error.message}`);
}

function work({ data }) {
  console.log(`ran ${data.name}`);
  return Promise.resolve(data.name);
}

const queue = new Queue(queueName, { connection }).on("error", report);
const worker = new Worker(queueName, work, { connection, ...WORKER_OPTIONS }).on("error", report);

for (let number = 1; isAdding; number++) {
  const name = `${instance}-${number}`;
  await queue.add("job", { name }).then(() => console.log(`added ${name}`), report);
  await sleep(PAUSE_MS);
}
while (await queue.getJobCountByTypes("waiting", "active").catch(report) !== 0) await sleep(PAUSE_MS);
await worker.close();
await queue.close();
