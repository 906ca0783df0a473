/** `bench stores` compares kv with Redis, Valkey, Kvrocks and etcd. commands/manual/benchmarks.md has the method. */

import { runKv, TempDirectory } from "../e2e/harness/process.ts";
import { messageOf } from "../../core/platform/errors.ts";
import { integer, listOf, positive, text, toggle, UsageError, type Values } from "../runner/flags.ts";
import { setUp } from "./binary.ts";
import { CLUSTER_STORES } from "./stores/cluster.ts";
import { Comparison, type Plan } from "./stores/comparison.ts";
import { etcd } from "./stores/etcd.ts";
import { kv, kvInOneProcess } from "./stores/kv.ts";
import { kvrocks } from "./stores/kvrocks.ts";
import { kvMachines, REDIS_MACHINES } from "./stores/machines.ts";
import type { PreparedStore, Store } from "./stores/store.ts";
import { REDIS_STORES } from "./stores/redis.ts";
import { type Group, GROUPS, NO_SYNC, otherOf, OWN_CLIENTS, subjectsOf } from "./stores/workloads.ts";
import { compareFailovers, ROUNDS_MAX, TABLES } from "./queues/failover.ts";
import { hardware } from "./report.ts";
import { interruption } from "./signals.ts";
import { capacity } from "./sweep/capacity.ts";
import { pairOf } from "./sweep/standalone_server.ts";
import { sweep } from "./sweep/sweep.ts";

const ONE_NODE = { data: 1, standbys: 1, frontEnd: "node" } as const;
const TWO_NODES = { data: 2, standbys: 0, frontEnd: "node" } as const;

/** The stores that --against doubles. */
function versioned(version: { readonly program?: string }): Store[] {
  return [
    kv("kv-single", "kv, single slot", { ...ONE_NODE, msn: 1, ...version }),
    kv("kv2", "kv, 137 slots", { ...ONE_NODE, ...version }),
    kv("kv-nodes", "kv, 2 data nodes", { ...TWO_NODES, ...version }),
    kvInOneProcess("server", version),
    kvInOneProcess("up", version),
    kvMachines("direct", version),
    kvMachines("proxy", version),
  ];
}

const STORES: readonly Store[] = [
  ...versioned({}),
  kv("kv3", "kv, 3 replicas", { data: 1, standbys: 2 }),
  kv("kv-redis", "kv behind `kv redis`", { ...ONE_NODE, frontEnd: "apart" }),
  kv("kv-keys", "kv, order `keys`", { ...ONE_NODE, order: "keys" }),
  ...REDIS_STORES,
  ...REDIS_MACHINES,
  ...CLUSTER_STORES,
  kvrocks,
  etcd,
];
const WITH_TLS = ["kv-single", "kv2", "kv-nodes", "kv3", "etcd"];

const FULL = { rounds: 3, seconds: 1, warmSeconds: 2 };
const QUICK = { rounds: 1, seconds: 0.4, warmSeconds: 0.6 };
const SWEEP = { rounds: 3, seconds: 0.15, warmSeconds: 1 };
const FAILOVERS = { rounds: 3, seconds: 10, secondsMax: 60 };

const FLAGS = {
  layouts: toggle("only the table of both layouts beside the fastest durable Redis or Valkey"),
  quick: toggle("one short round, without kv-redis and kv-keys"),
  workloads: text(
    "workloads and groups, with commas between them; for --sweep and --capacity, a pattern",
    "NAMES",
  ),
  only: listOf(text("stores; for --failover, tables", "NAME"), undefined),
  against: text(
    "also run another version of kv: its bin/kv, or its scripts/kv to compare the sources",
    "PROGRAM",
  ),
  rounds: integer(`turns of each store (default: ${FULL.rounds})`, undefined),
  seconds: positive(`the length of a turn (default: ${FULL.seconds})`, undefined),
  warm: positive(
    `seconds of warm-up for V8; a busy machine needs more (default: ${FULL.warmSeconds})`,
    undefined,
  ),
  tls: toggle("use mutual TLS everywhere, and omit Redis and its protocol"),
  json: toggle("print every round as JSON"),
  failover: toggle("instead, the failovers of three machines; most need root"),
  sweep: toggle("instead, the CPU time of many shapes of commands on a standalone server"),
  capacity: toggle("instead, memory, restarts and latency of a standalone server with large data"),
};
type Flags = Values<typeof FLAGS>;

