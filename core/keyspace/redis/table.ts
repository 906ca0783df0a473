/** The table of the Redis commands that run at the owner of a slot. Each family's file ends in its rows. */

import { type Flagged, type RedisCommand, tableOf } from "./command.ts";
import { WHOLE_DATABASE_COMMANDS } from "./databases.ts";
import { CONNECTION_COMMANDS } from "./connection.ts";
import { EXPIRY_COMMANDS } from "./expiry.ts";
import { KEY_COMMANDS } from "./keys.ts";
import { HASH_COMMANDS } from "./hashes/fields.ts";
import { FIELD_TTL_COMMANDS } from "./hashes/ttls.ts";
import { SET_COMMANDS } from "./sets.ts";
import { LIST_ELEMENT_COMMANDS } from "./lists/elements.ts";
import { LIST_END_COMMANDS } from "./lists/ends.ts";
import { JSON_COMMANDS } from "./json/commands.ts";
import { OBJECT_COMMANDS } from "./object.ts";
import { RENAME_COMMANDS } from "./rename.ts";
import { PUBLISH_COMMANDS } from "./publish.ts";
import { BITFIELD_COMMANDS } from "./strings/bitfield.ts";
import { BITMAP_COMMANDS } from "./strings/bitmaps.ts";
import { BITOP_COMMAND } from "./strings/bitop.ts";
import { SCRIPTING_COMMANDS } from "./scripting/commands.ts";
import { COUNTER_COMMANDS } from "./strings/counters.ts";
import { CONDITION_COMMANDS } from "./strings/conditions.ts";
import { INCREX_COMMAND } from "./strings/increx.ts";
import { HYPERLOGLOG_COMMANDS } from "./strings/hyperloglog.ts";
import { LCS_COMMANDS } from "./strings/lcs.ts";
import { SORT_COMMANDS } from "./sort.ts";
import { STREAM_COMMANDS } from "./streams/commands.ts";
import { STRING_COMMANDS } from "./strings/strings.ts";
import { GEO_POSITION_COMMANDS } from "./geo/positions.ts";
import { GEO_SEARCH_COMMANDS } from "./geo/search.ts";
import { ZSET_ALGEBRA_COMMANDS } from "./zsets/algebra.ts";
import { ZSET_MEMBER_COMMANDS } from "./zsets/members.ts";
import { ZSET_POP_COMMANDS } from "./zsets/pops.ts";
import { ZSET_RANGE_COMMANDS } from "./zsets/ranges.ts";
import { DEFINITION_COMMANDS } from "./search/definitions.ts";
import { lenientInReplay } from "./search/replay.ts";
import { QUERY_COMMANDS } from "./search/queries.ts";
import { DUMP_COMMAND } from "./dump.ts";
import { RESTORE_COMMAND } from "./restore.ts";
import { BLOOM_COMMANDS } from "./bloom/commands.ts";
import { SLICE_COMMAND } from "./slice.ts";

const FAMILIES: readonly (readonly RedisCommand[])[] = [
  WHOLE_DATABASE_COMMANDS,
  CONNECTION_COMMANDS,
  PUBLISH_COMMANDS,
  SCRIPTING_COMMANDS,
  KEY_COMMANDS,
  RENAME_COMMANDS,
  [DUMP_COMMAND, RESTORE_COMMAND, SLICE_COMMAND],
  OBJECT_COMMANDS,
  EXPIRY_COMMANDS,
  LIST_END_COMMANDS,
  LIST_ELEMENT_COMMANDS,
  STREAM_COMMANDS,
  STRING_COMMANDS,
  CONDITION_COMMANDS,
  COUNTER_COMMANDS,
  [INCREX_COMMAND],
  LCS_COMMANDS,
  BITMAP_COMMANDS,
  [BITOP_COMMAND],
  BITFIELD_COMMANDS,
  HYPERLOGLOG_COMMANDS,
  HASH_COMMANDS,
  FIELD_TTL_COMMANDS,
  SET_COMMANDS,
  SORT_COMMANDS,
  ZSET_MEMBER_COMMANDS,
  ZSET_RANGE_COMMANDS,
  ZSET_POP_COMMANDS,
  ZSET_ALGEBRA_COMMANDS,
  GEO_POSITION_COMMANDS,
  GEO_SEARCH_COMMANDS,
  JSON_COMMANDS,
  BLOOM_COMMANDS,
  DEFINITION_COMMANDS.map(lenientInReplay),
  QUERY_COMMANDS,
];

/** All Redis commands that run at an owner, by name in lower case. */
export const REDIS_COMMANDS: ReadonlyMap<string, Flagged<RedisCommand>> = new Map(
  tableOf(FAMILIES.flat()).map((command) => [command.name, command]),
);

/**
 * The commands by their names in lower and in upper case. Most lookups thus need neither `toLowerCase` nor a new hash.
 */
const BY_SPELLING: ReadonlyMap<string, Flagged<RedisCommand>> = new Map(
  [...REDIS_COMMANDS].flatMap(([name, command]) => [[name, command], [name.toUpperCase(), command]]),
);

/** A cache of the last lookup, since a command is looked up several times on its way. */
const last = { name: "", command: undefined as Flagged<RedisCommand> | undefined };

/** The row of a command, by its name in any case. */
export function commandNamed(name = ""): Flagged<RedisCommand> | undefined {
  if (name === last.name) return last.command;
  const command = BY_SPELLING.get(name) ?? BY_SPELLING.get(name.toLowerCase());
  if (command === undefined) return undefined;
  last.name = name;
  return last.command = command;
}
