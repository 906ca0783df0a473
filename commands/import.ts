/** `kv import`: puts the keys of a JSON lines, RDB or AOF file, of Redis or of etcd. The sources are in `import/`. */

import { BulkPut } from "../core/bulk/put.ts";
import { keyList, loadOptionsOf, verboseFlag } from "./bulk/options.ts";
import { withRoom } from "./bulk/room.ts";
import { Target } from "./bulk/target.ts";
import { Bar } from "./framework/bar.ts";
import {
  clientFlags,
  type Command,
  type Context,
  ExitCode,
  flag,
  refuseTyped,
  UsageError,
} from "./framework/command.ts";
import { aofFiles } from "./import/aof_files.ts";
import { endpointFlags, endpointOf, isUrl } from "./import/endpoint_flags.ts";
import type { Endpoint, SourceConf } from "../core/remote/endpoint.ts";
import { entriesOf, InputError, linesAt } from "./import/json_lines.ts";
import { loadSource, reportLoad, warningsFor } from "./import/load_source.ts";
import { openRdb } from "./import/rdb.ts";
import type { Source, SourceKey, SourceOptions } from "../core/bulk/source.ts";
import { databaseOf } from "./keyspace/stored.ts";
import { KvError } from "../core/platform/errors.ts";
import { bytesOf } from "../core/platform/escapes.ts";
import type { Scope } from "../core/bulk/listing.ts";
import { placeOf } from "../core/bulk/load.ts";

const LOGIN_FLAGS = endpointFlags("source");

export const importCommand: Command = {
  summary: "put the keys of a JSON lines, RDB or AOF file, of Redis or of etcd",
  usage: "import [FILE | URL] [flags]",
  description:
    `Puts every key of the source, with its type, TTL and database. A key that exists gets the new value.
A collection appears whole or not at all. Keys that only this cluster has are named, and stay.
--replace deletes them, once the whole source has been put: under --prefix, in the database of --db,
or else in all databases. For etcd and for a URL with /NUMBER, the default is database 0.

FILE, or standard input, has the lines of kv export. At a wrong line kv names it and exits with 2. The
lines before it have been put, and no later one. An export that is cut off fails in the same way,
and --replace then deletes nothing. FILE may also be an RDB file of Redis or Valkey.
It is checked whole before anything is put, and its function libraries come along.
An append-only file, or the directory of one, replaces all that the cluster has.

URL is redis[s]://, valkey[s]:// or etcd[s]:// (the s means TLS), then [USER:PASSWORD@]HOST[:PORT].
kv reads every shard of a Redis Cluster, and every database. If the URL ends in /NUMBER, it reads
that database only, into database 0 or that of --db. It changes nothing in the source. A first pass
lists the keys that this cluster cannot store. If there are any, nothing is put without --skip.

--follow makes the cluster a replica of a live Redis: it takes a snapshot, and then every write. It
refuses other writes until REPLICAOF NO ONE or --unfollow, also if this process ends. Run it again to
resume. WAIT at the source counts kv once the writes are durable here. In a Redis Cluster, name any
node: kv follows every master, and says when it has caught up with all.

An import that fails after its first write for any other reason prints a count and exits with 5.`,
  examples: [
    "kv import < all.jsonl",
    "kv import all.jsonl --prefix copy:",
    "kv import dump.rdb",
    "kv import redis://127.0.0.1:6379",
    "kv import redis://127.0.0.1:6379 --replace",
    "kv import redis://127.0.0.1:6379 --follow --users",
    "kv import etcds://root@127.0.0.1:2379 --source-ca ca.crt --source-password-file password --skip",
  ],
  arity: [0, 1],
  flags: [
    ...clientFlags,
    flag("prefix TEXT", "put this before each key"),
    flag("db NUMBER", "put all keys into this Redis database"),
    flag("skip", "leave out the keys that this cluster cannot store"),
    flag("replace", "also delete the keys that the source does not have"),
    flag("follow", "keep applying the writes of the Redis, as its replica"),
    flag("unfollow", "end that, and take writes again"),
    flag("users", "also copy the ACL users of the Redis"),
    ...LOGIN_FLAGS,
    flag(
      "source-conf FILE",
      "the redis.conf of a log or of --follow, for rename-command, bf-* and stream-idmp-*",
    ),
    verboseFlag,
  ],
  async run(context) {
    const [word = "-"] = context.args;
    if (!context.flags.boolean("unfollow")) await (isUrl(word) ? importDatabase : importFile)(context, word);
    else if (context.args.length > 0 || context.flags.boolean("follow")) {
      throw new UsageError("--unfollow takes no source");
    } else await (await import("./import/follow.ts")).endFollowing(context);
    return ExitCode.done;
  },
};

