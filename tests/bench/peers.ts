/**
 * Compares kv with Redis, Valkey, Kvrocks and etcd on this machine, which should be idle. It prints the tables of
 * commands/manual/benchmarks.md, where the method is.
 *
 *     deno task bench:peers [--layouts] [--quick] [--workloads set,get16,bullmq] [--only kv2,redis]
 *                           [--against PROGRAM] [--rounds 3] [--seconds 1] [--warm 2] [--tls] [--json]
 *
 * --layouts    only the first table: both layouts beside the fastest durable Redis or Valkey
 * --quick      one short round without kv-redis and kv-keys
 * --workloads  workloads or their groups, as peers/workloads.ts names them, and `failover`
 * --only       stores: kv-single, kv2 (sharded), kv-server, kv-up, kv-redis, kv-keys, kv-nodes, kv3, etcd, kvrocks,
 *              redis, redis8, valkey, each of these three with -alone, and redis-nosync
 * --against    also runs the servers of another version of kv, such as scripts/kv of another checkout
 * --warm       seconds of warm-up for code that V8 compiles; a busy machine needs more
 * --tls        uses mutual TLS everywhere, and omits Redis and its protocol
 *
 * After a failed workload or a signal it still prints what it has measured, and exits with 1.
 *
 *     deno task bench:peers --failover [--only losses,pauses] [--rounds 3] [--seconds 10] [--json]
 *
 * measures the failovers of three machines instead, in Sentinel mode and through `kv redis`. It prints two tables:
 *
 * losses  the increments and BullMQ jobs that kv and Redis lose or double when the primary is killed, as in README.md.
 *         One of its two failures needs root
 * pauses  how long kv's writes pause when each machine is killed, paused or cut off. It needs root
 *
 *     deno task bench:peers --sweep [--workloads REGEX] [--against PROGRAM] [--rounds 3] [--seconds 0.15] [--warm 1]
 *     deno task bench:peers --capacity [--workloads REGEX] [--against PROGRAM]
 *
 * compare a lone `kv server` with Redis 8, or with another version of kv. The first measures the CPU time of many shapes
 * of commands, and the second memory, restarts and latency for large data. --workloads chooses shapes or sizes by name.
 */

import { parseArgs } from "@std/cli";
import { messageOf } from "../../core/platform/errors.ts";
import { runKv, TempDirectory } from "../e2e/harness/process.ts";
import { Comparison, type Plan } from "./peers/comparison.ts";
import { etcd } from "./peers/etcd.ts";
import { kv, kvInOneProcess } from "./peers/kv.ts";
import { kvrocks } from "./peers/kvrocks.ts";
import type { Peer, PreparedPeer } from "./peers/peer.ts";
import { REDIS_PEERS } from "./peers/redis.ts";
import { type Group, GROUPS, NO_SYNC, otherOf, OWN_CLIENTS, subjectsOf } from "./peers/workloads.ts";
import { compareFailovers, ROUNDS_MAX, TABLES } from "./queues/failover.ts";
import { countFlag, hardware, listFlag, secondsFlag } from "./report.ts";
import { interruption } from "./signals.ts";
import { capacity } from "./sweep/capacity.ts";
import { pairOf } from "./sweep/lone_server.ts";
import { sweep } from "./sweep/sweep.ts";

const ONE_NODE = { data: 1, standbys: 1, frontEnd: "node" } as const;
const TWO_NODES = { data: 2, standbys: 0, frontEnd: "node" } as const;

/** The stores that --against doubles. */
function versioned(version: { readonly program?: string }): Peer[] {
  return [
    kv("kv-single", "kv, single slot", { ...ONE_NODE, msn: 1, ...version }),
    kv("kv2", "kv, sharded", { ...ONE_NODE, ...version }),
    kv("kv-nodes", "kv, 2 data nodes", { ...TWO_NODES, ...version }),
    kvInOneProcess("server", version),
    kvInOneProcess("up", version),
  ];
}

