/**
 * The CPU time of many kinds of load beside Redis': idle servers, connections, pub/sub, streams, expiry, scans, the
 * native client and the command line. It shows where kv is furthest behind.
 */

import { TempDirectory } from "../e2e/harness/process.ts";
import { readFlags } from "../runner/driver.ts";
import { integer, positive, text, UsageError } from "../runner/flags.ts";
import { AGAINST, AGAINST_NOTE, storesOf } from "./against.ts";
import { childrenCpuUs } from "./meter/libc.ts";
import { hardware, markdownTable, ratio, rounded } from "./report.ts";
import { interruption } from "./signals.ts";
import { Deployment } from "./width/deployment.ts";
import type { Load } from "./width/load.ts";
import { type Section, SECTIONS } from "./width/table.ts";

const { only, rounds, scale, against } = readFlags({
  only: text("the rows whose titles match, such as 'kv up: SET' or SCAN", "REGEX"),
  rounds: integer("of each load on each store; all but the first are warm", 3, { min: 2 }),
  scale: positive("multiplies the number of operations in the longer loads", 1),
  against: AGAINST,
}, AGAINST_NOTE);

/** Runs one round, and resolves with the CPU time of an operation in microseconds. */
async function costOf(load: Load, on: Deployment, { counts }: Section): Promise<number> {
  const usedUs = async () => counts === "programs" ? childrenCpuUs() : await on.cpuUsWhenIdle();
  const work = await load(on);
  const beforeUs = await usedUs();
  const operations = await work();
  const us = await usedUs() - beforeUs;
  on.closeClients();
  return us / operations;
}

/** `costs` has the rounds of each store: this kv, Redis, and the others. */
function rowOf(title: string, costs: readonly number[][]): string[] {
  const [ours, redis, ...others] = costs.map((us) => Math.min(...us.slice(1)));
  const compared = others.flatMap((us) => [rounded(us), ratio(ours, us)]);
  return [title, ...[costs[0]![0]!, ours!, redis!].map(rounded), ratio(ours, redis), ...compared];
}

async function* rowsOf(section: Section): AsyncGenerator<string[]> {
  const loads = Object.entries(section.loads)
    .map(([name, load]) => ({ title: `${section.title}: ${name}`, load }))
    .filter(({ title }) => new RegExp(only ?? "").test(title));
  if (loads.length === 0) return;
  await using stack = running.use(new AsyncDisposableStack());
  const deployments = stores.map((store) => stack.use(new Deployment(store, scale)));
  for (const deployment of deployments) await deployment.start(section.layout);
  for (const { title, load } of loads) {
    const costs = deployments.map((): number[] => []);
    for (let round = 0; round < rounds; round++) {
      for (const [i, on] of deployments.entries()) costs[i]!.push(await costOf(load, on, section));
    }
    yield rowOf(title, costs);
  }
}

async function allRows(): Promise<string[][]> {
  const rows: string[][] = [];
  for (const section of SECTIONS) {
    for await (const row of rowsOf(section)) {
      console.error(`${Math.round(performance.now() / 1000)} s: ${row.join(" | ")}`);
      rows.push(row);
    }
  }
  if (rows.length === 0) throw new UsageError(`no row matches ${only}`);
  return rows;
}

await using scratch = await TempDirectory.make();
await using running = new AsyncDisposableStack();
const stores = await storesOf(against, scratch.path);
const rows = await Promise.race([allRows(), interruption()]);
const head = ["CPU time in µs", "kv, first", "kv, warm", "Redis", "warm ÷ Redis"];
const compared = stores.slice(2).flatMap(({ title }) => [title, "ours / this"]);
console.log(`${markdownTable([...head, ...compared], rows)}\n\nAll on one machine: ${hardware()}.`);
