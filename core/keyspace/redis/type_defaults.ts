/** What a new Bloom filter, and a stream's deduplication, get unless a command says otherwise. */

import { DEFAULT_WINDOW, WINDOW_MAX } from "../serial/window.ts";
import type { TypeDefaults } from "../../../proto/gen/kv/v1/redis.ts";

export const BLOOM_CAPACITY_MAX = 2 ** 30;
export const BLOOM_EXPANSION_MAX = 32_768;

/** The defaults of Redis. A front end's parameters may replace them. */
export const TYPE_DEFAULTS: TypeDefaults = {
  bloomErrorRate: 0.01,
  bloomCapacity: 100,
  bloomExpansion: 2,
  idmpSeconds: DEFAULT_WINDOW.seconds,
  idmpCount: DEFAULT_WINDOW.count,
};

/** Whether the parameters could have these values. An owner trusts no field of a unit. */
export function areValidDefaults(defaults: TypeDefaults): boolean {
  const { bloomErrorRate, bloomCapacity, bloomExpansion, idmpSeconds, idmpCount } = defaults;
  const isCount = (count: number, max: number) => count >= 1 && count <= max;
  return bloomErrorRate > 0 && bloomErrorRate < 1 && isCount(bloomCapacity, BLOOM_CAPACITY_MAX) &&
    bloomExpansion <= BLOOM_EXPANSION_MAX && isCount(idmpSeconds, WINDOW_MAX.seconds) &&
    isCount(idmpCount, WINDOW_MAX.count);
}
