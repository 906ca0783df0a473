/** What is measured, and on which stores. */

import { isAvailable, lackOf } from "../../runner/tools.ts";
import { buildGo } from "../program.ts";
import { fetchBullMq } from "../queues/programs.ts";
import { KEYS, type Load, type Operation, type RunningStore, VALUE, versionOf } from "./store.ts";
import { FSYNC_DELAY_MS } from "./machines.ts";
import {
  beside,
  bullMqLoad,
  commandLoad,
  type Commands,
  CONNECTIONS,
  fillKeys,
  fillStrings,
  getLoad,
  popLoad,
  prepareWith,
  RANDOM,
  RANDOM_KEY,
  sidekiqLoad,
} from "./redis_loads.ts";

/** Workloads that share a client and a table. */
export interface Group {
  /** `--workloads` takes it for all of them. */
  readonly name: string;
  readonly title: string;
  /** The stores, by name. */
  readonly stores: readonly string[];
  /** Stores as durable as kv's. Shares refer to the fastest of them in each workload. */
  readonly baselines: readonly string[];
  /** The stores whose shares its table shows. Default: those of `layouts`, or else kv in its usual shapes. */
  readonly subjects?: readonly string[];
  /** Its stores in the table of both layouts, if it has rows there. */
  readonly layouts?: { readonly single?: string; readonly sharded?: string };
  /** Whether a further table compares the CPU time of all servers. */
  readonly comparesCpu?: true;
  /** Whether it runs with --tls. */
  readonly hasTls?: boolean;
  /** Whether V8 must compile its client, whatever the store. */
  readonly isCompiledLate?: boolean;
  /** V8 compiles by the number of calls, so slow operations need a warm-up this many times as long. */
  readonly warmFactor?: number;
  readonly workloads: readonly Workload[];
  /** Makes its client ready, in the directory. Returns what `open` needs to know. Rejects with installation advice. */
  prepare?(directory: string): Promise<string>;
}

export interface Workload {
  readonly name: string;
  /** The heading of its row. */
  readonly title: string;
  /** Whether the table of its group has rows for its latency too. */
  readonly showsLatency?: true;
  open(store: RunningStore, prepared: string): Promise<Load> | Load;
}

const LAYOUTS = { single: "kv-single", sharded: "kv2" };
const BOTH = Object.values(LAYOUTS);
const REPLICATED = ["redis", "redis8", "valkey"];
const ALONE = REPLICATED.map((name) => `${name}-alone`);
export const NO_SYNC = "redis-nosync";

/** The name of a store's counterpart under --against. */
export function otherOf(name: string): string {
  return `other-${name}`;
}

/** The stores whose shares a group's table shows. */
export function subjectsOf({ subjects, layouts, stores }: Group): readonly string[] {
  if (subjects !== undefined) return subjects;
  return layouts ? Object.values(layouts) : stores.filter((name) => [...BOTH, "kv-nodes"].includes(name));
}

/** Members are drawn from so many that nearly each is new. */
const MEMBERS = 1e12;
const MEMBER = `mem-${RANDOM}`;
/** A fixed window: counts a request, and returns the count and the rest of the window. */
const LIMITER = `
local count = redis.call('INCRBY', KEYS[1], ARGV[1])
local left = redis.call('PTTL', KEYS[1])
if left < 0 then
  left = tonumber(ARGV[2])
  redis.call('PEXPIRE', KEYS[1], left)
end
return {count, left}`;

export const SET: Commands = { command: ["SET", RANDOM_KEY, VALUE], reply: "+OK" };
const INCR: Commands = { command: ["INCR", `num-${RANDOM}`], reply: ":" };
const MSET: Commands = { command: ["MSET", RANDOM_KEY, VALUE, RANDOM_KEY, VALUE], reply: "+OK" };
const GET: Commands = { command: ["GET", RANDOM_KEY], reply: `$${VALUE.length}\r\n` };
const MGET: Commands = { command: ["MGET", ...Array(10).fill(RANDOM_KEY)], reply: `*10\r\n${GET.reply}` };

