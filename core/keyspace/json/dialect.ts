/** The JSON modules replicate commands as they were typed, but differ in what some do. A replay follows its source. */

import type { Rounding } from "./rounding.ts";

const DIALECTS = ["RedisJSON 8", "RedisJSON 2", "valkey-json"] as const;
export type JsonDialect = typeof DIALECTS[number];

/** The dialect of kv's own clients. */
export const OWN_DIALECT: JsonDialect = "RedisJSON 8";

export function dialectNamed(name: string | undefined): JsonDialect {
  return DIALECTS.find((dialect) => dialect === name) ?? OWN_DIALECT;
}

/** The dialect of the module that goes with this version of Redis, such as `7.4.2`. Redis Stack has RedisJSON 2. */
export function dialectOfRedis(version: string): JsonDialect {
  return parseInt(version) >= 8 ? "RedisJSON 8" : "RedisJSON 2";
}

/** Whether JSON.DEL deletes the key when it removes the last member or element of the root. */
export function deletesEmptied(dialect: JsonDialect): boolean {
  return dialect === "RedisJSON 8";
}

/** How floats are parsed. Valkey stores their text, so it loses no digit. */
export function roundingOf(dialect: JsonDialect): Rounding {
  return dialect === "valkey-json" ? "nearest" : "redis";
}
