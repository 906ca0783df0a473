/** Redis' `maxmemory` and its policy. They are in the ring, since they hold for the whole cluster. */

import { LARGE_LEVEL, type Ring } from "./ring.ts";
import type { SetMaxmemoryRequest } from "../../proto/gen/kv/v1/admin.ts";
import type { Maxmemory } from "../../proto/gen/kv/v1/ring.ts";

/** Which keys may be evicted, and which go first. */
export interface EvictionPolicy {
  readonly needsTtl: boolean;
  readonly order: "lru" | "lfu" | "random" | "ttl";
}

/** In Redis' order. */
export const POLICIES: ReadonlyMap<string, EvictionPolicy | undefined> = new Map([
  ["volatile-lru", { needsTtl: true, order: "lru" }],
  ["volatile-lfu", { needsTtl: true, order: "lfu" }],
  ["volatile-random", { needsTtl: true, order: "random" }],
  ["volatile-ttl", { needsTtl: true, order: "ttl" }],
  ["allkeys-lru", { needsTtl: false, order: "lru" }],
  ["allkeys-lfu", { needsTtl: false, order: "lfu" }],
  ["allkeys-random", { needsTtl: false, order: "random" }],
  ["noeviction", undefined],
]);

export const NO_MAXMEMORY: Maxmemory = { bytes: 0, policy: "noeviction" };

/** Reads a size as Redis does: `1k` is 1,000 bytes, and `1kb` 1,024. */
export function parseMemory(text: string): number | undefined {
  const [, digits, unit = " ", isBinary] = /^(\d+)([kmg])?(b)?$/.exec(text.toLowerCase()) ?? [];
  const bytes = Number(digits) * (isBinary ? 1024 : 1000) ** " kmg".indexOf(unit);
  return digits === undefined ? undefined : Math.min(bytes, Number.MAX_SAFE_INTEGER);
}

/** Returns a string if the change is refused. */
export function withMaxmemory(ring: Ring, change: SetMaxmemoryRequest): Ring | string {
  const before = ring.maxmemory ?? NO_MAXMEMORY;
  const { bytes = before.bytes, policy = before.policy, isConfigured = before.isConfigured } = change;
  if (!POLICIES.has(policy)) return `the policy must be one of ${[...POLICIES.keys()].join(", ")}`;
  if (bytes === before.bytes && policy === before.policy && !isConfigured === !before.isConfigured) {
    return ring;
  }
  if (ring.level >= LARGE_LEVEL) return { ...ring, maxmemory: { bytes, policy, isConfigured } };
  return "maxmemory needs every server to run this version: finish the upgrade (see kv status)";
}
