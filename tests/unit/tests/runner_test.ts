/** The test runner: its tiers omit nothing, its pool keeps its limits, and no failure counts as a pass. */

import { assert, assertEquals, assertMatch, assertThrows } from "@std/assert";
import { cpSync, readdirSync } from "node:fs";
import { inBatches } from "../../runner/batches.ts";
import { labelOf } from "../../runner/durations.ts";
import { execute } from "../../runner/execute.ts";
import { UsageError } from "../../runner/flags.ts";
import { buildJob, filesOf, type Job, PROJECT, stages } from "../../runner/jobs.ts";
import { runPool } from "../../runner/pool.ts";
import { type Choice, select } from "../../runner/selection.ts";
import { TABLES } from "../../sim/transfers/tables.ts";

const BUILD = buildJob("packed");
const STAGES = stages();
const NEVER = new AbortController().signal;

function job(load: Job["load"], run: Job["run"] = { command: [] }): Job {
  return { stage: "test", tier: "quick", name: load, run, load };
}

Deno.test("runner: the tiers together run each transfer table once", () => {
  const names = stages().filter(({ name }) => name.endsWith("transfers")).flatMap(({ jobs }) => jobs);
  assertEquals(names.map(({ name }) => name).sort(), TABLES.map(({ name }) => name).sort());
});

function labelsOf(choice: Partial<Choice>): string[] {
  return select(STAGES, { upTo: "quick", tiers: [], stages: [], paths: [], ...choice }).map(labelOf).sort();
}

Deno.test("runner: the two parts of .ci/run are the full tier, and only the second needs the build", () => {
  const full = labelsOf({ upTo: "full" });
  assertEquals([...labelsOf({}), ...labelsOf({ tiers: ["full"] })].sort(), full);
  assertEquals(new Set(full).size, full.length);
  for (const stage of ["unit", "e2e", "zookeeper"]) {
    const files = readdirSync(`${PROJECT}/tests/${stage}`, { recursive: true, encoding: "utf8" })
      .filter((name) => name.endsWith("_test.ts") && !name.startsWith("long/"));
    assertEquals(files.filter((name) => !full.includes(`${stage}: tests/${stage}/${name}`)), []);
  }
  assertEquals(
    STAGES.flatMap(({ jobs }) => jobs).filter((job) => job.tier === "quick" && job.needsBuild),
    [],
  );
});

Deno.test("runner: a file or a stage that is named runs once, whatever its tier", () => {
  const at = (path: string) => labelsOf({ paths: [`${PROJECT}/tests/${path}`] });
  assertEquals(at("e2e/server_test.ts"), ["smoke: tests/e2e/server_test.ts"]);
  assertEquals(at("e2e/failure_test.ts"), ["e2e: tests/e2e/failure_test.ts"]);
  assertEquals(at("e2e/long/clients_test.ts"), ["long-e2e: tests/e2e/long/clients_test.ts"]);
  assertEquals(at("e2e").filter((label) => label.includes("/long/")), []);
  assertEquals(labelsOf({ stages: ["unit"] }), at("unit"));
  for (const choice of [{ tiers: ["short"] }, { stages: ["units"] }, { tiers: ["quick"], stages: ["e2e"] }]) {
    assertThrows(() => labelsOf(choice), UsageError);
  }
});

Deno.test("runner: batches hold each quick unit file once, and leave the other jobs alone", () => {
  const jobs = STAGES.flatMap(({ jobs }) => jobs);
  const batched = inBatches(jobs);
  assertEquals(batched.flatMap(filesOf).sort(), jobs.flatMap(filesOf).sort());
  assert(batched.some(({ name }) => name === "tests/unit/platform/user_data_test.ts"));
  assertEquals(new Set(batched.map(labelOf)).size, batched.length);
  const changed = batched.filter((job) => !jobs.includes(job));
  assertEquals(new Set(changed.map(({ tier, stage }) => `${tier} ${stage}`)), new Set(["quick unit"]));
});

