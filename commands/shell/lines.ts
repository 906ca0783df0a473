/** Runs lines of the shell as commands. */

import { type Command, type Commands, ExitCode, type Session, UsageError } from "../framework/command.ts";
import type { Io } from "../framework/io.ts";
import { findName, unknownCommand } from "../framework/names.ts";
import { checkDatabaseExists, parseDatabase } from "../keyspace/stored.ts";
import { splitWords, type Word } from "./words.ts";
import type { Client } from "../../core/client/api.ts";

/** The commands that the shell does not offer. They run servers or programs, or need standard input or output for themselves. */
const OUTSIDE_ONLY = [
  "up",
  "server",
  "shell",
  "master",
  "data",
  "standby",
  "redis",
  "lock",
  "export",
  "import",
  "completion",
  "licenses",
];
/** The commands that read a VALUE of `-` from standard input. */
const READS_VALUES = ["put", "txn"];
/** The shell's own commands, with their usage and summary. */
const BUILT_IN = {
  select: ["select N", "use Redis database N from now on"],
  help: ["help [COMMAND]", "print this list, or the help of a command"],
  exit: ["exit", "leave; Ctrl-D does the same"],
} as const;
const USAGE_WIDTH = 18;

/** The exit code of a line's command; "exit" if the shell must end; "blank" if the line has no command. */
export type LineResult = number | "exit" | "blank";

/** Runs the lines of a shell session as commands, which share one client. */
export class Shell {
  readonly names: readonly string[];

  /**
   * Creates a shell.
   *
   * @param connect opens another client like that of the session
   * @param db the selected database, which is the default of --db
   */
  constructor(
    public session: Session,
    private readonly connect: () => Promise<Client>,
    readonly commands: Commands,
    public db: number = 0,
  ) {
    this.names = [...commands.names.filter((name) => !OUTSIDE_ONLY.includes(name)), ...Object.keys(BUILT_IN)];
  }

  /** Replaces the session's client, after that was closed to stop a command. */
  async reconnect(): Promise<void> {
    this.session = { ...this.session, client: await this.connect() };
  }

  /** Runs one line. Rejects with {@link UsageError} if it is malformed, and with the errors of its command. */
  async run(line: string, io: Io): Promise<LineResult> {
    const words = splitWords(line);
    if (words[0]?.text === "kv") words.shift();
    const [first, ...rest] = words;
    if (first === undefined) return "blank";
    const name = this.#nameOf(first.text);
    if (name === "exit") return "exit";
    if (name === "select") {
      if (rest.length !== 1) throw new UsageError("give the number of a database: select 1");
      const db = parseDatabase(rest[0]!.text, "that");
      await checkDatabaseExists(this.session.client, db);
      this.db = db;
      io.out(`database ${this.db}\n`);
      return ExitCode.done;
    }
    if (name === "help" && rest.length > 1 && rest[0]!.text === "call") {
      return await this.commands.run("call", ["--", "help", rest[1]!.text], io, this.session);
    }
    if (name === "help") {
      const topic = rest[0]?.text ?? "help";
      const isOverview = findName(topic, Object.keys(BUILT_IN)) !== undefined;
      io.out(await (isOverview ? this.#overview() : this.commands.help(topic)));
      return ExitCode.done;
    }
    const command = await this.commands.load(name);
    const typed = commandLine(rest, command);
    if (this.db !== 0 && command.flags.some((flag) => flag.name === "db")) typed.unshift(`--db=${this.db}`);
    // The standard input of a script is the script.
    const isDashText = !io.stdinIsTerminal || !(READS_VALUES.includes(name) && hasBareDash(rest));
    return await this.commands.run(name, typed, { ...io, isLineByLine: true, isDashText }, this.session);
  }

  #nameOf(typed: string): string {
    const name = findName(typed, this.names);
    if (name !== undefined) return name;
    const outside = findName(typed, OUTSIDE_ONLY);
    if (outside !== undefined) {
      throw new UsageError(`there is no command "${outside}" here: run kv ${outside}`);
    }
    throw unknownCommand(
      typed,
      this.names,
      "; type help to see all commands, or call help for those of Redis",
    );
  }

  async #overview(): Promise<string> {
    const commands = this.names.filter((name) => !(name in BUILT_IN)).map(async (name) => {
      const { usage, summary } = await this.commands.load(name);
      const short = usage.replace(" [flags]", "").replace(" [-- COMMAND...]", "");
      return [short.length > USAGE_WIDTH ? `${name} ...` : short, summary] as const;
    });
    const rows = [...await Promise.all(commands), ...Object.values(BUILT_IN)];
    return rows.map(([usage, summary]) => `  ${usage.padEnd(USAGE_WIDTH)}  ${summary}\n`).join("") +
      `Words with spaces need quotes: put "my key" 'a value'. Double quotes have the escapes
\\n \\t \\r \\" \\' \\\\ and \\xHH (a byte). "# " begins a comment.
`;
  }
}

/** Whether the line has a `-` without quotes. Throws {@link UsageError} if it also has one in quotes. */
function hasBareDash(words: readonly Word[]): boolean {
  const dashes = words.filter(({ text }) => text === "-");
  if (dashes.every(({ isQuoted }) => isQuoted)) return false;
  if (dashes.every(({ isQuoted }) => !isQuoted)) return true;
  throw new UsageError(
    'the line has both - and "-": quote all to store a dash, or none to be asked for the value',
  );
}

/**
 * Converts the words of a shell line to those that would be typed after `kv NAME`. In the shell, only an unquoted word
 * that begins with two dashes is a flag.
 */
export function commandLine(words: readonly Word[], { flags }: Command): string[] {
  const switches = [
    "--help",
    ...flags.filter(({ value }) => value === undefined).map(({ name }) => `--${name}`),
  ];
  const isFlag = (word: Word) => !word.isQuoted && /^--./.test(word.text);
  const typed: string[] = [];
  const args: string[] = [];
  for (let i = 0; i < words.length; i++) {
    const word = words[i]!;
    const next = words[i + 1];
    const takesNext = next !== undefined && !isFlag(next) && !word.text.includes("=") &&
      !switches.includes(word.text);
    if (!isFlag(word)) args.push(word.text);
    else typed.push(takesNext ? `${word.text}=${words[++i]!.text}` : word.text);
  }
  return [...typed, "--", ...args];
}
