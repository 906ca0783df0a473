/** Finds hash fields with a TTL, which Redis 7.4 and Valkey 9 have, and kv cannot store. */

import { type RedisConnection, RedisError } from "./redis_connection.ts";
import { GONE, NO_TTL } from "../../core/bulk/collections/live.ts";
import type { Item } from "../../core/bulk/collections/parts.ts";
import { fieldTtlObstacle } from "../../core/bulk/differences.ts";

/** The hash has a field with a TTL, or may have one. */
export class FieldTtlError extends Error {
  override name = "FieldTtlError";
}

/** The hashes of one database of one server. */
export class FieldTtls {
  /** HPTTL is refused, and nothing suggests that any field has a TTL. */
  #hasNone = false;

  /** @param counts the database's line of INFO, if that is allowed */
  constructor(private readonly redis: RedisConnection, private readonly counts: string | undefined) {}

  /**
   * Drops the fields that have gone since they were read: they may have expired.
   *
   * @throws FieldTtlError
   */
  async sift(key: Buffer, fields: Item[]): Promise<Item[]> {
    if (this.#hasNone || fields.length === 0) return fields;
    const names = fields.map(({ words }) => Buffer.from(words[0]!, "latin1"));
    try {
      const ttls = await this.redis.send<number[]>("HPTTL", key, "FIELDS", `${names.length}`, ...names);
      const expiring = names[ttls.findIndex((ttlMs) => ttlMs !== NO_TTL && ttlMs !== GONE)];
      if (expiring === undefined) return fields.filter((_, i) => ttls[i] === NO_TTL);
      throw new FieldTtlError(fieldTtlObstacle(expiring));
    } catch (error) {
      if (!(error instanceof RedisError && error.isRefusal)) throw error;
      this.#hasNone = this.counts === undefined
        ? error.kind !== "NOPERM"
        : !/(subexpiry|keys_with_volatile_items)=[1-9]/.test(this.counts);
      if (this.#hasNone) return fields;
      throw new FieldTtlError("its fields may have TTLs, which kv cannot store. Allow HPTTL to find out");
    }
  }
}
