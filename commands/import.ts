/** `kv import`: puts the keys of a JSON lines file, of Redis or of etcd. The sources are in `import/`. */

import { destinationOf } from "../core/bulk/collections/write.ts";
import { type Entry, NO_VALUE, Sieve, sizesOf } from "../core/bulk/entry.ts";
import { clusterLimits, type Limits, limitViolation } from "../core/bulk/limits.ts";
import { BulkPut } from "../core/bulk/put.ts";
import { keyList, verboseFlag } from "./bulk/options.ts";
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
import { bytesOf } from "./framework/io.ts";
import { endpointFlags, endpointOf, isUrl } from "./import/endpoint.ts";
import { entriesOf, InputError, linesAt } from "./import/json_lines.ts";
import type { Source, SourceKey } from "./import/source.ts";
import { DATABASES } from "../core/keyspace/rows.ts";
import { databaseOf } from "./keyspace/stored.ts";
import { KvError } from "../core/platform/errors.ts";
import { TRANSACTIONS_LEVEL } from "../core/ring/ring.ts";
import { type KeyList, keyName } from "../core/bulk/key_list.ts";

export const importCommand: Command = {
  summary: "put the keys of a JSON lines file, of Redis or of etcd",
  usage: "import [FILE | URL] [flags]",
  description:
    `Puts every key of the source, with its type, TTL and database. A key that exists gets the new value.
A collection appears whole or not at all.

FILE, or standard input, has the lines of kv export. At a wrong line kv names it and exits with 2. The
lines before it have been put, and no later one.

URL is redis://, rediss://, etcd:// or etcds:// (the s means TLS), then [USER:PASSWORD@]HOST[:PORT].
kv reads every shard of a Redis Cluster, and every database. If the URL ends in /NUMBER, it reads
that database only, into database 0 or that of --db. It changes nothing in the source. A first pass
lists the keys that this cluster cannot store. If there are any, nothing is put without --skip.

An import that fails after its first write for any other reason prints a count and exits with 5.`,
  examples: [
    "kv import < all.jsonl",
    "kv import all.jsonl --prefix copy:",
    "kv import redis://127.0.0.1:6379",
    "kv import etcds://root@127.0.0.1:2379 --source-ca ca.crt --source-password-file password --skip",
  ],
  arity: [0, 1],
  flags: [
    ...clientFlags,
    flag("prefix TEXT", "put this before each key"),
    flag("db NUMBER", "put all keys into this Redis database"),
    flag("skip", "leave out the keys that this cluster cannot store"),
    ...endpointFlags,
    verboseFlag,
  ],
  async run(context) {
    const [word = "-"] = context.args;
    await (isUrl(word) ? importDatabase : importLines)(context, word);
    return ExitCode.done;
  },
};

/** The cluster that receives the keys, under `--prefix` and in `--db`. */
class Target {
  private constructor(
    readonly puts: (total: number) => BulkPut,
    private readonly limits: Limits,
    private readonly hasTypes: boolean,
    private readonly prefix: Uint8Array,
    private readonly db: number | undefined,
  ) {}

  static async connect({ io, flags, connect }: Context): Promise<Target> {
    const db = databaseOf(flags);
    const [client, prefix] = [await connect(), bytesOf(flags.text("prefix") ?? "")];
    const limits = await clusterLimits(client, prefix);
    const to = await destinationOf(client, limits);
    const puts = (total: number) => new BulkPut(client, to, new Bar(io, total));
    return new Target(puts, limits, (await client.ring()).level >= TRANSACTIONS_LEVEL, prefix, db);
  }

  /** Why the key cannot be stored; undefined if it can. */
  obstacle({ space = 0, key, valueBytes, part, ttlMs, obstacle }: SourceKey): string | undefined {
    if (obstacle !== undefined) return obstacle;
    const db = this.db ?? space;
    if (db >= DATABASES) {
      return `kv has databases 0 to ${
        DATABASES - 1
      }. Import this one by itself, with /${db} in the URL and --db`;
    }
    if (!this.hasTypes && (db !== 0 || part !== undefined)) {
      const what = part === undefined ? "lies outside database 0" : `is a ${part.type}`;
      return `it ${what}, which older servers cannot store: upgrade all servers first`;
    }
    const sizes = part === undefined ? { valueBytes } : sizesOf({ key, value: NO_VALUE, part });
    return limitViolation(this.limits, { ...sizes, keyBytes: this.prefix.length + key.length, ttlMs });
  }

  placed({ space, key, value, part, ttlMs }: Entry): Entry {
    const prefixed = this.prefix.length === 0 ? key : Buffer.concat([this.prefix, key]);
    return { space: this.db ?? space, key: prefixed, value, part, ttlMs };
  }
}

