/** Which jobs a command line of scripts/test means. */

import { relative, resolve } from "node:path";
import { UsageError } from "./flags.ts";
import { filesOf, type Job, PROJECT, type Stage, type Tier, TIERS } from "./jobs.ts";

export interface Choice {
  /** This tier and those before it. */
  readonly upTo: Tier;
  /** If there are any, these tiers instead. */
  readonly tiers: readonly string[];
  /** If there are any, these stages, with their jobs of every tier that `tiers` allows. */
  readonly stages: readonly string[];
  /** Test files, and directories of them. */
  readonly paths: readonly string[];
}

export function select(all: readonly Stage[], { upTo, tiers, stages, paths }: Choice): Job[] {
  const unknownTier = tiers.find((name) => !TIERS.some((tier) => tier === name));
  if (unknownTier !== undefined) throw new UsageError(`there is no tier "${unknownTier}"`);
  const unknownStage = stages.find((name) => !all.some((stage) => stage.name === name));
  if (unknownStage !== undefined) throw new UsageError(`there is no stage "${unknownStage}"`);

  const allowed = all.flatMap(({ jobs }) => jobs)
    .filter(({ tier }) => tiers.length === 0 || tiers.includes(tier))
    .filter(({ stage }) => stages.length === 0 || stages.includes(stage));
  const isExact = tiers.length > 0 || stages.length > 0;
  if (paths.length > 0) {
    const named = paths.flatMap((path) => {
      const found = jobsAt(path, allowed);
      return isExact || upTo === "long" ? found : eachFileOnce(found);
    });
    return [...new Set(named)];
  }
  const jobs = allowed.filter(({ tier }) => isExact || TIERS.indexOf(tier) <= TIERS.indexOf(upTo));
  if (jobs.length === 0) throw new UsageError("these stages have no job in these tiers");
  return jobs;
}

function jobsAt(path: string, jobs: readonly Job[]): Job[] {
  const prefix = `${relative(PROJECT, resolve(path))}/`;
  const found = jobs.filter((job) => filesOf(job).some((file) => `${file}/`.startsWith(prefix)));
  if (found.length === 0) throw new UsageError(`the selected stages have no test file at ${path}`);
  return found;
}

/** Each file runs in the first stage that has it. The long tier's files run only if there are no others. */
function eachFileOnce(jobs: readonly Job[]): Job[] {
  const short = jobs.filter(({ tier }) => tier !== "long");
  return (short.length > 0 ? short : jobs).filter((job) =>
    jobs.find(({ name }) => name === job.name) === job
  );
}
