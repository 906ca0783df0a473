/** The shapes of the sweep: everyday commands at everyday sizes. "Of" counts what a command touches, and "in" its collection. */

import { sha1Hex } from "../../../core/platform/sha1.ts";
import { any, blob, fields, place, text, times } from "./data.ts";
import type { Command } from "./pipeline.ts";

export interface Shape {
  readonly name: string;
  /** The commands of the n-th operation, which one of the clients sends. */
  readonly operation: (n: number, client: number) => Command[];
  readonly clients: number;
  /** The operations in one pipeline. */
  readonly depth: number;
  /** Connections that listen to {@link CHANNEL}. */
  readonly subscribers?: number;
}

export const CHANNEL = "news";

const light = (name: string, operation: Shape["operation"]): Shape => ({
  name,
  operation,
  clients: 8,
  depth: 4,
});
const heavy = (name: string, operation: Shape["operation"]): Shape => ({
  name,
  operation,
  clients: 2,
  depth: 1,
});

/** What a server gets before the first shape. */
export const SETUP: Command[] = [[
  "FUNCTION",
  "LOAD",
  "#!lua name=sweep\nredis.register_function('count', function(keys) return redis.call('incr', keys[1]) end)",
]];

/** Adds the script to the setup, and returns the first words of its call. */
function loaded(script: string): string {
  SETUP.push(["SCRIPT", "LOAD", script]);
  return `EVALSHA ${sha1Hex(script)}`;
}

const RUN = {
  empty: loaded("return 0"),
  limit: loaded(`local used = redis.call('incr', KEYS[1])
    redis.call('expire', KEYS[1], 600, 'nx')
    return { used, redis.call('ttl', KEYS[1]) }`),
  unlock: loaded("return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('del', KEYS[1])"),
  visit: loaded(`local cart = cjson.decode(redis.call('get', KEYS[1]))
    cart.visits = cart.visits + 1
    return redis.call('set', KEYS[1], cjson.encode(cart))`),
  lengths: loaded(`local sum = 0
    for i = 0, 99 do sum = sum + #redis.call('get', KEYS[1] .. i) end
    return sum`),
  sort: loaded(`local names = {}
    for i = 1, 300 do names[i] = string.format('name-%d', i * 37 % 211) end
    table.sort(names)
    return names[1]`),
};

const STRINGS = [
  light("GET", () => [`GET string:${any(1e5)}`]),
  light("GET, missing", () => [`GET none${any(1e5)}`]),
  light("SET", () => [`SET string:${any(1e5)} ${text(100)}`]),
  light("SETEX, 1 kB", () => [["SETEX", `cached${any(20_000)}`, "3000", blob(1000)]]),
  light("SET NX PX, DEL", (n) => [`SET lock${n} ${text(20)} NX PX 30000`, `DEL lock${n}`]),
  light("INCR", () => [`INCR count${any(1e4)}`]),
  light("INCRBYFLOAT", () => [`INCRBYFLOAT sum${any(1000)} 0.37`]),
  light("MGET of 100", () => [`MGET ${times(100, () => `string:${any(1e5)}`)}`]),
  light("MSET of 100", () => [`MSET ${times(100, () => `string:${any(1e5)} ${text(100)}`)}`]),
  light(
    "EXISTS, TTL, TYPE",
    (n) => ["EXISTS", "TTL", "TYPE"].map((name) => `${name} string:${n * 7919 % 1e5}`),
  ),
  light("GET, 5 kB", () => [`GET 5kb:${any(1000)}`]),
  light("MGET of 20, 5 kB", () => [`MGET ${times(20, () => `5kb:${any(1000)}`)}`]),
  light("SET, 5 kB", () => [["SET", `5kb:${any(1000)}`, blob(5000)]]),
  light("GET, 50 kB", () => [`GET 50kb:${any(200)}`]),
  light("SET, 50 kB", () => [["SET", `50kb:${any(200)}`, blob(50_000)]]),
  light("EXPIRE", () => [`EXPIRE string:${any(1e4)} 99999`]),
  light("EXPIRE, 50 kB", () => [`EXPIRE 50kb:${any(200)} 99999`]),
  light("GETEX, 5 kB", () => [`GETEX 5kb:${any(1000)} EX 99999`]),
  light("STRLEN, GETRANGE, 50 kB", () => [`STRLEN 50kb:${any(200)}`, `GETRANGE 50kb:${any(200)} 100 199`]),
  heavy("GET, 1 MB", () => [`GET 1mb:${any(8)}`]),
  heavy("EXPIRE, 1 MB", () => [`EXPIRE 1mb:${any(8)} 99999`]),
  light("APPEND", () => [`APPEND log${any(50)} ${text(100)}`]),
  light("SET, RENAME, 5 kB", (n) => [["SET", `draft${n}`, blob(5000)], `RENAME draft${n} live${any(100)}`]),
  light("PFADD, dense", (n) => [`PFADD dense:${any(7)} u${n}`]),
  light("PFADD, sparse", () => [`PFADD sparse:${any(200)} ${any(600)}`]),
  light("PFCOUNT, dense", () => [`PFCOUNT dense:${any(7)}`]),
  light("PFCOUNT, sparse", () => [`PFCOUNT sparse:${any(200)}`]),
  heavy("PFCOUNT of 7", () => [`PFCOUNT ${times(7, (i) => `dense:${i}`)}`]),
  heavy("PFMERGE of 7", () => [`PFMERGE week ${times(7, (i) => `dense:${i}`)}`]),
  light("SETBIT, 125 kB", () => [`SETBIT bitmap:${any(7)} ${any(1e6)} ${any(2)}`]),
  light("GETBIT, 125 kB", () => [`GETBIT bitmap:${any(7)} ${any(1e6)}`]),
  light(
    "BITFIELD of 7, 1.2 MB",
    () => [`BITFIELD bloom: ${times(7, () => `SET u1 ${any(9.6e6)} ${any(2)}`)}`],
  ),
  heavy("BITCOUNT, 125 kB", () => [`BITCOUNT bitmap:${any(7)}`]),
  heavy("BITOP of 3, 125 kB", () => [`BITOP AND common bitmap:0 bitmap:1 bitmap:${any(7)}`]),
];

