/** BullMQ in Sentinel mode, with TLS: `bullmq_sentinel.mjs CA_FILE HOST...`. Every acknowledged job must complete. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import { range, runInRounds } from "./rounds.mjs";

const [caFile, ...hosts] = process.argv.slice(2);
const tls = { ca: readFileSync(caFile) };
const connection = {
  sentinels: hosts.map((host) => ({ host, port: 26379 })),
  name: "mymaster",
  password: process.env.KV_REDIS_PASSWORD,
  failoverDetector: true,
  tls,
  sentinelTLS: tls,
  enableTLSForSentinelMode: true,
};
const PATIENCE_S = 120;

await runInRounds({
  "jobs": () => {
    const queue = new Queue("jobs", { connection }).on("error", () => {});
    const acknowledged = [];
    const options = {
      connection,
      concurrency: 10,
      lockDuration: 5000,
      stalledInterval: 2000,
      maxStalledCount: 100,
    };
    new Worker("jobs", ({ data }) => Promise.resolve(data), options).on("error", () => {});
    const add = async (data) => {
      for (;; await sleep(100)) {
        const job = await queue.add("job", data).catch(() => {});
        if (job !== undefined) return acknowledged.push([job.id, data]);
      }
    };
    return {
      round: (n) => Promise.all(range(5).map((i) => add(`${n}.${i}`))),
      check: async () => {
        for (let s = 0; s < PATIENCE_S && await queue.getJobCountByTypes("wait", "active") > 0; s++) {
          await sleep(1000);
        }
        for (const [id, data] of acknowledged) assert.equal((await queue.getJob(id))?.returnvalue, data);
      },
    };
  },
}, 100);
