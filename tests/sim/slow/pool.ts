/** A user whose connections time out quickly. Their reconnects must not keep a cluster from recovering. */

import type { Round, Setting } from "../partitions/users.ts";
import { RedisClient } from "../transactions/redis_client.ts";
import { SimSockets } from "../world/sockets.ts";

const CONNECTIONS = 6;

/**
 * Returns a user with a pool of connections to a sound machine. In a round, each connection writes and reads. One that
 * has no reply within `timeoutMs` is closed, and the round begins anew.
 */
export function impatientPool(timeoutMs: number): (setting: Setting) => Round {
  return ({ world, sound, keys }) => {
    const sockets = new SimSockets(world);
    const connect = () => new RedisClient(sockets, sound.redisAddress);
    let pool = Array.from({ length: CONNECTIONS }, connect);
    const send = (redis: RedisClient, ...command: string[]) =>
      redis.send(...command).finally(world.clock.after(timeoutMs, () => redis.close()));
    return async () => {
      pool = pool.map((redis) => redis.isClosed ? connect() : redis);
      const uses = pool.map(async (redis, i) => {
        const key = keys[i % keys.length]!;
        await send(redis, "SET", key, "1");
        await send(redis, "GET", key);
      });
      await Promise.allSettled(uses);
      await Promise.all(uses);
    };
  };
}
