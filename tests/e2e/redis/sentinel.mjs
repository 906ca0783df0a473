/** ioredis in Sentinel mode, with and without its failover detector: `sentinel.mjs PORT...`. */

import assert from "node:assert/strict";
import process from "node:process";
import { Redis } from "ioredis";
import { range, runInRounds } from "./rounds.mjs";

const sentinels = process.argv.slice(2).map((port) => ({ host: "127.0.0.1", port: Number(port) }));

const workload = (key, options) => () => {
  const redis = new Redis({
    sentinels,
    name: "mymaster",
    password: process.env.KV_REDIS_PASSWORD,
    ...options,
  });
  redis.on("error", () => {});
  return {
    // A busy machine may time a command out.
    round: async (n) => {
      while (
        await redis.sadd(key, n).then(
          () => false,
          ({ message }) => assert.match(message, /^(TRYAGAIN|UNKNOWN)/) ?? true,
        )
      );
    },
    check: async (rounds) =>
      assert.deepEqual(new Set(await redis.smembers(key)), new Set(range(rounds).map((i) => `${i + 1}`))),
  };
};

await runInRounds({
  "ioredis": workload("plain", {}),
  "failoverDetector": workload("detector", { failoverDetector: true }),
}, 50);
