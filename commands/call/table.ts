/** Which commands of the front end's table `kv call` runs, with their help and completion. */

import { UsageError } from "../framework/command.ts";
import { ALL_COMMANDS } from "../../core/frontend/catalog.ts";
import { ENTRIES } from "../../core/frontend/docs/docs.ts";
import type { CommandRow } from "../../core/frontend/session.ts";
import { WIDTH, wrap } from "../../core/platform/config.ts";
import { didYouMean, excerpt } from "../../core/platform/text.ts";

/** Of the commands that a front end answers itself, these groups and titles are about the data of the whole cluster. */
const DATA_GROUPS = ["generic", "scripting", "search"];
const DATA_TITLES = [
  "dbsize",
  "flushdb",
  "flushall",
  "memory|usage",
  "pubsub",
  "command",
  "ping",
  "echo",
  "time",
];
/** The exceptions in those groups. */
const OTHER_TITLES = ["ft.config", "script|debug", "wait", "waitaof"];

/** What to use in place of a refused command, by its name or group. */
const WAYS_OUT: ReadonlyMap<string, string> = new Map([
  ["select", "--db N, or select N in the shell"],
  ["transactions", "EVAL, kv txn"],
  ["pubsub", "kv watch"],
  ["acl", "kv user"],
  ["config", "kv config"],
  ["info", "kv status"],
  ["cluster", "kv status"],
]);

function isOnData({ where, command: { name, group } }: CommandRow, subcommand = ""): boolean {
  const isAmong = (titles: readonly string[]) =>
    titles.includes(name) || titles.includes(`${name}|${subcommand}`);
  return where !== "here" || isAmong(DATA_TITLES) || (DATA_GROUPS.includes(group) && !isAmong(OTHER_TITLES));
}

/** The subcommands that `kv call` runs. */
function subcommandsOf(row: CommandRow): string[] {
  return [...row.command.subcommands?.keys() ?? []].filter((each) => each !== "" && isOnData(row, each));
}

const OFFERED = [...ALL_COMMANDS.values()].filter((row) => isOnData(row) || subcommandsOf(row).length > 0);
const NAMES = OFFERED.map(({ command }) => command.name).sort();

function rowOf(typed: string): CommandRow {
  const name = typed.toLowerCase();
  const row = ALL_COMMANDS.get(name);
  if (row !== undefined) return row;
  const hint = didYouMean(name, NAMES) || "; call help lists them";
  throw new UsageError(`there is no Redis command "${excerpt(typed)}"${hint}`);
}

function refusal({ command: { name, group } }: CommandRow): UsageError {
  const way = WAYS_OUT.get(name) ?? WAYS_OUT.get(group);
  return new UsageError(
    `${name.toUpperCase()} is about one server or connection, and call runs commands on data: ` +
      `use ${way === undefined ? "" : `${way}, or `}a Redis client`,
  );
}

/** Looks up the command of a call. Throws {@link UsageError} if `kv call` does not run it. */
export function commandToCall(args: readonly string[], isInShell: boolean): { readonly isRead: boolean } {
  const row = rowOf(args[0]!);
  const { name, flags } = row.command;
  const subcommand = args[1]?.toLowerCase();
  if (!isOnData(row, subcommand)) throw refusal(row);
  if (name === "script" && subcommand === "load" && !isInShell) {
    throw new UsageError(
      "SCRIPT LOAD would keep the script only until kv call exits: use EVAL, or FUNCTION LOAD",
    );
  }
  return { isRead: flags.includes("readonly") };
}

/** The words that can follow these arguments of `kv call`, or undefined where a key may follow. */
export function wordsAfter(args: readonly string[]): readonly string[] | undefined {
  const [first, ...rest] = args.map((word) => word.toLowerCase());
  if (first === undefined) return ["help", ...NAMES];
  if (first === "help") return rest.length === 0 ? NAMES : [];
  const row = ALL_COMMANDS.get(first);
  return row?.command.subcommands !== undefined && rest.length === 0 ? subcommandsOf(row) : undefined;
}

/** The text of `kv call help`: the commands by group, or the syntax and summary of one command. */
export function helpOn([typed]: readonly string[]): string {
  if (typed === undefined) {
    const groups = Map.groupBy(OFFERED, ({ command }) => command.group);
    const lines = (rows: CommandRow[]) =>
      wrap(rows.map(({ command }) => command.name).sort().join(" "), WIDTH - 2, "  ");
    return [...groups].map(([group, rows]) => [group, ...lines(rows)].join("\n") + "\n").join("");
  }
  const row = rowOf(typed);
  if (!OFFERED.includes(row)) throw refusal(row);
  const { name, subcommands } = row.command;
  return ["", ...subcommandsOf(row)].map((subcommand) => {
    const words = subcommand === "" ? [name] : [name, subcommand];
    const entry = ENTRIES.get(words.join("|"));
    const syntax = entry?.syntax || subcommands?.get(subcommand)?.usage || "";
    const usage = `${words.join(" ").toUpperCase()} ${syntax}`.trimEnd();
    return entry === undefined ? "" : `${usage}\n  ${entry.summary.replaceAll(/\s+/g, " ")}\n`;
  }).join("");
}
