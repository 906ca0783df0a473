/**
 * `deno task sim --seed N [--trace]` replays one simulated cluster, `deno task sim --seeds 1000` runs many. Exit code 1: one
 * of them broke a promise.
 */

import { parseArgs } from "@std/cli";
import { availableParallelism } from "node:os";
import { CoordinatorError } from "../../core/coordination/coordinator.ts";
import { KvError } from "../../core/platform/errors.ts";
import { neverHit } from "./faults.ts";
import { drawProfile } from "./plan.ts";
import { type RunReport, runSeed } from "./run.ts";
import { SeededRandom } from "./world/random.ts";

const USAGE = `Usage: deno task sim --seed N [--trace] [--operations 2000]
       deno task sim --seeds COUNT [--first N] [--jobs 2] [--operations 2000] [--profile NAME]
Example: deno task sim --seeds 1000 --first 1`;

/** The seeds first, first + stride, ... */
interface Seeds {
  readonly first: number;
  readonly seeds: number;
  readonly stride: number;
  readonly operations: number;
  /** Only those of them whose plan is of this kind; empty: all. */
  readonly profile?: string;
}

async function main(): Promise<number> {
  const flags = parseArgs(Deno.args, {
    string: ["seed", "seeds", "first", "stride", "jobs", "operations", "profile"],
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
  const operations = countOf(flags.operations, "operations", 2000);
  if (flags.seed !== undefined) {
    return await replay(countOf(flags.seed, "seed", 0), operations, flags.trace === true);
  }
  const seeds: Seeds = {
    first: countOf(flags.first, "first", 1),
    seeds: countOf(flags.seeds, "seeds", 100),
    stride: countOf(flags.stride, "stride", 1),
    operations,
    profile: String(flags.profile ?? ""),
  };
  if (flags.worker !== true) {
    return await runMany(seeds, countOf(flags.jobs, "jobs", Math.min(2, availableParallelism())));
  }
  await runHere(seeds, (report) => console.log(JSON.stringify(report)));
  return 0;
}

function countOf(value: unknown, name: string, otherwise: number): number {
  if (value === undefined) return otherwise;
  const count = Number(value);
  if (Number.isSafeInteger(count) && count >= 0) return count;
  console.error(`--${name} ${value} is not a whole number\n${USAGE}`);
  Deno.exit(2);
}

async function replay(seed: number, operations: number, trace: boolean): Promise<number> {
  const onTrace = trace ? (line: string) => console.log(line) : () => {};
  const report = await runSeed(seed, { operations, onTrace });
  console.log(JSON.stringify(report, undefined, 2));
  const [problem] = [...report.violations, ...report.gaveUp];
  if (problem !== undefined) console.log(`seed ${seed}: ${problem}`);
  return problem === undefined ? 0 : 1;
}

async function runMany(seeds: Seeds, jobs: number): Promise<number> {
  const last = seeds.first + seeds.seeds - 1;
  console.log(`seeds ${seeds.first} to ${last}, ${seeds.operations} operations each`);
  const summary = new Summary();
  const found = (report: RunReport) => {
    summary.add(report);
    const [problem] = [...report.violations, ...report.gaveUp];
    if (problem !== undefined) console.log(`seed ${report.seed}: ${problem}`);
  };
  const startMs = performance.now();
  await (jobs > 1 ? runInWorkers(seeds, jobs, found) : runHere(seeds, found));
  console.log(summary.text(performance.now() - startMs));
  return summary.passed ? 0 : 1;
}

/** Calls `found` with the report of each seed, computed in this process. */
async function runHere(
  { first, seeds, stride, operations, profile = "" }: Seeds,
  found: (report: RunReport) => void,
): Promise<void> {
  dropStacks();
  for (let seed = first; seed < first + seeds * stride; seed += stride) {
    if (profile !== "" && drawProfile(new SeededRandom(seed)) !== profile) continue;
    found(await runSeed(seed, { operations }));
  }
}

/** Errors are everyday things here; their stacks would take a sixth of the time. A replay has them. */
function dropStacks(): void {
  Error.stackTraceLimit = 0;
  // Even so Deno walks the stack in the constructor of Error. The commonest errors pass it by, and are Errors still.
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
async function runInWorkers(
  { first, seeds, operations, profile = "" }: Seeds,
  jobs: number,
  found: (report: RunReport) => void,
): Promise<void> {
  await Promise.all(Array.from({ length: jobs }, (_, job) => {
    const some = {
      first: first + job,
      seeds: Math.ceil((seeds - job) / jobs),
      stride: jobs,
      operations,
      profile,
    };
    return reportsOf(import.meta.filename!, some, (report) => {
      found(report);
      return true;
    });
  }));
}

const V8_FLAGS = "--v8-flags=" + [
  // Much room for young objects, and no threads for them that other workers would miss.
  "--min-semi-space-size=64,--max-semi-space-size=64,--single-threaded-gc",
  // All objects of a seed die with it. The next one needs their shapes again, and the code that was compiled for them.
  "--no-flush-bytecode,--retain-maps-for-n-gc=1000,--max-valid-polymorphic-map-count=10",
].join();

/**
 * Runs seeds in a process of their own, by the copy of this file at `main`. Gives each report to `take`, until that
 * returns false. Rejects when the process fails.
 */
export async function reportsOf(
  main: string,
  seeds: Seeds,
  take: (report: RunReport) => boolean,
): Promise<void> {
  const args = Object.entries(seeds).map(([name, value]) => `--${name}=${value}`);
  const worker = new Deno.Command(Deno.execPath(), {
    args: ["run", V8_FLAGS, "--no-check", "--allow-read", "--allow-env", main, "--worker", ...args],
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  const errors = new Response(worker.stderr).text();
  let wanted = true;
  let rest = "";
  for await (const text of worker.stdout.pipeThrough(new TextDecoderStream())) {
    const lines = (rest + text).split("\n");
    rest = lines.pop()!;
    for (const line of lines) wanted &&= take(JSON.parse(line));
    if (wanted) continue;
    worker.kill("SIGKILL");
    break;
  }
  const { code } = await worker.status;
  const message = await errors;
  if (wanted && code !== 0) throw new Error(`the worker ended with code ${code}: ${message.slice(-500)}`);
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

  /** No violation, and no key of which nothing is known. */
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
      `answers: ${listed(this.#answers)}`,
      "faults, and what followed from them:",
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
