/** The shell at a terminal: prompt, completion, history and its search. */

import process from "node:process";
import { createInterface, type Interface } from "node:readline";
import { ExitCode } from "../framework/command.ts";
import { bytesOf, type Io, oneWord } from "../framework/io.ts";
import { listKeys } from "../keyspace/stored.ts";
import { History, historyPath, isKept, LINES_MAX } from "./history.ts";
import type { Shell } from "./lines.ts";
import { settingFlags } from "../../core/platform/config.ts";
import { messageOf } from "../../core/platform/errors.ts";
import { environment } from "../../core/platform/system.ts";

export const OPENING = `This is a distributed key value system.
Supported operations include get, put, del, dump(only for debugging).
`;
export const PROMPT = "kv@ds$ ";

/** Returns the prompt. As in redis-cli, it names the database unless that is 0. */
function promptOf({ db }: Shell): string {
  return db === 0 ? PROMPT : PROMPT.replace("$", () => `[${db}]$`);
}

/** Runs until `exit` or Ctrl-D; resolves with the exit code. */
export async function runTerminal(shell: Shell, io: Io): Promise<number> {
  const history = new History(historyPath(environment));
  const lines = history.load();
  /** Interrupts the running command. Undefined if none is running, or it cannot be interrupted. */
  let interrupt: (() => void) | undefined;
  const readline = openReadline(
    shell,
    lines,
    () => interrupt === undefined ? dropLine(readline) : interrupt(),
  );
  const search = new Search(readline, lines, shell);
  const interrupted = () => new Promise<void>((resolve) => interrupt = resolve);
  let closed = false;
  const stdin = () => answer(readline);
  readline.on("close", () => {
    // Ctrl-D prints nothing. The next output needs a line of its own.
    if (!closed) io.err("");
    closed = true;
  });
  io.out(OPENING);
  readline.prompt();
  for await (const typed of readline) {
    const line = search.meant(typed);
    if (line !== typed) io.out(`${promptOf(shell)}${line}\n`);
    if (history.append(line)) lines.push(line);
    try {
      if (await shell.run(line, { ...io, interrupted, stdin }) === "exit") break;
    } catch (error) {
      io.err(messageOf(error));
    }
    interrupt = undefined;
    readline.setPrompt(promptOf(shell));
    // Lines that were typed before Ctrl-D still run.
    if (!closed) readline.prompt();
  }
  closed = true;
  readline.close();
  return ExitCode.done;
}

/** Reads one more line as the standard input of a command that asks for confirmation. */
async function* answer(readline: Interface): AsyncGenerator<Uint8Array> {
  const line = await new Promise<string>((resolve) => {
    readline.once("close", () => resolve(""));
    readline.question("", resolve);
  });
  yield new TextEncoder().encode(line);
}

function openReadline(shell: Shell, lines: readonly string[], onInterrupt: () => void): Interface {
  const readline = createInterface({
    input: process.stdin,
    output: process.stdout,
    terminal: true,
    prompt: promptOf(shell),
    history: lines.toReversed(),
    historySize: LINES_MAX,
    completer: (line: string, done: (error: null, result: [string[], string]) => void) => {
      complete(shell, line).then((result) => done(null, result), () => done(null, [[], line]));
    },
  });
  readline.on("SIGINT", onInterrupt);
  readline.on("history", (recalled: string[]) => isKept(recalled[0] ?? "") || recalled.shift());
  return readline;
}

/** Handles Ctrl-C at the prompt. As in other shells, it drops the line and does not exit. */
function dropLine(readline: Interface): void {
  readline.write(null, { ctrl: true, name: "e" });
  readline.write(null, { ctrl: true, name: "u" });
  process.stdout.write("^C (type exit or Ctrl-D to leave)\n");
  readline.prompt();
}

const KEYS_SHOWN_MAX = 50;
const KEYS_WAIT_MS = 1000;

/** The completions of the line's last word, and that word. */
async function complete(
  { names, commands, db, session: { client } }: Shell,
  line: string,
): Promise<[string[], string]> {
  const last = /\S*$/.exec(line)![0];
  const [name, ...rest] = line.trimStart().split(/\s+/);
  const matching = (words: readonly string[]) =>
    words.filter((word) => word.startsWith(last)).map((word) => `${word} `);
  if (rest.length === 0) return [matching(names), last];
  if (name === "help") return [matching(names), last];
  const { flags, choices, usage } = await commands.load(name!);
  const flagNames = [...flags.map((flag) => flag.name), ...settingFlags(name!)];
  if (last.startsWith("--")) return [matching(flagNames.map((flag) => `--${flag}`)), last];
  if (choices !== undefined && rest.length === 1) return [matching(choices), last];
  if (!/KEY|PREFIX/.test(usage) || (rest.length > 1 && name === "put")) return [[], last];
  const keys: string[] = [];
  const options = { keysOnly: true, limit: KEYS_SHOWN_MAX, timeoutMs: KEYS_WAIT_MS };
  for await (const { key } of listKeys(client, db, bytesOf(last), options)) keys.push(oneWord(key));
  return [keys.filter((key) => !key.startsWith('"')), last];
}

/**
 * The history search of Ctrl-R. The prompt shows the latest line that contains what is typed from then on. Ctrl-R again
 * searches further back, Enter runs the line, and Escape ends the search.
 */
class Search {
  #isOn = false;
  /** The number of newer matches that are skipped. */
  #skipped = 0;
  #found: string | undefined;

  constructor(
    private readonly readline: Interface,
    private readonly lines: readonly string[],
    private readonly shell: Shell,
  ) {
    process.stdin.on(
      "keypress",
      (_text: string, key: { readonly ctrl: boolean; readonly name?: string }) => this.#pressed(key),
    );
  }

  /** Returns the line to run: the one that the search has found, or else the one that was typed. */
  meant(typed: string): string {
    const line = this.#found ?? typed;
    this.#found = undefined;
    return line;
  }

  #pressed({ ctrl, name }: { readonly ctrl: boolean; readonly name?: string }): void {
    if (ctrl && name === "r") {
      this.#skipped = this.#isOn ? this.#skipped + 1 : 0;
      this.#isOn = true;
      this.#show();
    } else if (this.#isOn && (name === "return" || name === "enter")) this.#end();
    else if (this.#isOn && (name === "escape" || ctrl)) {
      this.#found = undefined;
      this.#end();
      this.readline.prompt(true);
    } else if (this.#isOn) {
      this.#skipped = 0;
      this.#show();
    }
  }

  #end(): void {
    this.#isOn = false;
    this.readline.setPrompt(promptOf(this.shell));
  }

  #show(): void {
    const wanted = this.readline.line;
    const found = this.lines.filter((line) => line.includes(wanted)).reverse();
    this.#found = found[Math.min(this.#skipped, found.length - 1)];
    this.readline.setPrompt(`(${this.#found ?? "no such line"}) search: `);
    this.readline.prompt(true);
  }
}
