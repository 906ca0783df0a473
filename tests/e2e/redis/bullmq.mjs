/** Uses BullMQ with its default options: `bullmq.mjs PORT OTHER_FRONT_END`. Runs of jobs are counted here, outside the store. */

import assert from "node:assert/strict";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { FlowProducer, Queue, QueueEvents, Worker } from "bullmq";
import { port, range, runInRounds } from "./rounds.mjs";

const connection = { host: "127.0.0.1", port };
/** What the library has reported beside the results of calls. */
const troubles = [];

function watched(part) {
  part.on("error", (error) => troubles.push(error.message));
  return part.on("stalled", (job) => troubles.push(`stalled: ${JSON.stringify(job)}`));
}

/** A queue with one worker. `runs` and `results` have an item for each run and each event `completed`. */
async function open(name, work, options = {}) {
  const [runs, results] = [[], []];
  const queue = watched(new Queue(name, { connection }));
  const events = watched(new QueueEvents(name, { connection, lastEventId: "0" }));
  events.on("completed", ({ returnvalue }) => results.push(returnvalue));
  const worker = watched(
    new Worker(name, (job) => (runs.push(job.name), work(job)), { connection, ...options }),
  );
  await Promise.all([queue, events, worker].map((part) => part.waitUntilReady()));
  return { queue, worker, runs, results };
}

async function until(condition) {
  while (!await condition()) {
    assert.deepEqual(troubles, []);
    await sleep(10);
  }
}

function assertSameItems(actual, expected) {
  assert.deepEqual(troubles, []);
  assert.deepEqual(actual.toSorted(), expected.toSorted());
}

await runInRounds({
  async "jobs, delays and retries"() {
    const work = ({ name, attemptsMade, timestamp, opts }) => {
      if (name.startsWith("flaky") && attemptsMade === 0) throw new Error("the first attempt fails");
      return Date.now() >= timestamp + (opts.delay ?? 0) ? name : "too early";
    };
    const { queue, runs, results } = await open("mail", work, { concurrency: 8 });
    const kinds = { plain: {}, delayed: { delay: 30 }, flaky: { attempts: 2, backoff: 10 } };
    const names = [];
    return {
      async round(n) {
        await Promise.all(
          range(2).flatMap((i) =>
            Object.entries(kinds).map(([kind, options]) => {
              names.push(`${kind} ${n}.${i}`);
              return queue.add(names.at(-1), { n }, options);
            })
          ),
        );
        await until(() => results.length >= names.length);
      },
      async check() {
        assertSameItems(results, names);
        assertSameItems(runs, [...names, ...names.filter((name) => name.startsWith("flaky"))]);
        const counts = Object.entries(await queue.getJobCounts()).filter(([, count]) => count > 0);
        assert.deepEqual(counts, [["completed", names.length]]);
        const elsewhere = new Queue("mail", { connection: { ...connection, port: Number(process.argv[3]) } });
        // A worker renews its connection when a blocking command is late.
        for (const each of [queue, elsewhere]) {
          await until(async () => (await each.getWorkers()).length === 1);
        }
        assert.equal((await queue.clean(0, 0, "completed")).length, names.length);
        assert.equal(await queue.getJob("1"), undefined);
      },
    };
  },

  async "priorities"() {
    const { queue, worker, runs, results } = await open("ranked", ({ name }) => name);
    const expected = [];
    return {
      async round(n) {
        await queue.pause();
        await queue.addBulk([3, 1, 2].map((priority) => ({ name: `${n}.${priority}`, opts: { priority } })));
        await queue.resume();
        expected.push(`${n}.1`, `${n}.2`, `${n}.3`);
        await until(() => results.length >= expected.length);
      },
      async check() {
        assert.deepEqual([runs, results], [expected, expected]);
        await worker.close();
        await queue.obliterate();
        assert.deepEqual(await queue.getJobs(), []);
        assert.equal(await queue.getJob("1"), undefined);
      },
    };
  },

  async "flows across queues"() {
    const sumOfChildren = async (job) =>
      Object.values(await job.getChildrenValues()).reduce((sum, value) => sum + value, job.data.own);
    const queues = await Promise.all(
      ["orders", "parcels", "items"].map((name) => open(name, sumOfChildren, { concurrency: 4 })),
    );
    const flows = watched(new FlowProducer({ connection }));
    const names = [];
    const job = (queueName, name, own, children = []) => {
      names.push(name);
      return { queueName, name, data: { own }, children };
    };
    const order = (id) =>
      job("orders", id, 100, [
        job("parcels", `${id}a`, 10, [job("items", `${id}a1`, 1), job("items", `${id}a2`, 2)]),
        job("items", `${id}b`, 4),
      ]);
    return {
      async round(n) {
        await flows.add(order(String(n)));
        await until(() => queues[0].results.length >= n);
      },
      check(rounds) {
        assertSameItems(queues.flatMap(({ runs }) => runs), names);
        assert.deepEqual(queues[0].results, range(rounds).map(() => 117));
      },
    };
  },
}, 100);
