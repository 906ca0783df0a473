/** The form of a subcommand, its context when it runs, and the exit codes. Imports no library: main.ts needs it. */

import { type Io, jsonLine } from "./io.ts";
import type { Client } from "../../core/client/api.ts";
import { CoordinatorError } from "../../core/coordination/coordinator.ts";
import type { Config } from "../../core/platform/config.ts";
import { type ErrorCode, KvError } from "../../core/platform/errors.ts";
import { parseDuration } from "../../core/platform/quantities.ts";
import { excerpt } from "../../core/platform/text.ts";

export interface Command {
  /** A line for `kv help`. */
  readonly summary: string;
  /** The words behind `kv `, such as `get KEY [flags]`. */
  readonly usage: string;
  /** A few lines for `kv help NAME`. */
  readonly description: string;
  /** Complete command lines that can be typed as they are. */
  readonly examples: readonly string[];
  /** How many arguments there may be beside the flags, inclusive; absent: none. */
  readonly arity?: readonly [least: number, most: number];
  readonly flags: readonly Flag[];
  /** It makes a few calls and ends. So its client uses `CliTransport`, which is loaded faster. */
  readonly isBrief?: boolean;
  /** All that the first argument may be; absent: anything. */
  readonly choices?: readonly string[];
  /** Resolves with the exit code. If it throws, the message is printed, and `exitCodeOf` gives the exit code. */
  run(context: Context): Promise<number>;
}

/** The input of one run. */
export interface Context {
  readonly io: Io;
  /** The words beside the flags. */
  readonly args: readonly string[];
  readonly flags: FlagValues;
  /** The flags as they were typed, by name without dashes. */
  readonly typed: Readonly<Record<string, unknown>>;
  /** The settings: flags before `cfg.yaml` before defaults. */
  readonly config: Config;
  /**
   * Opens a client of the cluster at these addresses, separated by commas. Without them --addr counts, then the
   * environment variable KV_ADDR, then port 9666 of this machine. `tls` is as in the settings. It is closed after the run.
   */
  connect(addresses?: string, tls?: string): Promise<Client>;
  readonly commands: Commands;
}

/** All commands, for those that are about others. */
export interface Commands {
  readonly names: readonly string[];
  /** Rejects with {@link UsageError} if there is no such command. */
  load(name: string): Promise<Command>;
  /** Runs a command of a shell. If its flags change the connection, it gets a client of its own. */
  run(name: string, words: readonly string[], io: Io, session: Session): Promise<number>;
  /** The text of `kv help NAME`. */
  help(name: string): Promise<string>;
}

/** The connection of a shell. Its client stays open between commands. */
export interface Session {
  readonly client: Client;
  readonly config: Config;
  /** As --addr has them. */
  readonly addresses: string | undefined;
}

/** Prints the result: `document` as JSON if --output json was given, else `text`. */
export function printResult({ io, flags }: Context, document: unknown, text: string): void {
  io.out(flags.text("output") === "json" ? jsonLine(document) : text);
}

/** The flags of one run, checked. An absent flag has its default, or is undefined. */
export class FlagValues {
  constructor(private readonly flags: readonly Flag[], private readonly typed: Record<string, unknown>) {}

  text(name: string): string | undefined {
    const value = this.typed[name];
    return typeof value === "string" ? value : this.flags.find((flag) => flag.name === name)?.default;
  }

  /** For flags with a default, and those that must be given. */
  required(name: string): string {
    const value = this.text(name);
    if (value === undefined) throw new UsageError(`--${name} is missing`);
    return value;
  }

  integer(name: string): number | undefined {
    const value = this.text(name);
    return value === undefined ? undefined : Number(value);
  }

  /** In milliseconds; typed as in 30s. */
  duration(name: string): number | undefined {
    const value = this.text(name);
    if (value === undefined) return undefined;
    const ms = parseDuration(value);
    if (ms !== undefined) return ms;
    throw new UsageError(
      `--${name} "${
        excerpt(value)
      }" is not a duration: give numbers with ms, s, m, h, d, w or y, as in 30s or 1h30m`,
    );
  }

  boolean(name: string): boolean {
    return this.typed[name] === true;
  }
}

export interface Flag {
  /** Kebab-case, without the dashes. */
  readonly name: string;
  /** A line for the help. */
  readonly description: string;
  /** Stands for the value in the help, such as ADDR; `a|b` allows only these two. Undefined for a switch: it has none. */
  readonly value?: string | undefined;
  /** Counts if the flag is absent; shown in the help. */
  readonly default?: string;
  /** Bounds of a whole number, inclusive. Other values have no `min`. */
  readonly min?: number;
  readonly max?: number;
  /** The integer counts units of this many milliseconds, so the flag also takes a duration. */
  readonly unitMs?: number;
}

