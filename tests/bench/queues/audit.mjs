/**
 * Increments counters with ioredis and runs jobs with BullMQ, both with their default options, until so many of each have been
 * acknowledged. It keeps its own account, outside the store. Prints `half` midway, and at the end `result` with JSON.
 */

import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import { Redis } from "ioredis";

const { connection, seconds, increments, jobs, clients, backlogMs } = JSON.parse(process.argv[2]);
const range = (count) => Array.from({ length: count }, (_, i) => i);
/** The libraries report every lost connection, and reconnect by themselves. */
const quiet = (part) => part.on("error", () => {});
const newTally = () => ({ acknowledged: 0, lost: 0, doubled: 0, failed: 0, pauseMs: 0 });
let isPastHalf = false;

/** Makes one call at a time, evenly over `seconds`, until `count` have succeeded. */
async function client(tally, count, call) {
  const startMs = performance.now();
  for (let done = 0, lastMs = startMs; done < count;) {
    const earlyMs = startMs + done / count * seconds * 1000 - performance.now();
    if (earlyMs > 0) await sleep(earlyMs);
    if (await call().then(() => false, () => true)) {
      tally.failed++;
      continue;
    }
    tally.acknowledged++;
    tally.pauseMs = Math.max(tally.pauseMs, performance.now() - lastMs);
    lastMs = performance.now();
    if (++done * 2 < count || isPastHalf) continue;
    isPastHalf = true;
    console.log("half");
  }
}

/** Each client has its own counter, so it knows what every reply must be. A call that failed may have counted or not. */
async function increment(tally, redis, key) {
  let expected = 0;
  let uncertain = 0;
  const check = (value) => {
    tally.lost += Math.max(0, expected - value);
    tally.doubled += Math.max(0, value - expected - uncertain);
    expected = value;
    uncertain = 0;
  };
  await client(tally, increments / clients, async () => {
    uncertain++;
    const value = await redis.incr(key);
    expected++;
    uncertain--;
    check(value);
  });
  return async () => check(Number(await redis.get(key)));
}

async function runJobs(tally, queue) {
  const added = [];
  const runs = new Map();
  const work = async ({ data: { number }, timestamp }) => {
    await sleep(Math.max(0, timestamp + backlogMs - Date.now()));
    runs.set(number, (runs.get(number) ?? 0) + 1);
  };
  await quiet(new Worker(queue.name, work, { connection, concurrency: clients })).waitUntilReady();
  let next = 0;
  const add = async (number) => {
    await queue.add("job", { number });
    return added.push(number);
  };
  await Promise.all(range(clients).map(() => client(tally, jobs / clients, () => add(next++))));
  // A job whose worker never heard of it returns only with BullMQ's check for stalled jobs, after up to a minute.
  while (await queue.getJobCountByTypes("waiting", "active", "delayed") > 0) await sleep(200);
  tally.lost = added.filter((number) => !runs.has(number)).length;
  tally.doubled = [...runs.values()].filter((count) => count > 1).length;
}

const result = { increments: newTally(), jobs: newTally() };
const connections = range(clients).map(() => quiet(new Redis(connection)));
const queue = quiet(new Queue("audit", { connection }));
await Promise.all([queue.waitUntilReady(), ...connections.map((redis) => redis.ping())]);
const [finalChecks] = await Promise.all([
  Promise.all(connections.map((redis, i) => increment(result.increments, redis, `counter:${i}`))),
  runJobs(result.jobs, queue),
]);
for (const check of finalChecks) await check();
console.log(`result ${JSON.stringify(result)}`);
process.exit(0);
