/**
 * The test runner, which scripts/test starts. It installs what the chosen jobs need, runs them from one
 * pool, longest first, and ends with the line `N passed, N failed`.
 */

import { parseArgs } from "@std/cli";
import { availableParallelism } from "node:os";
import { removeAbandonedNetworks } from "./e2e/harness/network.ts";
import { inBatches } from "./runner/batches.ts";
import { labelOf, readDurations, writeDurations } from "./runner/durations.ts";
import { execute, type Result } from "./runner/execute.ts";
import { UsageError } from "./runner/flags.ts";
import { buildJob, type Job, PROJECT, SLOW_UNIT_SECONDS, stages } from "./runner/jobs.ts";
import { runPool } from "./runner/pool.ts";
import { explainSkips, provision, toolsOf } from "./runner/provision.ts";
import { type Choice, select } from "./runner/selection.ts";
import { isAvailable } from "./runner/tools.ts";

const USAGE = `Usage: scripts/test [--full | --long | --tier TIER...] [--only STAGE]... [FILE | DIRECTORY]...
Without arguments, it runs the quick tier.
  --full         the quick and the full tier, as .ci/run does
  --long         all three tiers
  --tier TIER    only the jobs of this tier: quick, full or long
  --only STAGE   only this stage, with its jobs of every tier
  --compiled     build bin/kv with deno compile, which needs denort, instead of packing it
  --no-skips     count a test that is skipped for a missing tool as failed
  --cores N      size the pool for N cores (default: all, at most 8)
  --list         list the jobs in the order of their start, and run nothing
  --verbose      print the output of each job as it ends
  --record       save the durations, which order the jobs and tell the slow unit files, in tests/runner/seconds.json`;

const BINARY = Deno.args.includes("--compiled") ? "compiled" : "packed";
const BUILD = buildJob(BINARY);
const STAGES = stages(BINARY);
/** A job is killed after this time. It only guards against hangs. */
const TIMEOUT_MINUTES = { quick: 15, full: 15, long: 120 };
/** The assumed duration of a job that seconds.json does not list. */
const USUAL_SECONDS = { cpu: 2, servers: 30, contention: 60, alone: 180 };

function usage(problem?: string): never {
  const rows = STAGES.map(({ name, jobs, about }) => {
    const tiers = [...new Set(jobs.map(({ tier }) => tier))].join(", ");
    return `  ${name.padEnd(17)}${tiers.padEnd(13)}${about}`;
  });
  if (problem === undefined) console.log([USAGE, "Stages:", ...rows].join("\n"));
  else console.error(`test: ${problem}; see scripts/test --help`);
  Deno.exit(problem === undefined ? 0 : 2);
}

function selected(choice: Choice): Job[] {
  try {
    return select(STAGES, choice);
  } catch (error) {
    if (error instanceof UsageError) usage(error.message);
    throw error;
  }
}

/** Longest first, so that no long job runs alone at the end. The build precedes all, if any job needs it. */
function ordered(jobs: readonly Job[]): Job[] {
  const recorded = readDurations();
  const secondsOf = (job: Job) => recorded[labelOf(job)] ?? USUAL_SECONDS[job.load];
  const others = jobs.filter(({ stage }) => stage !== BUILD.stage).sort((a, b) =>
    secondsOf(b) - secondsOf(a)
  );
  return others.length < jobs.length || jobs.some(({ needsBuild }) => needsBuild)
    ? [BUILD, ...others]
    : others;
}

function record(results: readonly Result[]): void {
  const all = readDurations();
  for (const { job, seconds, failed } of results) {
    const isShort = job.load === "cpu" && seconds < SLOW_UNIT_SECONDS;
    if (failed === 0) all[labelOf(job)] = isShort ? undefined : Math.ceil(seconds);
  }
  writeDurations(all, STAGES.flatMap(({ jobs }) => jobs.map(labelOf)));
}

