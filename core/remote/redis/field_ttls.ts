/** Asks for the TTLs of hash fields, which an older server lacks, and a user may not be allowed to read. */

import { RedisError } from "./error.ts";
import type { Value } from "../../router/calls.ts";

/** The hash may have a field with a TTL that cannot be read. */
export class FieldTtlError extends Error {
  override name = "FieldTtlError";
}

/** The hashes of one database of one server. */
export class FieldTtls {
  /** HPEXPIRETIME is refused, and nothing suggests that any field has a TTL. */
  #hasNone = false;

  /** @param counts the database's line of INFO, if that is allowed */
  constructor(private readonly counts: string | undefined) {}

  /**
   * The reply to HPEXPIRETIME; null if no field has a TTL.
   *
   * @throws FieldTtlError
   */
  async ask(send: () => Promise<Value>): Promise<Value> {
    if (this.#hasNone) return null;
    try {
      return await send();
    } catch (error) {
      if (!(error instanceof RedisError && error.isRefusal)) throw error;
      const hashes = /(?:subexpiry|keys_with_volatile_items)=(\d+)/.exec(this.counts ?? "")?.[1];
      this.#hasNone = hashes === undefined ? error.kind !== "NOPERM" : hashes === "0";
      if (this.#hasNone) return null;
      throw new FieldTtlError("its fields may have TTLs. Allow HPEXPIRETIME to read them");
    }
  }
}
