/** The rights to keys and channels that a call needs, as in Redis. */

import { byCommand } from "./categories.ts";
import { type Args, type CommandSpec, keysOf } from "../keyspace/redis/command.ts";

/** A set of rights to a key. Any pattern that matches satisfies a need of `Any`. */
export const Right = { Any: 0, Read: 1, Write: 2, Both: 3 } as const;

/**
 * For the first key, and for the others. A write needs `Read` only if it gives data out. A command that is not listed
 * needs `Read` if it only reads, and else both, so leaving one out is safe.
 */
const KEY_NEEDS = byCommand({
  "Any": "exists hexists hlen hstrlen llen memory object scard sismember strlen touch type watch xlen zcard",
  "Read": "xreadgroup",
  "Write": `
    append del expire expireat geoadd hdel hexpire hexpireat hmset hpersist hpexpire hpexpireat hset hsetex hsetnx
    linsert lpush lpushx lrem lset ltrim mset msetex msetnx persist pexpire pexpireat pfadd psetex rpush rpushx sadd
    restore setex setnx setrange srem unlink xack xadd xautoclaim xclaim xdel xgroup xsetid xtrim zadd zrem zremrangebylex
    zremrangebyrank zremrangebyscore`,
  "Write Read":
    "bitop geosearchstore sdiffstore sinterstore sunionstore zdiffstore zinterstore zrangestore zunionstore",
  "Read Write": "copy georadius georadiusbymember sort",
  "Both Write": "blmove brpoplpush lmove rename renamenx rpoplpush smove",
  "Both Read": "pfmerge",
}) as ReadonlyMap<string, readonly (keyof typeof Right)[]>;

export type ChannelUse = "publish" | "subscribe" | "psubscribe";

const CHANNEL_USES = byCommand({
  publish: "publish spublish",
  subscribe: "subscribe ssubscribe",
  psubscribe: "psubscribe",
}) as ReadonlyMap<string, readonly [ChannelUse]>;

function needsOf({ name, flags }: CommandSpec, args: Args): readonly (keyof typeof Right)[] {
  const has = (from: number, option: RegExp) => args.some((word, i) => i >= from && option.test(word));
  // A comparison with the old value tells of it.
  if (name === "set") return [has(3, /^(get|if\w+)$/i) ? "Both" : "Write"];
  if (name === "bitfield") return [has(2, /^(set|incrby)$/i) ? "Both" : "Read"];
  return KEY_NEEDS.get(name) ?? [flags.includes("readonly") ? "Read" : "Both"];
}

/** The keys that the call declares, each with a {@link Right}. */
export function keyNeeds(command: CommandSpec, args: Args): { key: string; need: number }[] {
  const needs = needsOf(command, args);
  return keysOf(command, args).map((key, i) => ({ key, need: Right[needs[i] ?? needs.at(-1)!] }));
}

/** The channels or patterns that the call names. */
export function channelNeeds({ name }: CommandSpec, args: Args): { name: string; use: ChannelUse }[] {
  const use = CHANNEL_USES.get(name)?.[0];
  if (use === undefined) return [];
  return args.slice(1, use === "publish" ? 2 : undefined).map((name) => ({ name, use }));
}