const PEERS: readonly Peer[] = [
  ...versioned({}),
  kv("kv3", "kv, 3 replicas", { data: 1, standbys: 2 }),
  kv("kv-redis", "kv behind `kv redis`", { ...ONE_NODE, frontEnd: "apart" }),
  kv("kv-keys", "kv, order `keys`", { ...ONE_NODE, order: "keys" }),
  ...REDIS_PEERS,
  kvrocks,
  etcd,
];
const WITH_TLS = ["kv-single", "kv2", "kv-nodes", "kv3", "etcd"];

const FULL = { rounds: 3, seconds: 1, warmSeconds: 2 };
const QUICK = { rounds: 1, seconds: 0.4, warmSeconds: 0.6 };

/** The counterparts of the chosen stores in another version. */
function othersOf(chosen: readonly string[], program: string): Peer[] {
  return versioned({ program }).filter(({ name }) => chosen.includes(name)).map((peer) => ({
    name: otherOf(peer.name),
    async prepare(directory, tls) {
      const prepared = await peer.prepare(directory, tls);
      return typeof prepared === "string" ? prepared : { ...prepared, title: `other ${prepared.title}` };
    },
  }));
}

/** Prepares all stores and clients first, to report every missing prerequisite at once. */
async function prepare(
  peers: readonly Peer[],
  groups: readonly Group[],
  directory: string,
  tls?: string,
): Promise<Pick<Plan, "peers" | "groups"> & { skipped: string[] }> {
  const stores = peers.map(async (peer) => [peer.name, await peer.prepare(directory, tls)] as const);
  const steps = new Set(groups.map(({ prepare }) => prepare));
  const results = new Map([...steps].map((step) => [step, step?.(directory)]));
  const clients = groups.map(async (group) => ({
    ...group,
    prepared: await results.get(group.prepare) ?? "",
  }));
  const missing = (await Promise.allSettled([...stores, ...clients]))
    .flatMap((each) => each.status === "rejected" ? [messageOf(each.reason)] : []);
  if (missing.length > 0) throw new Error([...new Set(missing)].join("\n"));
  const prepared = new Map<string, PreparedPeer>();
  const skipped = [] as string[];
  for (const [name, peer] of await Promise.all(stores)) {
    if (typeof peer === "string") skipped.push(peer);
    else prepared.set(name, peer);
  }
  return { peers: prepared, groups: await Promise.all(clients), skipped: [...new Set(skipped)] };
}

/** Returns the directory of the servers' certificate. */
async function certificates(directory: string): Promise<string> {
  for (const kind of ["ca", "node"]) await runKv(["cert", kind, "--dir", directory]);
  return `${directory}/node`;
}

/** The groups with the workloads that the flag chooses, and whether it chooses the failover. */
function chooseWorkloads(
  flag: unknown,
  tls: boolean,
  onlyLayouts: boolean,
): { groups: Group[]; hasFailover: boolean } {
  const possible = GROUPS.filter(({ hasTls, layouts }) => (hasTls || !tls) && (layouts || !onlyLayouts));
  const names = possible.flatMap((group) => [group, ...group.workloads].map(({ name }) => name));
  const chosen = listFlag("workloads", flag, onlyLayouts ? names : [...names, "failover"]);
  const groups = possible.map((group) => ({
    ...group,
    peers: group.peers
      .filter((name) => !onlyLayouts || [...subjectsOf(group), ...group.baselines, NO_SYNC].includes(name))
      .flatMap((name) => [name, otherOf(name)]),
    workloads: group.workloads.filter(({ name }) => chosen.includes(name) || chosen.includes(group.name)),
  }));
  const hasFailover = chosen.includes("failover");
  const isUsed = ({ name, workloads }: Group) =>
    workloads.length > 0 || hasFailover && name === OWN_CLIENTS.name;
  return { groups: groups.filter(isUsed), hasFailover };
}

