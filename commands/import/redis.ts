/** Reads the string keys of Redis: from every database of a server, or every shard of a cluster, while they change. */

import type { Endpoint, HostPort } from "./endpoint.ts";
import { RedisConnection, RedisError } from "./redis_connection.ts";
import {
  checkReplica,
  checkShard,
  databasesWithKeys,
  modeOf,
  serverFacts,
  shardsOf,
} from "./redis_layout.ts";
import type { Source, SourceKey, SourceOptions } from "./source.ts";
import { inBatches } from "../bulk/put.ts";
import { readBinary } from "../../core/platform/bytes.ts";
import { KvError } from "../../core/platform/errors.ts";

const SCAN_COUNT = "1000";
/** The replies of PTTL. 0 is a key's last millisecond. */
const NO_TTL = -1, GONE = -2;
/** How often a key is read that keeps gaining and losing its TTL. */
const READ_ATTEMPTS = 10;

/** One database of one server. */
interface Keyspace {
  readonly redis: RedisConnection;
  readonly database: number;
  /** The lower databases of the same server, in which the same key may exist. */
  readonly lower: readonly Keyspace[];
}

interface Layout {
  readonly keyspaces: readonly Keyspace[];
  /** Rejects if the keyspaces may no longer hold all keys. */
  check(): Promise<void>;
}

type Connect = (server: HostPort) => Promise<RedisConnection>;

export async function openRedis(endpoint: Endpoint, options: SourceOptions): Promise<Source> {
  using opened = new DisposableStack();
  const connect: Connect = async (server) =>
    opened.use(await RedisConnection.open(endpoint, server, options.timeoutMs));
  const { keyspaces, check } = await layoutOf(endpoint, connect, options);
  const connections = opened.move();
  async function* pages(): AsyncGenerator<[Keyspace, SourceKey[]]> {
    for (const keyspace of keyspaces) {
      for await (const keys of scan(keyspace.redis)) {
        const found = await Promise.all(keys.map((key) => describe(keyspace, key)));
        yield [keyspace, found.filter((key) => key !== undefined)];
      }
    }
    await check();
  }
  return {
    async *inspect() {
      for await (const [, keys] of pages()) yield keys;
    },
    async *read(fits) {
      for await (const [keyspace, keys] of pages()) {
        for (const batch of inBatches(keys, (key) => fits(key) ? key.valueBytes : 0)) {
          const found = await Promise.all(batch.map((key) => fits(key) ? withValue(keyspace, key) : key));
          yield found.filter((key) => key !== undefined);
        }
      }
    },
    [Symbol.dispose]: () => connections.dispose(),
  };
}

async function layoutOf(endpoint: Endpoint, connect: Connect, { warn }: SourceOptions): Promise<Layout> {
  const seed = await connect(endpoint);
  const facts = await serverFacts(seed);
  if (modeOf(facts) === "sentinel") {
    throw new KvError("invalid", `${seed.address} is a Redis Sentinel, which has no keys. Name its master`);
  }
  if (modeOf(facts) === "cluster" || facts.get("cluster_enabled") === "1") {
    return await clusterLayout(endpoint, seed, connect);
  }
  if (facts.size === 0) {
    warn("INFO and HELLO are refused: if this is one shard or a stale replica, keys are missed");
  }
  if (facts.get("role") === "replica") {
    warn("this is a replica, and INFO is refused: if it is stale, keys are missed");
  }
  checkReplica(seed, facts);
  const filled = await databasesWithKeys(seed, facts);
  if (filled === undefined && endpoint.database === undefined) {
    warn("INFO and SELECT are refused: only database 0 is imported, and others may have keys");
  }
  const databases = endpoint.database === undefined
    ? [...new Set([0, ...filled ?? []])]
    : [endpoint.database];
  const left = filled?.filter((database) => !databases.includes(database)) ?? [];
  if (left.length > 0) {
    warn(`the URL names one database, so the keys of database ${left.join(", ")} are left out`);
  }
  const keyspaces: Keyspace[] = [];
  for (const database of databases) {
    const redis = await connect(endpoint);
    if (database !== 0) await redis.send("SELECT", `${database}`);
    keyspaces.push({ redis, database, lower: [...keyspaces] });
  }
  const check = async () => {
    const { redis } = keyspaces.at(-1)!;
    const now = await serverFacts(redis);
    checkReplica(redis, now);
    if (endpoint.database !== undefined || !now.has("redis_version")) return;
    const added = (await databasesWithKeys(redis, now))?.find((database) => !databases.includes(database));
    if (added !== undefined) warn(`database ${added} got its first keys during the import, and is left out`);
  };
  return { keyspaces, check };
}

