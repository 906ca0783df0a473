/** The table of the Redis commands that run at the owner of a slot. Each family's file ends in its rows. */

import type { RedisCommand } from "./command.ts";

const FAMILIES: readonly (readonly RedisCommand[])[] = [];

/** By name, in lower case. */
export const REDIS_COMMANDS: ReadonlyMap<string, RedisCommand> = new Map(
  FAMILIES.flat().map((command) => [command.name, command]),
);
