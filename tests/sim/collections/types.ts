/** The commands that fill, shrink and read a collection of each type. Members are known by their numbers. */

import type { CollectionType } from "../plan.ts";
import { arrayOf, type Command, entryValues } from "./commands.ts";

export interface TypeCommands {
  /** Members keep the order of their insertion. Otherwise they are compared in the order of their numbers. */
  readonly isSequence: boolean;
  add(key: string, members: readonly string[]): Command[];
  /** A sequence keeps its last `keep` members, at least one. Any other type loses these members. */
  shrink?(key: string, keep: number, members: readonly string[]): Command;
  /** Without it, the members are read. */
  count?(key: string): Command;
  read(key: string): Command;
  /** The members in the reply to {@link read}. */
  members(reply: unknown): unknown[];
  /** Stores the union, intersection or difference of two keys. */
  combine?(operation: Operation, to: string, a: string, b: string): Command;
  /** Removes many members at once: up to `count` of them, or those that `isGone` names. */
  thin?(key: string): { command: Command; count: number } | { command: Command; isGone(id: number): boolean };
}

export const OPERATIONS = ["UNION", "INTER", "DIFF"] as const;
type Operation = typeof OPERATIONS[number];

function jsonMatches(reply: unknown): unknown[] {
  return arrayOf(JSON.parse(`${reply ?? "[]"}`));
}

export const TYPE_COMMANDS: Readonly<Record<CollectionType, TypeCommands>> = {
  string: {
    isSequence: true,
    add: (key, members) => members.map((each) => ["APPEND", key, `${each},`]),
    read: (key) => ["GET", key],
    members: (reply) => `${reply ?? ""}`.split(",").slice(0, -1),
  },
  list: {
    isSequence: true,
    add: (key, members) => [["RPUSH", key, ...members]],
    shrink: (key, keep) => ["LTRIM", key, `${-keep}`, "-1"],
    count: (key) => ["LLEN", key],
    read: (key) => ["LRANGE", key, "0", "-1"],
    members: arrayOf,
  },
  hash: {
    isSequence: false,
    add: (key, members) => [
      ["HSET", key, ...members.flatMap((each) => [`${parseInt(each)}`, each])], // It outlasts the run. The audit then finds any deadline or timer that a command has lost or left.
      ["HEXPIRE", key, "1000000", "FIELDS", "1", `${parseInt(members[0]!)}`],
    ],
    shrink: (key, _, members) => ["HDEL", key, ...members.map((each) => `${parseInt(each)}`)],
    count: (key) => ["HLEN", key],
    read: (key) => ["HVALS", key],
    members: arrayOf,
  },
  set: {
    isSequence: false,
    add: (key, members) => [["SADD", key, ...members]],
    shrink: (key, _, members) => ["SREM", key, ...members],
    count: (key) => ["SCARD", key],
    read: (key) => ["SMEMBERS", key],
    members: arrayOf,
    combine: (operation, to, a, b) => [`S${operation}STORE`, to, a, b],
    thin: (key) => ({ command: ["SPOP", key, "20"], count: 20 }),
  },
  zset: {
    isSequence: false,
    add: (key, members) => [["ZADD", key, ...members.flatMap((each) => [`${parseInt(each) % 7}`, each])]],
    shrink: (key, _, members) => ["ZREM", key, ...members],
    count: (key) => ["ZCARD", key],
    read: (key) => ["ZRANGE", key, "0", "-1"],
    members: arrayOf,
    combine: (
      operation,
      to,
      a,
      b,
    ) => [`Z${operation}STORE`, to, "2", a, b, ...operation === "DIFF" ? [] : ["AGGREGATE", "MIN"]],
    thin: (key) => ({
      command: ["ZREMRANGEBYSCORE", key, "2", "3"],
      isGone: (id) => id % 7 === 2 || id % 7 === 3,
    }),
  },
  stream: {
    isSequence: true,
    add: (key, members) => members.map((each) => ["XADD", key, "*", "f", each]),
    shrink: (key, keep) => ["XTRIM", key, "MAXLEN", `${keep}`],
    count: (key) => ["XLEN", key],
    read: (key) => ["XRANGE", key, "-", "+"],
    members: entryValues,
  },
  "json array": {
    isSequence: true,
    add: (key, members) => [
      ["JSON.SET", key, "$", '{"list":[]}', "NX"],
      ["JSON.ARRAPPEND", key, "$.list", ...members.map((each) => JSON.stringify(each))],
    ],
    shrink: (key, keep) => ["JSON.DEL", key, `$.list[:${-keep}]`],
    read: (key) => ["JSON.GET", key, "$.list[*]"],
    members: jsonMatches,
  },
  "json object": {
    isSequence: false,
    add: (key, members) => {
      const patch = Object.fromEntries(members.map((each) => [parseInt(each), each]));
      return [["JSON.MERGE", key, "$", JSON.stringify(patch)]];
    },
    shrink: (key, _, members) => ["JSON.DEL", key, `$[${members.map((each) => `"${parseInt(each)}"`)}]`],
    read: (key) => ["JSON.GET", key, "$.*"],
    members: jsonMatches,
  },
};
