/** What the fixtures of `kv server` hold beyond the types of redis_data.ts, and the flags of their servers. */

import { assertEquals, assertRejects } from "@std/assert";
import { Connection, range } from "./connection.ts";
import { describe, type Description, FAR_MS, writeAllTypes } from "./redis_data.ts";
import { type Release } from "./releases.ts";
import { eventually, PATIENCE_MS } from "../e2e/harness/process.ts";

export const PASSWORD = "password-of-the-fixtures";

/** The flag that allows high databases. Releases before 0.7 only warn of it. */
export const DATABASES: readonly string[] = ["--databases", "20"];

/** The ring and ZooKeeper's files name these addresses. They lie beyond those of `ownHost`. */
export const PEER_HOSTS: readonly string[] = ["127.254.0.1", "127.254.0.2", "127.254.0.3"];

/** A test may have to wait for all tests of another file. */
const TURN_MS = 10 * PATIENCE_MS;

/** The machines of a fixture must run at its addresses, so their tests take turns. */
export function reservePeerHosts(): Promise<Disposable> {
  const reserve = () => Deno.listen({ hostname: PEER_HOSTS[0]!, port: 6378 });
  return eventually("no other test uses the fixture's addresses", reserve, 100, TURN_MS);
}

/** The flags of one of three machines, whose directories lie below `parent`. */
export function peerFlags(parent: string, host: string): string[] {
  const machine = ["--bind", host, "--dir", `${parent}/${host}`];
  return [...machine, "--peers", PEER_HOSTS.join(), "--requirepass", PASSWORD, ...DATABASES];
}

/** A connection of the user `default`. */
export async function logIn(address: string): Promise<Connection> {
  const redis = new Connection(address);
  try {
    await redis.send("AUTH", PASSWORD);
    return redis;
  } catch (error) {
    redis.close();
    throw error;
  }
}

/** Over 2 MiB, so that a backup has it in pieces. It compresses well, but no two of its blocks are equal. */
const LONG_VALUE = range(35).map((block) => `block ${block} \xff`.padEnd(65_536, "-")).join("");

/** Writes all types, and what needs ring level 4: a long value, TTLs on fields, the empty key and a user's rules. */
export async function writeServerData(redis: Connection, round: number): Promise<void> {
  await writeAllTypes(redis, round);
  const commands = [
    ["SET", "", `the empty key in round ${round}`],
    ["HSET", `fields:${round}`, "stays", "1", "expires", "2"],
    ["HPEXPIREAT", `fields:${round}`, `${FAR_MS + round}`, "FIELDS", "1", "expires"],
    ["PFADD", "visitors", ...range(50).map((i) => `visitor ${round} ${i}`)],
    ["GEOADD", "places", `${13 + round}.361389`, "38.115556", `place ${round}`],
    ["ACL", "SETUSER", `app${round}`, "on", `>secret${round}`, "~small:*", "+@all", "-@dangerous"],
  ];
  if (round === 0) commands.push(["SET", "long", LONG_VALUE]);
  for (const words of commands) await redis.send(...words);
}

/** Writes what needs ring level 5: a long key, a long element, and a stream with a producer and a released entry. */
async function writeLevel5Data(redis: Connection, round: number): Promise<void> {
  const stream = `extended:${round}`;
  const commands = [
    ["SET", `long key ${round}`.padEnd(50_000, "-"), "its value"],
    ["RPUSH", "long elements", LONG_VALUE.slice(round * 65_536)],
    ["XADD", stream, "1-1", "field", "released"],
    ["XADD", stream, "IDMP", "producer", "message", "*", "field", "added once"],
    ["XGROUP", "CREATE", stream, "workers", "0"],
    ["XREADGROUP", "GROUP", "workers", "first", "STREAMS", stream, ">"],
    ["XNACK", stream, "workers", "FAIL", "IDS", "1", "1-1"],
  ];
  for (const words of commands) await redis.send(...words);
}

