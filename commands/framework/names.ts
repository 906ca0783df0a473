/** Maps the word that a user typed to the name of a command. */

import { UsageError } from "./command.ts";
import { didYouMean, excerpt } from "../../core/platform/text.ts";

/** Names that other programs have for the same operation. kv accepts them. */
const ALIASES: ReadonlyMap<string, string> = new Map([
  ["?", "help"],
  ["set", "put"],
  ["delete", "del"],
  ["rm", "del"],
  ["ls", "list"],
  ["incr", "add"],
  ["incrby", "add"],
  ["quit", "exit"],
]);

/** Words for a similar operation, by kv's command. kv only suggests it. */
const SIMILAR: Readonly<Record<string, readonly string[]>> = {
  get: [
    "cat",
    "read",
    "exists",
    "mget",
    "ttl",
    "type",
    "hgetall",
    "hget",
    "lrange",
    "smembers",
    "zrange",
    "xrange",
  ],
  put: ["write", "store", "setnx", "setex", "expire"],
  del: ["remove", "unset"],
  add: ["decr", "decrby"],
  list: ["keys", "scan"],
  count: ["dbsize"],
  watch: ["subscribe"],
  status: ["info", "ping"],
  up: ["start"],
  exit: ["bye"],
};

/** The one of `names` that `typed` stands for, in any case or as an alias. */
export function findName(typed: string, names: readonly string[]): string | undefined {
  const word = typed.toLowerCase();
  return [word, ALIASES.get(word)].find((name) => name !== undefined && names.includes(name));
}

/** The error for a word that {@link findName} does not know. `otherwise` stands in if there is no suggestion. */
export function unknownCommand(typed: string, names: readonly string[], otherwise = ""): UsageError {
  const similar = names.find((name) => SIMILAR[name]?.includes(typed.toLowerCase()));
  const hint = similar === undefined ? didYouMean(typed, names) : `; did you mean "${similar}"?`;
  return new UsageError(`there is no command "${excerpt(typed)}"${hint || otherwise}`);
}