const HASHES = [
  light("HGET in 20", () => [`HGET hash20:${any(2000)} field${any(20)}`]),
  light("HMGET of 10 in 100", () => [`HMGET hash100:${any(300)} ${times(10, () => `field${any(100)}`)}`]),
  light("HGETALL of 20", () => [`HGETALL hash20:${any(2000)}`]),
  light("HGETALL of 1,000", () => [`HGETALL hash1000:${any(20)}`]),
  light("HSET in 20", () => [`HSET hash20:${any(2000)} field${any(20)} ${text(20)}`]),
  light("HSET of 20 new, EXPIRE", (n) => [`HSET user${n} ${fields(20)}`, `EXPIRE user${n} 9000`]),
  light("HSET of 100", () => [`HSET hash100:${any(300)} ${fields(100)}`]),
  light("HINCRBY in 100", () => [`HINCRBY hash100:${any(300)} count 1`]),
  light("HGET in 100,000", () => [`HGET hash: f${any(1e5)}`]),
  light("HSET in 100,000", () => [`HSET hash: f${any(1e5)} ${text(20)}`]),
  light("HMGET, 20 kB", () => [`HMGET page:${any(200)} age body`]),
  light("HSCAN of 100", () => ["HSCAN hash: 0 COUNT 100"]),
  light(
    "HSET, HEXPIRE",
    (
      n,
    ) => [
      `HSET timed${n % 100} f${n % 199} ${text(20)}`,
      `HEXPIRE timed${n % 100} 9000 FIELDS 1 f${n % 199}`,
    ],
  ),
  heavy("DUMP of 1,000", () => [`DUMP hash1000:${any(20)}`]),
  light("MEMORY USAGE of 1,000", () => [`MEMORY USAGE hash1000:${any(20)}`]),
];

