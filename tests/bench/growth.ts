/**
 * What ten times the keys, members or Redis connections cost a data node: CPU time per operation, memory, and the time
 * to restart after `kill -9`. Prints a table with the factors. The flags give the larger sizes.
 *
 *     deno task bench:growth [--only keys,members,connections] [--keys 10000000] [--members 1000000]
 *                            [--connections 5000] [--seconds 2]
 *
 * The data lie in the temporary directory. The keys need about 2 GB of page cache, or gets wait for the disk.
 */

import { parseArgs } from "@std/cli";
import { messageOf } from "../../core/platform/errors.ts";
import { Connection } from "../differential/resp.ts";
import { TempDirectory } from "../e2e/harness/process.ts";
import { type BenchCluster, ONE_NODE, startCluster } from "./cluster.ts";
import { usedUs } from "./cpu_time.ts";
import type { Figures } from "./failover/figures.ts";
import { measure } from "./load.ts";
import * as comparison from "./peers/comparison.ts";
import { KEYS, VALUE } from "./peers/peer.ts";
import { commandLoad, prepareWith, RANDOM_KEY } from "./peers/redis_loads.ts";
import { SET } from "./peers/workloads.ts";
import { buildGo } from "./program.ts";
import { cpuPerCommand, fill, usesAt } from "./programs/collections.ts";
import { countFlag, hardware, listFlag, markdownTable, rounded, secondsFlag } from "./report.ts";
import { interruption } from "./signals.ts";
import { keyOf, Workload } from "./workload.ts";

const GROWTH = 10;
/** CPU time per operation may grow by this factor. Memory and restart time may grow as the size does. */
const CPU_FACTOR_MAX = 2;
const IN_FLIGHT = 256;

/** Brings an empty node to a size. Returns the node's CPU time per operation, by operation. */
type Part = (node: BenchCluster, size: number, seconds: number) => Promise<Figures>;

/** Random keys of all, by kv's own client. */
async function keys(node: BenchCluster, size: number, seconds: number): Promise<Figures> {
  using workload = new Workload([node.master], seconds);
  await workload.fill(size);
  const any = () => keyOf(Math.floor(Math.random() * size));
  const operations = {
    get: async () => await workload.client.get(any()) ?? Promise.reject(new Error("a key is missing")),
    put: () => workload.client.put(any(), VALUE),
  };
  const figures: Record<string, number> = {};
  for (const [name, operate] of Object.entries(operations)) {
    let beforeUs = 0;
    const { operations } = await measure(IN_FLIGHT, seconds, operate, () => beforeUs = usedUs([node])[0]!);
    figures[name] = (usedUs([node])[0]! - beforeUs) / operations;
  }
  return figures;
}

/** One collection of each type. */
async function members(node: BenchCluster, size: number, seconds: number): Promise<Figures> {
  using connection = await Connection.open(node.redisPort);
  await fill(connection, size);
  const figures: Record<string, number> = {};
  // The first pass only lets V8 compile the code.
  for (const share of [0.5, 1]) {
    for (const [name, next] of usesAt(size)) {
      figures[name] = await cpuPerCommand(node, connection, next, seconds * share / 2);
    }
  }
  return figures;
}

/** Every connection has one command in flight. */
async function connections(node: BenchCluster, size: number, seconds: number): Promise<Figures> {
  await using directory = await TempDirectory.make();
  const client = await buildGo("peers/resp.go", directory.path);
  await prepareWith(node, KEYS.map((key) => ["SET", key, VALUE]));
  const figures: Record<string, number> = {};
  for (const commands of [SET, { command: ["GET", RANDOM_KEY], reply: `$${VALUE.length}\r\n` }]) {
    await using load = commandLoad(client, node, { ...commands, connections: size });
    await comparison.warmUp(load, seconds);
    const { cpuUs } = await comparison.measure({ processes: { owner: [node.pid] } }, load, seconds);
    figures[commands.command[0]!] = cpuUs.owner!;
  }
  return figures;
}

const PARTS: Readonly<Record<string, readonly [Part, large: number]>> = {
  keys: [keys, 10_000_000],
  members: [members, 1_000_000],
  connections: [connections, 5000],
};

const ended = interruption();

/** The lines of the table for one size. */
async function measureAt(part: Part, size: number, seconds: number) {
  await using node = await startCluster(ONE_NODE);
  const cpuUs = await Promise.race([part(node, size, seconds), ended]);
  const { mostMiB } = node.memory();
  await node.end("SIGKILL");
  const restarted = await startCluster(ONE_NODE, node.directory);
  const restartedMiB = restarted.memory().mostMiB;
  await restarted.end("SIGKILL");
  return [
    ...Object.entries(cpuUs).map(([name, us]) => [`CPU time per ${name} (us)`, us, CPU_FACTOR_MAX] as const),
    ["peak memory (MiB)", mostMiB, GROWTH],
    ["restart (s)", restarted.startMs / 1000, GROWTH],
    ["peak memory of the restart (MiB)", restartedMiB, GROWTH],
  ] as const;
}

async function main(): Promise<void> {
  const flags = parseArgs(Deno.args, { string: ["only", "seconds", ...Object.keys(PARTS)] });
  const seconds = secondsFlag("seconds", flags.seconds, 2);
  const chosen = listFlag("only", flags.only, Object.keys(PARTS))
    .map((name) => [name, countFlag(name, flags[name], PARTS[name]![1])] as const);
  const rows: string[][] = [];
  for (const [name, size] of chosen) {
    const sizes = [Math.ceil(size / GROWTH), size];
    const title = `${sizes.map((each) => each.toLocaleString("en-US")).join(" to ")} ${name}`;
    console.error(title);
    const small = await measureAt(PARTS[name]![0], sizes[0]!, seconds);
    const large = await measureAt(PARTS[name]![0], size, seconds);
    for (const [i, [what, before, limit]] of small.entries()) {
      const after = large[i]![1];
      const figures = [rounded(before), rounded(after), (after / before).toFixed(1), `${limit}`];
      rows.push([i === 0 ? title : "", what, ...figures, after / before <= limit ? "yes" : "no"]);
    }
  }
  console.log(markdownTable(["growth", "of", "small", "large", "factor", "limit", "met"], rows, 2));
  console.log(`\nAll on one machine: ${hardware()}.`);
}

await main().then(() => Deno.exit(0), (error) => {
  console.error(messageOf(error));
  Deno.exit(1);
});
