/** Asks for the TTLs of hash fields, which a Redis before 7.4 lacks, and a user may not be allowed to read. */

import { RedisError } from "./error.ts";
import type { Value } from "../../router/calls.ts";

/** The error for a hash that may have a field whose TTL cannot be read. */
export class FieldTtlError extends Error {
  override name = "FieldTtlError";
}

/** Reads the TTLs of hash fields in one database of one server. */
export class FieldTtls {
  /** Whether fields count as having no TTLs, because HPEXPIRETIME is refused and nothing suggests that any has one. */
  #hasNone = false;

  /** Makes a reader for a database. `counts` is the database's line of INFO, if that command is allowed. */
  constructor(private readonly counts: string | undefined) {}

  /** Whether it is still worth asking. */
  get mayExist(): boolean {
    return !this.#hasNone;
  }

  /**
   * Calls `send`, which runs HPEXPIRETIME, and resolves with the reply. Resolves with null if the server refuses that
   * command, and nothing suggests that any hash field has a TTL.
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