const LISTS = [
  light("LPUSH, RPOP", () => [`LPUSH list: ${text(100)}`, "RPOP list:"]),
  light("LPUSH, LTRIM", (n) => [`LPUSH list1000:${n % 20} ${text(66)}`, `LTRIM list1000:${n % 20} 0 999`]),
  light("RPUSH, LPOP of 100", () => [`RPUSH list: ${times(100, () => text(100))}`, "LPOP list: 100"]),
  light("LPUSH, BRPOP", () => [`LPUSH jobs ${text(300)}`, "BRPOP urgent jobs 1"]),
  light("LRANGE of 100", () => [`LRANGE list1000:${any(20)} 0 99`]),
  light("LRANGE of 1,000", () => [`LRANGE list1000:${any(20)} 0 -1`]),
  light("LINDEX, LLEN", () => [`LINDEX list: ${any(90_000)}`, "LLEN list:"]),
  light("LMOVE", () => ["LMOVE list: list: LEFT RIGHT"]),
  heavy("LREM, RPUSH in 10,000", (n) => [`LREM ids: 0 ${n * 7919 % 1e4}`, `RPUSH ids: ${n * 7919 % 1e4}`]),
  heavy("LPOS in 10,000", () => [`LPOS ids: ${any(1e4)}`]),
];

const SETS = [
  light("SISMEMBER in 100,000", () => [`SISMEMBER set: m${any(1e5)}`]),
  light("SMISMEMBER of 50", () => [`SMISMEMBER set100:${any(300)} ${times(50, () => `user${any(1000)}`)}`]),
  light("SADD, SREM in 100,000", (n) => [`SADD set: n${n}`, `SREM set: n${n - 500}`]),
  light("SADD of 100 new, DEL", (n) => [`SADD tags${n} ${times(100, () => text(12))}`, `DEL tags${n}`]),
  light("SMEMBERS of 100", () => [`SMEMBERS set100:${any(300)}`]),
  heavy("SMEMBERS of 5,000", () => [`SMEMBERS set5000:${any(4)}`]),
  light("SINTER of 100", () => [`SINTER set100:${any(300)} set100:${any(300)}`]),
  light("SINTER of 400 integers", () => [`SINTER integers:${any(50)} integers:${any(50)}`]),
  heavy("SINTER of 5,000", () => [`SINTER set5000:${any(3)} set5000:3`]),
  heavy("SDIFF of 5,000", () => [`SDIFF set5000:${any(3)} set5000:3`]),
  heavy("SUNIONSTORE of 5,000", (_, client) => [`SUNIONSTORE union${client} set5000:${any(3)} set5000:3`]),
  light("SRANDMEMBER of 10", () => ["SRANDMEMBER set: 10"]),
  light("SPOP, SADD", (n) => ["SPOP set:", `SADD set: p${n}`]),
  heavy("SORT of 400", () => [`SORT integers:${any(50)} LIMIT 0 10`]),
];

const SORTED_SETS = [
  light("ZADD in 100", () => [`ZADD zset100:${any(200)} ${any(1e5)} m${any(100)}`]),
  light("ZRANGE of 100 with scores", () => [`ZRANGE zset100:${any(200)} 0 -1 WITHSCORES`]),
  light("ZRANGEBYLEX of 10", () => [`ZRANGEBYLEX words: [${text(3)} + LIMIT 0 10`]),
  light("ZADD, ZPOPMIN", (n) => [`ZADD due ${n} job${n}`, "ZPOPMIN due"]),
  heavy(
    "ZUNIONSTORE of 1,000",
    (_, client) => [`ZUNIONSTORE total${client} 3 zset1000:0 zset1000:1 zset1000:${any(10)}`],
  ),
  heavy(
    "ZINTERSTORE of 1,000",
    (_, client) => [`ZINTERSTORE total${client} 2 zset1000:0 zset1000:${any(10)}`],
  ),
  light("ZSCORE in 100,000", () => [`ZSCORE board: p${any(1e5)}`]),
  light("ZRANK in 100,000", () => [`ZRANK board: p${any(1e5)}`]),
  light("ZINCRBY in 100,000", () => [`ZINCRBY board: ${any(50)} p${any(1e5)}`]),
  light("ZREVRANGE of 10 with scores", () => ["ZREVRANGE board: 0 9 WITHSCORES"]),
  light("ZRANGEBYSCORE of 100", () => [`ZRANGEBYSCORE board: ${any(990)} +inf LIMIT 0 100`]),
  light("ZCOUNT in 100,000", () => [`ZCOUNT board: ${any(500)} 700`]),
  heavy(
    "ZADD of 100 in 100,000",
    () => [`ZADD board: ${times(100, () => `${any(1000)}.${any(999)} p${any(1e5)}`)}`],
  ),
  light("GEOADD in 50,000", () => [`GEOADD places: ${place()} p${any(50_000)}`]),
  light(
    "GEOSEARCH of 20",
    () => [`GEOSEARCH places: FROMLONLAT ${place()} BYRADIUS 2 km ASC COUNT 20 WITHDIST`],
  ),
];

