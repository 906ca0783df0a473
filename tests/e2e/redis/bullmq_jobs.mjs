/**
 * An application with two BullMQ queues: it reaches one in Sentinel mode, and the other through `kv redis`. It adds
 * numbered jobs until SIGTERM, and works until it is killed. harness/jobs.ts reads what it prints.
 *
 *     bullmq_jobs.mjs OPTIONS_AS_JSON HOST...
 */

import { readFileSync } from "node:fs";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";

const [json, ...hosts] = process.argv.slice(2);
const { name, password, caFile, proxyPort } = JSON.parse(json);
const PAUSE_MS = 50;

const tls = caFile && { ca: readFileSync(caFile) };
const CONNECTIONS = {
  sentinel: {
    sentinels: hosts.map((host) => ({ host, port: 6379 })),
    name: "mymaster",
    password,
    failoverDetector: true,
    // The manual's timeouts, with room for a busy machine.
    disconnectTimeout: 0,
    connectTimeout: 2000,
    sentinelCommandTimeout: 2000,
    // ioredis misses a failover while it is not subscribed, and by default it subscribes again only after a minute.
    sentinelReconnectStrategy: () => 1000,
    socketTimeout: 15_000,
    ...tls && { tls, sentinelTLS: tls, enableTLSForSentinelMode: true },
  },
  proxy: { host: "127.0.0.1", port: proxyPort, password },
};

/** A job whose worker has lost its reply returns within seconds, however often that happens. */
const WORKER_OPTIONS = { concurrency: 5, lockDuration: 4000, stalledInterval: 1000, maxStalledCount: 1000 };

let isAdding = true;
process.on("SIGTERM", () => isAdding = false);

/** Adds one job at a time, and repeats it until it is acknowledged. Its ID makes that safe. */
async function run(route, connection) {
  const report = (error) => console.error(`${new Date().toISOString()} ${route}: ${error.message}`);
  const work = ({ data }) => {
    console.log(`${route} ran ${data.number}`);
    return Promise.resolve(data.number);
  };
  const queue = new Queue(`${name}-${route}`, { connection }).on("error", report);
  new Worker(queue.name, work, { connection, ...WORKER_OPTIONS }).on("error", report);
  for (let number = 1; isAdding; await sleep(PAUSE_MS)) {
    try {
      await queue.add("job", { number }, { jobId: `job-${number}`, attempts: 1000 });
      console.log(`${route} added ${number++}`);
    } catch (error) {
      report(error);
    }
  }
  console.log(`${route} stopped`);
}

await Promise.all(Object.entries(CONNECTIONS).map(([route, connection]) => run(route, connection)));
