/**
 * Compares kv with etcd and Redis on this machine. A write is acknowledged when all replicas have fsynced it
 * (etcd: two of three). Keys have 16 bytes and values 100.
 *
 * Each round starts one store after the other, loads it, and kills its owner or leader. The output is the table in
 * tests/bench/README.md, with the medians of all rounds. A round takes two minutes, and needs an idle machine.
 *
 *     deno task bench:peers [--rounds 5] [--seconds 2] [--only kv2,kv3,etcd,redis] [--tls] [--json]
 *
 * --tls uses mutual TLS everywhere, and omits Redis.
 *
 *     deno task bench:peers --failover [--rounds 3] [--seconds 10] [--json]
 *
 * counts instead the increments and BullMQ jobs that kv and Redis lose or double when the primary is killed. Its output is the
 * first table of README.md. One of its two failures needs root.
 */

import { parseArgs } from "@std/cli";
import { messageOf } from "../../core/platform/errors.ts";
import { pause, runKv, TempDirectory } from "../e2e/harness/process.ts";
import { type Figures, percentile } from "./failover/figures.ts";
import { etcd } from "./peers/etcd.ts";
import { kv } from "./peers/kv.ts";
import { KEYS, type Operation, type Peer, type PreparedPeer, type RunningPeer } from "./peers/peer.ts";
import { redis } from "./peers/redis.ts";
import { usedUs } from "./cpu_time.ts";
import { compareFailovers, ROUNDS_MAX } from "./queues/failover.ts";
import { countFlag, markdownTable, rounded } from "./report.ts";

const PEERS: readonly Peer[] = [kv(2), kv(3), etcd, redis];
const IN_FLIGHT_COUNTS = [1, 16, 256];
const ADDERS = 64;
/** The timeout for one store in one round. */
const TURN_MS_MAX = 300_000;

/** The number of keys that are written continuously while the owner is killed. */
const PROBES = 16;
const PROBE_EVERY_MS = 4;
const BEFORE_KILL_MS = 500;

/** All figures of one store in one round, by the names of the table's lines. */
async function measure(peer: RunningPeer, seconds: number): Promise<Figures> {
  const figures: Record<string, number> = {};
  // Gives all keys their values.
  await peer.load("put", Math.max(...IN_FLIGHT_COUNTS), seconds, () => {});
  let cpuUs: Figures = {};
  for (const [operation, name] of [["put", "writes"], ["get", "reads"]] as const) {
    for (const inFlight of IN_FLIGHT_COUNTS) {
      const load = await measureLoad(peer, operation, inFlight, seconds);
      figures[`${name}/s, ${inFlight} in flight`] = load.perSecond;
      if (operation === "put") cpuUs = load.cpuUs;
    }
  }
  const adds = await measureLoad(peer, "add", ADDERS, seconds);
  figures[`adds/s on one key, ${ADDERS} in flight`] = adds.perSecond;
  for (const [part, us] of Object.entries(cpuUs)) {
    figures[`CPU time per write: ${part} (us)`] = us;
  }
  figures["failover after `kill -9` of the owner (s)"] = await measurePause(peer) / 1000;
  return figures;
}

async function measureLoad(peer: RunningPeer, operation: Operation, inFlight: number, seconds: number) {
  const used = () =>
    Object.entries(peer.processes).map(([part, pids]) => {
      const us = usedUs(pids.map((pid) => ({ pid })));
      return [part, us.reduce((a, b) => a + b) / us.length] as const;
    });
  let startMs = 0;
  let before = used();
  const operations = await peer.load(operation, inFlight, seconds, () => {
    startMs = performance.now();
    before = used();
  });
  const perSecond = operations / (performance.now() - startMs) * 1000;
  const cpuUs = used().map(([part, us], i) => [part, (us - before[i]![1]) / operations]);
  return { perSecond, cpuUs: Object.fromEntries(cpuUs) as Figures };
}

