/** The commands that write single keys: `kv put`, `kv add` and `kv del`. */

import {
  clientFlags,
  type Command,
  type Context,
  ExitCode,
  flag,
  type FlagValues,
  outputFlag,
  printOutcome,
  refuseTyped,
  UsageError,
} from "./framework/command.ts";
import { bytesOf, quoted, readValue } from "./framework/io.ts";
import { NOT_FOUND } from "./get.ts";
import { leadingField } from "./keyspace/fields.ts";
import { connectToDatabase, databaseFlag } from "./keyspace/stored.ts";
import { warnOfWildcard } from "./listing.ts";
import { confirmed } from "./admin/steps.ts";
import type { TtlOptions, WriteOptions, WriteResult } from "../core/client/api.ts";
import { PartialFailure, writeAll } from "../core/client/bulk.ts";
import { KvError } from "../core/platform/errors.ts";
import { excerpt, jsonField } from "../core/platform/text.ts";

const ttlFlag = flag("ttl DURATION", "expire the key after this duration, such as 30s, 1h30m or 2d");

export const ifVersionFlag = flag(
  "if-version N",
  "write only if the value still has this version; kv get KEY --output json shows the version",
  { min: 1 },
);

function keyField(key: string): Record<string, string> {
  return jsonField("key", bytesOf(key));
}

export const putCommand: Command = {
  summary: "store a value under a key",
  usage: "put KEY VALUE|- [flags] [-- COMMAND...]",
  description:
    `Stores the value, and prints "created" or "updated". With - it reads the value from standard input,
byte for byte. If the condition of --if-absent or --if-version fails, it writes nothing, and the exit
code is 1. Write -- before a key or value that looks like a flag: kv put -- mode -v
In kv shell, - asks for the value at a terminal. In quotes, or in a script, it is a dash.

With --session the key lives until Ctrl-C, or as long as the command after -- runs, whose exit code kv
returns. After a crash of kv, the key is gone within --ttl (default 10s). If the session cannot be
renewed, kv kills the command's process group before the key goes, and the exit code is 4.`,
  examples: [
    "kv put a 1",
    "kv put picture - < picture.png",
    "kv put lock me --if-absent",
    "kv put a 2 --if-version 7",
    "kv put session:7 Ada --ttl 30m",
    "kv put services/api/a 10.0.0.7:8080 --session -- ./server",
  ],
  arity: [2, 2],
  isShortLived: true,
  keepsRunningWith: "session",
  flags: [
    ...clientFlags,
    outputFlag,
    databaseFlag,
    flag("if-absent", "write only if the key does not exist"),
    ifVersionFlag,
    ttlFlag,
    flag("keep-ttl", "leave the key's expiry as it is; otherwise a put without --ttl removes it"),
    flag("session", "keep the key only as long as kv, or the command after --, runs"),
  ],
  async run(context) {
    const { io, args, flags } = context;
    const [key, typed] = args as [string, string];
    const keepTtl = flags.boolean("keep-ttl");
    if (keepTtl && flags.text("ttl") !== undefined) {
      throw new UsageError("--keep-ttl and --ttl cannot be combined: give one of them");
    }
    if (keepTtl && flags.boolean("session")) {
      throw new UsageError("--keep-ttl and --session cannot be combined: the key goes with its session");
    }
    if (context.userCommand?.length === 0) throw new UsageError("the command after -- is missing");
    const options = { ...writeOptions(flags), ...ttlOptions(flags) };
    const value = typed === "-" && !io.isDashText ? await readValue(io) : bytesOf(typed);
    if (flags.boolean("session")) {
      const { putInSession } = await import("./put_in_session.ts");
      const put = { key: bytesOf(key), value, options };
      return await putInSession(context, { ...put, report: (result) => report(context, key, result) });
    }
    const client = await connectToDatabase(context);
    return report(context, key, await client.put(bytesOf(key), value, { ...options, keepTtl }));
  },
};

export const addCommand: Command = {
  summary: "add to an integer atomically",
  usage: "add KEY [NUMBER] [flags]",
  description:
    `Atomically adds the integer (default 1) to the value of the key, and prints the sum. A missing key
counts as 0. A negative number subtracts: kv add stock -3
The TTL counts from the add that creates the key.`,
  examples: ["kv add visits", "kv add visits 10", "kv add calls:7 --ttl 60s"],
  arity: [1, 2],
  isShortLived: true,
  flags: [...clientFlags, outputFlag, databaseFlag, ttlFlag],
  async run(context) {
    const [key, by = "1"] = context.args;
    const amount = amountOf(by);
    const options = ttlOptions(context.flags);
    const client = await connectToDatabase(context);
    const { sum, version } = await client.add(bytesOf(key!), amount, options);
    printOutcome(context, { ...keyField(key!), sum, version }, `${sum}\n`, `the sum is now ${sum}`);
    return ExitCode.done;
  },
};

/**
 * Parses the amount of `kv add`. It also takes `5.0`, `1e3` and `0x10`, but refuses `1.000`, which is a thousand in
 * much of the world.
 */