async function importFile(context: Context, path: string): Promise<void> {
  refuseTyped(context.typed, LOGIN_FLAGS.map(({ name }) => name), (flag) => `${flag} is only for a URL`);
  refuseRedisFlags(context);
  const log = path === "-" ? undefined : aofFiles(path);
  if (log !== undefined) {
    refuseTyped(
      context.typed,
      ["prefix", "db"],
      (flag) => `${flag} is not for an append-only log: import an RDB file`,
    );
    const conf = await sourceConf(context);
    const { importAof } = await import("./import/aof.ts");
    return await importAof(loadOptionsOf(context), await context.connect(), log, conf);
  }
  refuseSourceConf(context);
  using rdb = path === "-" ? undefined : openRdb(path, sourceOptions(context));
  await (rdb === undefined
    ? importLines(context, path)
    : importSource(context, rdb, databaseOf(context.flags)));
}

function refuseRedisFlags({ typed }: Context): void {
  refuseTyped(typed, ["follow", "users"], (flag) => `${flag} is only for the URL of a Redis`);
}

function refuseSourceConf({ typed }: Context): void {
  refuseTyped(typed, ["source-conf"], (flag) => `${flag} is only for an append-only log, or for --follow`);
}

async function sourceConf({ flags }: Context): Promise<SourceConf> {
  return (await import("../core/host/conf/source_conf.ts")).sourceConfIn(flags.text("source-conf"));
}

function scopeOf({ flags }: Context, db: number | undefined): Scope {
  return { prefix: bytesOf(flags.text("prefix") ?? ""), db };
}

/**
 * Imports JSON lines from a file or standard input. Standard input can be read only once, so each line is checked just
 * before its key is put.
 */
async function importLines(context: Context, path: string): Promise<void> {
  const { io, flags } = context;
  const options = loadOptionsOf(context);
  const lines = linesAt(path, io);
  const scope = scopeOf(context, databaseOf(flags));
  const client = await context.connect();
  using target = await Target.open(options, client, scope);
  const skipped = keyList(context);
  const reject = (key: SourceKey, obstacle: string) => {
    if (!options.skips) throw new InputError(`${placeOf(key)}: ${obstacle}`);
    skipped.add(placeOf(key), obstacle);
  };
  const puts = new BulkPut(target.to, new Bar(io, 0));
  try {
    await withRoom(
      options,
      client,
      { isWhole: false },
      () => puts.run(target.entries(entriesOf(lines, io, options.replaces ? scope : undefined), reject)),
    );
    if (flags.boolean("replace") && puts.written + skipped.count === 0) {
      throw new UsageError(
        "the input has no keys, as after a failed export, so --replace deletes nothing. " +
          "To delete all keys, use kv del --prefix or FLUSHALL",
      );
    }
    await target.extraKeys.settle(puts);
  } catch (error) {
    if (!(error instanceof InputError)) throw puts.interruptedBy(error, "To finish, run the import again");
    const done = puts.written === 0
      ? "Nothing was put"
      : `${puts.written} keys were put, from the lines before it`;
    throw new KvError("invalid", `${error.message}. ${done}`, {}, { cause: error });
  } finally {
    skipped.print();
  }
  reportLoad(options, puts, skipped);
}

async function importDatabase(context: Context, url: string): Promise<void> {
  const { flags } = context;
  const endpoint = endpointOf(url, flags);
  if (endpoint.kind !== "redis") refuseRedisFlags(context);
  if (flags.boolean("follow")) {
    const conf = await sourceConf(context);
    return await (await import("./import/follow.ts")).followRedis(context, { ...endpoint, ...conf });
  }
  refuseSourceConf(context);
  using source = await openSource(context, endpoint);
  if (flags.boolean("users")) await (await import("./import/redis_users.ts")).importUsers(context, endpoint);
  const isOneDatabase = endpoint.kind === "etcd" || endpoint.database !== undefined;
  await importSource(context, source, databaseOf(flags) ?? (isOneDatabase ? 0 : undefined));
}

async function importSource(context: Context, source: Source, db: number | undefined): Promise<void> {
  await loadSource(loadOptionsOf(context), await context.connect(), source, scopeOf(context, db));
}

function sourceOptions(context: Context): SourceOptions {
  const { flags, config: { timeoutMs } } = context;
  return { ...warningsFor(loadOptionsOf(context)), timeoutMs, copiesUsers: flags.boolean("users") };
}

/** Connects to the Redis or etcd to import from. Only the code for that database is loaded. */
async function openSource(context: Context, endpoint: Endpoint): Promise<Source> {
  const { io, flags } = context;
  if (endpoint.kind === "redis" && endpoint.database === undefined && databaseOf(flags) !== undefined) {
    throw new UsageError("--db is for one database of Redis: end the URL with /NUMBER");
  }
  if ((endpoint.database ?? 0) !== 0 && databaseOf(flags) === undefined) {
    io.err(`the keys go into database 0; --db ${endpoint.database} would keep their database`);
  }
  const options = sourceOptions(context);
  return endpoint.kind === "redis"
    ? await (await import("../core/remote/redis/source.ts")).openRedis(endpoint, options)
    : await (await import("../core/remote/etcd/source.ts")).openEtcd(endpoint, options);
}
