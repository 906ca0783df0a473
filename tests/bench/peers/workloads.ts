/** What is measured, and on which stores. */

import { buildGo } from "../program.ts";
import { fetchBullMq } from "../queues/programs.ts";
import { KEYS, type Load, type Operation, type RunningPeer, VALUE, versionOf } from "./peer.ts";
import {
  commandLoad,
  type Commands,
  CONNECTIONS,
  getLoad,
  popLoad,
  prepareWith,
  queueLoad,
  RANDOM,
  RANDOM_KEY,
} from "./redis_loads.ts";

/** Workloads that share a client and a table. */
export interface Group {
  /** `--workloads` takes it for all of them. */
  readonly name: string;
  readonly title: string;
  /** The stores, by name. */
  readonly peers: readonly string[];
  /** The store whose rate kv's shares refer to. */
  readonly baseline: string;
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
  open(peer: RunningPeer, prepared: string): Promise<Load> | Load;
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

function command(name: string, title: string, commands: Commands): Workload {
  return { name, title, open: (peer, client) => commandLoad(client, peer, commands) };
}

function insertion(name: string, ...args: string[]): Workload {
  const title = name.toUpperCase();
  return command(name, title, { command: [title, name, ...args], reply: ":", range: MEMBERS });
}

async function openLimiter(peer: RunningPeer, client: string): Promise<Load> {
  const [sha] = await prepareWith(peer, [["SCRIPT", "LOAD", LIMITER]]);
  const command = ["EVALSHA", sha!, "1", `lim-${RANDOM}`, "1", "60000"];
  return commandLoad(client, peer, { command, reply: "*2\r\n:" });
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
  peers: ["kv2", "other", "kv3", "etcd", "redis"],
  baseline: "redis",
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

export const GROUPS: readonly Group[] = [{
  name: "commands",
  title: `commands/s, ${CONNECTIONS} connections`,
  peers: ["kv2", "other", "kv-redis", "kv-keys", "redis", "redis-nosync", "kvrocks"],
  baseline: "redis",
  async prepare(directory) {
    await versionOf("redis-benchmark", "redis-tools");
    return await buildGo("peers/resp.go", directory);
  },
  workloads: [
    command("set", "SET", SET),
    command("set16", "SET, pipelines of 16", { ...SET, pipeline: 16 }),
    command("incr", "INCR", INCR),
    command("incr16", "INCR, pipelines of 16", { ...INCR, pipeline: 16 }),
    { name: "get", title: "GET", open: (peer) => getLoad(peer, 1) },
    { name: "get16", title: "GET, pipelines of 16", open: (peer) => getLoad(peer, 16) },
    insertion("lpush", VALUE),
    { name: "lpop", title: "LPOP", open: (peer, client) => popLoad(client, peer) },
    insertion("hset", MEMBER, VALUE),
    insertion("sadd", MEMBER),
    insertion("zadd", RANDOM, MEMBER),
    { name: "limiter", title: "a rate limiter's script", open: openLimiter },
  ],
}, {
  name: "bullmq",
  title: "BullMQ",
  peers: ["kv2", "other", "kv-redis", "kv-nodes", "redis-alone", "redis-nosync"],
  baseline: "redis-alone",
  isCompiledLate: true,
  warmFactor: 2,
  prepare: fetchBullMq,
  workloads: [1, 50].map((concurrency) => ({
    name: `bullmq${concurrency}`,
    title: `jobs/s, concurrency ${concurrency}`,
    open: (peer) => queueLoad(peer, concurrency),
  })),
}, {
  name: "transactions",
  title: "two keys, on two nodes in kv",
  peers: ["kv-nodes", "other-nodes", "etcd"],
  baseline: "etcd",
  hasTls: true,
  warmFactor: 4,
  workloads: [own("swaps", "transactions/s", "swap", 64)],
}, OWN_CLIENTS];