Deno.test("runner: each simulator gets seeds in the full tier, and others each night", () => {
  const seedsAt = (nowMs: number, ...tiers: string[]) =>
    stages("packed", nowMs).flatMap(({ jobs }) => jobs).flatMap(({ stage, tier, name, run }) => {
      if (!stage.endsWith("simulation") || !tiers.includes(tier) || !("command" in run)) return [];
      const valueOf = (flag: string) => Number(run.command[run.command.indexOf(flag) + 1]);
      const simulator = name.split(",")[0];
      return Array.from({ length: valueOf("--seeds") }, (_, i) => `${simulator} ${valueOf("--first") + i}`);
    });
  const [today, tomorrow] = [1, 2].map((day) => Date.UTC(2030, 0, day)) as [number, number];
  const runs = [seedsAt(today, "quick", "full"), seedsAt(today, "long"), seedsAt(tomorrow, "long")];
  for (const seeds of runs) {
    const simulators = new Set(seeds.map((each) => each.split(" ")[0]));
    assertEquals(
      [...simulators],
      ["cluster", "peers", "archive", "following", "verdict", "partitions", "slow", "hangs"],
    );
  }
  assertEquals(new Set(runs.flat()).size, runs.flat().length);
  assertEquals(seedsAt(tomorrow, "quick", "full"), runs[0]);
});

Deno.test(".ci/run: one closing line adds up both parts, and either part fails it", async () => {
  const project = await Deno.makeTempDir();
  const run = async (quick: string, rest: string) => {
    const script = `#!/bin/sh\necho "$@"\nif [ $# = 1 ]; then ${quick}; else ${rest}; fi\n`;
    await Deno.writeTextFile(`${project}/scripts/test`, script, { mode: 0o755 });
    const { code, stdout } = await new Deno.Command(`${project}/.ci/run`).output();
    const lines = new TextDecoder().decode(stdout).trimEnd().split("\n");
    return [code, ...lines.filter((line) => !line.startsWith("===="))].join("; ");
  };
  const passes = "echo 3 passed, 0 failed";
  const fails = "echo 4 passed, 2 failed; exit 1";
  const parts = "--no-skips; --no-skips --tier full";
  try {
    cpSync(`${PROJECT}/.ci`, `${project}/.ci`, { recursive: true });
    await Deno.mkdir(`${project}/scripts`);
    assertEquals(await run(passes, passes), `0; ${parts}; 6 passed, 0 failed`);
    assertEquals(await run(fails, passes), `1; ${parts}; 7 passed, 2 failed`);
    assertEquals(await run(passes, fails), `1; ${parts}; 7 passed, 2 failed`);
    assertEquals(await run(`${passes}; exit 1`, passes), `1; ${parts}; 6 passed, 1 failed`);
    assertEquals(await run(passes, "true"), `1; ${parts}; 3 passed, 1 failed`);
  } finally {
    await Deno.remove(project, { recursive: true });
  }
});

Deno.test("runner: the pool runs every job, and never more server jobs than the cores allow", async () => {
  const jobs = Array.from({ length: 20 }, (_, i) => job(i < 12 ? "servers" : "cpu"));
  const none = { cpu: 0, servers: 0, contention: 0, alone: 0 };
  const running = { ...none };
  const most = { ...none };
  const ran = new Set<Job>();
  const left = await runPool(jobs, 2, NEVER, async (each) => {
    ran.add(each);
    most[each.load] = Math.max(most[each.load], ++running[each.load]);
    await new Promise((resolve) => setTimeout(resolve, each.load === "cpu" ? 5 : 0));
    running[each.load]--;
    return true;
  });
  assertEquals([left, ran.size, most], [[], 20, { cpu: 2, servers: 3, contention: 0, alone: 0 }]);
});

