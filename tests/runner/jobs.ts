/** What the test suite consists of: stages of jobs, which can run in any order. Each job belongs to one tier. */

import { FAMILIES } from "../differential/thresholds/families.ts";
import { createHash } from "node:crypto";
import { readdirSync } from "node:fs";
import { resolve } from "node:path";
import { TABLES } from "../sim/transfers/tables.ts";
import { labelOf, readDurations } from "./durations.ts";
import { type Kind, runsOn } from "./tools.ts";

export const PROJECT = resolve(import.meta.dirname!, "../..");
export const DENO = `${PROJECT}/scripts/deno`;
export const BINARY = `${PROJECT}/bin/kv`;
const SIM = [DENO, "task", "--quiet", "sim"];

/** A run of a tier includes those before it. */
export const TIERS = ["quick", "full", "long"] as const;
export type Tier = typeof TIERS[number];

export interface Job {
  readonly stage: string;
  readonly tier: Tier;
  /** Unique within the stage. */
  readonly name: string;
  /** A command counts as one test. The tests of files are counted one by one. */
  readonly run: { readonly command: readonly string[] } | { readonly files: readonly string[] };
  /**
   * A "cpu" job keeps one core busy. A "servers" job starts real servers, and mostly waits for them. The servers of a
   * "contention" job need more than a core: with less, they spend it on repeating requests. An "alone" job takes
   * the whole machine.
   */
  readonly load: "cpu" | "servers" | "contention" | "alone";
  /** It tests bin/kv, so it waits for {@link buildJob}. */
  readonly needsBuild?: boolean;
  readonly env?: Readonly<Record<string, string>>;
  /** Its name is that of its one file, which may run in one process with others of its directory. */
  readonly mayShare?: boolean;
}

export interface Stage {
  readonly name: string;
  readonly about: string;
  readonly jobs: readonly Job[];
}

type Simulator =
  & { readonly args: readonly string[] }
  & { readonly [T in Tier]?: readonly [jobs: number, seeds: number] };

type Unstaged = Omit<Job, "stage" | "tier">;

/** The two ways in which `scripts/build` makes bin/kv. */
export type Binary = "packed" | "compiled";

export function buildJob(binary: Binary): Job {
  return { stage: "build", tier: "full", ...command("bin/kv", `${PROJECT}/scripts/build`, binary) };
}

/** The unit files that have taken this long are left to the full tier. */
export const SLOW_UNIT_SECONDS = 2.5;
/** The checks of the house rules stay in the quick tier, since any change can break them. */
const TIDY_TESTS = "tests/unit/tidy/";
/** A unit file with these words shares its process with no other. */
const OWN_PROCESS = "It needs a process of its own";
/** The end-to-end files of the quick tier. */
const SMOKE_TESTS = ["server", "peers", "redis", "sentinel", "restore", "transcript"]
  .map((name) => `tests/e2e/${name}_test.ts`);
/** For each seeded simulator: its arguments, and for each tier its number of jobs and of seeds in each job. */
const SIMULATORS: readonly Simulator[] = [
  { args: ["cluster", "--jobs", "1"], quick: [1, 10], full: [2, 45] },
  { args: ["cluster", "--jobs", "1", "--operations", "2000"], long: [8, 25] },
  { args: ["peers"], full: [1, 12], long: [4, 50] },
  { args: ["archive"], full: [1, 4], long: [4, 25] },
  { args: ["following"], full: [1, 8], long: [2, 50] },
  { args: ["verdict"], full: [1, 20], long: [2, 100] },
  { args: ["partitions", "--draw"], full: [1, 6], long: [4, 25] },
  { args: ["slow", "--draw"], full: [1, 3], long: [4, 25] },
  { args: ["hangs"], full: [1, 1], long: [2, 5] },
];
/** More than a simulator runs in a night. */
const SEEDS_PER_DAY = 1000;
const DAY_MS = 86_400_000;
const FUZZ_SECONDS = "60";
/** It runs with the fuzz tests, and not with its directory. */
const LISTENERS_FUZZ_TEST = "tests/e2e/long/listeners_fuzz_test.ts";
/** It has a stage of its own, with a job for each family of commands. */
const THRESHOLDS_TEST = "tests/e2e/long/thresholds_test.ts";
/** The files whose load is not that of their directory. */
const LOADS: Readonly<Record<string, Job["load"]>> = {
  "tests/e2e/transactions_test.ts": "contention",
  "tests/e2e/bullmq_test.ts": "contention",
  "tests/e2e/catch_up_test.ts": "contention",
  "tests/e2e/programs_test.ts": "contention",
  "tests/e2e/registry_tutorial_test.ts": "contention",
  "tests/e2e/long/archive_test.ts": "contention",
  "tests/e2e/long/clients_test.ts": "contention",
  "tests/e2e/long/floods_test.ts": "contention",
  "tests/e2e/long/machines_test.ts": "contention",
  "tests/e2e/long/members_test.ts": "contention",
  "tests/e2e/long/runbook_test.ts": "contention",
  "tests/e2e/long/scaling_test.ts": "contention",
  "tests/e2e/long/shard_ports_test.ts": "contention",
  "tests/e2e/long/shards_test.ts": "contention",
  "tests/e2e/chaos_test.ts": "alone",
  "tests/e2e/long/busy_machine_test.ts": "alone",
  "tests/e2e/long/large_failover_test.ts": "alone",
  "tests/e2e/long/peers_chaos_test.ts": "alone",
};

