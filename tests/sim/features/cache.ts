/** A cache that outgrows `maxmemory`, beside a lock that eviction must spare. */

import { usedBytesOf } from "../../../core/router/maxmemory.ts";
import type { WorkloadClient } from "../client.ts";
import { WALL_START_MS } from "../world/clock.ts";
import { checkSoon, type Feature, type Scene, send } from "./feature.ts";

/** Each leaves room beside the keys without a TTL. */
const LIMITS = [64_000, 96_000];
const DAY_MS = 86_400_000;
/** Nothing expires within a run. The lock would go first, by its age and by its TTL. */
const LOCK_TTL_MS = 10 * DAY_MS;
const EXPIRES_MS = WALL_START_MS + 20 * DAY_MS;
/** A copy may have an expiry time that is off by this much, if all clocks are right. */
const ERROR_MS = 100;
/** Eviction has had several turns by then. */
const SETTLE_MS = 2000;

export class Cache implements Feature {
  readonly thinkMs = 60;
  /** The acknowledged keys, with their values. Each is written once. */
  readonly #written = new Map<string, string>();
  readonly #seenGone = new Set<string>();
  #keys = 0;
  #isLimited = false;
  #lock: string | undefined;
  /** What the cluster may have as its limit: the last that was acknowledged, or one whose outcome is unknown. */
  readonly #limits = { last: 0, unknown: new Set<number>(), inFlight: 0 };

  constructor(private readonly scene: Scene) {}

  async act(by: WorkloadClient): Promise<void> {
    const { random } = by;
    if (!this.#isLimited || random.chance(0.02)) await this.#setLimit(by, random.pick(LIMITS));
    else if (this.#lock === undefined) await this.#takeLock(by);
    else if (this.#written.size > 0 && random.chance(0.3)) await this.#read(by);
    else await this.#write(by);
  }

  /** A copy has each key with the time at which it expires in the cluster. */
  checkExpiry(name: string, key: string, expiresMs: number | undefined): void {
    const { plan, prefix, violated } = this.scene;
    if (!key.startsWith(`${prefix}cached`) || plan.clockSkew > 0 || !plan.strictDeadlines) return;
    const lateMs = (expiresMs ?? Infinity) - EXPIRES_MS;
    if (Math.abs(lateMs) > ERROR_MS) violated(`in ${name}, ${key} expires ${lateMs} ms late`);
  }

  /** Resolves when nothing more is to be evicted. */
  async settle(by: WorkloadClient): Promise<void> {
    await checkSoon(this.scene, by, async () => {
      const { maxmemory } = await by.client.ring();
      const used = await this.#usedBytes(by);
      const isAbove = maxmemory?.bytes && used > maxmemory.bytes && await this.#keysLeft(by) > 0;
      return isAbove
        ? `at rest the data have ${used} bytes, above the limit of ${maxmemory.bytes}`
        : undefined;
    });
  }

  async finish(by: WorkloadClient): Promise<void> {
    const { scene } = this;
    const { last, unknown } = this.#limits;
    const bytes = (await by.client.ring()).maxmemory?.bytes ?? 0;
    if (bytes !== last && !unknown.has(bytes)) {
      scene.violated(`maxmemory is ${bytes}, and was set to ${last}`);
    }
    await this.#checkRoom(by);
    await this.#setLimit(by, 1);
    await checkSoon(scene, by, async () => {
      const left = await this.#keysLeft(by);
      return left === 0 ? undefined : `${left} keys with a TTL are never evicted`;
    });
    await by.world.clock.sleep(SETTLE_MS);
    if (this.#lock !== undefined && await send(scene, by, "EXISTS", this.#lock) === 0) {
      scene.violated("a lock was evicted");
    }
    await this.#setLimit(by, 0);
  }

  /** A limit that is just above the data takes nothing. */
  async #checkRoom(by: WorkloadClient): Promise<void> {
    await this.#setLimit(by, 0);
    await by.world.clock.sleep(SETTLE_MS);
    const before = await this.#keysLeft(by);
    await this.#setLimit(by, await this.#usedBytes(by) + 500);
    await by.world.clock.sleep(SETTLE_MS);
    const evicted = before - await this.#keysLeft(by);
    if (evicted > 0) this.scene.violated(`${evicted} keys were evicted below the limit`);
  }

  async #setLimit(by: WorkloadClient, bytes: number): Promise<void> {
    const limits = this.#limits;
    // Changes that overlap may take effect in any order, and a client may die at any time.
    const isNew = !limits.unknown.has(bytes);
    const isAlone = limits.inFlight++ === 0;
    limits.unknown.add(bytes);
    const { policy } = this.scene;
    await send(this.scene, by, "CONFIG", "SET", "maxmemory", `${bytes}`, "maxmemory-policy", policy)
      .finally(() => limits.inFlight--);
    if (isNew && isAlone && limits.inFlight === 0) limits.unknown.delete(bytes);
    limits.last = bytes;
    this.#isLimited = true;
  }

  /** It is never released, and outlasts its holder. */
  async #takeLock(by: WorkloadClient): Promise<void> {
    const name = `${this.scene.prefix}lock${++this.#keys}`;
    await by.client.lock(name, { ttlMs: LOCK_TTL_MS, timeoutMs: 5000 });
    this.#lock ??= name;
  }

  /** Some values are UUIDs, as those of locks are. */
  async #write(by: WorkloadClient): Promise<void> {
    const { random, client, world } = by;
    const value = random.chance(0.3)
      ? world.random.uuid()
      : by.value().padEnd(1000 + random.below(2500), ".");
    const isNative = random.chance(0.3);
    const key = `${this.scene.prefix}${isNative ? "native" : "cached"}${++this.#keys}`;
    if (isNative) await client.put(key, value, { ifAbsent: true, ttlMs: 20 * DAY_MS, timeoutMs: 5000 });
    else await send(this.scene, by, "SET", key, value, "PXAT", `${EXPIRES_MS}`);
    this.#written.set(key, value);
  }

  async #read(by: WorkloadClient): Promise<void> {
    const [key, value] = by.random.pick([...this.#written]);
    const wasGone = this.#seenGone.has(key);
    const found = await send(this.scene, by, "GET", key);
    if (found === null) {
      this.#seenGone.add(key);
      this.scene.count("evicted key read");
    } else if (wasGone) this.scene.violated(`${key} has come back after its eviction`);
    else if (found !== value) this.scene.violated(`${key} has another value`);
  }

  async #keysLeft(by: WorkloadClient): Promise<number> {
    return this.#written.size === 0
      ? 0
      : Number(await send(this.scene, by, "EXISTS", ...this.#written.keys()));
  }

  #usedBytes({ client, world: { clock } }: WorkloadClient): Promise<number> {
    return usedBytesOf({ client, clock });
  }
}
