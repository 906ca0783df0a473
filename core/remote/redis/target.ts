/** A Redis, a Redis Cluster or another kv as the target of an export. */

import { shardFinder } from "./hash_slots.ts";
import { creatingCalls, madePermanent, warnOfUnsavedIndexes } from "../../bulk/indexes.ts";
import type { Endpoint, HostPort } from "../endpoint.ts";
import { scan } from "./source.ts";
import { RedisConnection } from "./connection.ts";
import { RedisError } from "./error.ts";
import { databasesWithKeys, hidesKeys } from "./databases.ts";
import { FieldTtls } from "./field_ttls.ts";
import { readKeys } from "./keys.ts";
import type { SourceKey } from "../../bulk/source.ts";
import { serverFacts } from "./layout.ts";
import { FEATURES, named, OUTAGES, UnfitTarget } from "./target_errors.ts";
import { type AliasCall, aliasChanges, awaitIndex, buildOf, type IndexWait } from "./target_indexes.ts";
import type { TargetNodes } from "./target_nodes.ts";
import { TargetServer } from "./target_server.ts";
import { keyName } from "../../bulk/key_list.ts";
import type { VersionedTarget } from "../../bulk/outbound/final.ts";
import type { Needs, Target, TargetReader } from "../../bulk/outbound/target.ts";
import { jsonCallForRedis } from "../../keyspace/modules/json.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import type { Catalog } from "../../keyspace/redis/search/catalog.ts";
import { releaseAsClaim } from "../../keyspace/serial/calls.ts";
import { STREAM_DIFFERENCES } from "../../keyspace/serial/differences.ts";
import { keyOfName, type RowName, rowName, spaceOfName } from "../../keyspace/rows.ts";
import { bytesFromBinary } from "../../platform/bytes.ts";
import { KvError } from "../../platform/errors.ts";
import { isDatabase } from "../../platform/spaces.ts";
import { systemClock, systemRandom } from "../../platform/system.ts";
import { excerpt } from "../../platform/text.ts";

/** The largest JSON document that a server other than kv gets by one command. */
const WHOLE_DOCUMENT_BYTES_MAX = 64 << 20;

/**
 * The size of a batch of pipelined commands to the target Redis. Two batches are in flight. Each command counts as the
 * size of its arguments plus {@link COMMAND_BYTES}.
 */
const BATCH_BYTES = 1 << 20;
const COMMAND_BYTES = 250;
const PROBE_TTL_MS = 60_000;

/** The commands of Redis 8 that a copy may send, and what a target without each loses. */
const NEWER_CALLS: ReadonlyMap<string, string> = new Map([
  ["XNACK", STREAM_DIFFERENCES.released],
  ["XCFGSET", STREAM_DIFFERENCES.window],
  ["XIDMPRECORD", STREAM_DIFFERENCES.producers],
  ["XDELEX", "entries that were trimmed with ACKED count for max-deleted-entry-id"],
]);

/** Returns the command that a target must know for this call. The option ACKED of XTRIM came with XDELEX. */
function neededFor(args: Args): string {
  return args[0] === "XTRIM" && args.at(-1) === "ACKED" ? "XDELEX" : args[0]!;
}

export interface TargetOptions {
  readonly endpoint: Endpoint;
  readonly nodes: TargetNodes;
  readonly timeoutMs: number;
  /** The only database of the cluster that is copied. */
  readonly db: number | undefined;
  /** Whether the target may lose its own keys, libraries and search indexes. */
  readonly replaces: boolean;
}

export class RedisTarget implements Target, TargetReader, Disposable {
  readonly #connections: RedisConnection[] = [];
  /** Closes all connections, also those that are still being opened. */
  readonly #closing = new AbortController();
  #timeoutMs: number;
  readonly #servers: TargetServer[] = [];
  #serverOf = (_key: string) => 0;
  readonly #fieldTtls = new FieldTtls(undefined);
  #isKv = false;
  #hasStreamCounters = true;
  /** The commands of {@link NEWER_CALLS} and {@link FEATURES} that the target lacks. */
  readonly #lacked = new Set<string>();
  /** The warnings given so far about what the target lacks. Each is given only once. */
  readonly #told = new Set<string>();
  #libraries: ReadonlyMap<string, string> | undefined;
  /** The search indexes of the last round, or undefined before the first. */
  #indexes: Catalog | undefined;
  /** The names of those that the target has created. */
  readonly #createdIndexes = new Set<string>();
  /** Resolves when all batches that were sent have succeeded. */
  #sent: Promise<unknown> = Promise.resolve();
  #batchBytes = 0;

