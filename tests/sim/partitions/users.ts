/**
 * Every way to use the cluster, each as a round of work that is repeated. Each user has a client or a `kv redis` of its
 * own, so that one which only waits learns nothing from the failures of another.
 */

import type { Client } from "../../../core/client/api.ts";
import { createClient } from "../../../core/client/client.ts";
import { bytesFromText } from "../../../core/platform/bytes.ts";
import { KvError } from "../../../core/platform/errors.ts";
import type { Address, World } from "../../../core/platform/ports.ts";
import { kv } from "../../../core/rpc/messages.ts";
import { SimFrontEnd } from "../transactions/front_end.ts";
import { RedisClient } from "../transactions/redis_client.ts";
import { SimSockets } from "../world/sockets.ts";
import { addressOf, type Host, type Site } from "./site.ts";

/** One round of work. It resolves when the cluster has served it, and rejects if it is to be tried again. */
export type Round = () => Promise<unknown>;

/** What a user is given. */
export interface Setting {
  readonly site: Site;
  readonly world: World;
  /** In the order of `--addr`. */
  readonly hosts: readonly Host[];
  /** A machine that keeps its connections to the application, and to most of the cluster. */
  readonly sound: Host;
  /** A key of the first machine, if that owns any. */
  readonly key: (prefix: string) => string;
  /** One key of every slot. */
  readonly keys: readonly string[];
}

/** A Sentinel client gives up on a connection that is silent for this long, as the manual advises. */
export const SOCKET_TIMEOUT_MS = 3000;

/** By name. */
export const USERS: Readonly<Record<string, (setting: Setting) => Round>> = {
  "kv's client": (setting) => {
    const client = clientOf(setting);
    return () => client.putMany(setting.keys.map((key) => [key, "1"]));
  },

  "a command of the CLI": (setting) => async () => {
    const client = clientOf(setting);
    await client.get(setting.key("cli")).finally(() => client.close());
  },

  "a listing": (setting) => {
    const client = clientOf(setting);
    return () => client.count("none");
  },

  "a unary call": ({ world, sound, key }) => () =>
    world.transport.call(addressOf(sound), kv.get, { key: bytesFromText(key("unary")) }, 5000),

  "a watch": (setting) => {
    const key = setting.key("watched");
    const changes = clientOf(setting).watch(key);
    const writer = clientOf(setting);
    return async () => {
      const { version } = await writer.put(key, "1");
      for (;;) {
        const { value } = await changes.next();
        if (value?.type === "put" && value.version >= version) return;
      }
    };
  },

  "a waiter for a lock": (setting) => {
    const name = setting.key("lock");
    const holder = clientOf(setting);
    const waiter = clientOf(setting);
    return async () => {
      const held = await holder.lock(name);
      const released = setting.world.clock.sleep(200).then(() => held.release());
      const lock = await waiter.lock(name);
      await Promise.all([released, lock.release()]);
    };
  },

  "kv redis": (setting) => {
    const redis = proxyOf(setting, "writer");
    return () => useAllSlots(redis, setting.keys);
  },

  "a blocked worker": (setting) => {
    const key = setting.key("queue");
    const worker = proxyOf(setting, "worker");
    const producer = proxyOf(setting, "producer");
    let job = worker.send("BLPOP", key, "0");
    return async () => {
      await producer.send("RPUSH", key, "job");
      try {
        await job;
      } finally {
        job = worker.send("BLPOP", key, "0");
      }
    };
  },

  "a subscriber": (setting) => {
    let arrived = Promise.withResolvers<void>();
    const subscriber = proxyOf(setting, "subscriber", ([kind]) => kind === "message" && arrived.resolve());
    const publisher = proxyOf(setting, "publisher");
    void subscriber.send("HELLO", "3");
    // In RESP3 its confirmation is a push, so the reply never comes.
    subscriber.send("SUBSCRIBE", "news").catch(() => {});
    return async () => {
      arrived = Promise.withResolvers();
      await setting.world.clock.sleep(100);
      await publisher.send("PUBLISH", "news", "1");
      await arrived.promise;
    };
  },

  "a cache": (setting) => {
    const key = setting.key("cached");
    let invalidated = Promise.withResolvers<void>();
    const cache = proxyOf(setting, "cache", () => invalidated.resolve());
    const writer = proxyOf(setting, "writer of the cache");
    void cache.pipeline([["HELLO", "3"], ["CLIENT", "TRACKING", "ON"], ["GET", key]]);
    return async () => {
      await writer.send("SET", key, "1");
      await invalidated.promise;
      invalidated = Promise.withResolvers();
      await cache.send("GET", key);
    };
  },
};

/** Stays at the Redis port of the first machine until its connection ends. Then it asks all machines where to go. */
export function sentinelUser({ world, hosts, keys }: Setting): Round {
  const sockets = new SimSockets(world);
  const primaryBy = async ({ redisAddress }: Host): Promise<Address> => {
    const sentinel = new RedisClient(sockets, redisAddress);
    const reply = await sentinel.send("SENTINEL", "get-master-addr-by-name", "mymaster")
      .finally(() => sentinel.close());
    if (!Array.isArray(reply)) throw new KvError("unavailable", "the sentinel knows no master");
    return reply.join(":");
  };
  let redis = new RedisClient(sockets, hosts[0]!.redisAddress);
  return async () => {
    if (redis.isClosed) redis = new RedisClient(sockets, await Promise.any(hosts.map(primaryBy)));
    const cancelTimeout = world.clock.after(SOCKET_TIMEOUT_MS, () => redis.close());
    await useAllSlots(redis, keys).finally(cancelTimeout);
  };
}

/** Reads at every slot, and writes all in one transaction. A pipeline of the reads would go to one slot. */
async function useAllSlots(redis: RedisClient, keys: readonly string[]): Promise<void> {
  for (const key of keys) await redis.send("GET", key);
  await redis.send("MSET", ...keys.flatMap((key) => [key, "1"]));
}

/** A native client that knows the addresses of these machines. */
export function clientOf({ world, hosts }: Pick<Setting, "world" | "hosts">): Client {
  return createClient({ ...world, masters: hosts.map(addressOf) });
}

/** Starts a `kv redis` beside the application, and connects to it. */
function proxyOf(
  { site, world, hosts }: Setting,
  name: string,
  pushed?: (items: unknown[]) => void,
): RedisClient {
  const address = `10.0.5.${site.application.length}:6379`;
  site.launch(`kv redis of the ${name}`, (own) => new SimFrontEnd(own, address, hosts.map(addressOf)));
  return new RedisClient(new SimSockets(world), address, pushed);
}
