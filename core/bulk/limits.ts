/** Finds the limits of the target cluster, so that import and restore can refuse a key before they write any. */

import type { Client } from "../client/api.ts";
import { ELEMENT_BYTES_MAX, NAME_BYTES } from "../keyspace/redis/collection.ts";
import { KEY_BYTES_MAX, STRING_BYTES_MAX, VALUE_BYTES_MAX } from "../platform/limits.ts";

export interface Limits {
  readonly keyBytesMax: number;
  /** It binds only native puts. Longer values are written by Redis commands. */
  readonly valueBytesMax: number;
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
}

/** The highest limits that a cluster can be configured to have. */
export const HIGHEST_LIMITS: Limits = { keyBytesMax: KEY_BYTES_MAX, valueBytesMax: VALUE_BYTES_MAX };

/** Returns the cluster's limits on the sizes of keys and values: the lowest among the nodes that reply. */
export async function clusterLimits(client: Client): Promise<Limits> {
  const { databases } = await client.ring();
  const { servers } = await client.status();
  const nodes = servers.flatMap(({ reply }) => reply === undefined || reply.role === "master" ? [] : [reply]);
  const lowest = (name: "keyBytesMax" | "valueBytesMax") =>
    Math.min(HIGHEST_LIMITS[name], ...nodes.flatMap((node) => node[name] ?? []));
  return { keyBytesMax: lowest("keyBytesMax"), valueBytesMax: lowest("valueBytesMax"), databases };
}

/** Why a cluster with these limits refuses the put; undefined if it accepts it. */
export function limitViolation(
  limits: Limits,
  { keyBytes, valueBytes, isCollection, nameBytes = 0 }: Sizes,
): string | undefined {
  if (keyBytes > limits.keyBytesMax) {
    return `the key has ${keyBytes} bytes, over the limit of ${limits.keyBytesMax} (keyBytesMax)`;
  }
  if (nameBytes > limits.keyBytesMax) {
    return `a group or consumer has a name of ${nameBytes} bytes, over the limit of ${limits.keyBytesMax} (keyBytesMax)`;
  }
  const max = isCollection ? ELEMENT_BYTES_MAX : STRING_BYTES_MAX;
  if (valueBytes > max + (isCollection ? NAME_BYTES : 0)) {
    return `${isCollection ? "an element" : "the value"} has ${valueBytes} bytes, over the limit of ${max}`;
  }
  return undefined;
}
