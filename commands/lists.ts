/** `kv list`, `kv count` and `kv watch`: the commands on all keys with a prefix. */

import { clientFlags, type Command, ExitCode, flag, outputFlag, printResult } from "./framework/command.ts";
import { bytesOf, type Io, jsonLine, oneLine, oneWord, quoted, stopSignal } from "./framework/io.ts";
import type { Change, ListOptions } from "../core/client/api.ts";
import { jsonField } from "../core/platform/text.ts";

export const listCommand: Command = {
  summary: "print the keys that begin with a prefix",
  usage: "list [PREFIX] [flags]",
  description:
    `Prints each key, a tab, and its value, in byte order of the keys. Without a prefix it prints all
keys. The list is not a snapshot, but a key that exists throughout is printed exactly once. With
--output json it prints {"key", "value", "version"} for each key.`,
  examples: ["kv list user:", "kv list user: --keys-only --limit 10 --after user:41"],
  arity: [0, 1],
  isShortLived: true,
  flags: [
    ...clientFlags,
    outputFlag,
    flag("keys-only", "omit the values"),
    flag("limit N", "print at most N keys", { min: 1 }),
    flag("after KEY", "start after this key"),
  ],
  async run({ io, args, flags, connect }) {
    const [after, limit] = [flags.text("after"), flags.integer("limit")];
    const keysOnly = flags.boolean("keys-only");
    const options: ListOptions = {
      keysOnly,
      ...after === undefined ? {} : { after: bytesOf(after) },
      ...limit === undefined ? {} : { limit },
    };
    const json = flags.required("output") === "json";
    const client = await connect();
    const [prefix = ""] = args;
    let isEmpty = true;
    for await (const { key, value, version } of client.list(bytesOf(prefix), options)) {
      isEmpty = false;
      const shown = keysOnly ? {} : jsonField("value", value);
      if (json) io.out(jsonLine({ ...jsonField("key", key), ...shown, version }));
      else io.out(keysOnly ? `${oneLine(key)}\n` : `${oneLine(key)}\t${oneLine(value)}\n`);
    }
    if (isEmpty && prefix !== "" && after === undefined) io.err(noKeyMessage(prefix));
    return ExitCode.done;
  },
};

/** The message for a prefix that matches no key. */
export function noKeyMessage(prefix: string): string {
  const hint = prefix.includes("*") ? ". A prefix is not a pattern: leave the * out" : "";
  return `no key begins with ${quoted(bytesOf(prefix))}${hint}`;
}

/** For a prefix that matches no key: explains why, if the user seems to have typed a pattern. */
export function warnOfWildcard(io: Io, prefix = ""): void {
  if (prefix.includes("*")) io.err(noKeyMessage(prefix));
}

export const countCommand: Command = {
  summary: "count the keys that begin with a prefix",
  usage: "count [PREFIX] [flags]",
  description: "Prints the number of keys with the prefix. Without a prefix it counts all keys.",
  examples: ["kv count user:"],
  arity: [0, 1],
  isShortLived: true,
  flags: [...clientFlags, outputFlag],
  async run(context) {
    const client = await context.connect();
    const keys = await client.count(bytesOf(context.args[0] ?? ""));
    if (keys === 0) warnOfWildcard(context.io, context.args[0]);
    printResult(context, { keys }, `${keys}\n`);
    return ExitCode.done;
  },
};

export const watchCommand: Command = {
  summary: "print the keys with a prefix, then their changes",
  usage: "watch [PREFIX] [flags]",
  description:
    `Prints the keys with the prefix, and then each change, until Ctrl-C. The changes of one key come in
order, also across failovers: "put KEY VALUE", "del KEY" and "expired KEY". Keys and values with
spaces are quoted. "gap" means that changes may be missing; the current state of each key follows.`,
  examples: ["kv watch settings:", "kv watch jobs: --limit 1 --output json"],
  arity: [0, 1],
  flags: [...clientFlags, outputFlag, flag("limit N", "stop after N lines", { min: 1 })],
  async run({ io, args, flags, connect }) {
    const client = await connect();
    const changes = client.watch({ prefix: bytesOf(args[0] ?? "") });
    void stopSignal(io, ["SIGINT", "SIGTERM"], "").then(() => changes.return?.());
    const json = flags.required("output") === "json";
    let left = flags.integer("limit") ?? Infinity;
    let isEmpty = true;
    for await (const change of changes) {
      if (change.type === "ready" && isEmpty) warnOfWildcard(io, args[0]);
      isEmpty = false;
      if (change.type === "ready") continue;
      io.out(json ? jsonLine(changeJson(change)) : changeText(change));
      if (--left === 0) break;
    }
    return ExitCode.done;
  },
};

function changeText(change: Exclude<Change, { readonly type: "ready" }>): string {
  if (change.type === "gap") return "gap\n";
  const key = oneWord(change.key);
  if (change.type === "put") return `put ${key} ${oneWord(change.value)}\n`;
  return `${change.expired ? "expired" : "del"} ${key}\n`;
}

function changeJson(change: Exclude<Change, { readonly type: "ready" }>): unknown {
  if (change.type === "gap") return change;
  const { key, ...rest } = change;
  const value = "value" in rest ? jsonField("value", rest.value) : {};
  return { ...rest, ...jsonField("key", key), value: undefined, ...value };
}
