/** What the test suite consists of: stages in two tiers, each a list of jobs that can run in any order. */

import { createHash } from "node:crypto";
import { readdirSync } from "node:fs";
import { resolve } from "node:path";
import { TABLES } from "../sim/transfers/tables.ts";

export const PROJECT = resolve(import.meta.dirname!, "../..");
export const DENO = `${PROJECT}/scripts/deno`;
export const BINARY = `${PROJECT}/bin/kv`;

export interface Job {
  readonly stage: string;
  /** Unique within the stage. */
  readonly name: string;
  /** A command counts as one test. The tests of a file are counted one by one. */
  readonly run: { readonly command: readonly string[] } | { readonly file: string };
  /**
   * A "cpu" job keeps one core busy. A "servers" job starts real servers, and mostly waits for them. The servers of a
   * "contention" job need more than a core: with less, they spend it on repeating requests. An "alone" job takes
   * the whole machine.
   */
  readonly load: "cpu" | "servers" | "contention" | "alone";
  /** It tests bin/kv, so it waits for {@link buildJob}. */
  readonly needsBuild?: boolean;
  readonly env?: Readonly<Record<string, string>>;
}

export interface Stage {
  readonly name: string;
  readonly tier: "default" | "long";
  readonly about: string;
  readonly jobs: readonly Job[];
}

type Unstaged = Omit<Job, "stage">;

/** The two ways in which `scripts/build` makes bin/kv. */
export type Binary = "packed" | "compiled";

export function buildJob(binary: Binary): Job {
  return { stage: "build", ...command("bin/kv", `${PROJECT}/scripts/build`, binary) };
}

const SEEDS = 100;
const LONG_SEEDS = 200;
const FUZZ_SECONDS = "60";
/** It puts a packed bin/kv into the image. */
const IMAGE_TEST = "tests/e2e/long/image_test.ts";
/** The files whose load is not that of their directory. */
const LOADS: Readonly<Record<string, Job["load"]>> = {
  "tests/e2e/transactions_test.ts": "contention",
  "tests/e2e/chaos_test.ts": "contention",
  "tests/e2e/bullmq_test.ts": "contention",
  "tests/e2e/long/archive_test.ts": "contention",
  "tests/e2e/long/clients_test.ts": "contention",
  "tests/e2e/long/machines_test.ts": "contention",
  "tests/e2e/long/members_test.ts": "contention",
  "tests/e2e/long/peers_chaos_test.ts": "contention",
  "tests/e2e/long/runbook_test.ts": "contention",
  "tests/e2e/long/busy_machine_test.ts": "alone",
  "tests/e2e/long/large_failover_test.ts": "alone",
};

export function stages(binary: Binary = "packed"): Stage[] {
  // The source of core decides the seeds and the tables. So one commit always has the same result, and each change of
  // core meets cases that have not run before.
  const hash = hashOfCore();
  // A stride of 7 visits every table, and pairs different kinds of transfer.
  const tables = TABLES.map((_, i) => TABLES[(hash + i * 7) % TABLES.length]!.name)
    .map((name) => command(name, DENO, "task", "--quiet", "sim:transfers", name));
  const unit = testFiles("tests/unit", "cpu");
  const queues = testFiles("tests/e2e/long", "servers").flatMap((job) => {
    if (job.name !== IMAGE_TEST) return job;
    return binary === "packed" ? { ...job, needsBuild: true } : [];
  });
  const e2e = testFiles("tests/e2e", "servers").filter(({ name }) => !name.startsWith("tests/e2e/long/"));
  const unpacked = e2e.filter(({ name }) => name !== "tests/e2e/packed_test.ts");
  const check = [DENO, "check", "--quiet", "--frozen"];
  const fuzzed = unit.filter(({ name }) =>
    /\b(fuzz|byTier)\(/.test(Deno.readTextFileSync(`${PROJECT}/${name}`))
  );
  const env = { KV_FUZZ_SECONDS: Deno.env.get("KV_FUZZ_SECONDS") ?? FUZZ_SECONDS };
  return [
    stage("format", "default", "deno fmt", [command("all files", DENO, "fmt", "--check")]),
    stage("lint", "default", "deno lint", [command("all files", DENO, "lint", "--quiet")]),
    stage("types", "default", "deno check, without the tests", [
      command("source", ...check, "main.ts", "commands", "core", "proto", "scripts"),
      command(
        "page",
        ...check,
        "--config",
        "core/console/page/deno.json",
        "core/console/page/main.js",
      ),
    ]),
    stage("unit", "default", "tests/unit", unit),
    stage("simulation", "default", `${SEEDS} seeds, most of them short`, seeds(hash, SEEDS, 50)),
    stage("transfers", "default", `2 of the ${TABLES.length} transfer tables`, tables.slice(0, 2)),
    stage("zookeeper", "default", "tests/zookeeper", testFiles("tests/zookeeper", "servers")),
    stage("build", "default", `scripts/build ${binary}`, [buildJob(binary)]),
    stage(
      "e2e",
      "default",
      "tests/e2e against bin/kv",
      withEnv(binary === "packed" ? e2e : unpacked, { KV_TEST_SEED: `${hash}` }).map((job) => ({
        ...job,
        needsBuild: true,
      })),
    ),
    stage("all-types", "long", "deno check, with the tests", [command("all files", ...check, "**/*.ts")]),
    stage("fuzz", "long", `each fuzz test for KV_FUZZ_SECONDS (${FUZZ_SECONDS})`, withEnv(fuzzed, env)),
    stage(
      "long-simulation",
      "long",
      `${LONG_SEEDS} long seeds`,
      seeds(hash + SEEDS, LONG_SEEDS, 25, "--operations", "2000"),
    ),
    stage("all-transfers", "long", "the other transfer tables", tables.slice(2)),
    stage(
      "queues",
      "long",
      "Sidekiq, Celery and RQ while data nodes are killed; large sizes; CPU hogs",
      queues,
    ),
    stage(
      "upgrade",
      "long",
      "rolling upgrades from earlier releases",
      testFiles("tests/releases", "servers"),
    ),
    stage(
      "e2e-source",
      "long",
      "tests/e2e against scripts/kv, with 3 minutes of chaos",
      withEnv(unpacked, { ...env, KV_CHAOS_SECONDS: "90", KV_TRANSFER_ROUNDS: "5" }),
    ),
  ];
}

function stage(name: string, tier: Stage["tier"], about: string, jobs: readonly Unstaged[]): Stage {
  if (jobs.length === 0) throw new Error(`the stage ${name} is empty`);
  return { name, tier, about, jobs: jobs.map((job) => ({ ...job, stage: name })) };
}

function command(name: string, ...command: string[]): Unstaged {
  return { name, run: { command }, load: "cpu" };
}

function testFiles(directory: string, load: Job["load"]): Unstaged[] {
  return filesBelow(directory, "_test.ts").map((file) => (
    { name: file, run: { file }, load: LOADS[file] ?? load }
  ));
}

function withEnv(jobs: readonly Unstaged[], env: Record<string, string>): Unstaged[] {
  return jobs.map((job) => ({ ...job, env }));
}

function seeds(first: number, count: number, perJob: number, ...flags: string[]): Unstaged[] {
  return Array.from({ length: count / perJob }, (_, i) => {
    const share = ["--jobs", "1", "--first", `${first + i * perJob}`, "--seeds", `${perJob}`];
    return command(`part ${i + 1}`, DENO, "task", "--quiet", "sim", ...share, ...flags);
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
