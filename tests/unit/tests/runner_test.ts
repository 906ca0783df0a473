/** The test runner: its tiers omit nothing, its pool keeps its limits, and no failure counts as a pass. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { execute } from "../../runner/execute.ts";
import { buildJob, type Job, stages } from "../../runner/jobs.ts";
import { runPool } from "../../runner/pool.ts";
import { TABLES } from "../../sim/transfers/tables.ts";

const BUILD = buildJob("packed");
const NEVER = new AbortController().signal;

function job(load: Job["load"], run: Job["run"] = { command: [] }): Job {
  return { stage: "test", name: load, run, load };
}

Deno.test("runner: the two tiers together run each transfer table once", () => {
  const names = stages().filter(({ name }) => name.endsWith("transfers")).flatMap(({ jobs }) => jobs);
  assertEquals(names.map(({ name }) => name).sort(), TABLES.map(({ name }) => name).sort());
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
    return await execute(job("cpu", { file }), { shared, timeoutMs, signal: NEVER });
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

Deno.test("runner: with --compiled, the end-to-end tests run on a kv that must be compiled", () => {
  const jobsOf = (binary: "packed" | "compiled", stage: string) =>
    stages(binary).find(({ name }) => name === stage)!.jobs;
  assertEquals(jobsOf("compiled", "build").map(({ run }) => "command" in run && run.command.at(-1)), [
    "compiled",
  ]);
  const tested = jobsOf("compiled", "e2e").filter(({ needsBuild }) => needsBuild).map(({ name }) => name);
  const left = jobsOf("packed", "e2e").map(({ name }) => name).filter((name) => !tested.includes(name));
  assertEquals(left, ["tests/e2e/packed_test.ts"]);
});
