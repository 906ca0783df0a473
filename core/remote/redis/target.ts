/** A Redis, a Redis Cluster or another kv as the target of an export. */

import { shardFinder } from "./hash_slots.ts";
import { creatingCalls, warnOfUnsavedIndexes } from "../../bulk/indexes.ts";
import type { Endpoint, HostPort } from "../endpoint.ts";
import { scan } from "./source.ts";
import { RedisConnection } from "./connection.ts";
import { RedisError } from "./error.ts";
import { modeOf, serverFacts, shardsOf } from "./layout.ts";
import { keyName } from "../../bulk/key_list.ts";
import type { VersionedTarget } from "../../bulk/outbound/final.ts";
import type { Target } from "../../bulk/outbound/target.ts";
import { jsonCallForRedis } from "../../keyspace/modules/json.ts";
import type { Args } from "../../keyspace/redis/command.ts";
import type { Catalog } from "../../keyspace/redis/search/catalog.ts";
import { releaseAsClaim } from "../../keyspace/serial/calls.ts";
import { STREAM_DIFFERENCES } from "../../keyspace/serial/differences.ts";
import { keyOfName, type RowName, rowName, spaceOfName } from "../../keyspace/rows.ts";
import { bytesFromBinary, readBinary } from "../../platform/bytes.ts";
import { KvError } from "../../platform/errors.ts";
import { type KeyLayout, layoutOfShards } from "../../platform/limits.ts";
import { DATABASES_MAX, isDatabase } from "../../platform/spaces.ts";
import { systemClock, systemRandom } from "../../platform/system.ts";
import { excerpt } from "../../platform/text.ts";
import { slotOfKey } from "../../ring/keys.ts";

/**
 * The size of a batch of pipelined commands to the target Redis. Two batches are in flight. Each command counts as the
 * size of its arguments plus {@link COMMAND_BYTES}.
 */
const BATCH_BYTES = 1 << 20;
const COMMAND_BYTES = 1000;
const SLOT_LANES_MAX = 137;
const PROBE_TTL_MS = 60_000;
/** The kinds of error replies that are transient, so that another attempt may succeed. */
const OUTAGES = /^(TRYAGAIN|UNKNOWN|LOADING|BUSY|MOVED|ASK|CLUSTERDOWN|NOREPLICAS)$/;

/** The commands of Redis 8 that a copy may send, and what a target without each loses. */
const NEWER_CALLS: ReadonlyMap<string, string> = new Map([
  ["XNACK", STREAM_DIFFERENCES.released],
  ["XCFGSET", STREAM_DIFFERENCES.window],
  ["XIDMPRECORD", STREAM_DIFFERENCES.producers],
]);

export interface TargetOptions {
  readonly endpoint: Endpoint;
  readonly timeoutMs: number;
  /** The only database of the cluster that is copied. */
  readonly db: number | undefined;
  /** Whether the target may lose its own keys, libraries and search indexes. */
  readonly replaces: boolean;
}

interface Server {
  readonly place: HostPort;
  readonly control: RedisConnection;
  /** The server's INFO fields from before the copy. */
  readonly facts: ReadonlyMap<string, string>;
  /** How the server divides keys into slots if it is a kv. Any other server counts as one slot. */
  readonly layout: KeyLayout;
  /**
   * The connections for writes, under the numbers that {@link laneOf} gives to keys. Each serves one database, since a
   * SELECT that failed within a pipeline would misdirect the commands behind it.
   */
  readonly lanes: Map<number, RedisConnection>;
}

/**
 * Returns the number of the connection that writes a key. A connection serves one database. At a kv it also keeps to
 * one slot, so that no write needs a transaction across slots.
 */
function laneOf({ layout }: Server, db: number, key: string): number {
  return db + DATABASES_MAX * (slotOfKey(layout, key) % SLOT_LANES_MAX);
}

const wire = (word: string) => /[\x80-\xff]/.test(word) ? Buffer.from(word, "latin1") : word;

