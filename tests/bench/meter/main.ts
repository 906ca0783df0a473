/** `bench meter`: what a command costs, finely enough to see 1 %. */

import { existsSync, rmSync } from "node:fs";
import { relative } from "node:path";
import { TempDirectory } from "../../e2e/harness/process.ts";
import { readFlags } from "../../runner/driver.ts";
import { choice, integer, listOf, positive, text, toggle, UsageError } from "../../runner/flags.ts";
import { BINARY, PROJECT } from "../../runner/jobs.ts";
import { buildIfStale } from "../binary.ts";
import { hardware } from "../report.ts";
import { prepare } from "./client.ts";
import { type Count, count, type CountPlan, countsText } from "./count.ts";
import { takeTurnsOnOneCore } from "./libc.ts";
import { COMMON_KEYS, type LoadName, LOADS } from "./loads.ts";
import { LAYOUTS, Servers } from "./servers.ts";
import { type Subject, subjectOf } from "./subjects.ts";
import { time } from "./time.ts";
import { CodeChanged } from "./tracee.ts";

const USUAL_LOADS: readonly LoadName[] = ["get", "get16", "mget", "set", "set16"];
/** A server is started again if V8 replaces its code during a count. */
const STARTS_MAX = 4;
const NOTES =
  `A count follows the main thread of a real server with ptrace, on x86-64 Linux. It leaves out the kernel,
other threads, garbage collection and cache misses. V8 compiles other code for another mix of commands, so
compare only figures with the same --loads and --connections.`;

const flags = readFlags({
  loads: listOf(choice("loads", Object.keys(LOADS) as LoadName[]), USUAL_LOADS),
  against: listOf(
    text("also measure these: a commit, a checkout, a packed kv or a redis-server", "OTHER"),
    undefined,
  ),
  binary: toggle("measure bin/kv, which is built if it is stale, instead of the source"),
  layout: choice(
    "a standalone server, which is the default; the same behind kv redis; or three machines",
    LAYOUTS,
  ),
  connections: integer("connections of the loads that take several", 2, { max: 1000 }),
  rounds: integer("counted rounds of each load", 3),
  functions: integer("list so many of the costliest functions", 0, { min: 0 }),
  steps: toggle("step every instruction; this checks the meter, since the count must be the same"),
  time: toggle("measure CPU time instead of counting"),
  seconds: positive("with --time: CPU seconds for each load and subject", 2),
  warm: positive("with --time: CPU seconds of warm-up; V8 optimizes late", 30),
  "as-counted": toggle("with --time: use the clock and V8's flags of a count, as a busy machine needs"),
}, NOTES);
const { loads, connections, layout = "standalone" } = flags;
const isHeld = !flags.time || flags["as-counted"];

if (layout === "peers" && isHeld) {
  throw new UsageError("three machines need their real clocks: use --time without --as-counted");
}
if (flags.time && (flags.functions > 0 || flags.steps)) {
  throw new UsageError("--functions and --steps do not go with --time");
}
if (!flags.time && Deno.build.arch !== "x86_64") throw new UsageError("only --time works on this processor");
if (new Set(loads).size < loads.length) throw new UsageError("--loads names a load twice");

/**
 * It lies in the checkout, because the temporary directory may be in memory. The meter blocks, and cannot clean up at a
 * signal, so the next run does.
 */
async function makeScratch(): Promise<TempDirectory> {
  const parent = `${PROJECT}/bin/meter`;
  Deno.mkdirSync(parent, { recursive: true });
  for (const { name: pid } of Deno.readDirSync(parent)) {
    if (!existsSync(`/proc/${pid}`)) rmSync(`${parent}/${pid}`, { recursive: true, force: true });
  }
  Deno.mkdirSync(`${parent}/${Deno.pid}`, { recursive: true });
  return await TempDirectory.make(`${parent}/${Deno.pid}`);
}

async function start(subject: Subject): Promise<Servers> {
  console.error(`${Math.round(performance.now() / 1000)} s: starting ${subject.title}`);
  await using stack = new AsyncDisposableStack();
  const servers = stack.use(await Servers.start(subject, { layout, isHeld, scratch: scratch.path }));
  using connection = servers.connect();
  prepare(connection, COMMON_KEYS, 250);
  stack.move();
  return servers;
}

async function countsOf(subject: Subject, plan: CountPlan): Promise<Count[]> {
  for (let starts = 1;; starts++) {
    await using servers = await start(subject);
    try {
      return await count(servers, plan);
    } catch (error) {
      if (!(error instanceof CodeChanged) || starts === STARTS_MAX) throw error;
    }
  }
}

if (flags.binary) buildIfStale();
await using scratch = await makeScratch();
const ours = relative(".", flags.binary ? BINARY : PROJECT) || ".";
const subjects: Subject[] = [];
for (const name of [ours, ...new Set(flags.against)]) subjects.push(await subjectOf(name, scratch.path));
if (layout !== "standalone" && subjects.some(({ isKv }) => !isKv)) {
  throw new UsageError("the meter runs Redis only with --layout standalone");
}

takeTurnsOnOneCore();
if (flags.time) {
  await using stack = new AsyncDisposableStack();
  const started: Servers[] = [];
  for (const subject of subjects) started.push(stack.use(await start(subject)));
  console.log(await time(started, { loads, connections, seconds: flags.seconds, warmSeconds: flags.warm }));
} else {
  const plan = {
    loads,
    connections,
    rounds: flags.rounds,
    functions: flags.functions,
    onlySteps: flags.steps,
  };
  const counts: Count[][] = [];
  for (const subject of subjects) counts.push(await countsOf(subject, plan));
  console.log(countsText(counts));
}
console.log(`\nFor each operation, with ${connections} connections, on ${hardware()}.`);
