/** BullMQ's commands over many jobs, each of which is one long script: `bullmq_large.mjs PORT`. */

import assert from "node:assert/strict";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import { Redis } from "ioredis";
import { port, range } from "./rounds.mjs";

const connection = { host: "127.0.0.1", port };
const queue = new Queue("large", { connection });

async function add(count, opts) {
  for (let added = 0; added < count; added += 500) {
    await queue.addBulk(range(500).map((i) => ({ name: "job", data: { i }, opts })));
  }
}

async function step(name, work) {
  await work();
  console.log(`did ${name}`);
}

await step("add", () => add(10_000, { delay: 3_600_000 }));
await step("getJobs", async () => assert.equal((await queue.getJobs("delayed")).length, 10_000));
await step("clean", async () => assert.equal((await queue.clean(0, 0, "delayed")).length, 10_000));
await step("add", () => add(1000, { delay: 1 }));
await step("promote", async () => {
  await sleep(2);
  const worker = new Worker("large", null, { connection });
  assert.notEqual(await worker.getNextJob("token"), undefined);
  assert.deepEqual(await queue.getJobCounts("delayed", "wait", "active"), {
    delayed: 0,
    wait: 999,
    active: 1,
  });
});
await step("obliterate", async () => {
  await queue.obliterate({ force: true });
  assert.deepEqual(await new Redis(connection).keys("bull:large:*"), []);
});
console.log("ok large");
process.exit(0);