const LARGE_VALUE = "v".repeat(100_000);
const LARGE_KEYS = KEYS.slice(0, 200).map((key) => `large-${key}`);
const LARGE_SET: Commands = {
  command: ["SET", `large-${RANDOM_KEY}`, LARGE_VALUE],
  reply: "+OK",
  range: LARGE_KEYS.length,
};
const LARGE_GET: Commands = {
  command: ["GET", `large-${RANDOM_KEY}`],
  reply: `$${LARGE_VALUE.length}\r\n`,
  range: LARGE_KEYS.length,
};

async function prepareCommands(directory: string): Promise<string> {
  await versionOf("redis-benchmark", "redis-tools");
  return await buildGo("stores/resp.go", directory);
}

function command(name: string, title: string, commands: Commands): Workload {
  return { name, title, open: (store, client) => commandLoad(client, store, commands) };
}

function reading(name: string, title: string, commands: Commands, fill = fillKeys): Workload {
  return {
    name,
    title,
    async open(store, client) {
      await fill(store);
      return commandLoad(client, { ...store, waits: [] }, commands);
    },
  };
}

/** What a newcomer measures first: one command at a time. */
function oneClient(name: "server" | "up", layout: keyof typeof LAYOUTS, baselines: readonly string[]): Group {
  const title = `one client on \`kv ${name}\``;
  return {
    name,
    title,
    stores: [`kv-${name}`, ...baselines, NO_SYNC],
    baselines,
    layouts: { [layout]: `kv-${name}` },
    warmFactor: 0.5,
    prepare: prepareCommands,
    // The fill for GET also warms SET up, faster than one client can.
    workloads: [
      reading(`${name}-get`, `GET, ${title}`, { ...GET, connections: 1 }),
      command(`${name}-set`, `SET, ${title}`, { ...SET, connections: 1 }),
    ],
  };
}

function insertion(name: string, ...args: string[]): Workload {
  const title = name.toUpperCase();
  return command(name, title, { command: [title, name, ...args], reply: ":", range: MEMBERS });
}

async function openLimiter(store: RunningStore, client: string): Promise<Load> {
  const [sha] = await prepareWith(store, [["SCRIPT", "LOAD", LIMITER]]);
  const command = ["EVALSHA", sha!, "1", `lim-${RANDOM}`, "1", "60000"];
  return commandLoad(client, store, { command, reply: "*2\r\n:" });
}

function own(name: string, what: string, operation: Operation, inFlight: number): Workload {
  return {
    name,
    title: `${what}, ${inFlight} in flight`,
    async open({ own }) {
      if (operation === "get" || operation === "swap") await fill(own!.put);
      return own!.load(operation, inFlight);
    },
  };
}

/** The stores that have all keys, by their `put`. */
const filled = new WeakSet<object>();
const FILLED_AT_ONCE = 100;

async function fill(put: (key: string) => Promise<unknown>): Promise<void> {
  if (filled.has(put)) return;
  for (let at = 0; at < KEYS.length; at += FILLED_AT_ONCE) {
    const keys = KEYS.slice(at, at + FILLED_AT_ONCE);
    await Promise.all(keys.map((key) => put(key).catch(() => put(key))));
  }
  filled.add(put);
}

/** The workload whose CPU time the table of the stores' own clients shows. */
export const BUSIEST_WRITES = own("writes256", "writes/s", "put", 256);

/** The stores' own clients. Its table also has the failover. */
export const OWN_CLIENTS: Group = {
  name: "clients",
  title: "each store's own client",
  stores: [...BOTH, "kv3", "etcd", ...REPLICATED],
  baselines: REPLICATED,
  hasTls: true,
  isCompiledLate: true,
  workloads: [
    own("writes1", "writes/s", "put", 1),
    own("writes16", "writes/s", "put", 16),
    BUSIEST_WRITES,
    own("reads1", "reads/s", "get", 1),
    own("reads16", "reads/s", "get", 16),
    own("reads256", "reads/s", "get", 256),
    own("adds", "adds/s on one key", "add", 64),
  ],
};

