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

/**
 * For each command of kv, the words that other programs use for a similar operation. kv does not accept them, but
 * suggests its command.
 */
const SIMILAR: Readonly<Record<string, readonly string[]>> = {
  get: [
    "cat",
    "read",
    "exists",
    "mget",
    "type",
    "hgetall",
    "hget",
    "lrange",
    "smembers",
    "zrange",
    "xrange",
  ],
  put: ["write", "store", "setnx", "setex"],
  ttl: ["pttl"],
  expire: ["pexpire", "persist"],
  del: ["remove", "unset"],
  add: ["decr", "decrby"],
  list: ["keys", "scan"],
  count: ["dbsize"],
  watch: ["subscribe"],
  status: ["info", "ping"],
  up: ["start"],
  exit: ["bye"],
  data: ["slave", "node"],
  standby: ["slave-sb", "sb", "replica"],
  shell: ["client", "cli"],
};

/** The commands for the values of `-type` and `-op`, by which other programs choose a role or a benchmark. */
const COMMANDS_BY_FLAG: ReadonlyMap<string, string> = new Map([
  ["type=master", "master"],
  ["type=slave", "data"],
  ["type=data", "data"],
  ["type=slave-sb", "standby"],
  ["type=standby", "standby"],
  ["op=sequential", "bench sequential"],
  ["op=concurrent", "bench concurrent"],
  ["op=crazyloop", "bench crazyloop"],
]);

/** The error for a flag such as `-type=master`, for which kv has a command; undefined if the words have none. */
export function flagForCommand(words: readonly string[]): UsageError | undefined {
  for (const [i, word] of words.entries()) {
    if (word === "--") break;
    const [, name, value = words[i + 1]] = /^--?(type|op)(?:=(.*))?$/.exec(word) ?? [];
    const command = COMMANDS_BY_FLAG.get(`${name}=${value}`);
    if (command === undefined) continue;
    return new UsageError(
      `there is no flag ${word.split("=")[0]}: write kv ${command}, and flags with two dashes`,
    );
  }
  return undefined;
}

/** Returns the entry of `names` that `typed` stands for, ignoring case and resolving aliases. */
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
