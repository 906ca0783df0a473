/** Names what a Redis server has beside its keys, which an import leaves behind. */

import { type RedisConnection, RedisError } from "./redis_connection.ts";
import { excerpt } from "../../core/platform/text.ts";

interface Leftover {
  readonly what: string;
  readonly command: readonly [string, ...string[]];
  names(reply: unknown[]): unknown[];
  readonly advice: string;
}

const LEFTOVERS: readonly Leftover[] = [{
  what: "function libraries",
  command: ["FUNCTION", "LIST"],
  names: (libraries) => libraries.map((fields) => (fields as unknown[])[1]),
  advice: "load them into kv with FUNCTION LOAD, or with FUNCTION DUMP and FUNCTION RESTORE",
}, {
  what: "ACL users",
  command: ["ACL", "USERS"],
  names: (users) => users.filter((name) => String(name) !== "default"),
  advice: "save the output of ACL LIST, and run kv user load FILE",
}, {
  what: "search indexes",
  command: ["FT._LIST"],
  names: (indexes) => indexes,
  advice: "kv has none",
}];

export async function warnOfLeftovers(redis: RedisConnection, warn: (text: string) => void): Promise<void> {
  for (const { what, command, names, advice } of LEFTOVERS) {
    try {
      const found = names(await redis.send(...command)).map((name) => excerpt(String(name)));
      if (found.length > 0) warn(`the ${what} are left out (${found.sort().join(", ")}): ${advice}`);
    } catch (error) {
      if (!(error instanceof RedisError && error.isRefusal)) throw error;
      if (error.kind === "NOPERM") warn(`${command.join(" ")} is refused: any ${what} are left out`);
    }
  }
}
