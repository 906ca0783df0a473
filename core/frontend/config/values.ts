/** The kinds of values that Redis' parameters have. One reader serves redis.conf, flags and CONFIG SET. */

import { REDIS_VERSION } from "../../keyspace/redis/version.ts";
import { joinAddress, splitAddress } from "../../platform/address.ts";
import type { Setting } from "../../platform/setting_kinds.ts";
import { isEventClasses, lettersOf } from "../../ring/keyspace_events.ts";
import { parseMemory } from "../../ring/maxmemory.ts";

/** How the values of a parameter are read and written. */
export interface Value<T> {
  readonly default: T;
  /** The valid values in words, which complete the sentence "The parameter takes ...". */
  readonly form: string;
  /** Parses the words, or returns undefined if they are invalid. `before` is the value that they replace. */
  read(words: readonly string[], before: T): T | undefined;
  /** The value as CONFIG GET shows it. Equal values have equal texts. */
  text(value: T): string;
  /** The words of each line that gives this value in a file. By default there is one line, with `text` as one word. */
  lines?(value: T): string[][];
  /** Why CONFIG SET refuses a word, where Redis has a wording of its own. */
  complaint?(word: string): string;
  /** Whether each line in a file adds to the earlier ones. An empty value then starts anew. */
  readonly accumulates?: true;
}

/** Describes a parameter whose value is one word, which `read` parses. */
export function single<T>(initial: T, form: string, read: (word: string) => T | undefined): Value<T> {
  return {
    default: initial,
    form,
    read: (words) => words.length === 1 ? read(words[0]!) : undefined,
    text: String,
  };
}

/** Describes a parameter that takes any one word, such as a path. */
export function text(initial = ""): Value<string> {
  return single(
    initial,
    "one value; quote it if it has spaces, and put no comment behind it",
    (word) => word,
  );
}

/** Describes a parameter that takes any words, since kv does not interpret its value. */
export function anything(initial = ""): Value<string> {
  return { ...text(initial), read: (words) => words.length > 0 ? words.join(" ") : undefined };
}

const INTEGER = /^-?\d{1,20}$/;

/**
 * Describes a parameter that takes an integer. Without a `max`, it takes Redis' 64-bit values, and rounds them down to
 * the largest safe integer.
 */
export function integer(initial: number, min = 0, max = Infinity): Value<number> {
  const form = max === Infinity ? `an integer of at least ${min}` : `an integer from ${min} to ${max}`;
  const read = (word: string) => {
    const isValid = INTEGER.test(word) && Number(word) >= min && Number(word) <= max;
    return isValid ? Math.min(Number(word), Number.MAX_SAFE_INTEGER) : undefined;
  };
  const complaint = (word: string) =>
    INTEGER.test(word)
      ? `argument must be between ${min} and ${max === Infinity ? "9223372036854775807" : max} inclusive`
      : "argument couldn't be parsed into an integer";
  return { ...single(initial, form, read), complaint };
}

/** Describes a parameter that takes a probability, other than 0 and 1. */
export function probability(initial: number): Value<number> {
  return single(initial, "a number above 0 and below 1", (word) => {
    const number = Number(word);
    return number > 0 && number < 1 ? number : undefined;
  });
}

/** Describes a parameter that takes a TCP port, or 0. */
export function port(initial = 0): Value<number> {
  return integer(initial, 0, 65_535);
}

/** Describes a parameter that takes a number of bytes, with an optional unit. */
export function size(initial: number, min = 0): Value<number> {
  const read = (word: string) => {
    const bytes = parseMemory(word);
    return bytes !== undefined && bytes >= min ? bytes : undefined;
  };
  const form = min === 0 ? "a size, such as 512mb" : `a size of at least ${min} bytes, such as 512mb`;
  const complaint = (word: string) =>
    parseMemory(word) === undefined
      ? "argument must be a memory value"
      : `argument must be between ${min} and 9223372036854775807 inclusive`;
  return { ...single(initial, form, read), complaint };
}

/** Describes a parameter that takes one of these words, in upper or lower case. */
export function choice<const C extends string>(initial: NoInfer<C>, choices: readonly C[]): Value<C> {
  const read = (word: string) => choices.find((each) => each === word.toLowerCase());
  return {
    ...single(initial, choices.join(" or "), read),
    complaint: () => `argument(s) must be one of the following: ${choices.join(", ")}`,
  };
}

/** Describes a parameter that takes `yes` or `no`. */
export function yesOrNo(initial: "yes" | "no"): Value<"yes" | "no"> {
  return { ...choice(initial, ["yes", "no"]), complaint: () => "argument must be 'yes' or 'no'" };
}

/** Describes a parameter that stands for one of kv's own settings, and has its values and its default. */
export function ofSetting<T>(setting: Setting<T>): Value<T> {
  return single(setting.default, setting.form, (word) => {
    const read = setting.read(word);
    return "value" in read ? read.value : undefined;
  });
}

/** The name of an availability zone, or "" for none. A line break in it would forge fields of INFO. */
export const ZONE: Value<string> = {
  ...text(),
  form: "a name without control characters",
  read(words) {
    const name = words.join(" ");
    return /\p{Cc}/u.test(name) ? undefined : name;
  },
};

