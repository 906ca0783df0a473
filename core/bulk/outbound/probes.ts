/** The reads that show whether a patch has had its effect. Their cost goes by the patch, and not by the size of the key. */

import { PATCHES } from "./patch.ts";
import type { Versions } from "./tree_diff.ts";
import { sessionOver, type Stored } from "../collections/stored.ts";
import type { Args } from "../../keyspace/redis/command.ts";
import { doubleOf } from "../../keyspace/redis/numbers.ts";
import { encodeReply, replyTextOf } from "../../keyspace/redis/reply.ts";
import { LONG_STRING } from "../../keyspace/rows.ts";
import { finished } from "../../keyspace/steps.ts";
import { valueOf } from "../../router/calls.ts";

const LENGTHS: Readonly<Record<string, string>> = {
  set: "SCARD",
  hash: "HLEN",
  zset: "ZCARD",
  list: "LLEN",
  stream: "XLEN",
  [LONG_STRING]: "STRLEN",
};

/** Yields reads of the key's length, and of each element that the patch between the versions writes or removes. */
export function* probesOf(key: string, versions: Versions): Generator<Args> {
  const { type } = versions.now;
  const pushed = { LPUSH: 0, RPUSH: 0 };
  yield [LENGTHS[type]!, key];
  for (const [command, subcommand, ...words] of PATCHES[type]!(key, versions)) {
    if (command === "LPUSH" || command === "RPUSH") pushed[command] += words.length;
    else if (command === "XGROUP" && subcommand === "CREATE") yield ["XPENDING", key, words[1]!];
    else yield* probesOfCall(command!, key, words);
  }
  if (type !== "list") return;
  // One more element at each end shows where the list was trimmed.
  for (let rank = 0; rank <= pushed.LPUSH; rank++) yield ["LINDEX", key, `${rank}`];
  for (let rank = 0; rank <= pushed.RPUSH; rank++) yield ["LINDEX", key, `${-1 - rank}`];
}

function probesOfCall(command: string, key: string, words: readonly string[]): Args[] {
  const first = words[0]!;
  switch (command) {
    case "SADD":
    case "SREM":
      return [["SMISMEMBER", key, ...words]];
    case "HSET":
      return [["HMGET", key, ...words.filter((_, i) => i % 2 === 0)]];
    case "HDEL":
      return [["HMGET", key, ...words]];
    case "HPEXPIREAT":
      return [["HPEXPIRETIME", key, ...words.slice(1)]];
    case "ZADD":
      return [["ZMSCORE", key, ...words.filter((_, i) => i % 2 === 1)]];
    case "ZREM":
      return [["ZMSCORE", key, ...words]];
    case "SETRANGE":
      return [["GETRANGE", key, first, `${Number(first) + words[1]!.length}`]];
    case "XADD":
      return [["XRANGE", key, first, first]];
    case "XDEL":
      return words.map((id) => ["XRANGE", key, id, id]);
    case "XTRIM":
      return [["XRANGE", key, "-", "+", "COUNT", "1"]];
    default:
      return [];
  }
}

/** Returns the reply that the stored key gives to a probe, as {@link comparableReply} spells it. */
export function expectedReply(stored: Stored, probe: Args): string {
  const reply = finished(sessionOver(stored, 0).call(probe, () => false));
  return comparableReply(probe, valueOf(replyTextOf(encodeReply(reply, 2))));
}

/** Spells a reply so that equal ones of different servers have the same text. Servers print scores differently. */
export function comparableReply([command]: Args, reply: unknown): string {
  const hasScores = command === "ZMSCORE" && Array.isArray(reply);
  return JSON.stringify(hasScores ? reply.map((score) => score && `${doubleOf(score)}`) : reply);
}
