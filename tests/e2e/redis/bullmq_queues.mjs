/** BullMQ's queues with their default options. Runs of jobs are counted here, outside the store. */

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, QueueEvents, Worker } from "bullmq";
import { port } from "./rounds.mjs";

export const connection = { host: "127.0.0.1", port };
/** What the library has reported beside the results of calls. */
const troubles = [];

export function watched(part) {
  part.on("error", (error) => troubles.push(error.message));
  return part.on("stalled", (job) => troubles.push(`stalled: ${JSON.stringify(job)}`));
}

/** A queue with one worker. `runs` and `results` have an item for each run and each event `completed`. */
export async function open(name, work, options = {}) {
  const runs = [];
  const results = [];
  const queue = watched(new Queue(name, { connection }));
  const events = watched(new QueueEvents(name, { connection, lastEventId: "0" }));
  events.on("completed", ({ returnvalue }) => results.push(returnvalue));
  const worker = watched(
    new Worker(name, (job) => {
      runs.push(job.name);
      return work(job);
    }, { connection, ...options }),
  );
  await Promise.all([queue, events, worker].map((part) => part.waitUntilReady()));
  return { queue, worker, runs, results };
}

export async function until(condition) {
  while (!await condition()) {
    assert.deepEqual(troubles, []);
    await sleep(10);
  }
}

export function assertSameItems(actual, expected) {
  assert.deepEqual(troubles, []);
  assert.deepEqual(actual.toSorted(), expected.toSorted());
}
