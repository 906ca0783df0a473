/** Uses BullMQ with its default options: `bullmq.mjs PORT OTHER_FRONT_END`. */

import assert from "node:assert/strict";
import process from "node:process";
import { FlowProducer, Queue } from "bullmq";
import { assertSameItems, connection, open, until, watched } from "./bullmq_queues.mjs";
import { range, runInRounds } from "./rounds.mjs";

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
