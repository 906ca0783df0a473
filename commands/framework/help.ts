/** The texts of `--help`, which fit one screen where they can, and of `--help-all`. */

import type { Command, Flag } from "./command.ts";
import { settingFlags, settingsHelp, WIDTH, wrap } from "../../core/platform/config.ts";

/** The most settings that --help lists. If a command has more, only --help-all lists them. */
const SETTINGS_SHOWN_MAX = 6;

const INTRODUCTION =
  `kv is a replicated key-value store that speaks Redis' protocol, and loses no acknowledged write.

Usage: kv COMMAND [arguments] [flags]
`;

/** Each exit code with its meaning, for the help and the manual. */
export const EXIT_CODES: readonly (readonly [code: number, meaning: string])[] = [
  [0, "success"],
  [1, "the answer is no: not found, a condition failed, a difference, or a server that is not ready"],
  [2, "invalid command line, configuration or input"],
  [3, "unavailable, timed out, or the disk is full; nothing was done"],
  [4, "started, but not finished, or finished without some keys"],
  [5, "outcome unknown: a write may have taken effect, or only some of many did"],
  [6, "any other error"],
  [7, "a bug in kv"],
  [130, "killed by a second signal"],
];

export function shortOverview(): string {
  return `${INTRODUCTION}
Run it
  server                     run in the place of redis-server, on one machine or three
  up                         start a labelled ring on this machine, with a shell
  master, data, standby      run one server of a labelled ring
  redis                      run a Redis proxy that outlives failovers

Use it
  shell                      run commands interactively, or from a script
  get, put, del, add, txn    read and write keys
  ttl, expire                read and change when a key expires
  list, count, watch, dump   work on many keys
  call, lock                 run a Redis command on data, or a program under a lock
  elect                      choose one leader among several programs

Operate it
  status, health, explain    show the health of the cluster, of one server, or where a key is
  config                     show the settings of each server
  backup, restore            save everything in a file, and bring it back
  archive, history           find a moment in the continuous archive, or the changes of a key
  import, export, compare    copy keys from and to Redis, etcd or files
  admin, plan                remove a server, balance the load, or repair a cluster
  cert, user                 create TLS certificates, and manage users
  bench                      measure a cluster, or check its linearizability
  completion, licenses       print a script for your shell, or the licenses

To try it, run kv server, and connect with redis-cli.
kv help COMMAND describes a command. kv --help-all adds examples, and the exit codes.
`;
}

export function fullOverview(commands: readonly (readonly [name: string, command: Command])[]): string {
  const width = Math.max(...commands.map(([name]) => name.length));
  const lines = commands.map(([name, { summary, examples }]) =>
    `  ${name.padEnd(width)}  ${summary}\n  ${" ".repeat(width)}  $ ${examples[0]}\n`
  );
  const codes = EXIT_CODES.map(([code, meaning]) => `  ${String(code).padEnd(4)} ${meaning}\n`);
  return `${INTRODUCTION}
${lines.join("")}
kv help COMMAND describes a command and its flags; kv --version prints the version.

Exit codes:
${codes.join("")}`;
}

export function commandHelp(name: string, command: Command, isFull: boolean): string {
  const { summary, usage, description, examples } = command;
  const flags = command.flags.filter(({ isRare }) => isFull || !isRare);
  const showsSettings = isFull || settingFlags(name).length <= SETTINGS_SHOWN_MAX;
  const settings = showsSettings ? settingsHelp(name, command.defaults?.({})) : "";
  const isComplete = showsSettings && flags.length === command.flags.length;
  return [
    `kv ${name}: ${summary}\n`,
    `Usage: kv ${usage}\n`,
    `${description}\n`,
    `Examples:\n${examples.map((line) => `  $ ${line}\n`).join("")}`,
    ...(flags.length === 0 ? [] : [`Flags:\n${flags.map(flagHelp).join("")}`]),
    ...(settings === "" ? [] : [`Settings (also in cfg.yaml):\n${settings}`]),
    ...(isComplete ? [] : [`kv ${name} --help-all lists all flags, with the settings of cfg.yaml.\n`]),
  ].join("\n");
}

function flagHelp(flag: Flag): string {
  const value = flag.value === undefined ? "" : ` ${flag.value}`;
  const fallback = flag.default === undefined ? "" : ` (default ${flag.default})`;
  const lines = wrap(`${flag.description}${fallback}`, WIDTH - 6, "      ");
  return `  --${flag.name}${value}\n${lines.join("\n")}\n`;
}
