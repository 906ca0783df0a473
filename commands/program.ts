/** The table of commands, and the code that runs a command line. */

import {
  type Command,
  type Commands,
  type Context,
  ExitCode,
  exitCodeOf,
  loadFailure,
  type Session,
  UsageError,
} from "./framework/command.ts";
import { isFlag, parseCommandLine, splitCommandLine } from "./framework/command_line.ts";
import type { Io } from "./framework/io.ts";
import { findName, flagForCommand, unknownCommand } from "./framework/names.ts";
import type { Client } from "../core/client/api.ts";
import { type Config, configOf, loadConfig, settingFlags } from "../core/platform/config.ts";
import { messageOf } from "../core/platform/errors.ts";
import { passwordOfEnvironment } from "../core/platform/password.ts";
import { SETTING_VARIABLES } from "../core/platform/settings.ts";
import { environment, shortLivedClock, stderrLog } from "../core/platform/system.ts";
import { didYouMean, excerpt } from "../core/platform/text.ts";

/**
 * The commands, in the order of `kv --help-all`. Each is loaded on demand, so that it starts fast. To add a command, write
 * its file, add a row here, and name it in the overview of framework/help.ts.
 */
export const COMMANDS: ReadonlyMap<string, () => Promise<Command>> = new Map([
  ["up", async () => (await import("./up.ts")).upCommand],
  ["server", async () => (await import("./server.ts")).serverCommand],
  ["shell", async () => (await import("./shell.ts")).shellCommand],
  ["get", async () => (await import("./get.ts")).getCommand],
  ["put", async () => (await import("./keys.ts")).putCommand],
  ["del", async () => (await import("./keys.ts")).delCommand],
  ["add", async () => (await import("./keys.ts")).addCommand],
  ["ttl", async () => (await import("./ttl.ts")).ttlCommand],
  ["expire", async () => (await import("./ttl.ts")).expireCommand],
  ["txn", async () => (await import("./txn.ts")).txnCommand],
  ["call", async () => (await import("./call.ts")).callCommand],
  ["lock", async () => (await import("./lock.ts")).lockCommand],
  ["list", async () => (await import("./listing.ts")).listCommand],
  ["count", async () => (await import("./listing.ts")).countCommand],
  ["watch", async () => (await import("./listing.ts")).watchCommand],
  ["elect", async () => (await import("./elect.ts")).electCommand],
  ["dump", async () => (await import("./dump.ts")).dumpCommand],
  ["status", async () => (await import("./status.ts")).statusCommand],
  ["config", async () => (await import("./config.ts")).configCommand],
  ["health", async () => (await import("./health.ts")).healthCommand],
  ["explain", async () => (await import("./explain.ts")).explainCommand],
  ["plan", async () => (await import("./plan.ts")).planCommand],
  ["user", async () => (await import("./user.ts")).userCommand],
  ["cert", async () => (await import("./cert.ts")).certCommand],
  ["admin", async () => (await import("./admin.ts")).adminCommand],
  ["bench", async () => (await import("./bench.ts")).benchCommand],
  ["export", async () => (await import("./export.ts")).exportCommand],
  ["import", async () => (await import("./import.ts")).importCommand],
  ["compare", async () => (await import("./compare.ts")).compareCommand],
  ["backup", async () => (await import("./backup.ts")).backupCommand],
  ["restore", async () => (await import("./restore.ts")).restoreCommand],
  ["archive", async () => (await import("./archive.ts")).archiveCommand],
  ["history", async () => (await import("./history.ts")).historyCommand],
  ["master", async () => (await import("./master.ts")).masterCommand],
  ["data", async () => (await import("./data.ts")).dataCommand],
  ["standby", async () => (await import("./standby.ts")).standbyCommand],
  ["redis", async () => (await import("./redis.ts")).redisCommand],
  ["completion", async () => (await import("./completion.ts")).completionCommand],
  ["licenses", async () => (await import("./licenses.ts")).licensesCommand],
]);

/** Opens the client of a command; tests pass a fake. */
type Connect = (config: Config, addresses: string | undefined, isShortLived?: boolean) => Promise<Client>;