  constructor(
    readonly options: TargetOptions,
    private readonly warn: (text: string) => void = () => {},
  ) {
    this.#timeoutMs = options.timeoutMs;
  }

  async open(): Promise<void> {
    const { endpoint, nodes } = this.options;
    const shards = await nodes.shards(this.#closing.signal);
    for (const place of shards ?? [endpoint]) this.#servers.push(await this.#server(place));
    if (shards !== undefined) this.#serverOf = shardFinder(shards);
    const { control, facts } = this.#servers[0]!;
    this.#isKv = facts.has("kv_version");
    this.#hasStreamCounters = !(parseInt(facts.get("redis_version") ?? "") < 7);
    const names = [...NEWER_CALLS.keys(), ...Object.values(FEATURES).map(({ command }) => command)];
    const rows = await control.optional<unknown[]>("COMMAND", "INFO", ...names);
    for (const [i, name] of names.entries()) {
      // If the target does not tell, the copy does without what it can, and tries the rest.
      if (rows === undefined ? NEWER_CALLS.has(name) : !rows[i]) this.#lacked.add(name);
    }
  }

  /** @throws UnfitTarget */
  async check({ databases, features }: Needs): Promise<void> {
    const { control } = this.#servers[0]!;
    for (const [feature, user] of features) {
      const { command, advice } = FEATURES[feature];
      if (this.#lacked.has(command)) {
        throw new UnfitTarget(`${user}: ${control.address} lacks ${command}. ${advice}`);
      }
    }
    for (const db of databases) {
      await control.select(this.options.endpoint.database ?? db).catch((error) => {
        if (!(error instanceof RedisError && error.isRefusal)) throw error;
        const way = "Move or delete its keys, or copy one database with --db";
        throw new UnfitTarget(`database ${db} has keys, but ${error.message}. ${way}`);
      });
    }
  }

  /**
   * Returns a lower bound on how far the target's clock is from this machine's, allowing for the round trip of TIME.
   */
  async skewMs(): Promise<number> {
    const beforeMs = systemClock.wallMs();
    const time = await this.#servers[0]!.control.optional<string[]>("TIME");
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
            named("raising the target's versions needs an admin's login", error),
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
    const redis = await server.controlIn(db);
    await redis.send("SET", key, "", "PX", `${PROBE_TTL_MS}`);
    try {
      return isDatabase(database) && await isInCluster(database, key);
    } finally {
      await redis.send("DEL", key);
    }
  }

  /** Another server has all its data in memory anyway, and may index a document anew after each edit. */
  get wholeDocumentBytesMax(): number {
    return this.#isKv ? 0 : WHOLE_DOCUMENT_BYTES_MAX;
  }

  takes(db: number): boolean {
    return db === (this.options.db ?? db);
  }

  async *keys(): AsyncGenerator<RowName> {
    for (const server of this.#servers) {
      for (const db of await this.#databasesOf(server)) {
        for await (const { names } of scan(await server.controlIn(db))) {
          yield* names.map((key) => rowName(db, key));
        }
      }
    }
  }

  /** Returns the target server's databases that the copy covers and that may have keys. */
  async #databasesOf({ control }: TargetServer): Promise<Iterable<number>> {
    const facts = await serverFacts(control);
    if (await hidesKeys(control, facts)) {
      this.warn(`any keys that the user of ${control.address} may not read stay there`);
    }
    if (this.options.db !== undefined) return [this.options.db];
    return new Set([0, ...await databasesWithKeys(control, facts) ?? []].filter(isDatabase));
  }

