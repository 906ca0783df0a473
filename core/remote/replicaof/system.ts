/** The real ports of following a Redis: sockets, the clock and temporary files. */

import { OTHER_ROUTES } from "./link.ts";
import type { PsyncPorts } from "./ports.ts";
import { openSocket } from "../socket.ts";
import { RedisConnection } from "../redis/connection.ts";
import { modeOf, serverFacts } from "../redis/layout.ts";
import { dialectOfRedis, type JsonDialect } from "../../keyspace/json/dialect.ts";
import { openNameless } from "../../platform/disk.ts";
import { processBudgetBytes } from "../../platform/memory/system.ts";
import { KvError } from "../../platform/errors.ts";
import { systemClock } from "../../platform/system.ts";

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
      await checkSource(redis);
      return jsonDialectOf(await redis.optional<string>("INFO") ?? "");
    },
    connect: openSocket,
  };
}

/** Refuses a Sentinel and a Redis Cluster, which have no single stream with all keys. */
export async function checkSource(redis: RedisConnection): Promise<void> {
  const facts = await serverFacts(redis);
  if (modeOf(facts) === "sentinel") {
    throw new KvError("invalid", `${redis.address} is a Redis Sentinel, which has no keys. Name its master`);
  }
  if (modeOf(facts) === "cluster" && !facts.has("kv_version")) {
    throw new KvError(
      "invalid",
      `${redis.address} is in a Redis Cluster, which kv cannot follow. ${OTHER_ROUTES}`,
    );
  }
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
