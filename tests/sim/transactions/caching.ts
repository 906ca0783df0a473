/**
 * Clients that cache what they read until it is invalidated. Neither check has a time bound, which a fault could exceed: a
 * connection's own write has invalidated its key before the next reply, and at rest no cached value is stale.
 */

import type { WorkloadClient } from "../client.ts";
import type { SeededRandom } from "../world/random.ts";
import { SimSockets } from "../world/sockets.ts";
import type { Calls } from "./calls.ts";
import { RedisClient } from "./redis_client.ts";
import type { Surroundings } from "./surroundings.ts";

const MODES = ["default", "default", "optin", "bcast"] as const;
const THINK_MS = 100;
const STEPS_MAX = 400;
/** So many keys are in use. Older ones are left alone, so that no later write hides a lost invalidation. */
const WINDOW_KEYS = 4;
const WRITES_PER_KEY = 2;
const GET_SCRIPT = "return redis.call('MGET', ARGV[1], ARGV[2])";

type Pair = readonly [string, string];

/** One connection in RESP3, and what it has cached. */
class Cache {
  readonly values = new Map<string, unknown>();
  readonly redis: RedisClient;

  constructor(
    by: WorkloadClient,
    address: string,
    readonly mode: typeof MODES[number],
    around: Surroundings,
  ) {
    this.redis = new RedisClient(new SimSockets(by.world), address, ([, keys]) => {
      around.count(keys === null ? "cache dropped" : "cached key invalidated");
      by.workload.trace?.(`${by.name}: invalidate ${keys}`);
      for (const key of keys as string[] | null ?? this.values.keys()) this.values.delete(key);
    });
  }

  /** The command returns the values of the keys. */
  async read(keys: readonly string[], ...command: string[]): Promise<void> {
    if (this.mode === "optin") await this.redis.send("CLIENT", "CACHING", "YES");
    await this.redis.sendThen(
      command,
      (reply) => keys.forEach((key, i) => this.values.set(key, [reply].flat()[i])),
    );
  }
}

/** Shared by all clients of a run. */
export class CachingLoad {
  readonly violations: string[] = [];
  readonly #caches = new WeakMap<WorkloadClient, Cache>();
  readonly #prefix: string;
  #writes = 0;
  #steps = 0;

  constructor(prefix: string, private readonly around: Surroundings, private readonly calls: Calls) {
    this.#prefix = `${prefix}:0:cached-`;
  }

  /** Runs beside the process's other loops, for as long as they do. */
  async run(by: WorkloadClient): Promise<void> {
    const random = by.random.fork("caching");
    while (by.workload.left > 0 && this.#steps < STEPS_MAX) {
      const isDone = await this.calls.track(by, this.#step(by, random).then(() => true, () => false));
      if (isDone) this.#steps++;
      await by.world.clock.sleep(random.exponential(isDone ? THINK_MS : 5 * THINK_MS));
    }
  }

  /** Resolves when the process caches no stale value. Nothing is written any more. */
  async untilFresh(by: WorkloadClient): Promise<void> {
    const cache = this.#caches.get(by);
    if (cache === undefined) return;
    for (const [key, value] of cache.values) {
      // A corrupt value cannot be compared.
      const stored = () => this.calls.withRedis(by, (redis) => redis.send("GET", key)).catch(() => value);
      while (await stored() !== value && cache.values.has(key) && !this.around.mayHaveLost()) {
        by.workload.trace?.(`${by.name}: still caches ${value} for ${key}`);
        // A library drops its cache with the connection, and must use that to notice a dead front end.
        await cache.redis.send("PING").catch(() => cache.values.clear());
        await by.world.clock.sleep(500);
      }
      this.around.count("cached value checked");
    }
  }

  async #step(by: WorkloadClient, random: SeededRandom): Promise<void> {
    const known = this.#caches.get(by);
    const cache = known?.redis.isClosed === false ? known : await this.#connect(by, random);
    const oldest = Math.floor(this.#writes / WRITES_PER_KEY);
    const [a = "", b = ""] = random.sample(2, WINDOW_KEYS).map((i) => `${this.#prefix}${oldest + i}`);
    if (random.chance(0.4)) return await this.#write(by, cache, [a, b], random);
    if (cache.values.has(a)) return;
    if (cache.values.has(b) || random.chance(0.4)) return await cache.read([a], "GET", a);
    const isScripted = this.around.plan.transactions!.ways.includes("script") && random.chance(0.3);
    await cache.read([a, b], ...isScripted ? ["EVAL", GET_SCRIPT, "1", a] : ["MGET"], a, b);
  }

  async #connect(by: WorkloadClient, random: SeededRandom): Promise<Cache> {
    const cache = new Cache(by, random.pick(this.around.frontEnds), random.pick(MODES), this.around);
    const options = { default: [], optin: ["OPTIN"], bcast: ["BCAST", "PREFIX", this.#prefix] }[cache.mode];
    try {
      await Promise.all(cache.redis.pipeline([["HELLO", "3"], ["CLIENT", "TRACKING", "ON", ...options]]));
    } catch (error) {
      cache.redis.close();
      throw error;
    }
    this.#caches.set(by, cache);
    return cache;
  }

  async #write(
    by: WorkloadClient,
    { redis, values, mode }: Cache,
    [a, b]: Pair,
    random: SeededRandom,
  ): Promise<void> {
    const value = `v${++this.#writes}`;
    by.workload.trace?.(`${by.name}: write ${value} to ${a}, perhaps also to ${b}`);
    if (random.chance(0.3)) return void await by.client.put(a, value, { timeoutMs: 5000 });
    if (random.chance(0.15)) return void await redis.send("DEL", a, b);
    await redis.send(
      ...random.pick([["SET", a, value], ["SET", a, value, "PX", "300"], ["MSET", a, value, b, value]]),
    );
    await redis.send("PING");
    if (mode !== "bcast" && values.has(a)) {
      this.violations.push(
        `${by.name} still caches ${values.get(a)} for ${a} after its own write of ${value}`,
      );
    }
  }
}