/** Writes what needs ring level 7: JSON documents, a Bloom filter, search indexes, and a high database. */
async function writeLevel7Data(redis: Connection, round: number): Promise<void> {
  const items = range(2000).map((i) => ({ id: i, text: `message ${i}`, ratio: i / 8 }));
  const commands = [
    ["JSON.SET", `paged:${round}`, "$", JSON.stringify({ items })],
    ["JSON.ARRAPPEND", "paged:0", "$.items", `"appended in round ${round}"`],
    ["BF.MADD", "filter", ...range(150).map((i) => `item ${150 * round + i}`)],
    ["SELECT", "19"],
    ["HSET", `high:${round}`, "field", "value"],
    ["SELECT", "0"],
  ];
  for (const i of range(10).map((i) => 10 * round + i)) {
    const colour = i % 2 === 0 ? "red" : "blue";
    commands.push(["HSET", `product:${i}`, "name", `running shoes ${i}`, "colour", colour, "price", `${i}`]);
    commands.push(["JSON.SET", `note:${i}`, "$", JSON.stringify({ colour, place: [i, 1] })]);
  }
  if (round === 0) commands.push(...INDEXES.map((line) => line.split(" ")));
  for (const words of commands) await redis.send(...words);
}

const INDEXES = [
  "FT.CREATE products PREFIX 1 product: SCHEMA name TEXT WEIGHT 2 price NUMERIC SORTABLE",
  "FT.ALTER products SCHEMA ADD colour TAG",
  "FT.ALIASADD shop products",
  "FT.CREATE notes ON JSON PREFIX 1 note: SCHEMA $.colour AS colour TAG " +
  "$.place AS place VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2",
];

/** Each search, as its command, index, query and options. */
const SEARCHES = [
  ["FT.SEARCH", "shop", "run @colour:{red}", "SORTBY price LIMIT 1 3 RETURN 2 name price"],
  ["FT.AGGREGATE", "products", "*", "GROUPBY 1 @colour REDUCE SUM 1 @price AS sum SORTBY 1 @sum"],
  [
    "FT.SEARCH",
    "notes",
    "@colour:{blue}=>[KNN 3 @place $at AS far]",
    `SORTBY far RETURN 1 far DIALECT 2 PARAMS 2 at ${"\0".repeat(8)}`,
  ],
] as const;

/** The replies to some searches. Undefined if the data is of a release without search. */
export async function searchReplies(redis: Connection): Promise<unknown[] | undefined> {
  if (await redis.send("EXISTS", "product:0") === 0) return undefined;
  const replies = [];
  for (const [command, index, query, options] of SEARCHES) {
    replies.push(await redis.send(command, index, query, ...options.split(" ")));
  }
  return replies;
}

/** Writes all that the release can store. */
export async function writeDataOf(release: Release, redis: Connection, round: number): Promise<void> {
  await writeServerData(redis, round);
  if (release === "0.4") return;
  await writeLevel5Data(redis, round);
  if (release === "0.5" || release === "0.6") return;
  await writeLevel7Data(redis, round);
}

/** The expiry times of a hash's two fields. */
type FieldTimes = readonly [stays: number, expires: number];

export interface ServerDescription extends Description {
  readonly fieldExpiryTimes: Record<string, FieldTimes>;
  readonly searches: unknown[] | undefined;
}

export async function describeServer(redis: Connection): Promise<ServerDescription> {
  const [, databases] = await redis.send("CONFIG", "GET", "databases") as string[];
  const description = await describe(redis, Number(databases));
  const fieldExpiryTimes: Record<string, FieldTimes> = {};
  for (const key of await redis.send("KEYS", "fields:*") as string[]) {
    const times = await redis.send("HPEXPIRETIME", key, "FIELDS", "2", "stays", "expires");
    fieldExpiryTimes[key] = times as FieldTimes;
  }
  return { ...description, fieldExpiryTimes, searches: await searchReplies(redis) };
}

/** The user that this round has written has its password and its rules. */
export async function assertUser(address: string, round: number): Promise<void> {
  using redis = new Connection(address);
  await assertRejects(() => redis.send("AUTH", `app${round}`, "wrong"), Error, "WRONGPASS");
  await redis.send("AUTH", `app${round}`, `secret${round}`);
  assertEquals(await redis.send("LLEN", `small:${round}:list`), 4);
  await assertRejects(() => redis.send("GET", "long"), Error, "NOPERM");
  await assertRejects(() => redis.send("FLUSHALL"), Error, "NOPERM");
}