export class RedisTarget implements Target, Disposable {
  readonly #opened = new DisposableStack();
  readonly #servers: Server[] = [];
  #serverOf = (_key: string) => 0;
  #isKv = false;
  #hasStreamCounters = true;
  /** The commands of {@link NEWER_CALLS} that the target lacks. */
  readonly #lacked = new Set<string>();
  /** The warnings given so far about what streams lose because the target lacks a command. Each is given only once. */
  readonly #told = new Set<string>();
  #libraries: ReadonlyMap<string, string> | undefined;
  /** The search indexes of the last round, or undefined before the first. */
  #indexes: Catalog | undefined;
  /** The replies to the commands of the current batch. They never reject: an error goes to `#failure`. */
  #batch: Promise<unknown>[] = [];
  #formerBatch: Promise<unknown>[] = [];
  #batchBytes = 0;
  #failure: Error | undefined;

  constructor(
    private readonly options: TargetOptions,
    private readonly warn: (text: string) => void = () => {},
  ) {}

  async open(): Promise<void> {
    const { endpoint } = this.options;
    const seed = await this.#server(endpoint);
    const mode = modeOf(seed.facts);
    if (mode === "sentinel") {
      throw new KvError("invalid", `${seed.control.address} is a Redis Sentinel. Name its master`);
    }
    this.#isKv = seed.facts.has("kv_version");
    this.#hasStreamCounters = !(parseInt(seed.facts.get("redis_version") ?? "") < 7);
    const rows = await seed.control.optional<unknown[]>("COMMAND", "INFO", ...NEWER_CALLS.keys());
    for (const [i, name] of [...NEWER_CALLS.keys()].entries()) if (!rows?.[i]) this.#lacked.add(name);
    if (mode !== "cluster") return void this.#servers.push(seed);
    const shards = await shardsOf(seed.control, endpoint);
    for (const shard of shards) this.#servers.push(await this.#server(shard));
    this.#serverOf = shardFinder(shards);
  }

  /**
   * Returns a lower bound on how far the target's clock is from this machine's, allowing for the round trip of TIME.
   */
  async skewMs(): Promise<number> {
    const beforeMs = systemClock.wallMs();
    const time = await this.#servers[0]!.control.optional<Buffer[]>("TIME");
    const thereMs = time ? 1000 * Number(time[0]) + Number(time[1]) / 1000 : beforeMs;
    return Math.max(0, beforeMs - thereMs, thereMs - systemClock.wallMs());
  }

