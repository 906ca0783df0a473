/** The meter's loads. To measure another command, add a row to {@link LOADS}. */

import { createHash } from "node:crypto";
import type { Command } from "./connection.ts";
import { Queue } from "./queue.ts";

/** The number of keys with each first letter. */
export const KEYS = 2000;
const VALUE = "v".repeat(100);
const MEMBERS = 100_000;
const FIELDS = 20;
/** A prime, so that steps of this size visit everything, and neighbours lie far apart. */
export const STRIDE = 7919;
/** A counter that starts here keeps its number of digits. */
const COUNTER = "1000000";
const LIMITER = `local count = redis.call("INCR", KEYS[1])
redis.call("PEXPIRE", KEYS[1], ARGV[2])
return {count <= tonumber(ARGV[1]) and 1 or 0, redis.call("PTTL", KEYS[1])}`;
const LIMITER_SHA = createHash("sha1").update(LIMITER).digest("hex");

export interface Load {
  /** Operations in a pipeline. All figures are for one operation. */
  readonly depth: number;
  /** Whether it takes one connection, whatever `--connections` says. */
  readonly isSingle?: true;
  /** Whether its requests never repeat, so that they are made when they are sent. */
  readonly isEndless?: true;
  /** The replies of an operation must have at least so many bytes. */
  readonly replyBytesMin?: number;
  /** The commands that store what it needs, beyond {@link COMMON_KEYS}. */
  setup?(): Command[];
  /**
   * The commands of one operation.
   *
   * @param key returns the next key with this first letter
   * @param serial counts the operations
   */
  operation(key: (letter: string) => string, serial: number): Command[];
}

export function times<T>(length: number, make: (index: number) => T): T[] {
  return Array.from({ length }, (_, i) => make(i));
}

/** It has 16 bytes. */
export function keyOf(letter: string, index: number): string {
  return `${letter}:${String(index).padStart(14, "0")}`;
}

/** Stores strings and counters, and reads them so that they are cached. */
export const COMMON_KEYS: readonly Command[] = [
  ...times(KEYS, (i) => ["SET", keyOf("k", i), VALUE]),
  ...times(KEYS, (i) => ["SET", keyOf("n", i), COUNTER]),
  ...times(KEYS, (i) => ["GET", keyOf("k", i)]),
  ...times(KEYS, (i) => ["GET", keyOf("n", i)]),
];

const get: Load["operation"] = (key) => [["GET", key("k")]];
const set: Load["operation"] = (key) => [["SET", key("k"), VALUE]];
const memberOf = (index: number) => keyOf("m", index * STRIDE % MEMBERS);

/** Scores are distinct, and in another order than their members. */
function sortedSet(key: string, members: number): Command[] {
  const scored = (index: number) => [`${10 * index}`, memberOf(index)];
  return times(members / 100, (part) => ["ZADD", key, ...times(100, (i) => scored(100 * part + i)).flat()]);
}

function hashes(): Command[] {
  const fields = times(FIELDS, (i) => [`field:${i}`, keyOf("v", 0)]).flat();
  return times(KEYS, (i) => ["HSET", keyOf("h", i), ...fields]);
}

/** About 1 kB, with a blank behind each comma and colon, as Python writes it. */
const DOCUMENT = JSON.stringify({
  id: "0b9c6f2e-5d1a-4c57-9a3e-7f1d2c8b4e60",
  created: 1_800_000_000_000,
  score: 0.875,
  active: true,
  tags: ["agent", "memory", "draft"],
  messages: times(6, (i) => ({ role: "user", turn: i, content: "Some words of a message. ".repeat(4) })),
}).replaceAll(/[,:]/g, "$& ");

/** The loads that write and read {@link DOCUMENT} under the keys with this letter. */
function documentLoads(letter: string, write: string, read: string, ...path: string[]): [Load, Load] {
  const setup = () => times(KEYS, (i) => [write, keyOf(letter, i), ...path, DOCUMENT]);
  return [
    { depth: 16, setup, operation: (key) => [[write, key(letter), ...path, DOCUMENT]] },
    { depth: 16, setup, replyBytesMin: 900, operation: (key) => [[read, key(letter), ...path]] },
  ];
}

const [textset, textget] = documentLoads("t", "SET", "GET");
const [jsonset, jsonget] = documentLoads("j", "JSON.SET", "JSON.GET", "$");

/** Adds new items to a key that has {@link MEMBERS}; a million would take minutes to set up. The key has the command's name. */
function addingLoad(add: string, addMany: string, ...create: Command[]): Load {
  const fill = (part: number) => [addMany, add, ...times(1000, (i) => keyOf("m", 1000 * part + i))];
  return {
    depth: 16,
    isSingle: true,
    isEndless: true,
    setup: () => [...create, ...times(MEMBERS / 1000, fill)],
    operation: (_, serial) => [[add, add, keyOf("a", serial)]],
  };
}

/** It is made at its first use, since it fetches BullMQ. */
let queue: Queue | undefined;

export const LOADS = {
  get: { depth: 1, replyBytesMin: VALUE.length, operation: get },
  get16: { depth: 16, replyBytesMin: VALUE.length, operation: get },
  mget: {
    depth: 1,
    replyBytesMin: 10 * VALUE.length,
    operation: (key) => [["MGET", ...times(10, () => key("k"))]],
  },
  set: { depth: 1, operation: set },
  set16: { depth: 16, operation: set },
  incr16: { depth: 16, operation: (key) => [["INCR", key("n")]] },
  single: { depth: 1, isSingle: true, operation: set },
  job: {
    depth: 6,
    isSingle: true,
    isEndless: true,
    // They have the next job.
    replyBytesMin: 300,
    setup: () => (queue ??= new Queue()).setup,
    operation: (_, serial) => queue!.job(serial),
  },
  limiter: {
    depth: 16,
    isSingle: true,
    setup: () => [["SCRIPT", "LOAD", LIMITER], ...times(KEYS, (i) => ["SET", keyOf("r", i), COUNTER])],
    operation: (key) => [["EVALSHA", LIMITER_SHA, "1", key("r"), "2000000", "3600000"]],
  },
  hset: {
    depth: 32,
    isSingle: true,
    isEndless: true,
    setup: hashes,
    operation: (
      key,
      serial,
    ) => [["HSET", key("h"), `field:${serial % (FIELDS - 1)}`, keyOf("v", serial + 1)]],
  },
  zincrby: {
    depth: 32,
    isSingle: true,
    isEndless: true,
    setup: () => sortedSet("board", MEMBERS),
    operation: (_, serial) => [["ZINCRBY", "board", `${1 + serial % 97}`, memberOf(serial * 31 % MEMBERS)]],
  },
  list: {
    depth: 16,
    isSingle: true,
    setup: () => times(1000, () => ["LPUSH", "list", VALUE]),
    operation: () => [["LPUSH", "list", VALUE], ["RPOP", "list"]],
  },
  zrange: {
    depth: 8,
    isSingle: true,
    replyBytesMin: 3000,
    setup: () => sortedSet("ranks", 10_000),
    operation(_, serial) {
      const from = serial * STRIDE % 9900;
      return [["ZRANGE", "ranks", `${from}`, `${from + 99}`, "WITHSCORES"]];
    },
  },
  sadd: addingLoad("SADD", "SADD"),
  bfadd: addingLoad("BF.ADD", "BF.MADD", ["BF.RESERVE", "BF.ADD", "0.01", "1000000"]),
  textset,
  textget,
  jsonset,
  jsonget,
} satisfies Record<string, Load>;

export type LoadName = keyof typeof LOADS;