async function compareLoneServers(
  flags: Readonly<Record<string, unknown>>,
  ended: Promise<never>,
): Promise<void> {
  const foreign = ["json", "tls", "failover", "quick", "layouts", "only"]
    .concat(flags.capacity ? ["sweep", "rounds", "seconds", "warm"] : []).find((name) => flags[name]);
  if (foreign !== undefined) {
    throw new Error(`--${foreign} does not go with --${flags.capacity ? "capacity" : "sweep"}`);
  }
  const stores = pairOf(flags.against as string | undefined);
  const names = new RegExp(String(flags.workloads ?? ""));
  const pace = {
    rounds: countFlag("rounds", flags.rounds, 3),
    seconds: secondsFlag("seconds", flags.seconds, 0.15),
    warmSeconds: secondsFlag("warm", flags.warm, 1),
  };
  await using parts = new AsyncDisposableStack();
  const table = flags.sweep ? sweep(parts, stores, names, pace) : capacity(parts, stores, names);
  console.log(`${await Promise.race([table, ended])}\nAll on one machine: ${hardware()}.`);
}

async function main(): Promise<void> {
  const flags = parseArgs(Deno.args, {
    string: ["rounds", "seconds", "warm", "only", "workloads", "against"],
    boolean: ["json", "tls", "failover", "quick", "layouts", "sweep", "capacity"],
    unknown: (arg: string) => {
      throw new Error(`${arg} is unknown. The top of tests/bench/peers.ts lists the flags`);
    },
  });
  const ended = interruption();
  if (flags.sweep || flags.capacity) return await compareLoneServers(flags, ended);
  if (flags.failover) {
    if (
      flags.tls || flags.quick || flags.layouts ||
      (flags.workloads ?? flags.warm ?? flags.against) !== undefined
    ) {
      throw new Error("--failover takes only --only, --rounds, --seconds and --json");
    }
    return await compareFailovers({
      rounds: countFlag("rounds", flags.rounds, 3, ROUNDS_MAX),
      seconds: countFlag("seconds", flags.seconds, 10, 60),
      json: Boolean(flags.json),
      tables: listFlag("only", flags.only, TABLES),
    }, ended);
  }
  const pace = flags.quick ? QUICK : FULL;
  const rounds = countFlag("rounds", flags.rounds, pace.rounds);
  const seconds = secondsFlag("seconds", flags.seconds, pace.seconds);
  const { groups, hasFailover } = chooseWorkloads(
    flags.workloads,
    Boolean(flags.tls),
    Boolean(flags.layouts),
  );
  const only = listFlag("only", flags.only, flags.tls ? WITH_TLS : PEERS.map(({ name }) => name))
    .filter((name) => !["kv-redis", "kv-keys"].includes(name) || !flags.quick || flags.only !== undefined);
  const peers = [
    ...PEERS.filter(({ name }) => only.includes(name)),
    ...flags.against === undefined ? [] : othersOf(only, String(flags.against)),
  ].filter(({ name }) => groups.some(({ peers }) => peers.includes(name)));
  if (peers.length === 0) throw new Error("none of these stores runs any of these workloads");

  await using directory = await TempDirectory.make();
  const tls = flags.tls ? await certificates(`${directory.path}/certs`) : undefined;
  const { skipped, ...prepared } = await prepare(peers, groups, directory.path, tls);
  for (const note of skipped) console.error(note);
  const warmSeconds = secondsFlag("warm", flags.warm, pace.warmSeconds);
  const failovers = hasFailover ? rounds : 0;
  await using comparison = new Comparison({ ...prepared, rounds, seconds, warmSeconds, failovers, ended });
  const results = await comparison.run();
  const footer = [`Rounds: ${rounds} of ${seconds} s. All on one machine: ${hardware()}.`, ...skipped];
  console.log(flags.json ? results.json() : `${results.markdown(groups)}\n\n${footer.join("\n")}`);
  if (comparison.failures.length > 0) throw new Error(["Failed:", ...comparison.failures].join("\n- "));
}

await main().then(() => Deno.exit(0), (error) => {
  console.error(messageOf(error));
  Deno.exit(1);
});
