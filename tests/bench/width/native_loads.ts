/** The loads of `bench width` for the native client and the command line. Redis gets the nearest commands. */

import type { Client } from "../../../core/client/api.ts";
import { connect } from "../../../core/client/connect.ts";
import type { RedisConnection } from "../../../core/remote/redis/connection.ts";
import { CLIENT_TIMEOUT_MS } from "../../e2e/harness/process.ts";
import { times } from "../meter/loads.ts";
import { eachOf, fill, type Load, repeated, VALUE } from "./load.ts";
import { plain } from "./redis_loads.ts";

const KEYS = 2000;
const PREFIX = "native:";
const SCRIPT_LINES = 1000;

/** The same operation for both kinds of client. Each sends the calls of one turn of the event loop together. */
interface Operation {
  kv(client: Client, key: string): Promise<unknown>;
  redis(client: RedisConnection, key: string): Promise<unknown>;
}

export const GET: Operation = {
  kv: (client, key) => client.get(key),
  redis: (client, key) => client.send("GET", key),
};

export const PUT: Operation = {
  kv: (client, key) => client.put(key, VALUE),
  redis: (client, key) => client.send("SET", key, VALUE),
};

export const ADD: Operation = {
  kv: (client, key) => client.add(`count:${key}`),
  redis: (client, key) => client.send("INCR", `count:${key}`),
};

/** Reads one key, and writes it and another. */
export const TRANSACTION: Operation = {
  kv: (client, key) =>
    client.transact(async (transaction) => {
      await transaction.get(key);
      transaction.put(key, VALUE);
      transaction.put(`copy:${key}`, VALUE);
    }),
  async redis(client, key) {
    await client.pipeline([["WATCH", key], ["GET", key]]);
    await client.pipeline([["MULTI"], ["SET", key, VALUE], ["SET", `copy:${key}`, VALUE], ["EXEC"]]);
  },
};

const LIST: Operation = {
  kv: (client) => Array.fromAsync(client.list(PREFIX)),
  redis: async (client) => client.send("MGET", ...await client.send<string[]>("KEYS", `${PREFIX}*`)),
};

/** One client keeps `width` operations in flight. */
export function native(operation: Operation, count: number, width: number): Load {
  return async (on) => {
    await fill(on, KEYS, (n) => `SET ${PREFIX}${n} ${VALUE}`);
    if (!on.store.isKv) {
      const client = await on.connection();
      return repeated(on.scaled(count), (n) => operation.redis(client, `${PREFIX}${n % KEYS}`), width);
    }
    const client = connect(on.address, { timeoutMs: CLIENT_TIMEOUT_MS });
    on.keep({ [Symbol.dispose]: () => client.close() });
    return repeated(on.scaled(count), (n) => operation.kv(client, `${PREFIX}${n % KEYS}`), width);
  };
}

export const listing: Load = async (on) => eachOf(KEYS, await native(LIST, 20, 1)(on));

/** This flatters kv: its client shares messages, and gets through more reads than writes. Redis gets equal numbers. */
export const benchSpeed: Load = async (on) => {
  if (!on.store.isKv) {
    const sets = await plain("SET", 20_000)(on);
    const gets = await plain("GET", 20_000)(on);
    return async () => await sets() + await gets();
  }
  const secondsOfPhase = 1.5;
  return async () => {
    const report = await on.kv(["bench", "speed", "--seconds", `${2 * secondsOfPhase}`, "--output", "json"]);
    const phases = Object.values<{ perSecond: number }>(JSON.parse(report));
    return phases.reduce((sum, { perSecond }) => sum + secondsOfPhase * perSecond, 0);
  };
};

/** A process of kv's command line, or of `redis-cli`, for each operation. */
export function oneCommand(kv: string, redis: string): Load {
  return async (on) => {
    await on.pipeline().call("SET a 1");
    return repeated(3, () => on.store.isKv ? on.kv(kv.split(" ")) : on.tool("redis-cli", redis.split(" ")));
  };
}

/** One process of `kv shell`, or of `redis-cli`, reads a script that repeats a line. */
export function script(kv: string, redis: string): Load {
  return async (on) => {
    await on.pipeline().call("SET a 1");
    const lines = times(SCRIPT_LINES, () => `${on.store.isKv ? kv : redis}\n`).join("");
    const run = () => on.store.isKv ? on.kv(["shell"], lines) : on.tool("redis-cli", [], lines);
    return eachOf(SCRIPT_LINES, repeated(1, run));
  };
}
