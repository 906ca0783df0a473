/** The interface of a command, its context, common flags, and the exit codes. Imports no library: main.ts needs it. */

import { type Io, jsonLine } from "./io.ts";
import type { Client } from "../../core/client/api.ts";
import { CoordinatorError } from "../../core/coordination/coordinator.ts";
import type { Config } from "../../core/platform/config.ts";
import { type ErrorCode, KvError, messageOf } from "../../core/platform/errors.ts";
import { parseDuration } from "../../core/platform/quantities.ts";
import { excerpt } from "../../core/platform/text.ts";

export interface Command {
  /** The command's one-line description in `kv --help-all`. */
  readonly summary: string;
  /** The syntax after `kv `, such as `get KEY [flags]`. */
  readonly usage: string;
  /** The text that `kv help NAME` prints about the command. */
  readonly description: string;
  /** Complete command lines that can be typed as they are. */
  readonly examples: readonly string[];
  /** The least and the most arguments, not counting flags. Default: none. */
  readonly arity?: readonly [least: number, most: number];
  readonly flags: readonly Flag[];
  /** True if the command makes only a few calls, so that its client uses `CliTransport`, which loads faster. */
  readonly isShortLived?: boolean;
  /**
   * True if the command takes Redis' directives. Unknown flags and their values then stay among the arguments, as
   * typed; see `directiveLength`.
   */
  readonly takesDirectives?: boolean;
  /** True if a `--` after the most arguments that `arity` allows begins a command of the user's. */
  readonly takesCommand?: boolean;
  /** A switch with which the command keeps running. It then takes a command, and is neither short-lived nor for the shell. */
  readonly keepsRunningWith?: string;
  /** Returns the settings whose default differs for this command. */
  defaults?(typed: Context["typed"]): Partial<Config>;
  /** The allowed values of the first argument. Default: any. */
  readonly choices?: readonly string[];
  /** Returns the words that the shell's Tab offers after these arguments, or undefined to offer keys. */
  completions?(args: readonly string[]): Promise<readonly string[] | undefined>;
  /** For each of `choices`, its flags. A flag that none of them lists is for all. `run` refuses those of the others. */
  readonly flagsByChoice?: Readonly<Record<string, readonly string[]>>;
  /**
   * Runs the command, and resolves with the exit code. If it throws, the message is printed, and `exitCodeOf` gives the
   * exit code.
   */
  run(context: Context): Promise<number>;
}

/** Everything that one run of a command gets: its streams, arguments, flags and settings. */
export interface Context {
  readonly io: Io;
  /** The positional arguments. */
  readonly args: readonly string[];
  readonly flags: FlagValues;
  /** The words of the user's command, or undefined if none begins. See `Command.takesCommand`. */
  readonly userCommand?: readonly string[] | undefined;
  /** The flags that the user typed, by name without dashes. Defaults are not among them. */
  readonly typed: Readonly<Record<string, unknown>>;
  /** The settings: flags override `cfg.yaml`, which overrides the defaults. */
  readonly config: Config;
  /**
   * Opens a client, which is closed after the run. `addresses` defaults to --addr, then to KV_ADDR, then to port 9666 of
   * this machine. `tls` defaults to the setting.
   */
  connect(addresses?: string, tls?: string): Promise<Client>;
  readonly commands: Commands;
}

/** The table of commands, for the shell and for completion. */
export interface Commands {
  readonly names: readonly string[];
  /** Loads a command by name. Rejects with {@link UsageError} if there is no such command. */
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
  /** The addresses of the cluster, in the form of --addr. */
  readonly addresses: string | undefined;
}

/** Prints the result: `document` as JSON if --output json was given, else `text`. */
export function printResult({ io, flags }: Context, document: unknown, text: string): void {
  io.out(flags.text("output") === "json" ? jsonLine(document) : text);
}

/**
 * Prints the result of a change, like {@link printResult}. If the output fails, `summary` goes to standard error and
 * nothing is thrown. The exit code must say whether the change was made, or a caller would repeat it.
 */
export function printOutcome(
  context: Context,
  document: unknown,
  text: string,
  summary = text.trimEnd(),
): void {
  try {
    printResult(context, document, text);
  } catch (error) {
    // A script must stop here: nobody would see the results of its further lines.
    if (context.io.isLineByLine) throw error;
    context.io.err(`${summary}, but writing to standard output failed: ${messageOf(error)}`);
  }
}

/** The validated flags of one run. An absent flag has its default, or is undefined. */
export class FlagValues {
  constructor(private readonly flags: readonly Flag[], private readonly typed: Record<string, unknown>) {}

  text(name: string): string | undefined {
    const value = this.typed[name];
    return typeof value === "string" ? value : this.flags.find((flag) => flag.name === name)?.default;
  }