/** The flags that go with each other mode. */
const MODES = {
  failover: ["only", "rounds", "seconds", "json"],
  sweep: ["workloads", "against", "rounds", "seconds", "warm"],
  capacity: ["workloads", "against"],
};

const NOTES = `Stores: ${STORES.map(({ name }) => name).join(", ")}
Groups, each with its workloads:
${
  GROUPS.map(({ name, workloads }) => `  ${name}: ${workloads.map(({ name }) => name).join(", ")}`).join(
    "\n",
  )
}
  failover
Tables of --failover: ${TABLES.join(", ")}
The machine should be idle. After a failed workload or a signal, it prints what it has measured, and exits with 1.`;

/** The names that a flag lists, where the other flags decide which there are. Without the flag, all. */
function among(
  flag: string,
  chosen: readonly string[] | undefined,
  known: readonly string[],
): readonly string[] {
  const unknown = chosen?.find((name) => !known.includes(name));
  if (unknown !== undefined) throw new UsageError(`--${flag} "${unknown}": give some of ${known.join(", ")}`);
  return chosen ?? known;
}

function checkMode(flags: Flags): void {
  const given = Object.entries(flags).filter(([, value]) => value).map(([name]) => name);
  for (const [mode, allowed] of Object.entries(MODES).filter(([mode]) => given.includes(mode))) {
    const foreign = given.find((name) => name !== mode && !allowed.includes(name));
    if (foreign !== undefined) throw new UsageError(`--${foreign} does not go with --${mode}`);
  }
}

function paceOf({ rounds, seconds, warm }: Flags, usual: typeof FULL): typeof FULL {
  return {
    rounds: rounds ?? usual.rounds,
    seconds: seconds ?? usual.seconds,
    warmSeconds: warm ?? usual.warmSeconds,
  };
}

/** The counterparts of the chosen stores in another version. */
function othersOf(chosen: readonly string[], program: string): Store[] {
  return versioned({ program }).filter(({ name }) => chosen.includes(name)).map((store) => ({
    name: otherOf(store.name),
    async prepare(directory, tls) {
      const prepared = await store.prepare(directory, tls);
      return typeof prepared === "string" ? prepared : { ...prepared, title: `other ${prepared.title}` };
    },
  }));
}

/** Prepares all stores and clients first, to report every missing prerequisite at once. */
async function prepare(
  stores: readonly Store[],
  groups: readonly Group[],
  directory: string,
  tls?: string,
): Promise<Pick<Plan, "stores" | "groups"> & { skipped: string[] }> {
  const preparing = stores.map(async (store) => [store.name, await store.prepare(directory, tls)] as const);
  const steps = new Set(groups.map(({ prepare }) => prepare));
  const results = new Map([...steps].map((step) => [step, step?.(directory)]));
  const clients = groups.map(async (group) => ({
    ...group,
    prepared: await results.get(group.prepare) ?? "",
  }));
  const missing = (await Promise.allSettled([...stores, ...clients]))
    .flatMap((each) => each.status === "rejected" ? [messageOf(each.reason)] : []);
  if (missing.length > 0) throw new Error([...new Set(missing)].join("\n"));
  const prepared = new Map<string, PreparedStore>();
  const skipped = [] as string[];
  for (const [name, store] of await Promise.all(preparing)) {
    if (typeof store === "string") skipped.push(store);
    else prepared.set(name, store);
  }
  return { stores: prepared, groups: await Promise.all(clients), skipped: [...new Set(skipped)] };
}

/** Returns the directory of the servers' certificate. */
async function certificates(directory: string): Promise<string> {
  for (const kind of ["ca", "node"]) await runKv(["cert", kind, "--dir", directory]);
  return `${directory}/node`;
}

