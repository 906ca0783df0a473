/** Redis keys of all types, and a description of all that a cluster has. Fixtures store descriptions, so keep their form. */

import { type Connection, range } from "./connection.ts";

/** 2100-01-01 */
export const FAR_MS = 4_102_444_800_000;

/** Writes keys of all types, small and paged, in several databases. A later round also changes keys of the one before. */
export async function writeAllTypes(redis: Connection, round: number): Promise<void> {
  const commands = [0, 3, 15].flatMap((db) => [
    ["SELECT", `${db}`],
    ["SET", `string:\x00\xff${round}`, `\x00\x80\xff in ${db}`],
    ["SET", `absolute:${round}`, "", "PXAT", `${FAR_MS + db}`],
    ["SET", `relative:${round}`, "expires", "EX", `${50 * 365 * 86_400}`],
    ["SETBIT", `bitmap:${round}`, "9000", "1"],
    ...collections(`small:${round}`, 4),
    ...db === 3 * round ? collections(`paged:${round}`, 200) : [],
  ]);
  commands.push(["SELECT", "0"], ["FUNCTION", "LOAD", library(round)]);
  if (round > 0) {
    commands.push(
      ["COPY", "paged:0:hash", "copied", "DB", "7"],
      ["COPY", "paged:0:zset", "deleted"],
      ["DEL", "deleted", "small:0:set"],
      ["RENAME", "paged:0:set", "renamed"],
      ["LTRIM", "paged:0:list", "30", "-30"],
    );
  }
  for (const words of commands) await redis.send(...words);
}

function library(round: number): string {
  return `#!lua name=library${round}\nredis.register_function('round${round}', function() return ${round} end)`;
}

function collections(prefix: string, count: number): string[][] {
  const members = range(count).map((i) => `member ${i} \xfe`.padEnd(80, "."));
  const stream = `${prefix}:stream`;
  return [
    ["HSET", `${prefix}:hash`, ...members.flatMap((member, i) => [member, `${i}`])],
    ["PEXPIREAT", `${prefix}:hash`, `${FAR_MS + count}`],
    ["RPUSH", `${prefix}:list`, ...members],
    ["SADD", `${prefix}:set`, ...members],
    ["ZADD", `${prefix}:zset`, "-inf", "lowest", ...members.flatMap((member, i) => [`${i % 7 / 4}`, member])],
    ...members.map((member, i) => ["XADD", stream, `${i + 1}-1`, "field", member]),
    ["XGROUP", "CREATE", stream, "workers", "0"],
    ["XGROUP", "CREATE", stream, "idle", "$"],
    ["XGROUP", "CREATECONSUMER", stream, "idle", "third"],
    ["XREADGROUP", "GROUP", "workers", "first", "COUNT", `${count - 1}`, "STREAMS", stream, ">"],
    ["XACK", stream, "workers", "1-1"],
    ["XCLAIM", stream, "workers", "second", "0", "2-1"],
    ["XDEL", stream, `${count}-1`],
  ];
}

export interface Description {
  /** By database and key: the type and content. */
  readonly values: Record<string, unknown>;
  readonly expiryTimes: Record<string, number>;
  readonly functions: unknown;
}

export async function describe(redis: Connection, databases = 16): Promise<Description> {
  const functions = await redis.send("FUNCTION", "LIST", "WITHCODE");
  const found: Description = { values: {}, expiryTimes: {}, functions };
  for (const db of range(databases).reverse()) {
    await redis.send("SELECT", `${db}`);
    for (const key of await redis.send("KEYS", "*") as string[]) {
      const type = await redis.send("TYPE", key) as string;
      // A queue's short-lived keys may expire meanwhile. A key that should have stayed is missed in the comparison.
      if (type === "none") continue;
      found.values[`${db} ${key}`] = [type, await CONTENT[type]!(redis, key)];
      found.expiryTimes[`${db} ${key}`] = await redis.send("PEXPIRETIME", key) as number;
    }
  }
  return found;
}

const CONTENT: Readonly<Record<string, (redis: Connection, key: string) => Promise<unknown>>> = {
  string: (redis, key) => redis.send("GET", key),
  hash: async (redis, key) => fieldsOf(await redis.send("HGETALL", key)),
  list: (redis, key) => redis.send("LRANGE", key, "0", "-1"),
  set: async (redis, key) => (await redis.send("SMEMBERS", key) as string[]).sort(),
  zset: (redis, key) => redis.send("ZRANGE", key, "0", "-1", "WITHSCORES"),
  "ReJSON-RL": (redis, key) => redis.send("JSON.GET", key),
  "MBbloom--": async (redis, key) => [
    await redis.send("BF.INFO", key),
    await redis.send("BF.MEXISTS", key, ...range(400).map((i) => `item ${i}`)),
  ],
  async stream(redis, key) {
    const info = fieldsOf(await redis.send("XINFO", "STREAM", key));
    const groups = (await redis.send("XINFO", "GROUPS", key) as unknown[]).map(fieldsOf);
    for (const group of groups) {
      const pending = await redis.send("XPENDING", key, `${group["name"]}`, "-", "+", "1000") as unknown[][];
      group["pending"] = pending.map(([id, consumer, _idleMs, deliveries]) => [id, consumer, deliveries]);
    }
    const counters = ["last-generated-id", "max-deleted-entry-id", "entries-added"].map((name) => info[name]);
    return { entries: await redis.send("XRANGE", key, "-", "+"), counters, groups };
  },
};

function fieldsOf(reply: unknown): Record<string, unknown> {
  const items = reply as unknown[];
  return Object.fromEntries(range(items.length / 2).map((i) => [items[2 * i], items[2 * i + 1]]));
}
