/** `kv list`, `kv count` and `kv watch`: the commands on all keys with a prefix. */

import {
  clientFlags,
  type Command,
  type Context,
  ExitCode,
  flag,
  outputFlag,
  printResult,
  refuseTyped,
  UsageError,
} from "./framework/command.ts";
import { bytesOf, type Io, jsonLine, oneWord, quoted, stopSignal } from "./framework/io.ts";
import { contentField, leadingField } from "./keyspace/fields.ts";
import { databaseFlag, databaseOf } from "./keyspace/stored.ts";
import type { ChildOptions } from "./process/child.ts";
import { databasesToList } from "../core/bulk/listing.ts";
import type { Change, Listed } from "../core/client/api.ts";
import { jsonField, utf8 } from "../core/platform/text.ts";

export const listCommand: Command = {
  summary: "print the keys that begin with a prefix",
  usage: "list [PREFIX] [flags]",
  description:
    `Prints each key, a tab, and its value, in byte order of the keys. Without a prefix it prints all
keys. The list is not a snapshot, but a key that exists throughout is printed exactly once. With
--output json it prints {"key", "value", "version"} for each key.

A collection has its type in place of a value, such as (hash), and in JSON "type"; kv get prints its
members. With --db all each line begins with the database and a tab, and JSON has "db".`,
  examples: ["kv list user:", "kv list --db all", "kv list user: --keys-only --limit 10 --after user:41"],
  arity: [0, 1],
  isShortLived: true,
  flags: [
    ...clientFlags,
    outputFlag,
    flag("keys-only", "omit the values"),
    flag("limit N", "print at most N keys", { min: 1 }),
    flag("after KEY", "start after this key"),
    flag("db N", "the Redis database, or all (default 0)"),
  ],
  async run(context) {
    const { io, args: [prefix = ""], flags } = context;
    const after = flags.text("after");
    const limit = flags.integer("limit") ?? Infinity;
    const isAll = flags.text("db") === "all";
    if (isAll && after !== undefined) {
      throw new UsageError("--after needs one database: give its number with --db");
    }
    const first = isAll ? 0 : databaseOf(flags) ?? 0;
    const client = await context.connect();
    let printed = 0;
    for (const db of isAll ? await databasesToList(client) : [first]) {
      if (printed >= limit) break;
      const options = {
        keysOnly: flags.boolean("keys-only"),
        ...after !== undefined && { after: bytesOf(after) },
        ...limit < Infinity && { limit: limit - printed },
      };
      for await (const entry of client.databases.list(db, bytesOf(prefix), options)) {
        io.out(entryLine(context, entry, isAll ? db : undefined));
        printed++;
      }
    }
    if (printed === 0 && prefix !== "" && after === undefined) io.err(noKeyMessage(prefix));
    return ExitCode.done;
  },
};

function entryLine({ io, flags }: Context, entry: Listed, db: number | undefined): string {
  const { key, value, version, collection: type } = entry;
  const keysOnly = flags.boolean("keys-only");
  if (flags.required("output") === "json") {
    const shown = keysOnly || type !== undefined ? {} : jsonField("value", value);
    return jsonLine({ db, ...jsonField("key", key), type, ...shown, version });
  }
  const fields = [db, leadingField(io, key), keysOnly ? undefined : contentField(io, entry)];
  return fields.filter((field) => field !== undefined).join("\t") + "\n";
}

/** The message for a prefix that matches no key. */
export function noKeyMessage(prefix: string): string {
  const hint = prefix.includes("*") ? ". A prefix is not a pattern: leave the * out" : "";
  return `no key begins with ${quoted(bytesOf(prefix))}${hint}`;
}

/** Warns that a prefix is not a pattern, if it has a `*`. Call it when the prefix matches no key. */
export function warnOfWildcard(io: Io, prefix = ""): void {
  if (prefix.includes("*")) io.err(noKeyMessage(prefix));
}

export const countCommand: Command = {
  summary: "count the keys that begin with a prefix",
  usage: "count [PREFIX] [flags]",
  description: "Prints the number of keys with the prefix, of any type. Without a prefix it counts all keys.",
  examples: ["kv count user:"],
  arity: [0, 1],
  isShortLived: true,
  flags: [...clientFlags, outputFlag, databaseFlag],
  async run(context) {
    const db = databaseOf(context.flags) ?? 0;
    const prefix = bytesOf(context.args[0] ?? "");
    const client = await context.connect();
    const keys = await client.databases.count(db, prefix);
    if (keys === 0) warnOfWildcard(context.io, context.args[0]);
    printResult(context, { keys }, `${keys}\n`);
    return ExitCode.done;
  },
};