/** `form` is as in the help: `addr ADDR` takes a value, `raw` is a switch. */
export function flag(
  form: string,
  description: string,
  more: Pick<Flag, "default" | "min" | "max" | "unitMs"> = {},
): Flag {
  const [name, value] = form.split(" ");
  return { name: name!, value, description, ...more };
}

export const outputFlag = flag("output simple|json", "print text for people, or JSON for programs", {
  default: "simple",
});

export const cfgFlag = flag(
  "cfg FILE",
  "configuration file; without it cfg.yaml in this folder, if there is one",
);

/** The flags of every command that is a client of a cluster. */
export const clientFlags: readonly Flag[] = [
  flag(
    "addr ADDRS",
    "servers of the cluster, separated by commas; :9666 is port 9666 of this machine. Without it the " +
      "environment variable KV_ADDR counts, then :9666",
  ),
  cfgFlag,
];

export const httpFlag = flag(
  "http ADDR",
  "also answer HTTP there: / is a page that shows the cluster, /metrics is for Prometheus, /livez and /readyz for " +
    "load balancers",
);

export const insecureFlag = flag(
  "insecure",
  "listen on an address that others reach, though there are no certificates: everybody there may do everything",
);

/** The flags of every command that runs a server, beside `addr`. */
export const serverFlags: readonly Flag[] = [
  flag(
    "end-with-stdin",
    "end when standard input ends; for programs that start servers, so that no server outlives them",
  ),
  cfgFlag,
  flag(
    "advertise ADDR",
    "the address at which others reach this server, if it is not --addr, as in a container. Without a port it has " +
      "the same one",
  ),
  httpFlag,
  insecureFlag,
];

/** The command line is wrong. The message is printed with a pointer to the help; exit code 2. */
export class UsageError extends Error {
  override name = "UsageError";
}

/** Throws {@link UsageError} if one of these flags was typed but means nothing here. `why` makes the message. */
export function refuseTyped(
  typed: Readonly<Record<string, unknown>>,
  names: Iterable<string>,
  why: (flag: string) => string,
): void {
  for (const name of names) {
    if (typed[name] !== undefined && typed[name] !== false) throw new UsageError(why(`--${name}`));
  }
}

/** The numbers are a promise to scripts. */
export const ExitCode = {
  done: 0,
  /** Not found, or the condition of a write does not hold. */
  notFound: 1,
  /** `kv bench check` found a violation. */
  violated: 1,
  /** The command line, the configuration, a key or a value is wrong. */
  usage: 2,
  /** Unavailable, or timed out: nothing was done, and it may be tried again. */
  unavailable: 3,
  /** The change was begun, but is not complete. It goes on by itself, or the message tells how. */
  unfinished: 4,
  /** A write may or may not have taken effect. */
  outcomeUnknown: 5,
  other: 6,
  /** A mistake in kv itself, see `endAtBugs` in main.ts. */
  bug: 7,
} as const;

/** The change was begun, but the command cannot see that it is complete. */
export class UnfinishedError extends Error {
  override name = "UnfinishedError";
}

const OF_CODE: Readonly<Record<ErrorCode, number>> = {
  "wrong-owner": ExitCode.unavailable,
  "unavailable": ExitCode.unavailable,
  "unreachable": ExitCode.unavailable,
  "disk-full": ExitCode.unavailable,
  "overloaded": ExitCode.unavailable,
  "too-large": ExitCode.usage,
  "invalid": ExitCode.usage,
  "outcome-unknown": ExitCode.outcomeUnknown,
  "client-forgotten": ExitCode.other,
  "damaged": ExitCode.other,
  "forbidden": ExitCode.other,
  "refused": ExitCode.other,
  "internal": ExitCode.other,
};

/** The exit code for what a command threw. */
export function exitCodeOf(error: unknown): number {
  if (error instanceof UsageError) return ExitCode.usage;
  if (error instanceof UnfinishedError) return ExitCode.unfinished;
  if (error instanceof KvError) return OF_CODE[error.code];
  if (error instanceof CoordinatorError) {
    return error.fault === "connection-loss" ? ExitCode.unavailable : ExitCode.other;
  }
  return ExitCode.other;
}
