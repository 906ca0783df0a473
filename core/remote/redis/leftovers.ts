/** What a Redis server has beside its keys: function libraries and search indexes, which come along, and what an import leaves behind. */

import type { RedisConnection } from "./connection.ts";
import { RedisError } from "./error.ts";
import { indexOfInfo, listsAliases } from "./indexes.ts";
import type { StoredIndex } from "../../keyspace/redis/search/catalog.ts";
import type { SourceOptions } from "../../bulk/source.ts";
import { excerpt } from "../../platform/text.ts";

type Warn = SourceOptions["warn"];

/** Returns the code of the server's function libraries. */
export async function librariesOf(redis: RedisConnection, warn: Warn): Promise<string[]> {
  const libraries = await list(
    redis,
    warn,
    "function libraries",
    "FUNCTION",
    "LIST",
    "WITHCODE",
  ) as string[][];
  return libraries.map((fields) => fields[fields.lastIndexOf("library_code") + 1]!);
}

/**
 * Returns the definitions of the search indexes in the first of these databases. In Valkey each database has its own,
 * and those of the others get a warning.
 */
export async function indexesOf(
  redis: RedisConnection,
  [first, ...others]: readonly number[],
  warn: Warn,
): Promise<StoredIndex[]> {
  const namesIn = async (database: number) => {
    await redis.select(database);
    return await list(redis, warn, "search indexes", "FT._LIST");
  };
  const names = await namesIn(first!);
  const infos: unknown[] = [];
  for (const name of names) {
    const info = await list(redis, warn, "search indexes", "FT.INFO", String(name));
    if (info.length > 0) infos.push(info);
    else warn(`the search index ${excerpt(String(name))} is left out: the server does not describe it`);
  }
  for (const database of others) {
    for (const name of await namesIn(database)) {
      if (names.includes(name)) continue;
      warn(`the search index ${excerpt(String(name))} is left out: it is in database ${database}, not in 0`);
    }
  }
  if (!infos.every(listsAliases)) {
    warn("Redis does not list the aliases of search indexes, so any are left out");
  }
  return infos.map(indexOfInfo);
}

export async function warnOfLeftovers(
  redis: RedisConnection,
  warn: Warn,
  copiesUsers = false,
): Promise<void> {
  const name = (what: string, found: unknown[], advice: string) => {
    const names = found.map((each) => excerpt(String(each))).sort();
    if (names.length > 0) warn(`the ${what} are left out (${names.join(", ")}): ${advice}`);
  };
  const users = copiesUsers ? [] : await list(redis, warn, "ACL users", "ACL", "USERS");
  name("ACL users", users.filter((user) => String(user) !== "default"), "--users copies them");
}

/** Runs a command that lists something. The result is empty if the server refuses the command. */
async function list(
  redis: RedisConnection,
  warn: Warn,
  what: string,
  ...command: [string, ...string[]]
): Promise<unknown[]> {
  try {
    return await redis.send(...command);
  } catch (error) {
    if (!(error instanceof RedisError && error.isRefusal)) throw error;
    if (error.kind === "NOPERM") {
      warn(`${command.slice(0, 2).join(" ")} is refused: any ${what} are left out`);
    }
    return [];
  }
}
