/** Derives Redis' ACL categories of a command from its row in the command table, with a list of exceptions. */

import type { CommandSpec } from "../keyspace/redis/command.ts";

/** The ACL categories in which kv has commands, in Redis' order. */
export const CATEGORIES = words(`
  keyspace read write set sortedset list hash string bitmap hyperloglog geo stream pubsub admin fast slow blocking
  dangerous connection transaction scripting json bloom search
`);

/** The ACL categories of Redis 8, Valkey and their modules in which kv has no command. Rules may still name them. */
export const EMPTY_CATEGORIES = words(
  "array timeseries cuckoo cms topk tdigest vectorset ratelimit",
);

/** The fields of a command that determine its ACL categories. */
export type Categorized = Pick<CommandSpec, "name" | "flags" | "group">;

const OF_GROUP: Readonly<Record<string, string>> = {
  "generic": "keyspace",
  "sorted-set": "sortedset",
  "transactions": "transaction",
};

/**
 * The ACL categories that do not follow from a command's flags and group. A subcommand that is not listed has the
 * categories of its command.
 */
const EXCEPTIONS = byCommand({
  "": "acl|whoami acl|cat acl|genpass cluster memory|doctor memory|malloc-stats memory|purge memory|stats",
  "admin": "acl cluster|count-failure-reports cluster|replicas cluster|slaves " +
    "config latency module monitor slowlog sync",
  "admin connection": "client|kill client|list client|no-evict client|pause client|unblock client|unpause",
  "admin fast": "lastsave role",
  "blocking connection": "wait waitaof",
  "connection": "command",
  "connection fast": "asking readonly readwrite",
  "dangerous": "info",
  "keyspace read": "dump",
  "keyspace read fast": "dbsize",
  "keyspace read dangerous": "keys",
  "keyspace write dangerous": "flushall flushdb migrate restore",
  "keyspace write dangerous fast": "swapdb",
  "read set sortedset list dangerous": "sort_ro",
  "write set sortedset list dangerous": "sort",
  "search admin": "ft.config|get",
  "search admin dangerous": "ft.config|set",
  "search read admin": "ft._list",
  "search read dangerous": "ft.tagvals",
  "search write dangerous": "ft.drop ft.dropindex",
  "scripting": "eval_ro evalsha_ro fcall_ro script function",
  "scripting write": "function|load function|delete function|flush function|restore",
});

/**
 * The categories that commands of search have in Redis, where these are fewer than in kv. A command is allowed if the rules
 * allow it by either set. So rules from Redis give no less than there, and stored rules keep the rights that they gave.
 */
export const CATEGORIES_IN_REDIS = byCommand({
  "search": "ft.create ft.alter ft.aliasadd ft.aliasupdate ft.aliasdel ft.info",
  "search read": "ft.search ft.aggregate ft.cursor",
  "search admin": "ft.config|get",
  "search admin slow": "ft._list",
});

export function words(text: string): string[] {
  return text.match(/\S+/g) ?? [];
}

/** Inverts a table that lists the commands for each value. */
export function byCommand(table: Readonly<Record<string, string>>): ReadonlyMap<string, readonly string[]> {
  return new Map(
    Object.entries(table).flatMap(([value, names]) => words(names).map((name) => [name, words(value)])),
  );
}

/** Returns the ACL categories of a command, or of its `subcommand`, which must be in lower case. */
export function categoriesOf({ name, flags, group }: Categorized, subcommand = ""): string[] {
  const found = new Set(
    EXCEPTIONS.get(`${name}|${subcommand}`) ?? EXCEPTIONS.get(name) ??
      [OF_GROUP[group] ?? group, ...flags.map((flag) => flag === "readonly" ? "read" : flag)],
  );
  for (const lacked of subcommand === "help" ? ["admin", "read", "write", "pubsub"] : []) {
    found.delete(lacked);
  }
  // Redis' search module names the categories of its commands itself.
  if (found.has("admin") && group !== "search") found.add("dangerous");
  if (!found.has("fast")) found.add("slow");
  return CATEGORIES.filter((category) => found.has(category));
}