  /** Access to the target's versions, or undefined unless the target is kv. */
  get versioned(): VersionedTarget | undefined {
    const { control, facts } = this.#servers[0]!;
    if (!this.#isKv) return undefined;
    return {
      versionsAbove: Number(facts.get("kv_versions_above") ?? 0),
      raiseVersions: async (above) => {
        await control.send("CONFIG", "SET", "kv-versions-above", `${above}`).catch((error) =>
          Promise.reject(
            named("raising the target's versions needs kv 0.7 or later, and an admin's login", error),
          )
        );
      },
    };
  }

  /**
   * Whether the target is the source cluster itself: a key that is written to it for a moment appears in the cluster.
   */
  async sharesKeys(isInCluster: (db: number, key: string) => Promise<boolean>): Promise<boolean> {
    const { db = 0, endpoint: { database = db } } = this.options;
    const key = `kv-export:${systemRandom.uuid()}`;
    const server = this.#servers[this.#serverOf(key)]!;
    const redis = await this.#lane(server, db);
    await redis.send("SET", key, "", "PX", `${PROBE_TTL_MS}`);
    try {
      return isDatabase(database) && await isInCluster(database, key);
    } finally {
      await redis.send("DEL", key);
    }
  }

  takes(db: number): boolean {
    return db === (this.options.db ?? db);
  }

  async *keys(): AsyncGenerator<RowName> {
    for (const server of this.#servers) {
      for (const db of await this.#databasesOf(server)) {
        for await (const keys of scan(await this.#lane(server, db))) {
          yield* keys.map((key) => rowName(db, readBinary(key)));
        }
      }
    }
  }

  /**
   * Returns the target server's databases that the copy covers and that may have keys. It tries them in order, until
   * one cannot be selected.
   */
  async #databasesOf({ control }: Server): Promise<number[]> {
    if (this.options.db !== undefined) return [this.options.db];
    const found = [0];
    for (let db = 1; isDatabase(db) && await control.optional("SELECT", `${db}`); db++) {
      if (await control.optional("DBSIZE") !== 0) found.push(db);
    }
    return found;
  }

  async send(name: RowName, args: Args): Promise<void> {
    const db = spaceOfName(name);
    const key = keyOfName(name);
    const server = this.#servers[this.#serverOf(key)]!;
    const redis = server.lanes.get(laneOf(server, db, key)) ?? await this.#lane(server, db, key);
    const words = this.#adapted(args, () => keyName(bytesFromBinary(key), db));
    if (words === undefined) return;
    this.#batch.push(
      redis.send(words[0]!, ...words.slice(1).map(wire)).catch((error) =>
        this.#failure ??= named(keyName(bytesFromBinary(key), db), error)
      ),
    );
    this.#batchBytes += words.reduce((bytes, { length }) => bytes + length, COMMAND_BYTES);
    if (this.#batchBytes >= BATCH_BYTES) await this.#endBatch();
  }

  async has(name: RowName): Promise<boolean> {
    const key = keyOfName(name);
    const redis = await this.#lane(this.#servers[this.#serverOf(key)]!, spaceOfName(name), key);
    return await redis.send("EXISTS", wire(key)) === 1;
  }

  async setLibraries(libraries: ReadonlyMap<string, string>): Promise<boolean> {
    if (this.#libraries === undefined && this.options.replaces && this.options.db === undefined) {
      for (const { control } of this.#servers) await control.optional("FUNCTION", "FLUSH");
    }
    const former: typeof libraries = this.#libraries ?? new Map();
    const only = (one: typeof former, other: typeof former) =>
      [...one].filter(([name, code]) => other.get(name) !== code);
    // All deletions come first, since a function may have moved to another library.
    const calls = [
      ...only(former, libraries).map(([name]) => ({ name, words: ["DELETE", name] })),
      ...only(libraries, former).map(([name, code]) => ({ name, words: ["LOAD", "REPLACE", code] })),
    ];
    for (const { name, words } of calls) {
      await Promise.all(this.#servers.map(({ control }) => control.send("FUNCTION", ...words.map(wire))))
        .catch((error) => Promise.reject(named(`the function library ${name}`, error)));
    }
    this.#libraries = libraries;
    return calls.length > 0;
  }

  async setIndexes(indexes: Catalog): Promise<boolean> {
    const only = (one: Catalog, other: Catalog) =>
      one.filter((index) =>
        !other.some(({ id, aliases }) => id === index.id && `${aliases}` === `${index.aliases}`)
      );
    if (this.#indexes === undefined && this.options.replaces && this.options.db === undefined) {
      await this.#dropAllIndexes();
    }
    const former = this.#indexes ?? [];
    const dropped = only(former, indexes);
    const created = only(indexes, former);
    this.#indexes = indexes;
    if (dropped.length + created.length === 0) return false;
    // Indexes cover only database 0, so they fit only if that keeps its number.
    const { db = 0, endpoint: { database = 0 } } = this.options;
    if (db !== 0 || database !== 0) warnOfUnsavedIndexes(created, this.warn);
    else await this.#replaceIndexes(dropped, created);
    return true;
  }

  async #dropAllIndexes(): Promise<void> {
    const redis = await this.#lane(this.#servers[0]!, 0);
    for (const name of await redis.optional<(string | Buffer)[]>("FT._LIST") ?? []) {
      await redis.send("FT.DROPINDEX", name).catch((error) =>
        Promise.reject(named(`the search index ${excerpt(String(name))}`, error))
      );
    }
  }

  /**
   * Drops and creates search indexes. A Redis without search still gets the keys, so its refusal is only a warning. A
   * refusal by a kv fails the export.
   */
  async #replaceIndexes(dropped: Catalog, created: Catalog): Promise<void> {
    const redis = await this.#lane(this.#servers[0]!, 0);
    const call = async ([name, ...words]: Args): Promise<RedisError | undefined> => {
      try {
        await redis.send(name!, ...words.map(wire));
        return undefined;
      } catch (error) {
        if (error instanceof RedisError && !OUTAGES.test(error.kind)) return error;
        throw error;
      }
    };
    // An earlier attempt of this export may have created them.
    for (const { name } of [...dropped, ...created]) await call(["ft.dropindex", name]);
    for (const index of created) {
      let refusal: RedisError | undefined;
      for (const args of creatingCalls(index)) refusal ??= await call(args);
      if (refusal === undefined) continue;
      const title = `the search index ${excerpt(index.name)}`;
      if (this.#isKv) throw named(title, refusal);
      this.warn(`${title} is left out: ${refusal.message}`);
    }
  }

  async settle(): Promise<void> {
    await this.#endBatch();
    await this.#endBatch();
    for (const { control, facts } of this.#servers) {
      const evicted = Number((await serverFacts(control)).get("evicted_keys")) -
        Number(facts.get("evicted_keys"));
      if (evicted > 0) {
        throw new KvError(
          "refused",
          `Redis at ${control.address} has evicted ${evicted} keys: raise its maxmemory`,
        );
      }
    }
  }

  [Symbol.dispose](): void {
    this.#opened.dispose();
  }

  /**
   * Rewrites a command for a target that lacks it or one of its options. Returns undefined if the command must be left out. It
   * warns once of each missing command's effect.
   */
  #adapted(args: Args, nameOfKey: () => string): Args | undefined {
    if (args[0] === "JSON.SET" && !this.#isKv) return jsonCallForRedis(args);
    if (!this.#lacked.has(args[0]!)) return this.#hasStreamCounters ? args : withoutStreamCounters(args);
    const difference = NEWER_CALLS.get(args[0]!)!;
    if (!this.#told.has(difference)) {
      this.warn(`the target lacks ${args[0]}, so in ${nameOfKey()} and any further streams, ${difference}`);
    }
    this.#told.add(difference);
    return args[0] === "XNACK" ? releaseAsClaim(args) : undefined;
  }

  /** Ends the current batch, and waits for the replies to the one before it. */
  async #endBatch(): Promise<void> {
    await Promise.all(this.#formerBatch);
    this.#formerBatch = this.#batch;
    this.#batch = [];
    this.#batchBytes = 0;
    if (this.#failure !== undefined) throw this.#failure;
  }

  async #connect(place: HostPort): Promise<RedisConnection> {
    return this.#opened.use(await RedisConnection.open(this.options.endpoint, place, this.options.timeoutMs));
  }

  async #server(place: HostPort): Promise<Server> {
    const control = await this.#connect(place);
    const facts = await serverFacts(control);
    const msn = Number(facts.get("kv_slots")) || 1;
    const layout: KeyLayout = facts.has("kv_shards") ? layoutOfShards(msn) : { msn, hash: "fnv1a32" };
    return { place, control, facts, layout, lanes: new Map() };
  }

  async #lane(server: Server, db: number, key = ""): Promise<RedisConnection> {
    const { place, lanes } = server;
    const lane = laneOf(server, db, key);
    if (lanes.has(lane)) return lanes.get(lane)!;
    const redis = await this.#connect(place);
    const there = this.options.endpoint.database ?? db;
    if (there !== 0) {
      await redis.send("SELECT", `${there}`).catch((error) => Promise.reject(named(`database ${db}`, error)));
    }
    lanes.set(lane, redis);
    return redis;
  }
}

/** Prefixes an error of Redis with what it concerns. The code is `unavailable` only if another attempt may succeed. */
function named(what: string, cause: Error): Error {
  if (!(cause instanceof RedisError)) return cause;
  const hint = /unknown command.*HPEXPIREAT/i.test(cause.message)
    ? ". TTLs on hash fields need Redis 7.4 or Valkey 9"
    : /unknown command.*FUNCTION/i.test(cause.message)
    ? ". Functions need Redis 7.0: upgrade the target, or delete the library here"
    : /unknown command.*\w\.\w/i.test(cause.message)
    ? ". The key's type needs Redis 8, or a Redis with the module for it"
    : "";
  return new KvError(
    OUTAGES.test(cause.kind) ? "unavailable" : "refused",
    `${what}: ${cause.message}${hint}`,
    {},
    { cause },
  );
}

/** Removes a stream's counters from XSETID and XGROUP, for Redis before 7, which has none. */
function withoutStreamCounters(args: Args): Args {
  return args[0] === "XSETID" ? args.slice(0, 3) : args[0] === "XGROUP" ? args.slice(0, 5) : args;
}
