/** Finds out which databases of one Redis server have keys, and whether its user sees them all. */

import type { RedisConnection } from "./connection.ts";
import type { RedisError } from "./error.ts";
import type { Facts } from "./layout.ts";
import { ErrorReply, type RemoteReply } from "./replies.ts";
import { KvError } from "../../platform/errors.ts";
import { DATABASES_MAX } from "../../platform/spaces.ts";

const PROBED_AT_ONCE = 16;
/** A key that no sensible pattern of an ACL matches, other than `*`. */
const UNLIKELY_KEY = "\x01\xfe\x02";

/** The databases that have keys, ascending; undefined if this user may not find out. It may select any of them. */
export async function databasesWithKeys(redis: RedisConnection, facts: Facts): Promise<number[] | undefined> {
  const listed = [...facts.keys()].flatMap((name) => /^db(\d+)$/.exec(name)?.[1] ?? []).map(Number);
  // kv's INFO lists no database if an owner is slow to reply.
  const isListed = facts.has("kv_version") ? listed.length > 0 : facts.has("redis_version");
  return isListed ? listed.sort((a, b) => a - b) : await probeDatabases(redis);
}

/** Tries the databases in order, until one cannot be selected. */
async function probeDatabases(redis: RedisConnection): Promise<number[] | undefined> {
  if (await redis.optional("SELECT", "0") === undefined) return undefined;
  const found: number[] = [];
  for (let first = 0; first <= DATABASES_MAX; first += PROBED_AT_ONCE) {
    const databases = Array.from({ length: PROBED_AT_ONCE }, (_, i) => first + i);
    const replies = await redis.pipeline(databases.flatMap((each) => [["SELECT", `${each}`], ["DBSIZE"]]));
    for (const [i, database] of databases.entries()) {
      const refusal = refusalIn(redis, replies[2 * i]!);
      // Valkey can deny a user single databases.
      if (refusal?.kind === "NOPERM") {
        throw new KvError(refusal.code, `database ${database} may have keys: ${refusal.message}. Allow INFO`);
      }
      if (refusal !== undefined) return found;
      if (replies[2 * i + 1] !== 0) found.push(database);
    }
  }
  return undefined;
}

/** Returns the error if a SELECT was refused, and throws any other error. */
function refusalIn(redis: RedisConnection, reply: RemoteReply): RedisError | undefined {
  const error = reply instanceof ErrorReply ? redis.errorOf("SELECT", reply) : undefined;
  if (error?.isRefusal === false) throw error;
  return error;
}

/** Whether SCAN may leave out keys. Unlike Redis, kv lists only those that the user may read. */
export async function hidesKeys(redis: RedisConnection, facts: Facts): Promise<boolean> {
  if (facts.has("redis_version") && !facts.has("kv_version")) return false;
  const [reply] = await redis.pipeline([["STRLEN", UNLIKELY_KEY]]);
  return reply instanceof ErrorReply && /^NOPERM.*key/.test(reply.text);
}

/**
 * Whether INFO shows that no key and no field of the server has a TTL. A kv with several slots cannot show that, since
 * its counts may lack the keys that one slot has lent to another.
 */
export function hasNoTtls(facts: Facts): boolean {
  const counts = [...facts].filter(([name]) => /^db\d+$/.test(name));
  const isExact = !facts.has("kv_version") || facts.get("kv_slots") === "1";
  return isExact && counts.length > 0 &&
    counts.every(([, line]) => /\bexpires=0,.*\bsubexpiry=0\b/.test(line));
}