/** Splits each word at whitespace. CONFIG SET gives several words as one, and a file may do so too. */
export function splitWords(words: readonly string[]): string[] {
  return words.flatMap((word) => word.match(/\S+/g) ?? []);
}

/**
 * Describes a parameter that takes several words, or one empty word for none. `parse` returns undefined if they are not
 * valid.
 */
export function list<T>(
  initial: readonly T[],
  form: string,
  parse: (words: string[]) => readonly T[] | undefined,
): Value<readonly T[]> {
  return {
    default: initial,
    form,
    read: (words) => words.length > 0 ? parse(splitWords(words)) : undefined,
    text: (items) => items.join(" "),
    lines: (items) => [items.length > 0 ? items.map(String) : [""]],
  };
}

/** Matches the values by which a directive turns its feature off. */
export const OFF = /^(|no|off|0|no one)$/i;

/** The host that a word of `bind` names. A leading `-` makes it optional. */
export function boundHost(word: string): string {
  return word.replace(/^-/, "").replace(/^::\*$/, "::").replace(/^\*$/, "0.0.0.0");
}

function isHost(host: string): boolean {
  try {
    return splitAddress(joinAddress({ host, port: 0 })).host === host.toLowerCase() || !host.includes(":");
  } catch {
    return false;
  }
}

/** The address of a Redis to follow. Undefined unless the words are a host and a port. */
export function sourceAddress(host: string, port: string): string | undefined {
  const isValid = /^([\w.-]{1,253}|[\da-f:.]{2,45})$/i.test(host) && /^[1-9]\d*$/.test(port) &&
    +port <= 65_535;
  return isValid ? joinAddress({ host, port: +port }) : undefined;
}

export const HOST = single(
  "",
  "a host name or an IP address",
  (word) => word === "" || isHost(word) ? word : undefined,
);

export const BOUND_HOSTS = list(
  ["*", "-::*"],
  "host names or IP addresses, without ports",
  (words) => words.every((word) => isHost(boundHost(word))) ? words : undefined,
);

/** The value of `replicaof`: a host and a port, or an empty list if there is no source. */
export const SOURCE = list<string>([], "a host and a port, or no one", (words) => {
  if (OFF.test(words.join(" "))) return [];
  return words.length === 2 && sourceAddress(words[0]!, words[1]!) !== undefined ? words : undefined;
});

/** The value of `locale-collate`. The locales that order by bytes, as kv does, count as none. */
export const LOCALE: Value<string> = {
  ...anything(),
  text: (name) => /^(C|POSIX|C\.UTF-?8)$/i.test(name) ? "" : name,
};

export const FILE_MODE = single(
  "0",
  "an octal mode, such as 770",
  (word) => /^0?[0-7]{1,3}$/.exec(word)?.[0],
);

/** Exports leave out a stream's counters if the target reports a major version below this one. */
const MAJOR_VERSION_MIN = 7;

/** The value of `redis-version`. It is completed to three numbers, which libraries expect. */
export const VERSION = single<string>(
  REDIS_VERSION,
  `a version from ${MAJOR_VERSION_MIN}.0 on, such as 8.4 or 8.4.0`,
  (word) => {
    if (!/^\d{1,2}(\.\d{1,2}){1,2}$/.test(word)) return undefined;
    const [major = 0, minor = 0, patch = 0] = word.split(".").map(Number);
    return major >= MAJOR_VERSION_MIN ? `${major}.${minor}.${patch}` : undefined;
  },
);

export const DIRECTORY = single(".", "one directory", (word) => word || undefined);

export const TLS_VERSIONS = list<string>(
  [],
  "TLSv1.2, TLSv1.3, or both",
  (words) => words.every((word) => /^TLSv1(\.[123])?$/i.test(word)) ? words : undefined,
);

export const PERCENTILES = list([50, 99, 99.9], "numbers from 0 to 100", (words) => {
  const numbers = words.map(Number);
  return numbers.every((number) => number >= 0 && number <= 100) ? numbers : undefined;
});

/**
 * The value of `notify-keyspace-events`. It is undefined if not given, which differs from an empty value: the ring's
 * setting may then apply.
 */
export const EVENT_CLASSES: Value<string | undefined> = {
  ...single(undefined, "letters of Ag$lshzxeKEtmdnoc", (word) => isEventClasses(word) ? word : undefined),
  text: (classes) => lettersOf(classes ?? ""),
  lines: (classes) => [[classes ?? ""]],
  complaint: () => "Invalid event class character. Use 'Ag$lshzxeKEtmdnoc'.",
};

/** The value of `save`: pairs of seconds and numbers of changes. */
export const SAVE_POINTS: Value<readonly string[]> = {
  ...list<string>([], "pairs of seconds and changes", (words) => {
    return words.length % 2 === 0 && words.every((word) => /^\d+$/.test(word)) ? words : undefined;
  }),
  complaint: () => "Invalid save parameters",
  accumulates: true,
};

/** The value of `rename-command`. Each line adds a command and its new name. */
export const RENAMES: Value<readonly (readonly [string, string])[]> = {
  default: [],
  form: 'a command and its new name, or "" to turn it off',
  read: (words, before) => words.length === 2 ? [...before, [words[0]!, words[1]!]] : undefined,
  text: (pairs) => pairs.map((pair) => JSON.stringify(pair)).join(" "),
};