function amountOf(typed: string): number {
  const isInteger = /^[+-]?\d+(\.00?|(\.\d+)?e\+?\d+)?$|^0x[\da-f]+$/i.test(typed.trim());
  if (isInteger && Number.isSafeInteger(Number(typed))) return Number(typed);
  const most = Number.MAX_SAFE_INTEGER;
  throw new UsageError(
    `"${excerpt(typed)}" cannot be added: give an integer from -${most} to ${most}, without separators`,
  );
}

export const delCommand: Command = {
  summary: "delete keys, or all with a prefix",
  usage: "del KEY... [flags]",
  description:
    `Deletes the key, and prints "deleted". If the key is missing or the condition of --if-version fails,
the exit code is 1. Several keys get a line each, and are not deleted atomically: kv txn does that.

With --prefix it asks for confirmation, deletes all keys with that prefix, and prints their number.
That is not atomic: if it fails halfway, it prints the number so far, and the exit code is 5.`,
  examples: ["kv del a b c", "kv del a --if-version 7", "kv del --prefix session:"],
  arity: [0, 10_000],
  isShortLived: true,
  flags: [
    ...clientFlags,
    outputFlag,
    databaseFlag,
    ifVersionFlag,
    flag("prefix TEXT", "delete all keys with this prefix"),
    flag("yes", "with --prefix: do not ask for confirmation"),
  ],
  async run(context) {
    const { args, flags } = context;
    const prefix = flags.text("prefix");
    if ((prefix === undefined) === (args.length === 0)) {
      throw new UsageError("give either a KEY or --prefix TEXT");
    }
    if (prefix !== undefined && flags.text("if-version") !== undefined) {
      throw new UsageError("--prefix and --if-version cannot be combined: a version belongs to one key");
    }
    if (prefix !== undefined) return await deleteAll(context, prefix);
    if (args.length > 1) return await deleteSeveral(context);
    const key = args[0]!;
    const options = writeOptions(flags);
    const client = await connectToDatabase(context);
    return report(context, key, await client.delete(bytesOf(key), options));
  },
};

async function deleteSeveral(context: Context): Promise<number> {
  const { io, args, typed } = context;
  refuseTyped(typed, ["if-version"], (flag) => `${flag} needs a single KEY: a version belongs to one key`);
  const keys = [...new Set(args)];
  if (keys.includes("")) throw new UsageError("a key is empty, so nothing was deleted");
  const client = await connectToDatabase(context);
  const deletes = keys.map((key) => client.delete(bytesOf(key)));
  const settled = await Promise.allSettled(deletes);
  for (const [i, each] of settled.entries()) {
    if (each.status === "rejected") continue;
    const { outcome, version } = each.value;
    const line = `${leadingField(io, bytesOf(keys[i]!))}\t${outcomeText(each.value)}\n`;
    printOutcome(context, { ...keyField(keys[i]!), outcome, version }, line);
  }
  const results = await writeAll(deletes, "deleting");
  return results.every(({ outcome }) => outcome === "deleted") ? ExitCode.done : ExitCode.notFound;
}

async function deleteAll(context: Context, prefix: string): Promise<number> {
  const client = await connectToDatabase(context);
  const count = await client.count(bytesOf(prefix));
  const explanation = `Keys that begin with ${quoted(bytesOf(prefix))} and will be deleted: ${count}.`;
  if (count === 0) warnOfWildcard(context.io, prefix);
  if (count > 0 && !await confirmed(context, explanation)) return ExitCode.notFound;
  const field = jsonField("prefix", bytesOf(prefix));
  const stop = new AbortController();
  void context.io.interrupted?.().then(() => stop.abort());
  try {
    const deleted = await client.deleteAll(bytesOf(prefix), { signal: stop.signal });
    printOutcome(context, { ...field, deleted }, `${deleted} deleted\n`);
    return ExitCode.done;
  } catch (error) {
    if (!(error instanceof PartialFailure)) throw error;
    printOutcome(context, { ...field, deleted: error.count, incomplete: true }, `${error.count} deleted\n`);
    throw new KvError(error.code, `${error.message}. Run the command again to delete the rest`);
  }
}

function ttlOptions(flags: FlagValues): TtlOptions {
  const ttlMs = flags.duration("ttl");
  return ttlMs === undefined ? {} : { ttlMs };
}

export function writeOptions(flags: FlagValues): WriteOptions {
  const ifVersion = flags.integer("if-version");
  if (flags.boolean("if-absent") && ifVersion !== undefined) {
    throw new UsageError("--if-absent and --if-version cannot be combined: give one of them");
  }
  if (flags.boolean("if-absent")) return { ifAbsent: true };
  return ifVersion === undefined ? {} : { ifVersion };
}

/** Prints the result of a write; returns the exit code. */
export function report(context: Context, key: string, result: WriteResult): number {
  const { outcome, version } = result;
  if (outcome === "condition-failed") context.io.conditionFailed?.();
  printOutcome(context, { ...keyField(key), outcome, version }, outcomeText(result) + "\n");
  return outcome === "not-found" || outcome === "condition-failed" ? ExitCode.notFound : ExitCode.done;
}

/** Returns the text for a write's result: `created`, `updated`, `deleted`, `not found`, or why the condition failed. */
export function outcomeText({ outcome, version }: WriteResult): string {
  if (outcome === "not-found") return NOT_FOUND;
  if (outcome !== "condition-failed") return outcome;
  return version === 0
    ? "not written: the key has no value"
    : `not written: the value has version ${version}`;
}