async function clusterLayout(endpoint: Endpoint, seed: RedisConnection, connect: Connect): Promise<Layout> {
  if ((endpoint.database ?? 0) !== 0) throw new KvError("invalid", "a Redis Cluster has only database 0");
  const shards = await shardsOf(seed, endpoint);
  const keyspaces: Keyspace[] = [];
  for (const shard of shards) keyspaces.push({ redis: await connect(shard), database: 0, lower: [] });
  const check = async () =>
    void await Promise.all(shards.map((shard, i) => checkShard(keyspaces[i]!.redis, shard)));
  await check();
  return { keyspaces, check };
}

/** Yields every key that exists throughout. If Redis shrinks its table, SCAN repeats keys of the last page; they are dropped. */
async function* scan(redis: RedisConnection): AsyncGenerator<Buffer[]> {
  let [cursor, previous] = ["0", new Map<string, Buffer>()];
  do {
    const [next, keys] = await redis.send<[Buffer, Buffer[]]>("SCAN", cursor, "COUNT", SCAN_COUNT);
    const page = new Map(keys.map((key) => [readBinary(key), key]));
    yield [...page].flatMap(([name, key]) => previous.has(name) ? [] : [key]);
    [cursor, previous] = [next.toString(), page];
  } while (cursor !== "0");
}

/** The size and TTL of a key; undefined if it has gone since the scan. */
async function describe(keyspace: Keyspace, key: Buffer): Promise<SourceKey | undefined> {
  const { redis, database, lower } = keyspace;
  try {
    const [valueBytes, ttlMs, ...types] = await Promise.all([
      redis.send<number>("STRLEN", key),
      redis.send<number>("PTTL", key),
      ...lower.map((other) => other.redis.send<string>("TYPE", key)),
    ]);
    if (ttlMs === GONE || ttlMs === 0) return undefined;
    const first = lower[types.map(String).indexOf("string")]?.database;
    const obstacle = first === undefined
      ? undefined
      : `database ${database} repeats this key of database ${first}. ` +
        "Import each database by itself, with /NUMBER in the URL and a --prefix";
    return { key, valueBytes, ttlMs: ttlMs === NO_TTL ? undefined : ttlMs, obstacle };
  } catch (error) {
    return await unreadable(redis, key, error);
  }
}

/**
 * The key with its value; undefined if it has gone. The user may not be allowed MULTI, so the TTL is read before and after
 * the value: otherwise a value could be stored without the TTL that it had.
 */
async function withValue({ redis }: Keyspace, found: SourceKey): Promise<SourceKey | undefined> {
  const key = found.key as Buffer;
  try {
    for (let attempt = 0; attempt < READ_ATTEMPTS; attempt++) {
      const [before, value, after] = await Promise.all([
        redis.send<number>("PTTL", key),
        redis.send<Buffer | null>("GET", key),
        redis.send<number>("PTTL", key),
      ]);
      if (value === null || after === GONE || after === 0) return undefined;
      if ((before === NO_TTL) !== (after === NO_TTL)) continue;
      return { key, value, valueBytes: value.length, ttlMs: after === NO_TTL ? undefined : after };
    }
    return { ...found, obstacle: "its TTL changed at every attempt to read it" };
  } catch (error) {
    return await unreadable(redis, key, error);
  }
}

/** Turns an error that concerns one key into its obstacle, and throws any other. */
async function unreadable(
  redis: RedisConnection,
  key: Buffer,
  error: unknown,
): Promise<SourceKey | undefined> {
  if (!(error instanceof RedisError)) throw error;
  if (error.kind === "NOPERM" && /access/.test(error.message)) {
    return { key, valueBytes: 0, obstacle: "the Redis user may not read it" };
  }
  if (error.kind === "MOVED" || error.kind === "ASK") {
    throw new KvError("unavailable", `the Redis Cluster has moved slots away from ${redis.address}`);
  }
  if (error.kind !== "WRONGTYPE") throw error;
  const type = String(await redis.send("TYPE", key));
  if (type === "none") return undefined;
  const obstacle = type === "string"
    ? "its type keeps changing"
    : `it is a ${type}, and kv stores only strings`;
  return { key, valueBytes: 0, obstacle };
}