function lineOf({ job, passed, failed, skipped, seconds, cpuSeconds }: Result): string {
  const counts = [`${passed} ok`, failed > 0 && `${failed} FAILED`, skipped > 0 && `${skipped} skipped`];
  const time = `${seconds.toFixed(1).padStart(6)} s ${cpuSeconds.toFixed(1).padStart(6)} s CPU`;
  return `${failed > 0 ? "FAIL" : "ok  "} ${time}  ${labelOf(job)} (${counts.filter(Boolean).join(", ")})`;
}

async function runAll(jobs: readonly Job[], cores: number, isVerbose: boolean): Promise<Result[]> {
  const interrupt = new AbortController();
  const { signal } = interrupt;
  for (const name of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
    Deno.addSignalListener(name, () => interrupt.abort());
  }
  const hasNetworks = toolsOf(jobs).includes("network") && isAvailable("network");
  if (hasNetworks) removeAbandonedNetworks();
  const shared = await Deno.makeTempDir({ prefix: "kv-test-" });
  const results: Result[] = [];
  try {
    const left = await runPool(jobs, cores, signal, async (job) => {
      const result = await execute(job, { shared, signal, timeoutMs: TIMEOUT_MINUTES[job.tier] * 60_000 });
      results.push(result);
      console.log(`[${String(results.length).padStart(3)}/${jobs.length}] ${lineOf(result)}`);
      if (isVerbose) console.log(result.output);
      return result.failed === 0;
    });
    if (left.length > 0) console.log(`${left.length} jobs did not start`);
    return results;
  } finally {
    if (hasNetworks) removeAbandonedNetworks();
    await Deno.remove(shared, { recursive: true });
  }
}

/** The failures come last, where a reader of a long log looks first. */
function report(results: readonly Result[]): void {
  console.log("\nSlowest:");
  for (const result of results.toSorted((a, b) => b.seconds - a.seconds).slice(0, 10)) {
    console.log(lineOf(result));
  }
  const failures = results.filter(({ failed }) => failed > 0);
  for (const { job, output } of failures) {
    console.log(`\n======== FAILED ${labelOf(job)} ========\n${output}`);
  }
  if (failures.length > 0) console.log("\nFailed (output above). To repeat:");
  for (const { job: { stage, run } } of failures) {
    const command = "files" in run ? ["scripts/test", "--only", stage, ...run.files] : run.command;
    console.log(`  ${command.join(" ").replace(`${PROJECT}/`, "")}`);
  }
}

const flags = parseArgs(Deno.args, {
  string: ["tier", "only", "cores"],
  boolean: ["full", "long", "compiled", "no-skips", "list", "verbose", "record", "help"],
  collect: ["tier", "only"],
  unknown: (argument) => !argument.startsWith("-") || usage(`there is no flag ${argument}`),
});
if (flags.help) usage();
const cores = Number(flags.cores ?? Math.min(8, availableParallelism()));
if (!Number.isInteger(cores) || cores < 1) usage(`--cores ${flags.cores} is not a positive integer`);
const chosen = selected({
  upTo: flags.long ? "long" : flags.full ? "full" : "quick",
  tiers: flags.tier as string[],
  stages: flags.only as string[],
  paths: flags._.map(String),
});
// `--record` runs each file by itself, since its own duration decides its tier.
const jobs = ordered(flags.record ? chosen : inBatches(chosen));
if (flags.list) {
  console.log(jobs.map(labelOf).join("\n"));
  Deno.exit(0);
}

const missing = provision(jobs);
const results = await runAll(jobs, cores, flags.verbose === true);
if (flags.record) record(results);
report(results);
const total = (kind: "passed" | "failed" | "skipped") => results.reduce((sum, each) => sum + each[kind], 0);
if (total("skipped") > 0) {
  console.log(flags["no-skips"] ? "\nSkipped, and so FAILED with --no-skips:" : "\nSkipped:");
  console.log(explainSkips(results, missing).join("\n"));
}
// A job that never started has not passed.
const failed = total("failed") + jobs.length - results.length + (flags["no-skips"] ? total("skipped") : 0);
console.log(
  `\n${(performance.now() / 1000).toFixed()} s on ${cores} cores, ${total("skipped")} tests skipped`,
);
console.log(`${total("passed")} passed, ${failed} failed`);
Deno.exit(failed > 0 || total("passed") + total("skipped") === 0 ? 1 : 0);
