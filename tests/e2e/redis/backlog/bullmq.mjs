/** BullMQ on the day of a backlog. It prints `step NAME` before each step. */

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import { Redis } from "ioredis";
import { port, range } from "../rounds.mjs";

const [jobs, payloadBytes] = process.argv.slice(3).map(Number);
const connection = { host: "127.0.0.1", port };
const queue = new Queue("backlog", { connection });
const redis = new Redis(connection);
const worker = new Worker("backlog", null, { connection, lockDuration: 600_000, stalledInterval: 500 });
const step = (name) => console.log(`step ${name}`);
const counts = async (expected) =>
  assert.deepEqual(await queue.getJobCounts(...Object.keys(expected)), expected);

/** Moves jobs as workers would have, which would take minutes. */
function moveFromWait(count, put) {
  const script = `for i = 1, ARGV[1] do local id = redis.call('RPOP', KEYS[1]) ${put} end`;
  return redis.eval(script, 3, ...["wait", "active", "completed"].map(queue.toKey), count);
}

step("a large payload and result");
const payload = randomBytes(payloadBytes / 2).toString("hex");
await queue.add("large", payload);
const large = await worker.getNextJob("token");
await large.moveToCompleted(large.data, "token", false);
assert((await queue.getJob(large.id)).returnvalue === payload);

for (let added = 0; added < jobs; added += jobs / 10) {
  step("add in bulk");
  await queue.addBulk(
    range(jobs / 10).map((i) => ({ name: "job", data: { i }, opts: { delay: 1, removeOnComplete: 10 } })),
  );
}
assert.equal((await queue.getJobs("delayed", 0, jobs / 10 - 1)).length, jobs / 10);

let active = [];
while (await queue.getDelayedCount() > 0) {
  step("due at once");
  active.push(await worker.getNextJob("token"));
}
active = active.filter(Boolean);
const waiting = jobs - active.length;
await counts({ wait: waiting, active: active.length });

step("stalled");
await moveFromWait(jobs / 5, "redis.call('LPUSH', KEYS[2], id)");
void worker.startStalledCheckTimer();
while (await queue.getActiveCount() > active.length) await sleep(200);
await counts({ wait: waiting, failed: 0 });

step("paused");
await queue.pause();
assert.equal(await worker.getNextJob("token", { block: false }), undefined);
await queue.resume();

step("trimmed");
await moveFromWait(jobs / 5, "redis.call('ZADD', KEYS[3], i, id)");
await active[0].moveToCompleted("done", "token", false);
await counts({ wait: waiting - jobs / 5, completed: 10 });
assert.equal((await queue.clean(0, jobs / 10, "wait")).length, jobs / 10);

step("drained");
await queue.drain();
await counts({ wait: 0 });
await worker.close(true);
await queue.obliterate({ force: true });
assert.deepEqual((await redis.keys("bull:backlog:*")).filter((key) => !key.endsWith(":lock")), []);
console.log("ok BullMQ");
process.exit(0);
