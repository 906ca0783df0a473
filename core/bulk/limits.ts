/** Finds the limits of the target cluster, so that import and restore can refuse a key before they write any. */

import type { Client } from "../client/api.ts";
import { ELEMENT_BYTES_MAX, NAME_BYTES } from "../keyspace/redis/collection.ts";
import { KvError } from "../platform/errors.ts";
import { limitInOldRefusal } from "../platform/error_reasons.ts";
import { KEY_BYTES_MAX, STRING_BYTES_MAX, VALUE_BYTES_MAX } from "../platform/limits.ts";
import { ALL_FEATURES, type Features, featuresOf } from "../ring/features.ts";

export interface Limits {
  readonly keyBytesMax: number;
  readonly valueBytesMax: number;
  /** What all servers of the cluster can store. With `largeValues`, `valueBytesMax` binds only native puts. */
  readonly features: Features;
  /** The number of Redis databases, or undefined for the default of 16. */
  readonly databases?: number | undefined;
}

export interface Sizes {
  readonly keyBytes: number;
  /** The size of a string's value, or of a collection's largest element. */
  readonly valueBytes: number;
  readonly isCollection?: boolean;
  /** The length of the longest name of a stream's group or consumer. */
  readonly nameBytes?: number;
  readonly hasFieldTtls?: boolean;
  readonly hasStreamExtensions?: boolean;
  /** Whether the key's type is one that Redis has from a module. */
  readonly isOfModule?: boolean;
}

/** The highest limits that a cluster can be configured to have. */
export const HIGHEST_LIMITS: Limits = {
  keyBytesMax: KEY_BYTES_MAX,
  valueBytesMax: VALUE_BYTES_MAX,
  features: ALL_FEATURES,
};

type Settings = Pick<Limits, "keyBytesMax" | "valueBytesMax">;

/**
 * Returns the cluster's limits on the sizes of keys and values: the lowest among the nodes that reply. The caller must
 * be allowed to write keys under `prefix`, since older servers are probed there.
 */
export async function clusterLimits(client: Client, prefix: Uint8Array = new Uint8Array()): Promise<Limits> {
  const ring = await client.ring();
  const { servers } = await client.status();
  const nodes = servers.flatMap(({ reply }) => reply === undefined || reply.role === "master" ? [] : [reply]);
  const areAllReported = nodes.every(({ valueBytesMax }) => valueBytesMax !== undefined);
  const others = areAllReported ? HIGHEST_LIMITS : await probeLimits(client, prefix);
  const lowest = (name: keyof Settings) =>
    Math.min(others[name], ...nodes.flatMap((node) => node[name] ?? []));
  return {
    keyBytesMax: lowest("keyBytesMax"),
    valueBytesMax: lowest("valueBytesMax"),
    features: featuresOf(ring),
    databases: ring.databases,
  };
}

/**
 * Finds the limits of older servers, which do not report them, but name them when they refuse a put. The puts here
 * change nothing: no key has the version in their condition.
 */
async function probeLimits(client: Client, prefix: Uint8Array): Promise<Settings> {
  const probe = async (keyBytes: number, valueBytes: number): Promise<number | undefined> => {
    const key = new Uint8Array(keyBytes);
    key.set(prefix.subarray(0, keyBytes));
    try {
      await client.put(key, new Uint8Array(valueBytes), { ifVersion: Number.MAX_SAFE_INTEGER });
      return undefined;
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      // A user with rights on other prefixes only. The real puts will be checked by the server.
      if (error.code === "forbidden") return undefined;
      const limit = limitInOldRefusal(error);
      if (limit !== undefined) return limit;
      throw error.code === "outcome-unknown" ? new KvError("unavailable", error.message) : error;
    }
  };
  const keyBytesMax = await probe(KEY_BYTES_MAX, 0) ?? KEY_BYTES_MAX;
  return { keyBytesMax, valueBytesMax: await probe(keyBytesMax, VALUE_BYTES_MAX) ?? VALUE_BYTES_MAX };
}

/** Why a cluster with these limits refuses the put; undefined if it accepts it. */
export function limitViolation(
  limits: Limits,
  { keyBytes, valueBytes, isCollection, nameBytes = 0, hasFieldTtls, hasStreamExtensions, isOfModule }: Sizes,
): string | undefined {
  const { largeValues, streamExtensions, wideTags } = limits.features;
  if (keyBytes === 0 && !largeValues) return "the key is empty, which older servers refuse";
  if (hasFieldTtls && !largeValues) return "a field has a TTL, which older servers cannot store";
  if (isOfModule && !wideTags) return "older servers cannot store its type";
  if (hasStreamExtensions && !streamExtensions) {
    return "the stream has used XNACK, XADD IDMP or XCFGSET, which older servers lack";
  }
  if (keyBytes > limits.keyBytesMax) {
    return `the key has ${keyBytes} bytes, over the limit of ${limits.keyBytesMax} (keyBytesMax)`;
  }
  if (nameBytes > limits.keyBytesMax) {
    return `a group or consumer has a name of ${nameBytes} bytes, over the limit of ${limits.keyBytesMax} (keyBytesMax)`;
  }
  const over = (max: number) =>
    `${isCollection ? "an element" : "the value"} has ${valueBytes} bytes, over the limit of ${max}`;
  const fixedMax = isCollection ? ELEMENT_BYTES_MAX : STRING_BYTES_MAX;
  if (valueBytes > fixedMax + (isCollection && largeValues ? NAME_BYTES : 0)) return over(fixedMax);
  if (!largeValues && valueBytes > limits.valueBytesMax) {
    return `${over(limits.valueBytesMax)} (valueBytesMax)`;
  }
  return undefined;
}
