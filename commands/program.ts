/** Runs a command line: finds the command, reads its flags, and makes the exit code. Has the table of all commands. */

import { parseArgs } from "@std/cli";
import {
  type Command,
  type Context,
  ExitCode,
  exitCodeOf,
  type Flag,
  flag,
  FlagValues,
  UsageError,
  whichName,
} from "./framework/command.ts";
import type { Io } from "./framework/io.ts";
import type { Client, Versioned } from "../core/client/api.ts";
import { type Config, loadConfig, settingFlags, settingsHelp, WIDTH, wrap } from "../core/platform/config.ts";
import { messageOf } from "../core/platform/errors.ts";
import { briefClock, environment, stderrLog } from "../core/platform/system.ts";
import { closest, didYouMean } from "../core/platform/text.ts";

/**
 * Each is loaded alone, so that it starts fast. To add a command, write its file and add it here. In the order of
 * `kv help`.
 */
export const COMMANDS: ReadonlyMap<string, () => Promise<Command>> = new Map([
  ["up", async () => (await import("./up.ts")).upCommand],
  ["shell", async () => (await import("./shell.ts")).shellCommand],
  ["get", async () => (await import("./keys.ts")).getCommand],
  ["put", async () => (await import("./keys.ts")).putCommand],
  ["del", async () => (await import("./keys.ts")).delCommand],
  ["add", async () => (await import("./keys.ts")).addCommand],
  ["list", async () => (await import("./lists.ts")).listCommand],
  ["count", async () => (await import("./lists.ts")).countCommand],
  ["watch", async () => (await import("./lists.ts")).watchCommand],
  ["dump", async () => (await import("./dump.ts")).dumpCommand],
  ["status", async () => (await import("./status.ts")).statusCommand],
  ["explain", async () => (await import("./explain.ts")).explainCommand],
  ["plan", async () => (await import("./plan.ts")).planCommand],
  ["user", async () => (await import("./user.ts")).userCommand],
  ["cert", async () => (await import("./cert.ts")).certCommand],
  ["admin", async () => (await import("./admin.ts")).adminCommand],
  ["bench", async () => (await import("./bench.ts")).benchCommand],
  ["export", async () => (await import("./export.ts")).exportCommand],
  ["import", async () => (await import("./export.ts")).importCommand],
  ["backup", async () => (await import("./backup.ts")).backupCommand],
  ["restore", async () => (await import("./backup.ts")).restoreCommand],
  ["master", async () => (await import("./servers.ts")).masterCommand],
  ["data", async () => (await import("./servers.ts")).dataCommand],
  ["standby", async () => (await import("./servers.ts")).standbyCommand],
  ["completion", async () => (await import("./completion.ts")).completionCommand],
]);

/** Opens the client of a command; tests give another one. */
type Connect = (config: Config, addresses: string | undefined, isBrief?: boolean) => Promise<Client>;

const realClient: Connect = async ({ timeoutMs, pingPeriodMs, logLevel, tls }, addresses, isBrief) => {
  if (!isBrief || tls !== "off") {
    const { connect } = await import("../core/client/connect.ts");
    return connect(addresses, { timeoutMs, pingPeriodMs, logLevel, tls });
  }
  const [{ openClient }, { CliTransport }] = await Promise.all([
    import("../core/client/open.ts"),
    import("../core/rpc/cli_transport.ts"),
  ]);
  const ports = { clock: briefClock, log: stderrLog(logLevel, "kv") };
  return openClient(
    addresses,
    { timeoutMs, pingPeriodMs, ...ports },
    ({ clock }) => new CliTransport(clock),
  );
};

/** More than a few are sooner there when a client asks each owner for its share. */
const KEYS_AT_ONCE_MAX = 16;
/** The first server has so long to answer, and at most half of the time limit: the rest is for a client. */
const AT_ONCE_MS = 500;

/**
 * Gets a few values without a client, which would take longer to open than this. Undefined if the first server does not
 * tell them now: a client tries others, and can say what is wrong.
 */
async function getAtOnce(
  { timeoutMs, tls }: Config,
  addresses: string | undefined,
  keys: readonly Uint8Array[],
): Promise<readonly (Versioned | undefined)[] | undefined> {
  if (tls !== "off" || environment("KV_TOKEN") !== undefined || keys.length > KEYS_AT_ONCE_MAX) {
    return undefined;
  }
  const [{ getThrough }, { CliTransport }, { clusterAddresses }] = await Promise.all([
    import("../core/client/single.ts"),
    import("../core/rpc/cli_transport.ts"),
    import("../core/platform/address.ts"),
  ]);
  const server = clusterAddresses(addresses)[0]!;
  const transport = new CliTransport(briefClock);
  const withinMs = Math.min(timeoutMs / 2, AT_ONCE_MS);
  const get = (key: Uint8Array) => getThrough(transport, server, { key }, withinMs);
  return await Promise.all(keys.map(get)).catch(() => undefined).finally(() => transport.close());
}