Deno.test("runner: a contention job shares two cores with one server job at most, and runs on one core too", async () => {
  for (const cores of [1, 2]) {
    const running = new Set<Job>();
    let beside: string[] | undefined;
    const jobs = [job("cpu"), job("contention"), job("servers"), job("cpu")];
    await runPool(jobs, cores, NEVER, async (each) => {
      if (each.load === "contention") beside = [...running].map(({ load }) => load);
      running.add(each);
      await new Promise((resolve) => setTimeout(resolve, each.load === "cpu" ? 0 : 20));
      return running.delete(each);
    });
    assertEquals(beside?.filter((load) => load === "cpu"), []);
  }
});

Deno.test("runner: after a failed build, only the jobs that need it are left", async () => {
  const needy = { ...job("servers"), needsBuild: true };
  for (const isBuilt of [true, false]) {
    const run = (each: Job) => Promise.resolve(each !== BUILD || isBuilt);
    assertEquals(await runPool([BUILD, needy, job("cpu")], 2, NEVER, run), isBuilt ? [] : [needy]);
  }
});

Deno.test("runner: a failure, a crash, an empty file and a hang all count as failed", async () => {
  const shared = await Deno.makeTempDir();
  const run = async (text: string, timeoutMs = 120_000) => {
    const file = `${shared}/a_test.js`;
    await Deno.writeTextFile(file, text);
    return await execute(job("cpu", { files: [file] }), { shared, timeoutMs, signal: NEVER });
  };
  try {
    const mixed = await run(`Deno.test("a", () => {}); Deno.test.ignore("b", () => {});
      Deno.test("c", () => { console.log("a clue"); throw new Error("the cause"); });`);
    assertEquals([mixed.passed, mixed.skipped, mixed.failed], [1, 1, 1]);
    assertMatch(mixed.output, /a clue.*the cause/s);
    assertEquals((await run('Deno.test("a", () => Deno.kill(Deno.pid, "SIGKILL"));')).failed, 1);
    assertEquals((await run("")).failed, 1);
    const hung = await run('Deno.test("a", () => { for (;;); });', 200);
    assert(hung.failed === 1 && hung.output.includes("killed after"), hung.output);
  } finally {
    await Deno.remove(shared, { recursive: true });
  }
});

Deno.test("runner: a batch runs the tests of all its files, and fails if one does not load or has none", async () => {
  const shared = await Deno.makeTempDir();
  const run = (...texts: string[]) => {
    const files = texts.map((_, i) => `${shared}/${i}_test.js`);
    files.forEach((file, i) => Deno.writeTextFileSync(file, texts[i]!));
    return execute(job("cpu", { files }), { shared, timeoutMs: 120_000, signal: NEVER });
  };
  const passes = 'Deno.test("a", () => {});';
  try {
    const mixed = await run(passes, 'Deno.test("b", () => { throw new Error("the cause"); });', passes);
    assertEquals([mixed.passed, mixed.failed], [2, 1]);
    assertMatch(mixed.output, /b => \S*1_test\.js.*the cause/s);
    assertEquals((await run(passes, 'throw new Error("at the top");')).failed, 1);
    const empty = await run(passes, "");
    assert(empty.failed === 1 && empty.output.includes("1_test.js registers no test"), empty.output);
  } finally {
    await Deno.remove(shared, { recursive: true });
  }
});

Deno.test("runner: with --compiled, the end-to-end tests run on a kv that must be compiled", () => {
  const jobsOf = (binary: "packed" | "compiled", stage: string) =>
    stages(binary).find(({ name }) => name === stage)!.jobs;
  assertEquals(jobsOf("compiled", "build").map(({ run }) => "command" in run && run.command.at(-1)), [
    "compiled",
  ]);
  const tested = jobsOf("compiled", "e2e").filter(({ needsBuild }) => needsBuild).map(({ name }) => name);
  const left = jobsOf("packed", "e2e").map(({ name }) => name).filter((name) => !tested.includes(name));
  assertEquals(left, [
    "tests/e2e/entrypoint_test.ts",
    "tests/e2e/packed_test.ts",
    "tests/e2e/start_script_test.ts",
  ]);
  const onSource = jobsOf("packed", "e2e-source").map(({ name }) => name);
  assertEquals(left.filter((name) => !onSource.includes(name)), ["tests/e2e/packed_test.ts"]);
});