async function importLines(context: Context, path: string): Promise<void> {
  const { io, flags, typed } = context;
  refuseTyped(typed, endpointFlags.map(({ name }) => name), (flag) => `${flag} is only for a URL`);
  const lines = await linesAt(path, io);
  const target = await Target.connect(context);
  const [skipped, sieve] = [keyList(context), new Sieve()];
  const accept = (entry: Entry, place: () => string): Entry | undefined => {
    if (!sieve.isOpenFor(entry)) return undefined;
    const obstacle = target.obstacle({ ...entry, valueBytes: entry.value.length });
    if (obstacle === undefined) return target.placed(entry);
    if (!flags.boolean("skip")) throw new KvError("invalid", `${place()}: ${obstacle}`);
    sieve.drop();
    skipped.add(place(), obstacle);
  };
  const puts = target.puts(0);
  try {
    await puts.run(entriesOf(lines, accept, io));
  } catch (error) {
    if (!(error instanceof InputError)) throw puts.interruptedBy(error, "To finish, run the import again");
    const done = puts.written === 0
      ? "Nothing was put"
      : `${puts.written} keys were put, from the lines before it`;
    throw new KvError("invalid", `${error.message}. ${done}`, {}, { cause: error });
  } finally {
    skipped.print();
  }
  report(context, puts, skipped);
}

async function importDatabase(context: Context, url: string): Promise<void> {
  const { flags } = context;
  using source = await openSource(context, url);
  const target = await Target.connect(context);
  const { total, announced } = await inspect(context, source, target);
  const [skipped, sieve] = [keyList(context), new Sieve()];
  async function* entries(): AsyncGenerator<Entry[]> {
    for await (const keys of source.read((key) => target.obstacle(key) === undefined)) {
      yield keys.flatMap((found) => {
        const { key, space, value } = found;
        if (!sieve.isOpenFor(found)) return [];
        const obstacle = target.obstacle(found);
        if (obstacle === undefined && value !== undefined) return [target.placed({ ...found, value })];
        sieve.drop();
        skipped.add(keyName(key, space), obstacle ?? "its value could not be read");
        return [];
      });
    }
  }
  const puts = target.puts(total);
  try {
    await puts.run(entries());
    if (skipped.count > announced) skipped.print();
    if (skipped.count > 0 && !flags.boolean("skip")) {
      throw new KvError(
        "invalid",
        `${skipped.count} keys changed after the first pass, and cannot be stored`,
      );
    }
  } catch (error) {
    throw puts.interruptedBy(error, "To finish, run the import again");
  }
  report(context, puts, skipped);
}

/** Loads the library of a database only when it is needed. */
async function openSource({ io, flags, config }: Context, url: string): Promise<Source> {
  const endpoint = endpointOf(url, flags);
  const warned = new Set<string>();
  const warn = (text: string) => {
    if (!warned.has(text)) io.err(`warning: ${text}`);
    warned.add(text);
  };
  if (endpoint.kind === "redis" && endpoint.database === undefined && databaseOf(flags) !== undefined) {
    throw new UsageError("--db is for one database of Redis: end the URL with /NUMBER");
  }
  if ((endpoint.database ?? 0) !== 0 && databaseOf(flags) === undefined) {
    io.err(`the keys go into database 0; --db ${endpoint.database} would keep their database`);
  }
  const options = { timeoutMs: config.timeoutMs, warn };
  return endpoint.kind === "redis"
    ? await (await import("./import/redis.ts")).openRedis(endpoint, options)
    : await (await import("./import/etcd.ts")).openEtcd(endpoint, options);
}

/** The first pass: lists the keys that cannot be stored, and throws if there are any, unless --skip was given. */
async function inspect(context: Context, source: Source, target: Target) {
  const [rejected, sieve] = [keyList(context), new Sieve()];
  let total = 0;
  for await (const keys of source.inspect()) {
    for (const found of keys) {
      if (!sieve.isOpenFor(found)) continue;
      if (found.part?.isFirst ?? true) total++;
      const obstacle = target.obstacle(found);
      if (obstacle === undefined) continue;
      sieve.drop();
      rejected.add(keyName(found.key, found.space), obstacle);
    }
  }
  rejected.print();
  if (rejected.count === 0 || context.flags.boolean("skip")) return { total, announced: rejected.count };
  throw new UsageError(
    `this cluster cannot store ${rejected.count} of ${total} keys. Nothing was put; --skip leaves them out`,
  );
}

function report({ io }: Context, puts: BulkPut, skipped: KeyList): void {
  if (skipped.count > 0) io.err(`${skipped.count} keys were skipped`);
  io.err(`${puts.written} keys were put`);
}
