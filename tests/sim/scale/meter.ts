/** Counts the messages, bytes and fsyncs of each server under one workload. */

import type { Fleet } from "./fleet.ts";
import { type LoadName, LOADS, Progress } from "./loads.ts";

const WARM_UP_MS = 200;

/** Messages and bytes are those that the server sends, plus those that it receives. */
export interface Counts {
  messages: number;
  bytes: number;
  syncs: number;
}

export interface Measurement {
  /** Completed in the whole cluster. */
  readonly operations: number;
  readonly dataNodes: readonly Counts[];
  readonly standbys: readonly Counts[];
  readonly master: Counts;
  /** The sum over the data nodes, by method. */
  readonly byMethod: ReadonlyMap<string, Counts>;
}

/** Runs the workload, and counts for `durationMs` of virtual time. Rejects if an operation fails. */
export async function measure(fleet: Fleet, name: LoadName, durationMs: number): Promise<Measurement> {
  const { network, nodes, dataNodes, standbys, masters } = fleet.cluster;
  const progress = new Progress();
  await LOADS[name](fleet, progress);
  await fleet.pass(WARM_UP_MS);
  const byServer = new Map<string, Counts>();
  const byMethod = new Map<string, Counts>();
  network.onMessage = ({ from, to, path, bytes }) => {
    for (const server of [from, to]) {
      add(countsOf(byServer, server), bytes);
      if (server.startsWith("data")) add(countsOf(byMethod, path), bytes);
    }
  };
  for (const { name, disk } of nodes) countsOf(byServer, name).syncs -= disk!.syncs;
  const before = progress.operations;
  await fleet.pass(durationMs);
  const operations = progress.operations - before;
  for (const { name, disk } of nodes) countsOf(byServer, name).syncs += disk!.syncs;
  network.onMessage = undefined;
  progress.isRunning = false;
  while (progress.tasks.length > 0) await fleet.run(Promise.all(progress.tasks.splice(0)));
  const of = ({ name }: { readonly name: string }) => countsOf(byServer, name);
  return {
    operations,
    dataNodes: dataNodes.map(of),
    standbys: standbys.map(of),
    master: of(masters[0]!),
    byMethod,
  };
}

/** Each count at the server where it is highest. */
export function busiest(servers: readonly Counts[]): Counts {
  return each((kind) => Math.max(...servers.map((counts) => counts[kind])));
}

export function mean(servers: readonly Counts[]): Counts {
  return each((kind) => servers.reduce((sum, counts) => sum + counts[kind], 0) / servers.length);
}

export function divided(counts: Counts, by: number): Counts {
  return each((kind) => counts[kind] / by);
}

function each(value: (kind: keyof Counts) => number): Counts {
  return { messages: value("messages"), bytes: value("bytes"), syncs: value("syncs") };
}

function countsOf(map: Map<string, Counts>, name: string): Counts {
  return map.get(name) ?? map.set(name, each(() => 0)).get(name)!;
}

function add(counts: Counts, bytes: number): void {
  counts.messages++;
  counts.bytes += bytes;
}
