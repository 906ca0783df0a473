/** Redis' `maxmemory` and its policy. They are in the ring, since they hold for the whole cluster. */

import type { Ring } from "./ring.ts";
import { size } from "../platform/quantities.ts";
import type { SetMaxmemoryRequest } from "../../proto/gen/kv/v1/admin.ts";
import type { Maxmemory } from "../../proto/gen/kv/v1/ring.ts";

/** Which keys may be evicted, and which go first. */
export interface EvictionPolicy {
  readonly needsTtl: boolean;
  /** Which keys go first. `lrm` is "least recently modified": like `lru`, but only writes count. */
  readonly order: "lru" | "lrm" | "lfu" | "random" | "ttl";
}

/** The eviction policies by name, in Redis' order. `noeviction` maps to undefined. */
export const POLICIES: ReadonlyMap<string, EvictionPolicy | undefined> = new Map([
  ["volatile-lru", { needsTtl: true, order: "lru" }],
  ["volatile-lfu", { needsTtl: true, order: "lfu" }],
  ["volatile-random", { needsTtl: true, order: "random" }],
  ["volatile-ttl", { needsTtl: true, order: "ttl" }],
  ["volatile-lrm", { needsTtl: true, order: "lrm" }],
  ["allkeys-lru", { needsTtl: false, order: "lru" }],
  ["allkeys-lfu", { needsTtl: false, order: "lfu" }],
  ["allkeys-random", { needsTtl: false, order: "random" }],
  ["allkeys-lrm", { needsTtl: false, order: "lrm" }],
  ["noeviction", undefined],
]);

export const NO_MAXMEMORY: Maxmemory = { bytes: 0, policy: "noeviction" };

/** Reads a size as Redis does: `1k` is 1,000 bytes, and `1kb` 1,024. */
export function parseMemory(text: string): number | undefined {
  const [, digits, unit = " ", isBinary] = /^(\d+)([kmg])?(b)?$/.exec(text.toLowerCase()) ?? [];
  const bytes = Number(digits) * (isBinary ? 1024 : 1000) ** " kmg".indexOf(unit);
  return digits === undefined ? undefined : Math.min(bytes, Number.MAX_SAFE_INTEGER);
}

/** Returns the ring with the new `maxmemory` or policy, or a message if the change is refused. */
export function withMaxmemory(ring: Ring, change: SetMaxmemoryRequest): Ring | string {
  const before = ring.maxmemory ?? NO_MAXMEMORY;
  const { bytes = before.bytes, policy = before.policy, isConfigured = before.isConfigured } = change;
  if (!POLICIES.has(policy)) return `the policy must be one of ${[...POLICIES.keys()].join(", ")}`;
  const raisedFrom = change.bytes === undefined ? before.raisedFrom : change.raisedFrom;
  const isSameLimit = bytes === before.bytes && raisedFrom === before.raisedFrom;
  const directives = change.isConfigured === undefined ? before.directives : change.directives;
  const isSameOrigin = !isConfigured === !before.isConfigured && directives === before.directives;
  if (isSameLimit && policy === before.policy && isSameOrigin) return ring;
  return { ...ring, maxmemory: { bytes, policy, isConfigured, raisedFrom, ...directives && { directives } } };
}

/**
 * Changes the ring like {@link withMaxmemory}, and also notes the time of a CONFIG SET, so that an older directive
 * cannot undo that.
 */
export function withMaxmemoryAt(ring: Ring, change: SetMaxmemoryRequest, nowMs: number): Ring | string {
  if (change.isSuspended !== undefined) return withSuspension(ring, change.isSuspended, nowMs);
  const after = withMaxmemory(ring, change);
  if (typeof after === "string" || after === ring) return after;
  const isByCommand = change.isConfigured === undefined && change.raisedFrom === undefined;
  return isByCommand ? { ...after, maxmemory: { ...after.maxmemory!, setAtMs: Math.floor(nowMs) } } : after;
}

/** The name in `CONFIG SET kv-maxmemory-suspended yes`, which suspends `maxmemory` for {@link SUSPENSION_MS}. */
export const MAXMEMORY_SUSPENDED = "kv-maxmemory-suspended";
/** How long `maxmemory` stays suspended after each renewal. That outlasts a failover of the master. */
export const SUSPENSION_MS = 20_000;
export const SUSPENSION_RENEWAL_MS = SUSPENSION_MS / 5;

/**
 * Whether a load has suspended `maxmemory`, and has not finished, and no CONFIG SET has followed. A load of 0.9 has left
 * the limit at 0 instead.
 */