/** Kills the owner; returns the longest time in which one of the keys could not be written. */
async function measurePause(peer: RunningPeer): Promise<number> {
  let killedMs = Infinity;
  const probes = KEYS.slice(0, PROBES).map(async (key) => {
    let longestMs = 0;
    for (let lastMs = performance.now();; await pause(PROBE_EVERY_MS)) {
      const startMs = performance.now();
      const written = await peer.put(key).then(() => true, () => false);
      if (!written) continue;
      const endMs = performance.now();
      if (endMs > killedMs) longestMs = Math.max(longestMs, endMs - lastMs);
      if (startMs > killedMs) return longestMs;
      lastMs = endMs;
    }
  });
  await pause(BEFORE_KILL_MS);
  const dead = peer.killOwner();
  killedMs = performance.now();
  await dead;
  return Math.max(...await Promise.all(probes));
}

/** The medians of all rounds, as Markdown. */
function table(results: ReadonlyMap<string, readonly Figures[]>): string {
  const [first] = results.values();
  const rows = Object.keys(first![0]!).map((name) => [
    name,
    ...[...results.values()].map((rounds) => rounded(percentile(rounds.map((each) => each[name]!), 50))),
  ]);
  return markdownTable(["", ...results.keys()], rows);
}

/** Rejects on a signal, or when a turn times out. */
const { promise: ended, reject: end } = Promise.withResolvers<never>();
ended.catch(() => {});
for (const signal of ["SIGINT", "SIGTERM"] as const) {
  Deno.addSignalListener(signal, () => end(new Error(`ended by ${signal}`)));
}

async function turn({ start }: PreparedPeer, seconds: number): Promise<Figures> {
  // In the working directory, because the temporary directory may be in memory.
  await using directory = await TempDirectory.make(".");
  await using peer = await start(directory.path);
  const alarm = setTimeout(() => end(new Error(`not done within ${TURN_MS_MAX / 1000} s`)), TURN_MS_MAX);
  try {
    return await Promise.race([measure(peer, seconds), ended]);
  } finally {
    clearTimeout(alarm);
  }
}

/** Prepares all stores first, to report every missing prerequisite at once. */
async function prepare(peers: readonly Peer[], directory: string, tls?: string): Promise<PreparedPeer[]> {
  const prepared = await Promise.allSettled(peers.map((peer) => peer.prepare(directory, tls)));
  const missing = prepared.filter((each) => each.status === "rejected").map(({ reason }) =>
    messageOf(reason)
  );
  if (missing.length > 0) throw new Error([...new Set(missing)].join("\n"));
  return prepared.filter((each) => each.status === "fulfilled").map(({ value }) => value);
}

/** Returns the directory of the servers' certificate. */
async function certificates(directory: string): Promise<string> {
  for (const kind of ["ca", "node"]) await runKv(["cert", kind, "--dir", directory]);
  return `${directory}/node`;
}

async function main(): Promise<void> {
  const flags = parseArgs(Deno.args, {
    string: ["rounds", "seconds", "only"],
    boolean: ["json", "tls", "failover"],
  });
  if (flags.failover) {
    if (flags.tls || flags.only !== undefined) throw new Error("--failover takes neither --tls nor --only");
    const [rounds, seconds] = [
      countFlag("rounds", flags.rounds, 3, ROUNDS_MAX),
      countFlag("seconds", flags.seconds, 10, 60),
    ];
    return await compareFailovers({ rounds, seconds, json: Boolean(flags.json) }, ended);
  }
  const names = PEERS.map(({ name }) => name).filter((name) => !flags.tls || name !== "redis");
  const only = flags.only === undefined ? names : String(flags.only).split(",");
  const unknown = only.filter((name) => !names.includes(name));
  if (unknown.length > 0) throw new Error(`--only ${unknown}: there are ${names.join(", ")}`);
  await using directory = await TempDirectory.make();
  const tls = flags.tls ? await certificates(`${directory.path}/certs`) : undefined;
  const peers = await prepare(PEERS.filter(({ name }) => only.includes(name)), directory.path, tls);
  const results = new Map(peers.map(({ title }) => [title, [] as Figures[]]));
  for (let round = 1; round <= Number(flags.rounds ?? 5); round++) {
    for (const peer of peers) {
      console.error(`round ${round}: ${peer.title}`);
      results.get(peer.title)!.push(await turn(peer, Number(flags.seconds ?? 2)));
    }
  }
  console.log(flags.json ? JSON.stringify(Object.fromEntries(results)) : table(results));
}

await main().then(() => Deno.exit(0), (error) => {
  console.error(messageOf(error));
  Deno.exit(1);
});
