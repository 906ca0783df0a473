/**
 * `deno task sim --seed N [--trace]` replays one simulated cluster; `deno task sim --seeds 1000` runs many.
 * Exit code 1 means that a run violated a guarantee.
 */

import { parseArgs } from "@std/cli";
import { availableParallelism } from "node:os";
import { CoordinatorError } from "../../core/coordination/coordinator.ts";
import { KvError } from "../../core/platform/errors.ts";
import { neverHit } from "./faults.ts";
import { profileName } from "./features/plan.ts";
import { drawLayout } from "./plan.ts";
import { type RunReport, runSeed } from "./run.ts";
import { SeededRandom } from "./world/random.ts";
import { reportsOf, type Seeds } from "./worker.ts";

const USAGE = `Usage: deno task sim --seed N [--trace] [--operations N]
       deno task sim --seeds COUNT [--first N] [--jobs 2] [--operations N] [--profile NAME]
                     [--layout sharded|single-slot]
Without --operations the seed decides the length: 400 operations, or 2000 for one seed in twenty.
Example: deno task sim --seeds 1000 --first 1`;

async function main(): Promise<number> {
  const flags = parseArgs(Deno.args, {
    string: ["seed", "seeds", "first", "stride", "jobs", "operations", "profile", "layout", "before"],
    boolean: ["trace", "worker", "help"],
    unknown: (argument) => {
      console.error(`unknown argument ${argument}\n${USAGE}`);
      Deno.exit(2);
    },
  });
  if (flags.help) {
    console.log(USAGE);
    return 0;
  }
  const operations = countOf(flags.operations, "operations", undefined);
  if (flags.seed !== undefined) {
    return await replay(countOf(flags.seed, "seed", 0), operations, flags.trace === true);
  }
  const seeds: Seeds = {
    first: countOf(flags.first, "first", 1),
    seeds: countOf(flags.seeds, "seeds", 100),
    stride: countOf(flags.stride, "stride", 1),
    before: countOf(flags.before, "before", undefined),
    operations,
    profile: flags.profile as string | undefined,
    layout: flags.layout as string | undefined,
  };
  if (flags.worker !== true) {
    return await runMany(seeds, countOf(flags.jobs, "jobs", Math.min(2, availableParallelism())));
  }
  await runHere(seeds, (report) => console.log(JSON.stringify(report)));
  return 0;
}

function countOf<T>(value: unknown, name: string, otherwise: T): number | T {
  if (value === undefined) return otherwise;
  const count = Number(value);
  if (Number.isSafeInteger(count) && count >= 0) return count;
  console.error(`--${name} ${value} is not a non-negative integer\n${USAGE}`);
  Deno.exit(2);
}

async function replay(seed: number, operations: number | undefined, trace: boolean): Promise<number> {
  const report = await runSeed(seed, trace ? { operations, onTrace: console.log } : { operations });
  console.log(JSON.stringify(report, undefined, 2));
  const [problem] = [...report.violations, ...report.gaveUp];
  if (problem !== undefined) console.log(`seed ${seed}: ${problem}`);
  return problem === undefined ? 0 : 1;
}

async function runMany(seeds: Seeds, jobs: number): Promise<number> {
  const last = seeds.first + seeds.seeds - 1;
  const length = seeds.operations === undefined ? "" : ` --operations ${seeds.operations}`;
  console.log(
    `seeds ${seeds.first} to ${last}; replay one with: scripts/deno task sim${length} --seed N --trace`,
  );
  const summary = new Summary();
  const found = (report: RunReport) => {
    summary.add(report);
    const [problem] = [...report.violations, ...report.gaveUp];
    if (problem !== undefined) console.log(`seed ${report.seed}: ${problem}`);
  };
  const startMs = performance.now();
  await runInWorkers(seeds, Math.max(1, jobs), found);
  console.log(summary.text(performance.now() - startMs));
  return summary.passed ? 0 : 1;
}

