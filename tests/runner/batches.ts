/** Lets the quick unit files of a directory share a process. Most of them take longer to load kv than to run. */

import { dirname } from "node:path";
import { filesOf, type Job } from "./jobs.ts";

/** With this many files, loading is a small part of a batch, and the last batch does not keep the run waiting. */
const BATCH_FILES_MAX = 25;

/** Returns the same tests in fewer jobs. The jobs that do not {@link Job.mayShare} stay as they are. */
export function inBatches(jobs: readonly Job[]): Job[] {
  const sharing = jobs.filter(({ mayShare }) => mayShare);
  const byDirectory = Map.groupBy(sharing, ({ name }) => dirname(name));
  const batches = byDirectory.entries().flatMap(([directory, siblings]) => batchesOf(directory, siblings));
  // Batches have no recorded durations, so they start in this order.
  const largestFirst = [...batches].sort((a, b) => filesOf(b).length - filesOf(a).length);
  return [...largestFirst, ...jobs.filter(({ mayShare }) => !mayShare)];
}

function batchesOf(directory: string, jobs: readonly Job[]): readonly Job[] {
  if (jobs.length === 1) return jobs;
  const count = Math.ceil(jobs.length / BATCH_FILES_MAX);
  return Array.from({ length: count }, (_, i) => ({
    ...jobs[0]!,
    name: count === 1 ? directory : `${directory}, part ${i + 1}`,
    run: { files: jobs.filter((_, at) => at % count === i).map(({ name }) => name) },
  }));
}