const realClient: Connect = async (config, addresses, isShortLived) => {
  const { timeoutMs, pingPeriodMs, logLevel, tls } = config;
  if (!isShortLived || tls !== "off" || passwordOfEnvironment() !== undefined) {
    const { connect } = await import("../core/client/connect.ts");
    const { transitionOf } = await import("../core/host/transition.ts");
    const transition = tls === "off" ? undefined : transitionOf(config);
    return connect(addresses, { timeoutMs, pingPeriodMs, logLevel, tls, transition });
  }
  const [{ openClient }, { CliTransport }] = await Promise.all([
    import("../core/client/open.ts"),
    import("../core/rpc/cli_transport.ts"),
  ]);
  const ports = { clock: shortLivedClock, log: stderrLog(logLevel, "kv") };
  return openClient(
    addresses,
    { timeoutMs, pingPeriodMs, ...ports },
    ({ clock }) => new CliTransport(clock),
  );
};

const NAMES = [...COMMANDS.keys()];
/** The words that are typed like commands, but have no entry in {@link COMMANDS}. */
const BUILT_IN = ["help", "version"];

/**
 * Runs kv with the words after its name on the command line. Resolves with the exit code, and never rejects. Tests pass
 * a `connect` of their own.
 */
export async function program(
  words: readonly string[],
  io: Io,
  connect: Connect = realClient,
): Promise<number> {
  let help = "kv help";
  try {
    // Deno has replaced invalid bytes with U+FFFD. Keys that differ only in those bytes would be the same.
    if (words.some((word) => word.includes("\ufffd"))) {
      throw new UsageError(
        'an argument is not UTF-8. In kv shell, "\\xHH" is any byte; kv put KEY - reads any value from standard input',
      );
    }
    if (words.length === 0) {
      io.err((await overview()).trimEnd());
      return ExitCode.usage;
    }
    const { name, before, after } = await locateCommand(words);
    if (name === "version") {
      const { VERSION } = await import("../core/platform/version.ts");
      io.out(`kv ${VERSION}\n`);
      return ExitCode.done;
    }
    if (name === "help") {
      const topic = after.find((word) => !isFlag(word) && !BUILT_IN.includes(word));
      const isFull = words.includes("--help-all");
      io.out(topic === undefined ? await overview(isFull) : await commandHelp(topic, isFull));
      return ExitCode.done;
    }
    help = `kv help ${name}`;
    return await runCommand(name, [...before, ...after], io, connect);
  } catch (error) {
    // The reader has seen enough, as in `kv dump | head -1`.
    if (error instanceof Deno.errors.BrokenPipe) return ExitCode.other;
    const isUnloaded = error instanceof TypeError && "code" in error && error.code === "ERR_MODULE_NOT_FOUND";
    io.err(`kv: ${isUnloaded ? loadFailure(error) : messageOf(error)}`);
    if (error instanceof UsageError) io.err(`Help: ${help}`);
    return exitCodeOf(error);
  }
}

/**
 * Finds the command among the words. Flags may come before it, and a flag's value may look like a command, as in
 * `kv --dir data up`. So the command is the first name before which stand only flags of that command.
 */
export async function locateCommand(
  words: readonly string[],
): Promise<{ name: string; before: readonly string[]; after: readonly string[] }> {
  const builtIn: Record<string, string> = {
    "--help": "help",
    "--help-all": "help",
    "-h": "help",
    "--version": "version",
  };
  let problem: unknown;
  for (const [i, word] of words.entries()) {
    const before = words.slice(0, i);
    const after = words.slice(i + 1);
    const name = isFlag(word) ? builtIn[word] : findName(word, [...NAMES, ...BUILT_IN]);
    const mayBeValue = /^--?[^=]+$/.test(before.at(-1) ?? "");
    if (name === undefined) {
      if (isFlag(word) || mayBeValue) continue;
      throw problem ?? unknownCommand(word, NAMES);
    }
    if (BUILT_IN.includes(name)) return { name, before, after };
    try {
      const [stray] = splitCommandLine(before, (await loadCommand(name)).flags, settingFlags(name)).args;
      if (stray === undefined) return { name, before, after };
      problem = unknownCommand(stray, NAMES);
    } catch (error) {
      problem = error;
    }
    if (!mayBeValue) break;
  }
  throw flagForCommand(words) ?? problem ??
    new UsageError("the command is missing. Usage: kv COMMAND [arguments] [flags]");
}