/**
 * Runs kv with the words behind its name on the command line. Resolves with the exit code, never rejects. Tests give a
 * client of their own.
 */
export async function program(words: readonly string[], io: Io, connect?: Connect): Promise<number> {
  const [first, ...rest] = words;
  const clients: Client[] = [];
  const open: Connect = async (...where) => {
    const client = await (connect ?? realClient)(...where);
    clients.push(client);
    return client;
  };
  try {
    // Stands for bytes that are no text. Keys that differ only there would be the same.
    if (words.some((word) => word.includes("\ufffd"))) {
      throw new UsageError(
        'a word is not UTF-8 text. In kv shell, "\\xHH" is any byte; kv put KEY - reads any value from standard input',
      );
    }
    if (first === undefined) {
      io.err((await overview()).trimEnd());
      return ExitCode.usage;
    }
    if (first === "--version" || first === "version") {
      const { VERSION } = await import("../core/cluster/rings.ts");
      io.out(`kv ${VERSION}\n`);
      return ExitCode.done;
    }
    if (first === "help" || first === "--help" || first === "-h") {
      const [name] = rest;
      io.out(name === undefined ? await overview() : await commandHelp(name));
      return ExitCode.done;
    }
    return await runCommand(first, rest, io, open, connect === undefined ? getAtOnce : undefined);
  } catch (error) {
    // The reader has seen enough, as in `kv dump | head -1`.
    if (error instanceof Deno.errors.BrokenPipe) return ExitCode.other;
    io.err(`kv: ${messageOf(error)}`);
    if (error instanceof UsageError) {
      io.err(first !== undefined && COMMANDS.has(first) ? `Help: kv help ${first}` : "Help: kv help");
    }
    return exitCodeOf(error);
  } finally {
    for (const client of clients) client.close();
  }
}

const NAMES = [...COMMANDS.keys()];

function commandNamed(name: string): Promise<Command> {
  const load = COMMANDS.get(name);
  if (load !== undefined) return load();
  throw new UsageError(`there is no command "${name}"${whichName(name, NAMES)}`);
}

async function runCommand(
  name: string,
  words: readonly string[],
  io: Io,
  connect: Connect,
  getFirst?: typeof getAtOnce,
): Promise<number> {
  const command = await commandNamed(name);
  const settings = settingFlags(name);
  const { args, flags, typed } = parseCommandLine(words, command, settings);
  if (flags.boolean("help")) {
    io.out(await commandHelp(name));
    return ExitCode.done;
  }
  if (command.choices !== undefined) checkChoice(name, args[0]!, command.choices);
  const given: Context["typed"] = { tls: environment("KV_TLS"), ...typed };
  const config = await loadConfig(
    flags.text("cfg"),
    Object.fromEntries(settings.map((flag) => [flag, given[flag]])),
  );
  const open: Context["connect"] = (addresses = flags.text("addr"), tls = config.tls) =>
    connect({ ...config, tls }, addresses, command.isBrief);
  return await command.run({
    io,
    args,
    flags,
    typed,
    config,
    connect: open,
    getMany: async (keys) => {
      const startMs = briefClock.monotonicMs();
      const found = await getFirst?.(config, flags.text("addr"), keys);
      if (found !== undefined) return found;
      const restMs = Math.ceil(config.timeoutMs - (briefClock.monotonicMs() - startMs));
      return await (await open()).getMany(keys, { timeoutMs: Math.max(1, restMs) });
    },
    commands: {
      names: NAMES,
      load: commandNamed,
      run: (name, words, io, client) => runCommand(name, words, io, () => Promise.resolve(client)),
      help: commandHelp,
    },
  });
}

function checkChoice(command: string, word: string, choices: readonly string[]): void {
  if (choices.includes(word)) return;
  const hint = didYouMean(word, choices);
  throw new UsageError(`there is no kv ${command} ${word}${hint}: choose ${choices.join(", ")}`);
}

/** The text of `kv help`. Loads every command for its example. */
async function overview(): Promise<string> {
  const width = Math.max(...[...COMMANDS.keys()].map((name) => name.length));
  const lines = await Promise.all([...COMMANDS].map(async ([name, load]) => {
    const { summary, examples } = await load();
    return `  ${name.padEnd(width)}  ${summary}\n  ${" ".repeat(width)}  $ ${examples[0]}\n`;
  }));
  return `kv keeps values under keys, on several servers at once. To try it, type: kv up

Usage: kv COMMAND [arguments] [flags]

${lines.join("")}
kv help COMMAND tells everything about a command; kv --version prints the version.

Exit codes:
  0    done
  1    not found, or the condition of a write does not hold
  2    the command line is wrong
  3    no answer in time, or the disk is full; nothing was done
  4    begun, but not finished yet (kv admin)
  5    it is not known whether the write took effect
  6    any other error
  7    a mistake in kv itself
  130  ended by a second signal
`;
}