/** The groups with the workloads that the flag chooses, and whether it chooses the failover. */
function chooseWorkloads(
  flag: string | undefined,
  tls: boolean,
  onlyLayouts: boolean,
): { groups: Group[]; hasFailover: boolean } {
  const possible = GROUPS.filter(({ hasTls, layouts }) => (hasTls || !tls) && (layouts || !onlyLayouts));
  const names = possible.flatMap((group) => [group, ...group.workloads].map(({ name }) => name));
  const chosen = among("workloads", flag?.split(","), onlyLayouts ? names : [...names, "failover"]);
  const groups = possible.map((group) => ({
    ...group,
    stores: group.stores
      .filter((name) => !onlyLayouts || [...subjectsOf(group), ...group.baselines, NO_SYNC].includes(name))
      .flatMap((name) => [name, otherOf(name)]),
    workloads: group.workloads.filter(({ name }) => chosen.includes(name) || chosen.includes(group.name)),
  }));
  const hasFailover = chosen.includes("failover");
  const isUsed = ({ name, workloads }: Group) =>
    workloads.length > 0 || (hasFailover && name === OWN_CLIENTS.name);
  return { groups: groups.filter(isUsed), hasFailover };
}

async function compareStandaloneServers(flags: Flags, ended: Promise<never>): Promise<void> {
  const stores = pairOf(flags.against);
  const names = new RegExp(flags.workloads ?? "");
  await using parts = new AsyncDisposableStack();
  const table = flags.sweep
    ? sweep(parts, stores, names, paceOf(flags, SWEEP))
    : capacity(parts, stores, names);
  console.log(`${await Promise.race([table, ended])}\nAll on one machine: ${hardware()}.`);
}

function measureFailovers(flags: Flags, ended: Promise<never>): Promise<void> {
  const { rounds = FAILOVERS.rounds, seconds = FAILOVERS.seconds, json } = flags;
  if (rounds > ROUNDS_MAX) throw new UsageError(`--failover takes at most ${ROUNDS_MAX} rounds`);
  if (!Number.isInteger(seconds) || seconds > FAILOVERS.secondsMax) {
    throw new UsageError(`--failover takes whole --seconds up to ${FAILOVERS.secondsMax}`);
  }
  return compareFailovers({ rounds, seconds, json, tables: among("only", flags.only, TABLES) }, ended);
}

async function compareStores(flags: Flags, ended: Promise<never>): Promise<void> {
  const { rounds, seconds, warmSeconds } = paceOf(flags, flags.quick ? QUICK : FULL);
  const { groups, hasFailover } = chooseWorkloads(flags.workloads, flags.tls, flags.layouts);
  const only = among("only", flags.only, flags.tls ? WITH_TLS : STORES.map(({ name }) => name))
    .filter((name) => !["kv-redis", "kv-keys"].includes(name) || !flags.quick || flags.only !== undefined);
  const stores = [
    ...STORES.filter(({ name }) => only.includes(name)),
    ...flags.against === undefined ? [] : othersOf(only, flags.against),
  ].filter(({ name }) => groups.some(({ stores }) => stores.includes(name)));
  if (stores.length === 0) throw new UsageError("none of these stores runs any of these workloads");

  await using directory = await TempDirectory.make();
  const tls = flags.tls ? await certificates(`${directory.path}/certs`) : undefined;
  const { skipped, ...prepared } = await prepare(stores, groups, directory.path, tls);
  for (const note of skipped) console.error(note);
  const failovers = hasFailover ? rounds : 0;
  await using comparison = new Comparison({ ...prepared, rounds, seconds, warmSeconds, failovers, ended });
  const results = await comparison.run();
  const footer = [`Rounds: ${rounds} of ${seconds} s. All on one machine: ${hardware()}.`, ...skipped];
  console.log(flags.json ? results.json() : `${results.markdown(groups)}\n\n${footer.join("\n")}`);
  if (comparison.failures.length === 0) return;
  console.error(["Failed:", ...comparison.failures].join("\n- "));
  Deno.exitCode = 1;
}

const flags = setUp(FLAGS, NOTES);
checkMode(flags);
if (flags.failover) await measureFailovers(flags, interruption());
else if (flags.sweep || flags.capacity) await compareStandaloneServers(flags, interruption());
else await compareStores(flags, interruption());
