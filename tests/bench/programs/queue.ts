/** BullMQ's throughput on kv and on Redis. */

import { TempDirectory } from "../../e2e/harness/process.ts";
import { usedUs } from "../cpu_time.ts";
import { fetchBullMq, startProgram } from "../queues/programs.ts";
import { kvStore, redisStore, type Store } from "../queues/stores.ts";
import { markdownTable, rounded } from "../report.ts";

/** The number of producers, and of jobs that the worker runs at once. */
const CONCURRENCY = 16;

async function measure(store: Store, seconds: number): Promise<string[]> {
  await using parts = new AsyncDisposableStack();
  const { connection, pids, loggedBytes } = await store.start(
    parts,
    parts.use(await TempDirectory.make(".")).path,
  );
  const program = parts.use(
    startProgram("throughput.mjs", { connection, seconds, concurrency: CONCURRENCY }),
  );
  const used =
    async () => [usedUs(pids.map((pid) => ({ pid }))).reduce((a, b) => a + b), await loggedBytes()];
  await program.line(/^warm$/);
  const before = await used();
  const [, jobs, tookSeconds] = (await program.line(/^result (\S+) (\S+)$/)).map(Number);
  const perJob = (await used()).map((after, i) => (after - before[i]!) / jobs!);
  return [store.title, ...[jobs! / tookSeconds!, ...perJob].map(rounded)];
}

/** Prints a table. */
export async function measureQueue(seconds: number): Promise<void> {
  const version = await fetchBullMq();
  const stores = [await kvStore(1), await kvStore(3), await redisStore()];
  const rows: string[][] = [];
  for (const store of stores) rows.push(await measure(store, seconds));
  const head = [
    `BullMQ ${version}`,
    "jobs/s",
    "CPU time per job, all servers (us)",
    "log bytes per job and replica",
  ];
  console.log(markdownTable(head, rows));
}