/** The text of `kv help NAME`. */
async function commandHelp(name: string): Promise<string> {
  const { summary, usage, description, examples, flags } = await commandNamed(name);
  const settings = settingsHelp(name);
  return [
    `kv ${name}: ${summary}\n`,
    `Usage: kv ${usage}\n`,
    `${description}\n`,
    `Examples:\n${examples.map((line) => `  $ ${line}\n`).join("")}`,
    ...(flags.length === 0 ? [] : [`Flags:\n${flags.map(flagHelp).join("")}`]),
    ...(settings === "" ? [] : [`Settings (cfg.yaml can have them, too):\n${settings}`]),
  ].join("\n");
}

function flagHelp(flag: Flag): string {
  const value = flag.value === undefined ? "" : ` ${flag.value}`;
  const fallback = flag.default === undefined ? "" : ` (default ${flag.default})`;
  const lines = wrap(`${flag.description}${fallback}`, WIDTH - 6, "      ");
  return `  --${flag.name}${value}\n${lines.join("\n")}\n`;
}

/** Every command has it. */
const HELP = flag("help", "show this help");

/**
 * Reads the words behind the command's name. `settings` are the names of flags that are settings; `loadConfig` checks
 * their values. Throws {@link UsageError}.
 */
export function parseCommandLine(
  words: readonly string[],
  command: Pick<Command, "flags" | "arity" | "usage">,
  settings: readonly string[],
): Pick<Context, "args" | "flags" | "typed"> {
  const flags = [...command.flags, HELP];
  const known = [...flags.map((flag) => flag.name), ...settings];
  const switches = flags.filter((flag) => flag.value === undefined).map((flag) => flag.name);
  const { _: args, ...typed } = parseArgs(spelledOut(words, switches, known), {
    boolean: switches,
    string: ["_", ...known.filter((name) => !switches.includes(name))],
    unknown: (word, key) => key === undefined ? true : rejectFlag(word, known),
  });
  for (const [name, value] of Object.entries(typed)) {
    if (value === "") throw new UsageError(`--${name} needs a value, as in --${name} VALUE`);
  }
  const values = new FlagValues(flags, typed);
  if (!values.boolean("help")) {
    flags.forEach((flag) => checkFlag(flag, typed[flag.name]));
    checkArity(args.map(String), command);
  }
  return { args: args.map(String), flags: values, typed };
}

/**
 * Writes every switch `--name` as `--name=true`. Otherwise the parser would take a word `true` or `false` behind it for
 * its value.
 */
function spelledOut(
  words: readonly string[],
  switches: readonly string[],
  known: readonly string[],
): string[] {
  const end = words.includes("--") ? words.indexOf("--") : words.length;
  return words.map((word, place) => {
    const [, name, value = "true"] = /^--([^=]+)(?:=(.*))?$/s.exec(word) ?? [];
    if (place >= end || name === undefined) return word;
    if (name.startsWith("no-") && !known.includes(name)) rejectFlag(word, known);
    if (!switches.includes(name)) return word;
    // The parser takes a first "no-" of a word with a value away.
    if (value === "true" || value === "false") return `--${name.replace(/^no-/, "$&$&")}=${value}`;
    throw new UsageError(`--${name} takes no value "${value}": write --${name}, or leave it out`);
  });
}

function checkFlag(flag: Flag, value: unknown): void {
  if (typeof value !== "string") return;
  const choices = flag.value?.split("|") ?? [];
  if (choices.length > 1 && !choices.includes(value)) {
    const hint = didYouMean(value, choices);
    throw new UsageError(`--${flag.name} must be ${choices.join(" or ")}, not "${value}"${hint}`);
  }
  const { min, max = Number.MAX_SAFE_INTEGER } = flag;
  if (min === undefined) return;
  const number = /^\d+$/.test(value) ? Number(value) : NaN;
  if (!(number >= min && number <= max)) {
    const bounds = max === Number.MAX_SAFE_INTEGER ? `from ${min} on` : `from ${min} to ${max}`;
    throw new UsageError(`--${flag.name} must be a whole number ${bounds}, not "${value}"`);
  }
}

function checkArity(
  args: readonly string[],
  { arity: [least, most] = [0, 0], usage }: Pick<Command, "arity" | "usage">,
) {
  if (args.length < least) throw new UsageError(`a word is missing. Type it as in: kv ${usage}`);
  if (args.length <= most) return;
  const first = JSON.stringify(args[most]);
  throw new UsageError(
    `${first} is one word too many. Type it as in: kv ${usage} (a word with blanks needs quotes)`,
  );
}

function rejectFlag(word: string, known: readonly string[]): never {
  const typed = word.split("=")[0]!;
  const nearest = closest(typed.replace(/^-+/, ""), known);
  if (nearest !== undefined) throw new UsageError(`there is no flag ${typed}; did you mean --${nearest}?`);
  throw new UsageError(`there is no flag ${typed}. If it is no flag, write -- before it`);
}
