/** Reads the keys of Redis: from every database of a server, or every shard of a cluster, while they change. */

import type { Endpoint, HostPort } from "./endpoint.ts";
import { RedisConnection } from "./redis_connection.ts";
import { type Keyspace, readKeys } from "./redis_keys.ts";
import {
  checkReplica,
  checkShard,
  databasesWithKeys,
  modeOf,
  serverFacts,
  shardsOf,
} from "./redis_layout.ts";
import type { Source, SourceKey, SourceOptions } from "./source.ts";
import { readBinary } from "../../core/platform/bytes.ts";
import { KvError } from "../../core/platform/errors.ts";

const SCAN_COUNT = "1000";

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
  async function* read(fits: (key: SourceKey) => boolean): AsyncGenerator<SourceKey[]> {
    for (const keyspace of keyspaces) {
      for await (const keys of scan(keyspace.redis)) yield* readKeys(keyspace, keys, fits);
    }
    await check();
  }
  return { inspect: () => read(() => false), read, [Symbol.dispose]: () => connections.dispose() };
}

async function layoutOf(endpoint: Endpoint, connect: Connect, { warn }: SourceOptions): Promise<Layout> {
  const seed = await connect(endpoint);
  const facts = await serverFacts(seed);
  if ((await seed.optional<unknown[]>("FUNCTION", "LIST"))?.length) {
    warn("the function libraries are left out: load them into kv with FUNCTION LOAD");
  }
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
    keyspaces.push({ redis, space: endpoint.database === undefined ? database : 0 });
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
  for (const shard of shards) keyspaces.push({ redis: await connect(shard), space: 0 });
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