const STREAMS = [
  light("XADD with MAXLEN", () => [`XADD events MAXLEN ~ 10000 * data ${text(100)}`]),
  light(
    "XADD, XREADGROUP, XACK",
    (
      n,
      client,
    ) => [
      `XADD group:${client} ${n}-1 data ${text(100)}`,
      `XREADGROUP GROUP g c COUNT 1 STREAMS group:${client} >`,
      `XACK group:${client} g ${n}-1`,
    ],
  ),
  light("XREADGROUP, nothing new", () => ["XREADGROUP GROUP g c COUNT 10 STREAMS group:8 >"]),
  light("XRANGE of 100", () => [`XRANGE stream: ${any(19_000)} + COUNT 100`]),
  light("XPENDING of 2,000", () => ["XPENDING pending: g"]),
  light("XAUTOCLAIM, none idle", () => ["XAUTOCLAIM pending: g other 99999999 0"]),
  light("XINFO", () => ["XINFO STREAM pending:", "XINFO GROUPS pending:"]),
];

const TRANSACTIONS = [
  light("MULTI: INCR, EXPIRE", (n) => ["MULTI", `INCR hits${n % 1e4}`, `EXPIRE hits${n % 1e4} 900`, "EXEC"]),
  light(
    "MULTI: three reads",
    () => ["MULTI", `GET string:${any(1e4)}`, `TTL string:${any(1e4)}`, "HGET hash20:1 field1", "EXEC"],
  ),
  light(
    "MULTI: sliding window",
    (
      n,
    ) => [
      "MULTI",
      `ZREMRANGEBYSCORE window${n % 50} 0 ${n - 3000}`,
      `ZADD window${n % 50} ${n} ${n}`,
      `ZCARD window${n % 50}`,
      `EXPIRE window${n % 50} 900`,
      "EXEC",
    ],
  ),
  light(
    "WATCH, GET, MULTI: SET",
    (
      n,
    ) => [
      `WATCH string:${n % 1e5}`,
      `GET string:${n % 1e5}`,
      "MULTI",
      `SET string:${n % 1e5} ${text(100)}`,
      "EXEC",
    ],
  ),
  light("script: empty", () => [`${RUN.empty} 0`]),
  light("script: rate limiter", () => [`${RUN.limit} 1 limit${any(1e4)}`]),
  light(
    "script: unlock, after SET NX",
    (n) => [`SET lock${n} t${n} NX PX 30000`, `${RUN.unlock} 1 lock${n} t${n}`],
  ),
  light("script: cjson, 1 kB", () => [`${RUN.visit} 1 cart:${any(500)}`]),
  light("script: 100 GETs", () => [`${RUN.lengths} 1 string:`]),
  light("script: sort 300", () => [`${RUN.sort} 0`]),
  light("script: a new text", (n) => [`EVAL return(${n}) 0`]),
  light("FCALL", () => [`FCALL count 1 calls${any(1000)}`]),
];

const SERVER = [
  light("PING", () => ["PING"]),
  light("INFO", () => ["INFO"]),
  light("INFO memory", () => ["INFO memory"]),
  light("DBSIZE", () => ["DBSIZE"]),
  light("RANDOMKEY", () => ["RANDOMKEY"]),
  light("SCAN of 100", () => ["SCAN 0 MATCH string:* COUNT 100"]),
  heavy("KEYS", () => ["KEYS string:123*"]),
  light("SELECT, CLIENT SETNAME", () => ["SELECT 0", "CLIENT SETNAME app"]),
  light("CONFIG GET", () => ["CONFIG GET maxmemory"]),
  light("SUBSCRIBE, UNSUBSCRIBE", (n) => [`SUBSCRIBE room${n}`, `UNSUBSCRIBE room${n}`]),
];

const MESSAGES = [0, 1, 100].map((subscribers) => ({
  ...light(`PUBLISH to ${subscribers}`, () => [`PUBLISH ${CHANNEL} ${text(200)}`]),
  subscribers,
}));

export const SHAPES: readonly Shape[] = [
  STRINGS,
  HASHES,
  LISTS,
  SETS,
  SORTED_SETS,
  STREAMS,
  TRANSACTIONS,
  SERVER,
  MESSAGES,
].flat();