const COMMANDS: Group = {
  name: "commands",
  title: `commands/s, ${CONNECTIONS} connections`,
  stores: [...BOTH, "kv-redis", "kv-keys", ...REPLICATED, NO_SYNC, "kvrocks"],
  baselines: REPLICATED,
  layouts: LAYOUTS,
  prepare: prepareCommands,
  workloads: [
    command("set", "SET", SET),
    command("set16", "SET, pipelines of 16", { ...SET, pipeline: 16 }),
    command("incr", "INCR", INCR),
    command("incr16", "INCR, pipelines of 16", { ...INCR, pipeline: 16 }),
    { name: "get", title: "GET", open: (store) => getLoad(store, 1) },
    { name: "get16", title: "GET, pipelines of 16", open: (store) => getLoad(store, 16) },
    reading("mget", "MGET of 10", MGET),
    command("mset", "MSET of 2", MSET),
    insertion("lpush", VALUE),
    { name: "lpop", title: "LPOP", open: (store, client) => popLoad(client, store) },
    insertion("hset", MEMBER, VALUE),
    insertion("sadd", MEMBER),
    insertion("zadd", RANDOM, MEMBER),
    { name: "limiter", title: "a rate limiter's script", open: openLimiter },
  ],
};

const ONE_CLIENT_GET: Commands = { ...GET, connections: 1 };

/** The reads and the writes choose among the same keys. */
function readsBeside(name: string, title: string, writes: Commands): Workload {
  const reads = reading(name, `GET, one client, beside ${title}`, ONE_CLIENT_GET);
  return {
    ...reads,
    showsLatency: true,
    open: async (store, client) =>
      beside(await reads.open(store, client), commandLoad(client, store, writes)),
  };
}

const KV_MACHINES = ["kv-peers", "kv-peers-redis"];
const REDIS_MACHINES = ["redis8-three", "valkey-three"];

const MACHINES: Group = {
  name: "machines",
  title: `per second, fsync + ${FSYNC_DELAY_MS} ms`,
  stores: [...KV_MACHINES, ...REDIS_MACHINES],
  subjects: KV_MACHINES,
  baselines: REDIS_MACHINES,
  prepare: (directory) => buildGo("stores/resp.go", directory),
  workloads: [
    { ...command("machines-set", `SET, ${CONNECTIONS} connections`, SET), showsLatency: true },
    command("machines-set16", `SET, ${CONNECTIONS} pipelines of 16`, { ...SET, pipeline: 16 }),
    { ...command("machines-set1", "SET, one client", { ...SET, connections: 1 }), showsLatency: true },
    reading("machines-get", `GET, ${CONNECTIONS} connections`, GET),
    reading("machines-get16", `GET, ${CONNECTIONS} pipelines of 16`, { ...GET, pipeline: 16 }),
    { ...reading("machines-get1", "GET, one client", ONE_CLIENT_GET), showsLatency: true },
    readsBeside("machines-beside", `${CONNECTIONS} writers`, SET),
  ],
};

const REDIS_CLUSTERS = ["redis8-cluster", "valkey-cluster"];
/** As 16 cluster clients have to three masters. Each divides a pipeline of 48 among them. */
const CLUSTER_CONNECTIONS = { connections: 48 };
const CLUSTER_PIPELINES = { ...CLUSTER_CONNECTIONS, pipeline: 16 };
const TAGGED_MSET: Commands = {
  command: ["MSET", ...Array.from({ length: 10 }, (_, i) => [`{${RANDOM_KEY}}:${i}`, VALUE]).flat()],
  reply: "+OK",
};
/** Each lies in another one of three shards. */
const TAGGED_QUEUES = ["{a}", "{b}", "{c}"];

const CLUSTER: Group = {
  name: "cluster",
  title: "a cluster client",
  stores: ["kv-shards", ...REDIS_CLUSTERS],
  subjects: ["kv-shards"],
  baselines: REDIS_CLUSTERS,
  comparesCpu: true,
  prepare: (directory) => buildGo("stores/resp.go", directory),
  workloads: [
    command("cluster-set16", "SET by shard, pipelined", { ...SET, ...CLUSTER_PIPELINES }),
    reading("cluster-get16", "GET by shard, pipelined", { ...GET, ...CLUSTER_PIPELINES }),
    command("cluster-mset", "MSET of 10 with one tag", { ...TAGGED_MSET, ...CLUSTER_CONNECTIONS }),
    command("cluster-set", "SET by shard", { ...SET, ...CLUSTER_CONNECTIONS }),
  ],
};

