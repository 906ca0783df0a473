/** Reads the keys of Redis: from every database of every shard, while they change. */

import type { Endpoint, HostPort } from "../endpoint.ts";
import { RedisConnection } from "./connection.ts";
import { RedisError } from "./error.ts";
import { FieldTtls } from "./field_ttls.ts";
import { databasesWithKeys, hasNoTtls, hidesKeys } from "./databases.ts";
import { inspectKeys, type KeyPage, type Keyspace, readKeys } from "./keys.ts";
import { checkReplica, checkShard, type Facts, modeOf, serverFacts, type Shard, shardsOf } from "./layout.ts";
import { indexesOf, librariesOf, warnOfLeftovers } from "./leftovers.ts";
import type { Source, SourceKey, SourceOptions } from "../../bulk/source.ts";
import { KvError } from "../../platform/errors.ts";

const SCAN_COUNT = "1000";

/** One server of the source. It has one connection, however many databases are read. */
interface Server {
  readonly redis: RedisConnection;
  readonly facts: Facts;
  /** The databases to read, by their numbers at the server. */
  readonly keyspaces: ReadonlyMap<number, Keyspace>;
  /** Rejects if a scan of those databases may miss keys, as after the resharding of a Redis Cluster. */
  check(): Promise<void>;
}

type ScanReply = [cursor: string, names: string[]];
type Connect = (server: HostPort) => Promise<RedisConnection>;
type PageReader = (keyspace: Keyspace, page: KeyPage) => AsyncIterable<SourceKey[]>;

export async function openRedis(endpoint: Endpoint, options: SourceOptions): Promise<Source> {
  using opened = new DisposableStack();
  const connect: Connect = async (server) =>
    opened.use(await RedisConnection.open(endpoint, server, options.timeoutMs));
  const servers = await serversOf(endpoint, connect, options);
  const check = () => Promise.all(servers.map((server) => server.check()));
  await check();
  const first = servers[0]!;
  const libraries = await librariesOf(first.redis, options.warn);
  const indexes = await indexesOf(first.redis, [...first.keyspaces.keys()], options.warn);
  const connections = opened.move();
  async function* readAll(readPage: PageReader): AsyncGenerator<SourceKey[]> {
    for (const { redis, keyspaces } of servers) {
      for (const [database, keyspace] of keyspaces) {
        await redis.select(database);
        for await (const page of scan(redis, keyspace.isKv)) yield* readPage(keyspace, page);
      }
    }
    await check();
  }
  // The maxmemory of a kv covers all its shards already.
  const isRedisCluster = servers.length > 1 && !first.facts.has("kv_version");
  return {
    inspect: () => readAll(inspectKeys),
    read: (fits) => readAll((keyspace, page) => readKeys(keyspace, page, fits)),
    libraries: () => libraries,
    indexes: () => indexes,
    masterLimits: isRedisCluster
      ? servers.map(({ facts }) => Number(facts.get("maxmemory") ?? 0))
      : undefined,
    [Symbol.dispose]: () => connections.dispose(),
  };
}

async function serversOf(endpoint: Endpoint, connect: Connect, options: SourceOptions): Promise<Server[]> {
  using seed = await connect(endpoint);
  const facts = await serverFacts(seed);
  if (modeOf(facts) === "sentinel") {
    throw new KvError("invalid", `${seed.address} is a Redis Sentinel, which has no keys. Name its master`);
  }
  const servers: Server[] = [];
  for (const shard of await shardsOf(seed, endpoint, facts) ?? [undefined]) {
    servers.push(await serverAt(await connect(shard ?? endpoint), shard, endpoint.database, options));
  }
  return servers;
}

/**
 * Prepares to read each database of a Redis server that has keys, or just the database `only`. In Valkey and kv, even a
 * cluster's shard may have several databases.
 */
async function serverAt(
  redis: RedisConnection,
  shard: Shard | undefined,
  only: number | undefined,
  { warn, warnOfMissedKeys, copiesUsers, isStill = false }: SourceOptions,
): Promise<Server> {
  const facts = await serverFacts(redis);
  await warnOfLeftovers(redis, warn, copiesUsers);
  if (await hidesKeys(redis, facts)) {
    warnOfMissedKeys("the user in the URL may read only some keys, so any others are missed");
  }
  if (facts.size === 0) {
    warnOfMissedKeys("INFO and HELLO are refused: if this is one shard or a stale replica, keys are missed");
  }
  if (facts.get("role") === "replica") {
    warnOfMissedKeys("this is a replica, and INFO is refused: if it is stale, keys are missed");
  }
  const filled = only === undefined || facts.has("redis_version")
    ? await databasesWithKeys(redis, facts)
    : [];
  if (filled === undefined && only === undefined) {
    warnOfMissedKeys(
      `${
        facts.has("redis_version") ? "SELECT is" : "INFO and SELECT are"
      } refused: only database 0 is imported, and others may have keys`,
    );
  }
  const databases = only === undefined ? [...new Set([0, ...filled ?? []])] : [only];
  const left = filled?.filter((database) => database !== (only ?? database)) ?? [];
  if (left.length > 0) {
    warn(`the URL names one database, so the keys of database ${left.join(", ")} are left out`);
  }
  const isKv = facts.has("kv_version");
  const isPersistent = isStill && hasNoTtls(facts);
  const keyspaces = new Map<number, Keyspace>();
  for (const database of databases) {
    await select(redis, database, shard !== undefined);
    const fieldTtls = new FieldTtls(facts.get(`db${database}`));
    keyspaces.set(database, {
      redis,
      space: only === undefined ? database : 0,
      fieldTtls,
      isStill,
      isPersistent,
      isKv,
    });
  }
  const check = async () => {
    if (shard !== undefined) await checkShard(redis, shard);
    const now = await serverFacts(redis);
    checkReplica(redis, now);
    if (only !== undefined) return;
    for (const database of await databasesWithKeys(redis, now) ?? []) {
      if (keyspaces.has(database)) continue;
      warnOfMissedKeys(`database ${database} got its first keys during the import, and is left out`);
    }
  };
  return { redis, facts, keyspaces, check };
}

async function select(redis: RedisConnection, database: number, isCluster: boolean): Promise<void> {
  try {
    await redis.select(database);
  } catch (cause) {
    if (!(isCluster && cause instanceof RedisError && cause.kind === "ERR")) throw cause;
    throw new KvError("invalid", `this Redis Cluster has no database ${database}`, {}, { cause });
  }
}

/**
 * Yields every key that exists throughout. If Redis shrinks its table, SCAN repeats keys of the last page; they are dropped.
 *
 * @param findsStrings whether each page is also scanned for its strings, which costs a kv less than a TYPE for each
 */
export async function* scan(redis: RedisConnection, findsStrings = false): AsyncGenerator<KeyPage> {
  let cursor = "0";
  let previous = new Set<string>();
  do {
    const call = ["SCAN", cursor, "COUNT", SCAN_COUNT];
    const [[next, names], typed] = await Promise.all([
      redis.send<ScanReply>(...call),
      findsStrings ? redis.optional<ScanReply>(...call, "TYPE", "string") : undefined,
    ]);
    const page = new Set(names);
    yield { names: [...page.difference(previous)], strings: new Set(typed?.[1]) };
    cursor = next;
    previous = page;
  } while (cursor !== "0");
}
