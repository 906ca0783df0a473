/** The real ports of following a Redis: sockets, the clock and temporary files. */

import { askBloomDefaults } from "./bloom_defaults.ts";
import { askStreamWindow } from "./stream_defaults.ts";
import type { PsyncPorts, SourceModules, SourceNodes } from "./ports.ts";
import { addressOf, type Endpoint, type HostPort } from "../endpoint.ts";
import { openSocket } from "../socket.ts";
import { RedisConnection } from "../redis/connection.ts";
import { clusterNodes, factsIn, modeOf, serverFacts } from "../redis/layout.ts";
import { librariesOf } from "../redis/leftovers.ts";
import { dialectOfRedis, type JsonDialect } from "../../keyspace/json/dialect.ts";
import { openNameless } from "../../platform/disk.ts";
import { processBudgetBytes } from "../../platform/memory/system.ts";
import { KvError } from "../../platform/errors.ts";
import { systemClock } from "../../platform/system.ts";

/** How long a node of a Redis Cluster may be silent at most. A frozen one delays the news of its failover by that. */
const NODE_TIMEOUT_MS = 5000;

/**
 * Returns the real ports for following a Redis. `timeoutMs` is how long the source may be silent while it is checked.
 */
export function systemPsyncPorts(timeoutMs: number): PsyncPorts {
  return {
    clock: systemClock,
    openScratch: openNameless,
    budgetBytes: processBudgetBytes(),
    async checkSource(endpoint) {
      using redis = await RedisConnection.open(endpoint, endpoint, timeoutMs);
      if (await isClusterNode(redis)) {
        throw new KvError(
          "invalid",
          `${redis.address} is in a Redis Cluster. To follow all its masters, run kv import --follow`,
        );
      }
      return await modulesOf(redis, await redis.optional<string>("INFO") ?? "");
    },
    connect: openSocket,
  };
}

/** Returns the real nodes of a Redis Cluster. It keeps a connection to each node that it has asked. */
export function systemSourceNodes(endpoint: Endpoint, timeoutMs: number): SourceNodes & Disposable {
  const connections = new Map<string, Promise<RedisConnection>>();
  const close = (connection: Promise<RedisConnection>) =>
    void connection.then((redis) => redis[Symbol.dispose](), () => {});
  async function ask<T>(node: HostPort, question: (redis: RedisConnection) => Promise<T>): Promise<T> {
    const address = addressOf(node);
    const connection = connections.get(address) ??
      RedisConnection.open(endpoint, node, Math.min(timeoutMs, NODE_TIMEOUT_MS));
    connections.set(address, connection);
    try {
      return await question(await connection);
    } catch (error) {
      if (connections.get(address) === connection) connections.delete(address);
      close(connection);
      throw error;
    }
  }
  return {
    viewOf: (node) =>
      ask(node, async (redis) => {
        const [info, nodes] = await Promise.all([
          redis.send<string>("INFO", "replication"),
          clusterNodes(redis),
        ]);
        const facts = factsIn(info);
        return {
          nodes,
          replicationId: facts.get("master_replid") ?? "",
          offset: Number(facts.get("master_repl_offset")),
        };
      }),
    settingsOf: (node) =>
      ask(node, async (redis) => {
        const info = await redis.send<string>("INFO");
        return { maxmemory: Number(factsIn(info).get("maxmemory") ?? 0), ...await modulesOf(redis, info) };
      }),
    librariesOf: (node, warn) => ask(node, (redis) => librariesOf(redis, warn)),
    indexNamesOf: (node) => ask(node, (redis) => redis.optional<string[]>("FT._LIST")),
    [Symbol.dispose]: () => connections.forEach(close),
  };
}

/** Whether the server is a node of a Redis Cluster. It refuses a Sentinel. */
export async function isClusterNode(redis: RedisConnection): Promise<boolean> {
  const facts = await serverFacts(redis);
  if (modeOf(facts) === "sentinel") {
    throw new KvError("invalid", `${redis.address} is a Redis Sentinel, which has no keys. Name its master`);
  }
  return modeOf(facts) === "cluster" && !facts.has("kv_version");
}

async function modulesOf(redis: RedisConnection, info: string): Promise<SourceModules> {
  const bloomDefaults = /^module:name=bf,/m.test(info) ? await askBloomDefaults(redis) : {};
  return { jsonDialect: jsonDialectOf(info), bloomDefaults, streamWindow: await askStreamWindow(redis) };
}

/** Returns the JSON module that a reply of INFO names, or else the one that such a server would load. */
function jsonDialectOf(info: string): JsonDialect | undefined {
  // A module's version has two digits each for its minor and its patch number.
  const major = /^module:name=ReJSON,ver=(\d+)\d{4}\b/m.exec(info)?.[1];
  if (major !== undefined) return dialectOfRedis(major);
  if (/^(module:name=json,|valkey_version:)/m.test(info)) return "valkey-json";
  const version = /^redis_version:(.+)/m.exec(info)?.[1];
  return version === undefined ? undefined : dialectOfRedis(version);
}