/** Calls `found` with the report of each seed, computed in this process. */
async function runHere(
  { first, seeds, stride, before, operations, profile, layout }: Seeds,
  found: (report: RunReport) => void,
): Promise<void> {
  dropStacks();
  if (before !== undefined) found(await runSeed(before, { operations }));
  for (let seed = first; seed < first + seeds * stride; seed += stride) {
    if (profile !== undefined && profileName(new SeededRandom(seed)) !== profile) continue;
    if (layout !== undefined && drawLayout(new SeededRandom(seed)) !== layout) continue;
    found(await runSeed(seed, { operations }));
  }
}

/** Errors are routine here, and their stack traces would take a sixth of the CPU time. A replay keeps them. */
function dropStacks(): void {
  Error.stackTraceLimit = 0;
  // Deno still walks the stack in Error's constructor. The commonest errors bypass it, and remain instances of Error.
  class Stackless {
    readonly stack: string;
    readonly cause: unknown;
    constructor(readonly message: string, options?: ErrorOptions) {
      this.stack = message;
      this.cause = options?.cause;
    }
  }
  for (const kind of [KvError, CoordinatorError]) Object.setPrototypeOf(kind, Stackless);
}

/** Runs the seeds in `jobs` processes, each of which takes every `jobs`-th seed. */
async function runInWorkers(all: Seeds, jobs: number, found: (report: RunReport) => void): Promise<void> {
  await Promise.all(Array.from({ length: jobs }, (_, job) => {
    const share = {
      ...all,
      first: all.first + job,
      seeds: Math.ceil((all.seeds - job) / jobs),
      stride: jobs,
    };
    return reportsOf(import.meta.filename!, share, (report) => {
      found(report);
      return true;
    });
  }));
}

/** Adds up the reports of many runs. */
class Summary {
  readonly failedSeeds: number[] = [];
  #seeds = 0;
  #operations = 0;
  #events = 0;
  #virtualMs = 0;
  #gaveUp = 0;
  readonly #answers = new Map<string, number>();
  readonly #counts = new Map<string, number>();

  add(report: RunReport): void {
    this.#seeds++;
    this.#operations += report.operations;
    this.#events += report.events;
    this.#virtualMs += report.virtualMs;
    this.#gaveUp += report.gaveUp.length;
    for (const [kind, count] of Object.entries(report.answers)) addTo(this.#answers, kind, count);
    for (const [kind, count] of Object.entries(report.counts)) addTo(this.#counts, kind, count);
    if (report.violations.length > 0) this.failedSeeds.push(report.seed);
  }

  /** No violation, and the checkers reached a verdict on every key. */
  get passed(): boolean {
    return this.failedSeeds.length === 0 && this.#gaveUp === 0;
  }

  text(elapsedMs: number): string {
    const minutes = elapsedMs / 60_000;
    const missing = neverHit(this.#counts);
    return [
      `${this.#seeds} seeds in ${(elapsedMs / 1000).toFixed(1)} s: ${
        (this.#seeds / minutes).toFixed(0)
      } per minute`,
      `${this.#operations} operations checked, ${this.#events} events, ` +
      `${(this.#virtualMs / 3_600_000).toFixed(2)} hours of virtual time`,
      `replies: ${listed(this.#answers)}`,
      "faults and their effects:",
      ...[...this.#counts].toSorted().map(([kind, count]) => `  ${String(count).padStart(9)}  ${kind}`),
      ...(missing.length > 0
        ? ["NEVER HIT, so nothing is known about:", ...missing.map((each) => `  ${each}`)]
        : []),
      ...(this.#gaveUp > 0
        ? [`the checkers gave up on ${this.#gaveUp} keys: these are not known to be good`]
        : []),
      this.failedSeeds.length === 0
        ? "no violation"
        : `VIOLATIONS in ${this.failedSeeds.length} seeds: ${
          this.failedSeeds.toSorted((a, b) => a - b).join(" ")
        }`,
    ].join("\n");
  }
}

function addTo(map: Map<string, number>, key: string, count: number): void {
  map.set(key, (map.get(key) ?? 0) + count);
}

function listed(map: ReadonlyMap<string, number>): string {
  return [...map].toSorted().map(([kind, count]) => `${kind} ${count}`).join(", ");
}

if (import.meta.main) Deno.exit(await main());