function commandName(typed: string): string {
  const name = findName(typed, NAMES);
  if (name === undefined) throw unknownCommand(typed, NAMES);
  return name;
}

async function loadCommand(typed: string): Promise<Command> {
  return await COMMANDS.get(commandName(typed))!();
}

/** Runs a command, and closes the clients that it opened. `session` is given for the commands of a shell. */
async function runCommand(
  name: string,
  words: readonly string[],
  io: Io,
  connect: Connect,
  session?: Session,
): Promise<number> {
  const command = await loadCommand(name);
  const settings = settingFlags(name);
  const { args, flags, typed, userCommand } = parseCommandLine(words, command, settings);
  if (flags.boolean("help") || flags.boolean("help-all")) {
    io.out(await commandHelp(name, flags.boolean("help-all")));
    return ExitCode.done;
  }
  if (userCommand !== undefined && session !== undefined) {
    throw new UsageError(`the shell starts no programs: run kv ${name} outside of it`);
  }
  const keepsRunning = command.keepsRunningWith !== undefined && flags.boolean(command.keepsRunningWith);
  if (keepsRunning && session !== undefined) {
    throw new UsageError(`${name} --${command.keepsRunningWith} keeps running: use it outside of the shell`);
  }
  if (command.choices !== undefined) checkChoice(name, args[0]!, command.choices);
  const given: Context["typed"] = {
    tls: session?.config.tls ?? environment(SETTING_VARIABLES.tls),
    "tls-transition": session?.config.tlsTransition ?? environment(SETTING_VARIABLES.tlsTransition),
    ...typed,
  };
  // `kv up` and `kv redis` have no transition to TLS, although they may share the cfg.yaml of the servers.
  const overrides = {
    "tls-transition": "no",
    ...Object.fromEntries(settings.map((flag) => [flag, given[flag]])),
  };
  const shared = ["addr", "cfg", ...settings].some((flag) => flag in typed) ? undefined : session;
  const config = session === undefined || "cfg" in typed
    ? await loadConfig(
      flags.text("cfg"),
      overrides,
      (warning) => io.err(`kv: ${warning}`),
      command.defaults?.(typed),
    )
    : shared?.config ?? configOf(new Map(), overrides, [], session.config);
  const clients: Client[] = [];
  const open: Context["connect"] = async (
    addresses = flags.text("addr") ?? session?.addresses,
    tls = config.tls,
  ) => {
    const client = shared?.client ??
      await connect({ ...config, tls }, addresses, command.isShortLived && !keepsRunning);
    if (shared === undefined) clients.push(client);
    if (io.signal?.aborted) client.close();
    if ("db" in typed) await (await import("./keyspace/stored.ts")).checkDatabaseFlag(client, flags);
    return client;
  };
  const commands: Commands = {
    names: NAMES,
    load: loadCommand,
    run: (name, words, io, session) => runCommand(name, words, io, connect, session),
    help: commandHelp,
  };
  const closeClients = () => clients.forEach((client) => client.close());
  io.signal?.addEventListener("abort", closeClients);
  try {
    io.signal?.throwIfAborted();
    return await command.run({ io, args, flags, typed, userCommand, config, connect: open, commands });
  } finally {
    closeClients();
  }
}

function checkChoice(command: string, word: string, choices: readonly string[]): void {
  if (choices.includes(word)) return;
  const hint = didYouMean(word, choices);
  throw new UsageError(`there is no kv ${command} ${excerpt(word)}${hint}: choose ${choices.join(", ")}`);
}

async function commandHelp(typed: string, isFull = false): Promise<string> {
  const name = commandName(typed);
  return (await import("./framework/help.ts")).commandHelp(name, await loadCommand(name), isFull);
}

async function overview(isFull = false): Promise<string> {
  const help = await import("./framework/help.ts");
  if (!isFull) return help.shortOverview();
  return help.fullOverview(
    await Promise.all(NAMES.map(async (name) => [name, await loadCommand(name)] as const)),
  );
}