/** Redis Cluster cannot serve a client that knows nothing of shards. The baseline is kv with slots by FNV. */
const CLUSTER_PLAIN: Group = {
  name: "cluster-plain",
  title: "a plain client",
  stores: ["kv-shards-plain", "kv-slots-plain"],
  subjects: ["kv-shards-plain"],
  baselines: ["kv-slots-plain"],
  comparesCpu: true,
  prepare: (directory) => buildGo("stores/resp.go", directory),
  workloads: [
    command("cluster-plain48", "SET, 16 pipelines of 48", { ...SET, connections: 16, pipeline: 48 }),
  ],
};

/** BullMQ sends no WAIT, so Redis Cluster would not be as durable. The baseline is kv with one slot. */
const CLUSTER_QUEUES: Group = {
  name: "cluster-queues",
  title: "BullMQ with tags",
  stores: ["kv-shards", "kv-one-slot"],
  subjects: ["kv-shards"],
  baselines: ["kv-one-slot"],
  comparesCpu: true,
  isCompiledLate: true,
  // Each of three owners compiles the code for scripts, and gets only a third of the jobs.
  warmFactor: 6,
  prepare: fetchBullMq,
  workloads: [{
    name: "cluster-bullmq",
    title: "BullMQ jobs of three tagged queues",
    open: (store) => bullMqLoad(store, "throughput.mjs", { concurrency: 50, names: TAGGED_QUEUES }),
  }],
};

const SIDEKIQ: Group = {
  name: "sidekiq",
  title: "Sidekiq",
  stores: [...BOTH, ...ALONE, NO_SYNC],
  baselines: ALONE,
  layouts: LAYOUTS,
  prepare: () => isAvailable("sidekiq") ? Promise.resolve("") : Promise.reject(new Error(lackOf("sidekiq"))),
  workloads: [{
    name: "sidekiq10",
    title: "Sidekiq jobs, 10 threads",
    open: (store) => sidekiqLoad(store, 10),
  }],
};

const BULLMQ: Group = {
  name: "bullmq",
  title: "BullMQ",
  stores: [...BOTH, "kv-redis", "kv-nodes", ...ALONE, NO_SYNC],
  baselines: ALONE,
  layouts: LAYOUTS,
  isCompiledLate: true,
  warmFactor: 2,
  prepare: fetchBullMq,
  workloads: [
    // The faster one first, since it warms the servers up sooner.
    ...[50, 1].map((concurrency): Workload => ({
      name: `bullmq${concurrency}`,
      title: `BullMQ jobs, concurrency ${concurrency}`,
      open: (store) => bullMqLoad(store, "throughput.mjs", { concurrency }),
    })),
    {
      name: "burst",
      title: "BullMQ jobs, 500 onto an idle queue",
      open: (store) => bullMqLoad(store, "burst.mjs", { jobs: 500 }),
    },
  ],
};

/** Runs last, since compaction and AOF rewrites outlast its turns. */
const LARGE_VALUES: Group = {
  ...COMMANDS,
  name: "large",
  title: `large values/s, ${CONNECTIONS} connections`,
  warmFactor: 0.5,
  workloads: [
    reading("get100k", "GET of 100 kB", LARGE_GET, (store) => fillStrings(store, LARGE_KEYS, LARGE_VALUE)),
    command("set100k", "SET of 100 kB", LARGE_SET),
  ],
};

const TRANSACTIONS: Group = {
  name: "transactions",
  title: "two keys, on two nodes in kv",
  stores: ["kv-nodes", "etcd"],
  baselines: ["etcd"],
  hasTls: true,
  warmFactor: 4,
  workloads: [own("swaps", "transactions/s", "swap", 64)],
};

export const GROUPS: readonly Group[] = [
  COMMANDS,
  MACHINES,
  CLUSTER,
  CLUSTER_PLAIN,
  CLUSTER_QUEUES,
  SIDEKIQ,
  BULLMQ,
  oneClient("server", "single", ALONE),
  oneClient("up", "sharded", REPLICATED),
  TRANSACTIONS,
  OWN_CLIENTS,
  LARGE_VALUES,
];