export const watchCommand: Command = {
  summary: "print the keys with a prefix, then their changes",
  usage: "watch [PREFIX] [flags] [-- COMMAND...]",
  description:
    `Prints the keys with the prefix, and then each change, until Ctrl-C. The changes of one key come in
order, also across failovers: "put KEY VALUE", "del KEY" and "expired KEY". Keys and values with
spaces are quoted. "gap" means that changes may be missing; the current state of each key follows.
A collection is printed as "changed KEY (hash)", without its members; in JSON with "collection".

With a command after the prefix, it runs that for each event in place of printing it, one at a time.
The command gets the value on standard input, and KV_WATCH_EVENT, KV_WATCH_KEY, KV_WATCH_KEY_BASE64
and KV_WATCH_VERSION. If it fails, the watch ends with its exit code.`,
  examples: [
    "kv watch settings:",
    "kv watch jobs: --limit 1 --output json",
    "kv watch settings: -- ./reload.sh",
  ],
  takesCommand: true,
  arity: [0, 1],
  flags: [...clientFlags, outputFlag, databaseFlag, flag("limit N", "stop after N events", { min: 1 })],
  async run({ io, args, flags, typed, connect, userCommand = [] }) {
    const db = databaseOf(flags) ?? 0;
    const hasCommand = userCommand.length > 0;
    if (hasCommand) {
      refuseTyped(typed, ["output"], (flag) => `${flag} has no effect with a command: leave it out`);
    }
    const stop = new AbortController();
    const changes = (await connect()).databases.watch(
      db,
      { prefix: bytesOf(args[0] ?? "") },
      { signal: stop.signal },
    );
    using supervisor = hasCommand ? new (await import("./process/child.ts")).Supervisor(io) : undefined;
    if (supervisor === undefined) void stopSignal(io, ["SIGINT", "SIGTERM"], "").then(() => stop.abort());
    else supervisor.stopped.addEventListener("abort", () => stop.abort());
    const json = flags.required("output") === "json";
    let left = flags.integer("limit") ?? Infinity;
    let isEmpty = true;
    for await (const change of untilAborted(changes, stop.signal)) {
      if (change.type === "ready" && isEmpty) warnOfWildcard(io, args[0]);
      isEmpty = false;
      if (change.type === "ready") continue;
      if (supervisor === undefined) io.out(json ? jsonLine(changeJson(change)) : changeText(change));
      const code = await supervisor?.run(userCommand, handedOver(change)) ?? ExitCode.done;
      if (code !== ExitCode.done) return code;
      if (--left === 0 || stop.signal.aborted) break;
    }
    return ExitCode.done;
  },
};

/** Yields the items until `signal` aborts, and swallows the error that the abort causes. */
async function* untilAborted<T>(items: AsyncIterable<T>, signal: AbortSignal): AsyncGenerator<T> {
  try {
    yield* items;
  } catch (error) {
    if (!signal.aborted) throw error;
  }
}

/** The variables and the input from which the user's command learns of a change. */
function handedOver(change: Exclude<Change, { readonly type: "ready" }>): ChildOptions {
  const none = new Uint8Array(0);
  const { key, version } = change.type === "gap" ? { key: none, version: "" } : change;
  const env = {
    KV_WATCH_EVENT: eventName(change),
    // A variable cannot hold other bytes than text without NUL.
    KV_WATCH_KEY: key.includes(0) ? "" : utf8(key) ?? "",
    KV_WATCH_KEY_BASE64: key.toBase64(),
    KV_WATCH_VERSION: `${version}`,
  };
  return { env, input: change.type === "put" ? change.value : none };
}

function eventName(change: Exclude<Change, { readonly type: "ready" }>): string {
  if (change.type === "delete") return change.expired ? "expired" : "del";
  // Not "put": a program that copies puts would store the type as a value.
  return change.type === "put" && change.collection !== undefined ? "changed" : change.type;
}

function changeText(change: Exclude<Change, { readonly type: "ready" }>): string {
  if (change.type === "gap") return "gap\n";
  const event = `${eventName(change)} ${oneWord(change.key)}`;
  if (change.type === "delete") return `${event}\n`;
  return `${event} ${change.collection === undefined ? oneWord(change.value) : `(${change.collection})`}\n`;
}

function changeJson(change: Exclude<Change, { readonly type: "ready" }>): unknown {
  if (change.type === "gap") return change;
  const { key, ...rest } = change;
  const value = rest.type !== "put"
    ? {}
    : rest.collection === undefined
    ? jsonField("value", rest.value)
    : { type: "changed" };
  return { ...rest, ...jsonField("key", key), value: undefined, ...value };
}
