/** Runs as many BullMQ jobs as the cluster takes: `bullmq_busy.mjs PORT`. */

import { assertSameItems, open, until } from "./bullmq_queues.mjs";
import { range, runInRounds } from "./rounds.mjs";

const JOBS_PER_ROUND = 50;
/** The test decides how slow the machine is, so no job's lock may expire. */
const WORKER = { concurrency: 16, lockDuration: 600_000 };

await runInRounds({
  async busy() {
    const queues = await Promise.all(
      range(4).map((i) =>
        open(`busy${i}`, ({ name }) => {
          console.log("ran");
          return name;
        }, WORKER)
      ),
    );
    const names = [];
    return {
      async round(n) {
        const jobs = range(JOBS_PER_ROUND).map((i) => ({ name: `${n}.${i}`, data: "x".repeat(1000) }));
        names.push(...jobs.map(({ name }) => name));
        await Promise.all(queues.map(({ queue }) => queue.addBulk(jobs)));
        await until(() => queues.every(({ results }) => results.length >= names.length - JOBS_PER_ROUND));
      },
      async check() {
        for (const { runs, results } of queues) {
          await until(() => results.length >= names.length);
          assertSameItems(results, names);
          assertSameItems(runs, names);
        }
      },
    };
  },
}, 0);