export function hasUnfinishedLoad({ maxmemory = NO_MAXMEMORY, maxmemorySuspendedAtMs }: Ring): boolean {
  if (maxmemory.bytes === 0) return maxmemory.raisedFrom !== undefined;
  return (maxmemorySuspendedAtMs ?? 0) > (maxmemory.setAtMs ?? 0);
}

/** Returns the ring with the suspension of its limit renewed or ended. */
export function withSuspension(ring: Ring, isSuspended: boolean, nowMs: number): Ring {
  if (!isSuspended || !ring.maxmemory?.bytes) {
    return ring.maxmemorySuspendedAtMs === undefined ? ring : { ...ring, maxmemorySuspendedAtMs: undefined };
  }
  return { ...ring, maxmemorySuspendedAtMs: Math.floor(nowMs) };
}

/** Whether a read counts as a use of its key. A write always does. */
export function countsReads(policy: string): boolean {
  return POLICIES.get(policy)?.order !== "lrm";
}

/** Whether keys are evicted by how often they are used. */
export function countsFrequencies(policy: string): boolean {
  return POLICIES.get(policy)?.order === "lfu";
}

/** When kv raises `maxmemory` so that data loaded from Redis fit, they take at most this share of the new limit. */
const LOADED_SHARE = 0.9;
/**
 * Data from a Redis count as having fitted there if they took at most this multiple of its `maxmemory`. The memory that
 * Redis reports includes buffers that it does not count against that limit.
 */
const FITTED_SHARE_MAX = 1.1;

/**
 * Returns the `maxmemory` that data loaded from Redis need, or 0 if the present one will do. If they took `redisBytes`
 * in Redis, they get the same share of the new limit as they had there. So data that were far above the user's limit
 * stay above it.
 */
export function limitThatFits(
  { bytes, raisedFrom = bytes }: Maxmemory,
  usedBytes: number,
  redisBytes?: number,
): number {
  if (bytes === 0) return 0;
  if (redisBytes === undefined) return usedBytes < bytes ? 0 : Math.ceil(usedBytes / LOADED_SHARE);
  if (usedBytes < bytes && (usedBytes < LOADED_SHARE * bytes || usedBytes <= redisBytes)) return 0;
  const inRedis = redisBytes / raisedFrom;
  const share = inRedis > FITTED_SHARE_MAX ? inRedis : Math.min(inRedis, LOADED_SHARE);
  return Math.min(Math.ceil(usedBytes / share), Number.MAX_SAFE_INTEGER);
}

/** Returns the setting with its limit raised to `bytes`. A higher limit stays as it is. */
export function raisedTo(setting: Maxmemory, bytes: number): Maxmemory {
  if (bytes <= setting.bytes) return setting;
  return { ...setting, bytes, raisedFrom: setting.raisedFrom ?? setting.bytes };
}

/**
 * Returns the setting for the data of a Redis Cluster whose masters have these limits, and a warning if the present limit
 * is below their sum.
 */
export function limitForMasters(
  present: Maxmemory,
  masterLimits: readonly number[],
  mayRaise: boolean,
): { setting: Maxmemory; warning?: string } {
  const { bytes, raisedFrom = bytes } = present;
  const clusterBytes = masterLimits.reduce((sum, limit) => sum + limit, 0);
  if (clusterBytes <= bytes) return { setting: present };
  // Such a limit was meant for one master. A higher or a lower one is the user's choice for the whole.
  const takesSum = mayRaise && masterLimits.includes(raisedFrom);
  const outcome = takesSum ? "so it gets that sum" : `and is only ${size(bytes)}: CONFIG SET raises it`;
  return {
    setting: raisedTo(present, takesSum ? clusterBytes : 0),
    warning: `the ${masterLimits.length} masters of the source have a maxmemory of ${size(clusterBytes)} ` +
      `together. That of kv covers all shards, ${outcome}`,
  };
}

/** The message that tells the user that kv has raised `maxmemory`, or undefined if the limit is the user's own. */
export function raiseText({ bytes, raisedFrom }: Maxmemory = NO_MAXMEMORY): string | undefined {
  if (raisedFrom === undefined || bytes === 0) return undefined;
  return `maxmemory is raised from ${size(raisedFrom)} to ${size(bytes)}, so that the loaded keys fit: ` +
    "kv counts their bytes differently from Redis. That outlasts restarts, until CONFIG SET changes it";
}

/** Whether the policy evicts keys by when, or how often, they were read. */
export function ranksByReads(policy: string): boolean {
  const order = POLICIES.get(policy)?.order;
  return order === "lru" || order === "lfu";
}
