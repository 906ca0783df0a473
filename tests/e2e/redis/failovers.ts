/** A cluster whose data nodes are killed behind a front end that stays, and workloads that run in rounds meanwhile. */

import { assertEquals } from "@std/assert";
import { Cluster } from "../harness/cluster.ts";
import { inSync, type Observer } from "../harness/health.ts";
import { openObserver } from "../harness/load.ts";
import { eventually, KvProcess, TempDirectory } from "../harness/process.ts";
import { Ensemble } from "../harness/zookeepers.ts";
import { portOf, startLibraries } from "./programs.ts";
import { type Layout, MSN_OF, NODES_OF } from "../../layouts.ts";

/** The program of each workload, by name. It prints `round NAME`, and after SIGTERM `ok NAME` or `failed NAME: REASON`. */
export type Workloads = ReadonlyMap<string, KvProcess>;

export interface Stage {
  readonly directory: string;
  readonly cluster: Cluster;
  readonly observer: Observer;
  readonly frontEnd: KvProcess;
  /** That of the front end. Each data node has a Redis port too. */
  readonly port: string;
}

/** Starts three nodes and `kv redis`. */
export async function startStage(stack: AsyncDisposableStack, layout: Layout = "sharded"): Promise<Stage> {
  const directory = stack.use(await TempDirectory.make()).path;
  const { addresses: zk } = stack.use(await Ensemble.start(directory, 1));
  const nodeFlags = ["--redis", "127.0.0.1:"];
  const { data } = NODES_OF[layout];
  const shape = { msn: MSN_OF[layout], masters: 1, data, standbys: 3 - data };
  const cluster = stack.use(await Cluster.start({ zk, directory, ...shape, nodeFlags }));
  const observer = stack.use(openObserver(cluster.masterAddresses));
  await inSync(observer, cluster.nodes, 3);
  const flags = ["--listen", "127.0.0.1:", "--addr", cluster.masterAddresses.join()];
  const frontEnd = stack.use(new KvProcess(["redis", ...flags]));
  return { directory, cluster, observer, frontEnd, port: portOf(await frontEnd.ready("redis")) };
}

/** Starts the workloads of bullmq.mjs. Their last check also uses the Redis port `other`. */
export function startBullMq(
  stack: AsyncDisposableStack,
  port: string,
  other = port,
): { readonly program: KvProcess; readonly workloads: Workloads } {
  const program = stack.use(startLibraries("bullmq.mjs", port, other));
  const names = ["jobs, delays and retries", "priorities", "flows across queues"];
  return { program, workloads: new Map(names.map((name) => [name, program])) };
}

/** Kills and restarts so many data nodes in turn. Each workload makes `rounds` rounds before, between and after. */
export async function killInTurn(
  { cluster, observer }: Stage,
  workloads: Workloads,
  { kills, rounds }: { readonly kills: number; readonly rounds: number },
): Promise<void> {
  for (let i = 0; i < kills; i++) {
    const node = cluster.dataNodes[i % cluster.dataNodes.length]!;
    await allProgress(workloads, rounds);
    await node.process.kill();
    await allProgress(workloads, rounds);
    await cluster.restart(node);
    await inSync(observer, cluster.nodes, 3);
  }
  await allProgress(workloads, rounds);
}

/** Waits for the workload's last line. */
export async function assertSucceeds(name: string, program: KvProcess): Promise<void> {
  assertEquals((await program.line(new RegExp(`^(ok|failed) ${name}.*`)))[0], `ok ${name}`);
}

/** Waits until each workload has made some more rounds, or has failed. */
export async function allProgress(workloads: Workloads, rounds: number): Promise<void> {
  await Promise.all([...workloads].map((workload) => progress(...workload, rounds)));
}

async function progress(name: string, program: KvProcess, count: number): Promise<void> {
  const rounds = () => program.out.split(`round ${name}\n`).length;
  const wanted = rounds() + count;
  await eventually(
    `${name} goes on`,
    () => rounds() >= wanted || program.hasEnded || program.out.includes(`failed ${name}`) || undefined,
  );
}
