/** `kv import`: puts the keys of a JSON lines file, of Redis or of etcd. The sources are in `import/`. */

import { clusterLimits, keyName, type Limits, limitViolation, Rejections } from "./bulk/limits.ts";
import { BulkPut, type Entry } from "./bulk/put.ts";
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
import type { Client } from "../core/client/api.ts";
import { KvError } from "../core/platform/errors.ts";

export const importCommand: Command = {
  summary: "put the keys of a JSON lines file, of Redis or of etcd",
  usage: "import [FILE | URL] [flags]",
  description: `Puts every key of the source, with its TTL. A key that exists gets the new value.

FILE, or standard input, has the lines of kv export. At a wrong line kv names it and exits with 2. The
lines before it have been put, and no later one.

URL is redis://, rediss://, etcd:// or etcds:// (the s means TLS), then [USER:PASSWORD@]HOST[:PORT].
kv reads every shard of a Redis Cluster, and every database unless the URL ends in /NUMBER. It changes
nothing in the source. A first pass lists the keys that this cluster cannot store. If there are any,
nothing is put, unless you add --skip.

An import that fails after its first write for any other reason prints a count and exits with 5.`,
  examples: [
    "kv import < all.jsonl",
    "kv import all.jsonl --prefix copy:",
    "kv import redis://127.0.0.1:6379/0",
    "kv import etcds://root@127.0.0.1:2379 --source-ca ca.crt --source-password-file password --skip",
  ],
  arity: [0, 1],
  flags: [
    ...clientFlags,
    flag("prefix TEXT", "put this before each key"),
    flag("skip", "leave out the keys that this cluster cannot store"),
    ...endpointFlags,
  ],
  async run(context) {
    const [word = "-"] = context.args;
    await (isUrl(word) ? importDatabase : importLines)(context, word);
    return ExitCode.done;
  },
};

/** The cluster that receives the keys, under `--prefix`. */
class Target {
  private constructor(
    readonly client: Client,
    private readonly limits: Limits,
    private readonly prefix: Uint8Array,
  ) {}

  static async connect({ flags, connect }: Context): Promise<Target> {
    const [client, prefix] = [await connect(), bytesOf(flags.text("prefix") ?? "")];
    return new Target(client, await clusterLimits(client, prefix), prefix);
  }

  /** Why the key cannot be stored; undefined if it can. */
  readonly obstacle = ({ key, valueBytes, ttlMs, obstacle }: SourceKey): string | undefined =>
    obstacle ?? limitViolation(this.limits, { keyBytes: this.prefix.length + key.length, valueBytes, ttlMs });

  prefixed({ key, value, ttlMs }: Entry): Entry {
    return { key: this.prefix.length === 0 ? key : Buffer.concat([this.prefix, key]), value, ttlMs };
  }
}

async function importLines(context: Context, path: string): Promise<void> {
  const { io, flags, typed } = context;
  refuseTyped(typed, endpointFlags.map(({ name }) => name), (flag) => `${flag} is only for a URL`);
  const lines = await linesAt(path, io);
  const target = await Target.connect(context);
  const skipped = new Rejections();
  const accept = (entry: Entry, place: () => string): Entry | undefined => {
    const obstacle = target.obstacle({ key: entry.key, valueBytes: entry.value.length, ttlMs: entry.ttlMs });
    if (obstacle === undefined) return target.prefixed(entry);
    if (!flags.boolean("skip")) throw new KvError("invalid", `${place()}: ${obstacle}`);
    skipped.add(place(), obstacle);
  };
  const puts = new BulkPut(target.client, new Bar(io, 0));
  try {
    await puts.run(entriesOf(lines, accept, io));
  } catch (error) {
    if (!(error instanceof InputError)) throw puts.interruptedBy(error, "To finish, run the import again");
    const done = puts.written === 0
      ? "Nothing was put"
      : `${puts.written} keys were put, from the lines before it`;
    throw new KvError("invalid", `${error.message}. ${done}`, {}, { cause: error });
  } finally {
    skipped.print(io);
  }
  report(context, puts, skipped);
}

async function importDatabase(context: Context, url: string): Promise<void> {
  const { io, flags } = context;
  using source = await openSource(context, url);
  const target = await Target.connect(context);
  const { total, announced } = await inspect(context, source, target);
  const skipped = new Rejections();
  async function* entries(): AsyncGenerator<Entry[]> {
    for await (const keys of source.read((key) => target.obstacle(key) === undefined)) {
      yield keys.flatMap((found) => {
        const { key, value, ttlMs } = found;
        const obstacle = target.obstacle(found);
        if (obstacle === undefined && value !== undefined) return [target.prefixed({ key, value, ttlMs })];
        skipped.add(keyName(key), obstacle ?? "its value could not be read");
        return [];
      });
    }
  }
  const puts = new BulkPut(target.client, new Bar(io, total));
  try {
    await puts.run(entries());
    if (skipped.count > announced) skipped.print(io);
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
  const options = { timeoutMs: config.timeoutMs, warn };
  return endpoint.kind === "redis"
    ? await (await import("./import/redis.ts")).openRedis(endpoint, options)
    : await (await import("./import/etcd.ts")).openEtcd(endpoint, options);
}

/** The first pass: lists the keys that cannot be stored, and throws if there are any, unless --skip was given. */
async function inspect({ io, flags }: Context, source: Source, target: Target) {
  const rejected = new Rejections();
  let total = 0;
  for await (const keys of source.inspect()) {
    total += keys.length;
    for (const found of keys) {
      const obstacle = target.obstacle(found);
      if (obstacle !== undefined) rejected.add(keyName(found.key), obstacle);
    }
  }
  rejected.print(io);
  if (rejected.count === 0 || flags.boolean("skip")) return { total, announced: rejected.count };
  throw new UsageError(
    `this cluster cannot store ${rejected.count} of ${total} keys. Nothing was put; --skip leaves them out`,
  );
}

function report({ io }: Context, puts: BulkPut, skipped: Rejections): void {
  if (skipped.count > 0) io.err(`${skipped.count} keys were skipped`);
  io.err(`${puts.written} keys were put`);
}
