/** What a Redis server has beside its keys: function libraries, which come along, and what an import leaves behind. */

import type { RedisConnection } from "./connection.ts";
import { RedisError } from "./error.ts";
import type { SourceOptions } from "../../bulk/source.ts";
import { readBinary } from "../../platform/bytes.ts";
import { excerpt } from "../../platform/text.ts";

type Warn = SourceOptions["warn"];

/** Their code. */
export async function librariesOf(redis: RedisConnection, warn: Warn): Promise<string[]> {
  const libraries = await list(
    redis,
    warn,
    "function libraries",
    "FUNCTION",
    "LIST",
    "WITHCODE",
  ) as Buffer[][];
  return libraries.map((fields) =>
    readBinary(fields[fields.findLastIndex((name) => `${name}` === "library_code") + 1]!)
  );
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
  name("search indexes", await list(redis, warn, "search indexes", "FT._LIST"), "kv has none");
}

/** Empty if the server refuses the command. */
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
