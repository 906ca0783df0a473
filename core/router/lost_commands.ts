/** Describes a unit whose client gets no result. */

import { commandNamed } from "../keyspace/redis/table.ts";
import type { LostCommands } from "./backend.ts";
import type { RedisUnit } from "../../proto/gen/kv/v1/redis.ts";

/** Returns the unit's commands as the client has sent them. A transaction counts as its EXEC. */
export function lostCommandsOf({ multi, isBundle, calls }: RedisUnit, sinceMs: number): LostCommands {
  const name = multi && !isBundle ? "exec" : commandNamed(calls[0]?.[0])?.name ?? "unknown";
  return { name, count: isBundle ? calls.length : 1, sinceMs };
}
