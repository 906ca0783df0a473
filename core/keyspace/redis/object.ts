/**
 * OBJECT and MEMORY USAGE, for tools that show keys. kv has none of Redis' encodings and tracks no accesses, so it names the
 * encoding that Redis would use for such a value, and reports the bytes of the key and its row.
 */

import { readBinary } from "../../platform/bytes.ts";
import { garbageOf } from "../garbage.ts";
import { type Row, RowType } from "../rows.ts";
import type { Args, RedisCommand, Session } from "./command.ts";
import { syntaxError, unknownSubcommand, wrongArity } from "./errors.ts";
import { int64Of, parseInteger } from "./numbers.ts";
import { CommandError, type Reply } from "./reply.ts";

const EMBEDDED_BYTES_MAX = 44;

/** By type: for a collection that fits into its key's row, and for one with pages. */
const ENCODINGS = {
  [RowType.Hash]: ["listpack", "hashtable"],
  [RowType.List]: ["quicklist", "quicklist"],
  [RowType.Set]: ["hashtable", "hashtable"],
  [RowType.SortedSet]: ["listpack", "skiplist"],
  [RowType.Stream]: ["stream", "stream"],
} as const;

function encodingOf(row: Row): string {
  if (row.type !== RowType.String) return ENCODINGS[row.type][garbageOf(row) === undefined ? 0 : 1];
  if (row.value.length > EMBEDDED_BYTES_MAX) return "raw";
  return int64Of(readBinary(row.value)) === undefined ? "embstr" : "int";
}

function frequency(): never {
  throw new CommandError(
    "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that when switching " +
      "between policies at runtime LRU and LFU data will take some time to adjust.",
  );
}

const PROPERTIES = new Map<string, (row: Row) => Reply>([
  ["encoding", encodingOf],
  ["freq", frequency],
  ["idletime", () => 0],
  ["refcount", () => 1],
]);

function help(args: Args, usages: readonly string[]): Reply {
  const name = args[0]!.toLowerCase();
  if (args[1]!.toLowerCase() !== "help") throw unknownSubcommand(args);
  if (args.length !== 2) throw wrongArity(`${name}|help`);
  const title = `${name.toUpperCase()} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`;
  return [title, ...usages, "HELP"].map((text) => ({ type: "status", text }));
}

function object({ rows, db }: Session, args: Args): Reply {
  const name = args[1]!.toLowerCase();
  const property = PROPERTIES.get(name);
  if (property === undefined) {
    return help(
      args,
      [...PROPERTIES.keys()].map((each) => `${each.toUpperCase()} <key>`),
    );
  }
  if (args.length !== 3) throw wrongArity(`object|${name}`);
  const row = rows.read(db, args[2]!);
  return row === undefined ? null : property(row);
}

function memory(session: Session, args: Args): Reply {
  if (args[1]!.toLowerCase() !== "usage") return help(args, ["USAGE <key> [SAMPLES <count>]"]);
  const key = args[2];
  if (key === undefined) throw wrongArity("memory|usage");
  for (let i = 3; i < args.length; i += 2) {
    if (args[i]!.toLowerCase() !== "samples" || parseInteger(args[i + 1] ?? "-1") < 0) throw syntaxError();
  }
  const row = session.rows.read(session.db, key);
  return row === undefined ? null : key.length + row.value.length;
}

export const OBJECT_COMMANDS: readonly RedisCommand[] = [
  { name: "object", arity: -2, flags: ["readonly"], keys: [2, 2, 1], group: "generic", run: object },
  { name: "memory", arity: -2, flags: ["readonly"], keys: [2, 2, 1], group: "server", run: memory },
];