  send(name: RowName, args: Args): Promise<void> | void {
    const key = keyOfName(name);
    const words = this.#adapted(args, name);
    if (words === undefined) return;
    this.#servers[this.#serverOf(key)]!.add(spaceOfName(name), key, words);
    this.#batchBytes += words.reduce((bytes, { length }) => bytes + length, COMMAND_BYTES);
    if (this.#batchBytes >= BATCH_BYTES) return this.#endBatch();
  }

  async has(name: RowName): Promise<boolean> {
    const key = keyOfName(name);
    await this.#drain();
    const redis = await this.#servers[this.#serverOf(key)]!.controlIn(spaceOfName(name));
    return await redis.send("EXISTS", key) === 1;
  }

  async probe(name: RowName, args: Args): Promise<unknown> {
    const redis = await this.#servers[this.#serverOf(keyOfName(name))]!.controlIn(spaceOfName(name));
    return await redis.send(...args);
  }

  async *read(db: number, keys: readonly string[]): AsyncGenerator<SourceKey[]> {
    for (const [server, own] of Map.groupBy(keys, (key) => this.#servers[this.#serverOf(key)]!)) {
      const redis = await server.controlIn(db);
      const keyspace = { redis, space: db, fieldTtls: this.#fieldTtls, isStill: true, isKv: this.#isKv };
      yield* readKeys(keyspace, { names: own }, () => true);
    }
  }

  async ask(name: RowName, calls: readonly Args[]): Promise<readonly unknown[]> {
    const redis = await this.#servers[this.#serverOf(keyOfName(name))]!.controlIn(spaceOfName(name));
    return await redis.pipeline(calls);
  }

  /** Resolves with the number of keys in these databases, or with Infinity if the user may not count them. */
  async count(databases: readonly number[]): Promise<number> {
    const counts = await Promise.all(this.#servers.map(async (server) => {
      let count = 0;
      for (const db of databases) {
        count += await (await server.controlIn(db)).optional<number>("DBSIZE") ?? Infinity;
      }
      return count;
    }));
    return counts.reduce((sum, count) => sum + count);
  }

  /** Resolves with what the target's data count against its `maxmemory`. */
  async usedBytes(): Promise<number> {
    const all = await Promise.all(this.#servers.map(({ control }) => serverFacts(control, "memory")));
    return all.reduce((sum, facts) => sum + Number(facts.get("used_memory") ?? 0), 0);
  }

  /** A connection for commands without keys, and those to the `others` that have their own users and settings. */
  get firstServer(): { redis: RedisConnection; isKv: boolean; others: RedisConnection[] } {
    const [first, ...others] = this.#independentServers.map(({ control }) => control);
    return { redis: first!, isKv: this.#isKv, others };
  }

  /** The shards of a kv share their users, libraries and search indexes, so one stands for all. */
  get #independentServers(): readonly TargetServer[] {
    return this.#isKv ? this.#servers.slice(0, 1) : this.#servers;
  }

  /** Resolves when the search indexes of the copy have all documents so far. Rejects if a build fails or stalls. */
  async awaitIndexes(building: IndexWait["building"]): Promise<void> {
    for (const server of this.#createdIndexes.size === 0 ? [] : this.#independentServers) {
      const wait = {
        redis: await server.controlIn(0),
        isKv: this.#isKv,
        clock: systemClock,
        stallMs: this.#timeoutMs,
        building,
      };
      for (const name of this.#createdIndexes) {
        if (await awaitIndex(wait, name)) continue;
        this.#warnOnce(
          `the search index ${excerpt(name)} may be incomplete: ${wait.redis.address} refuses FT.INFO`,
        );
      }
    }
  }

  /** Warns of each search index of the copy that the target has not built yet. */
  async warnOfUnbuiltIndexes(): Promise<void> {
    for (const name of this.#createdIndexes) {
      const build = await buildOf({ redis: await this.#servers[0]!.controlIn(0), isKv: this.#isKv }, name);
      if (build === undefined || (build.isDone && build.failure === undefined)) continue;
      this.warn(`the search index ${excerpt(name)} is incomplete at the target so far: see FT.INFO there`);
    }
  }

  #warnOnce(text: string): void {
    if (!this.#told.has(text)) this.warn(text);
    this.#told.add(text);
  }

  /** Sets how long a server may be silent before the copy fails. */
  limitSilence(timeoutMs: number): void {
    this.#timeoutMs = timeoutMs;
    for (const redis of this.#connections) redis.limitSilence(timeoutMs);
  }

  async setLibraries(libraries: ReadonlyMap<string, string>): Promise<boolean> {
    const servers = this.#independentServers;
    if (this.#libraries === undefined && this.options.replaces && this.options.db === undefined) {
      for (const { control } of servers) await control.optional("FUNCTION", "FLUSH");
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
      await Promise.all(servers.map(({ control }) => control.send("FUNCTION", ...words)))
        .catch((error) => Promise.reject(named(`the function library ${name}`, error)));
    }
    this.#libraries = libraries;
    return calls.length > 0;
  }

  async setIndexes(indexes: Catalog): Promise<boolean> {
    const only = (one: Catalog, other: Catalog) =>
      one.filter((index) => !other.some(({ id }) => id === index.id));
    if (this.#indexes === undefined && this.options.replaces && this.options.db === undefined) {
      await this.#dropAllIndexes();
    }
    const former = this.#indexes ?? [];
    const dropped = only(former, indexes);
    const created = only(indexes, former);
    this.#indexes = indexes;
    const aliasCalls = aliasChanges(former, indexes);
    if (dropped.length + created.length + aliasCalls.length === 0) return false;
    // Indexes cover only database 0, so they fit only if that keeps its number.
    const { db = 0, endpoint: { database = 0 } } = this.options;
    if (db !== 0 || database !== 0) warnOfUnsavedIndexes(created, this.warn);
    else await this.#replaceIndexes(dropped, created, aliasCalls);
    return true;
  }

  async #dropAllIndexes(): Promise<void> {
    const redis = await this.#servers[0]!.controlIn(0);
    for (const name of await redis.optional<string[]>("FT._LIST") ?? []) {
      await redis.send("FT.DROPINDEX", name).catch((error) =>
        Promise.reject(named(`the search index ${excerpt(name)}`, error))
      );
    }
  }

  /**
   * Drops and creates search indexes, and changes the aliases of others. A Redis without search still gets the keys, so its refusal is only a warning. A
   * refusal by a kv fails the export.
   */
  async #replaceIndexes(dropped: Catalog, created: Catalog, aliasCalls: readonly AliasCall[]): Promise<void> {
    const redis = await this.#servers[0]!.controlIn(0);
    const call = async (args: Args): Promise<RedisError | undefined> => {
      try {
        await redis.send(...args);
        return undefined;
      } catch (error) {
        if (error instanceof RedisError && !OUTAGES.test(error.kind)) return error;
        throw error;
      }
    };
    // An earlier attempt of this export may have created them.
    for (const { name } of [...dropped, ...created]) {
      await call(["ft.dropindex", name]);
      this.#createdIndexes.delete(name);
    }
    for (const { name, args } of aliasCalls.filter(({ name }) => this.#createdIndexes.has(name))) {
      const refusal = await call(args);
      if (refusal === undefined) continue;
      const title = `an alias of the search index ${excerpt(name)}`;
      if (this.#isKv) throw named(title, refusal);
      this.warn(`${title} is not changed: ${refusal.message}`);
    }
    for (const index of created) {
      const title = `the search index ${excerpt(index.name)}`;
      const copy = madePermanent(index);
      if (copy !== index) {
        this.warn(
          `${title} is copied without TEMPORARY, by which Redis would delete its documents, and which kv refuses`,
        );
      }
      let refusal: RedisError | undefined;
      for (const args of creatingCalls(copy)) refusal ??= await call(args);
      if (refusal === undefined) this.#createdIndexes.add(index.name);
      else if (this.#isKv) throw named(title, refusal);
      else this.warn(`${title} is left out: ${refusal.message}`);
    }
  }

  async settle(): Promise<void> {
    await this.#drain();
    for (const { control, facts } of this.#servers) {
      const evicted = Number((await serverFacts(control, "stats")).get("evicted_keys")) -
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
    this.#closing.abort();
  }

  /**
   * Rewrites a command for a target that lacks it or one of its options. Returns undefined if the command must be left out. It
   * warns once of each missing command's effect.
   */
  #adapted(args: Args, name: RowName): Args | undefined {
    if (args[0] === "JSON.SET" && !this.#isKv) return jsonCallForRedis(args);
    const needed = neededFor(args);
    const difference = this.#lacked.has(needed) ? NEWER_CALLS.get(needed) : undefined;
    if (difference === undefined) return this.#hasStreamCounters ? args : withoutStreamCounters(args);
    if (!this.#told.has(difference)) {
      const key = keyName(bytesFromBinary(keyOfName(name)), spaceOfName(name));
      this.warn(`the target lacks ${needed}, so in ${key} and any further streams, ${difference}`);
    }
    this.#told.add(difference);
    return args[0] === "XNACK" ? releaseAsClaim(args) : undefined;
  }

  /** Ends the current batch, and waits for the replies to the one before it. */
  async #endBatch(): Promise<void> {
    const former = this.#sent;
    this.#sent = Promise.all(this.#servers.map((server) => server.flush()));
    // The next call reports a failure.
    this.#sent.catch(() => {});
    this.#batchBytes = 0;
    await former;
  }

  /** Waits for the replies to all commands so far. */
  async #drain(): Promise<void> {
    await this.#endBatch();
    await this.#sent;
  }

  async #connect(place: HostPort): Promise<RedisConnection> {
    const redis = await RedisConnection.open(
      this.options.endpoint,
      place,
      this.#timeoutMs,
      this.#closing.signal,
    );
    this.#connections.push(redis);
    return redis;
  }

  async #server(place: HostPort): Promise<TargetServer> {
    const connect = () => this.#connect(place);
    const control = await connect();
    const { database } = this.options.endpoint;
    return new TargetServer({ control, connect, database, facts: await serverFacts(control) });
  }
}

/** Removes a stream's counters from XSETID and XGROUP, for Redis before 7, which has none. */
function withoutStreamCounters(args: Args): Args {
  return args[0] === "XSETID" ? args.slice(0, 3) : args[0] === "XGROUP" ? args.slice(0, 5) : args;
}