export function stages(binary: Binary = "packed", nowMs = Date.now()): Stage[] {
  // Below the long tier, the source of core decides the seeds and the tables. So one commit always has the same result,
  // and each change of core meets cases that have not run before. The long tier meets new ones each day.
  const hash = hashOfCore();
  const seedOfDay = Math.floor(nowMs / DAY_MS) * SEEDS_PER_DAY;
  // A stride of 7 visits every table, and pairs different kinds of transfer.
  const tables = (seed: number) =>
    TABLES.map((_, i) => TABLES[(hash + i * 7) % TABLES.length]!.name)
      .map((name) => command(name, ...SIM, "transfers", name, "--seed", `${seed}`));
  const unit = testFiles("tests/unit", "cpu");
  const longE2e = testFiles("tests/e2e/long", "servers")
    .filter(({ name }) => name !== LISTENERS_FUZZ_TEST && name !== THRESHOLDS_TEST);
  const families = Deno.env.get("KV_THRESHOLD_FAMILIES")?.split(",") ?? Object.keys(FAMILIES);
  const thresholds = families.flatMap((family) =>
    withEnv([{ ...testFile(THRESHOLDS_TEST, "servers"), name: `${THRESHOLDS_TEST} ${family}` }], {
      KV_THRESHOLD_FAMILIES: family,
      KV_THRESHOLD_SEED: Deno.env.get("KV_THRESHOLD_SEED") ?? `${seedOfDay}`,
    })
  );
  // The image needs a packed bin/kv. The nightly workflow runs these jobs on a machine of their own.
  const hasContainers = binary === "packed" && Deno.env.get("KV_CONTAINERS") !== "elsewhere";
  const containers = testFiles("tests/containers", "alone").map((job) => ({ ...job, needsBuild: true }));
  const e2e = testFiles("tests/e2e", "servers").filter(({ name }) => !name.startsWith("tests/e2e/long/"));
  const e2eOn = (kind: Kind) => e2e.filter((job) => runsOn(kind, textOf(job)));
  const check = [DENO, "check", "--quiet", "--frozen"];
  const fuzzed = unit.filter((job) => /\b(fuzz|byTier)\(/.test(textOf(job)));
  const env = { KV_FUZZ_SECONDS: Deno.env.get("KV_FUZZ_SECONDS") ?? FUZZ_SECONDS };
  const durations = readDurations();
  const isSlow = ({ name }: Unstaged) =>
    !name.startsWith(TIDY_TESTS) && (durations[labelOf({ stage: "unit", name })] ?? 0) >= SLOW_UNIT_SECONDS;
  const page = ["--config", "core/console/page/deno.json", "core/console/page/main.js"];
  const built = withEnv(e2eOn(binary), { KV_TEST_SEED: `${hash}` })
    .map((job) => ({ ...job, needsBuild: true }));
  return [
    stage("format", "deno fmt", { quick: [command("all files", DENO, "fmt", "--check")] }),
    stage("lint", "deno lint", { quick: [command("all files", DENO, "lint", "--quiet")] }),
    stage("types", "deno check, without the tests", {
      quick: [
        command("source", ...check, "main.ts", "commands", "core", "proto", "scripts"),
        command("page", ...check, ...page),
      ],
    }),
    stage("unit", `tests/unit; the full tier adds the files that take ${SLOW_UNIT_SECONDS} s or more`, {
      quick: unit.filter((job) => !isSlow(job)).map((job) => ({
        ...job,
        mayShare: !textOf(job).includes(OWN_PROCESS),
      })),
      full: unit.filter(isSlow),
    }),
    stage("simulation", "seeds of a whole cluster; the full tier adds the other simulators", {
      quick: seeds("quick", hash),
      full: seeds("full", hash),
    }),
    stage("smoke", `${SMOKE_TESTS.length} files of tests/e2e against scripts/kv`, {
      quick: SMOKE_TESTS.map((file) => testFile(file, "servers")),
    }),
    stage("transfers", `2 of the ${TABLES.length} transfer tables`, { full: tables(hash).slice(0, 2) }),
    stage("zookeeper", "tests/zookeeper", { full: testFiles("tests/zookeeper", "servers") }),
    stage("build", `scripts/build ${binary}`, { full: [buildJob(binary)] }),
    stage("e2e", "tests/e2e against bin/kv", { full: built }),
    stage("all-types", "deno check, with the tests", { long: [command("all files", ...check, "**/*.ts")] }),
    stage("fuzz", `each fuzz test for KV_FUZZ_SECONDS (${FUZZ_SECONDS})`, {
      long: withEnv([...fuzzed, testFile(LISTENERS_FUZZ_TEST, "contention")], env),
    }),
    stage("long-simulation", "many seeds of each simulator, by the date", { long: seeds("long", seedOfDay) }),
    stage("all-transfers", "the other transfer tables", { long: tables(seedOfDay).slice(2) }),
    stage("long-e2e", "tests/e2e/long", { long: longE2e }),
    stage("thresholds", "each family of commands on both sides of each threshold", { long: thresholds }),
    ...hasContainers ? [stage("containers", "the image, Compose and the chart", { long: containers })] : [],
    stage("upgrade", "upgrades from the programs of earlier releases", {
      long: testFiles("tests/releases", "servers"),
    }),
    stage("e2e-source", "tests/e2e against scripts/kv, with 3 minutes of chaos", {
      long: withEnv(e2eOn("source"), { ...env, KV_CHAOS_SECONDS: "90", KV_TRANSFER_ROUNDS: "5" }),
    }),
  ];
}

function stage(name: string, about: string, byTier: { readonly [T in Tier]?: readonly Unstaged[] }): Stage {
  const jobs = TIERS.flatMap((tier) => (byTier[tier] ?? []).map((job) => ({ ...job, stage: name, tier })));
  if (jobs.length === 0) throw new Error(`the stage ${name} is empty`);
  return { name, about, jobs };
}

function command(name: string, ...command: string[]): Unstaged {
  return { name, run: { command }, load: "cpu" };
}

function testFile(file: string, load: Job["load"]): Unstaged {
  return { name: file, run: { files: [file] }, load: LOADS[file] ?? load };
}

function testFiles(directory: string, load: Job["load"]): Unstaged[] {
  return filesBelow(directory, "_test.ts").map((file) => testFile(file, load));
}

/** The source of the job's test files. */
export function textOf({ run }: Pick<Job, "run">): string {
  return filesOf({ run }).map((file) => Deno.readTextFileSync(resolve(PROJECT, file))).join("\n");
}

export function filesOf({ run }: Pick<Job, "run">): readonly string[] {
  return "files" in run ? run.files : [];
}

function withEnv(jobs: readonly Unstaged[], env: Record<string, string>): Unstaged[] {
  return jobs.map((job) => ({ ...job, env }));
}

/** The tier's jobs of every simulator. Those of the full tier go on where the quick tier has ended. */
function seeds(tier: Tier, firstSeed: number): Unstaged[] {
  return SIMULATORS.flatMap(({ args, [tier]: [jobs, perJob] = [0, 0], quick = [0, 0] }) => {
    const [jobsBefore, perJobBefore] = tier === "full" ? quick : [0, 0];
    return Array.from({ length: jobs }, (_, i) => {
      const first = firstSeed + jobsBefore * perJobBefore + i * perJob;
      const name = `${args[0]}, part ${jobsBefore + i + 1}`;
      return command(name, ...SIM, ...args, "--first", `${first}`, "--seeds", `${perJob}`);
    });
  });
}

function filesBelow(directory: string, ending: string): string[] {
  const names = readdirSync(`${PROJECT}/${directory}`, { recursive: true, encoding: "utf8" });
  return names.filter((name) => name.endsWith(ending)).sort().map((name) => `${directory}/${name}`);
}

function hashOfCore(): number {
  const hash = createHash("sha256");
  for (const file of filesBelow("core", ".ts")) hash.update(Deno.readFileSync(`${PROJECT}/${file}`));
  return hash.digest().readUInt32BE();
}