  /** Returns the flag's value or its default, and throws {@link UsageError} if it has neither. */
  required(name: string): string {
    const value = this.text(name);
    if (value === undefined) throw new UsageError(`--${name} is missing`);
    return value;
  }

  integer(name: string): number | undefined {
    const value = this.text(name);
    return value === undefined ? undefined : Number(value);
  }

  /** Returns the value of a flag such as `--ttl 1h30m`, in milliseconds. */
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
  /** The flag's name in kebab-case, without the leading dashes. */
  readonly name: string;
  /** Another name that works, and that the help leaves out. */
  readonly alias?: string;
  /** The flag's description in the help. */
  readonly description: string;
  /** True if few users need the flag, so that only --help-all shows it. */
  readonly isRare?: boolean;
  /**
   * The placeholder for the flag's value in the help, such as ADDR, or undefined for a switch. `a|b` allows only these
   * two values.
   */
  readonly value?: string | undefined;
  /** The value that applies if the flag is absent. The help shows it. */
  readonly default?: string;
  /** The inclusive lower bound of an integer flag. Only integer flags have a `min`. */
  readonly min?: number;
  readonly max?: number;
  /** The unit of an integer flag, in milliseconds. If it is set, the flag also takes a duration. */
  readonly unitMs?: number;
}

/** Declares a flag. `form` is written as in the help: `addr ADDR` takes a value, and `raw` is a switch. */
export function flag(
  form: string,
  description: string,
  more: Pick<Flag, "alias" | "isRare" | "default" | "min" | "max" | "unitMs"> = {},
): Flag {
  const [name, value] = form.split(" ");
  return { name: name!, value, description, ...more };
}

export const outputFlag = flag("output simple|json", "output format", {
  default: "simple",
});

export const cfgFlag = flag(
  "cfg FILE",
  "configuration file (default ./cfg.yaml, if it exists)",
);

/** The flags of every command that is a client of a cluster. */
export const clientFlags: readonly Flag[] = [
  flag(
    "addr ADDRS",
    "servers of the cluster, separated by commas; :9666 is port 9666 of this machine (default $KV_ADDR, then :9666)",
  ),
  cfgFlag,
];

export const httpFlag = flag(
  "http ADDR",
  "also serve HTTP here: the console (the cluster on a page), /metrics for Prometheus, and /livez and /readyz",
);

export const insecureFlag = flag(
  "insecure",
  "listen on a non-loopback address without TLS; traffic is readable, and without a password anybody has full access",
);

/** The flags of every command that runs a server, besides `addr`. */
export const serverFlags: readonly Flag[] = [
  flag(
    "end-with-stdin",
    "stop when standard input is closed, so that the server does not outlive the program that started it",
    { isRare: true },
  ),
  cfgFlag,
  flag(
    "advertise ADDR",
    "the address at which others reach this server, if it differs from --addr, as in a container. " +
      "The port defaults to that of --addr",
  ),
  httpFlag,
  insecureFlag,
];

/** The error for a wrong command line. Its message is printed with a pointer to the help, and the exit code is 2. */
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

/** The exit codes of all commands. Scripts rely on these numbers, so they never change. */
export const ExitCode = {
  done: 0,
  /** Not found, or the condition of a write does not hold. */
  notFound: 1,
  /** `kv bench check` found a violation. */
  violated: 1,
  /** `kv compare` found a difference. */
  differs: 1,
  /** `kv health` found the server not ready. Container runtimes know only 0 and 1. */
  unhealthy: 1,
  /** The command line, the configuration, a key or a value is wrong. */
  usage: 2,
  /** Unavailable, or timed out: nothing was done, so a retry is safe. */
  unavailable: 3,
  /** The change has started but is not complete. It continues in the background, or the message says how to finish it. */
  unfinished: 4,
  /** A write may or may not have taken effect. */
  outcomeUnknown: 5,
  other: 6,
  /** A bug in kv; see `endAtBugs` in main.ts. */
  bug: 7,
} as const;

/** The error for a change that has started, but whose completion the command cannot confirm. */
export class UnfinishedError extends Error {
  override name = "UnfinishedError";
}

const EXIT_CODE_OF: Readonly<Record<ErrorCode, number>> = {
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
  if (error instanceof KvError) return EXIT_CODE_OF[error.code];
  if (error instanceof CoordinatorError) {
    return error.fault === "connection-loss" ? ExitCode.unavailable : ExitCode.other;
  }
  return ExitCode.other;
}

/** The message for a part of kv, or a library, that Deno could not load. */
export function loadFailure(error: unknown): string {
  return `cannot be loaded: ${messageOf(error)}\n` +
    "(The first use of a command downloads the libraries in deno.lock from the npm registry. Check the network.)";
}
