/** The shell at a terminal: prompt, history, and keys with a meaning of their own. */

import process from "node:process";
import { createInterface, type Interface } from "node:readline";
import { ExitCode } from "../framework/command.ts";
import { type Io, oneWord, quietly } from "../framework/io.ts";
import type { Shell } from "./lines.ts";
import { settingFlags } from "../../core/platform/config.ts";
import { messageOf } from "../../core/platform/errors.ts";
import { environment } from "../../core/platform/system.ts";
import { fileLines } from "../../core/platform/text_input.ts";

export const OPENING = `This is a distributed key value system.
Supported operations include get, put, del, dump(only for debugging).
`;
export const PROMPT = "kv@ds$ ";

/** Runs until `exit` or Ctrl-D; resolves with the exit code. */
export async function runTerminal(shell: Shell, io: Io): Promise<number> {
  const history = new History(historyPath(environment));
  const lines = history.load();
  /** Ends the command that runs; undefined: none does, or it ends by itself. */
  let interrupt: (() => void) | undefined;
  const readline = openReadline(
    shell,
    lines,
    () => interrupt === undefined ? dropLine(readline) : interrupt(),
  );
  const search = new Search(readline, lines);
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
    if (line !== typed) io.out(`${PROMPT}${line}\n`);
    if (line.trim() !== "") lines.push(line);
    history.append(line);
    try {
      if (await shell.run(line, { ...io, interrupted, stdin }) === "exit") break;
    } catch (error) {
      io.err(messageOf(error));
    }
    interrupt = undefined;
    // Lines that were typed before Ctrl-D are still carried out.
    if (!closed) readline.prompt();
  }
  closed = true;
  readline.close();
  return ExitCode.done;
}

/** Reads one more line, for a command that asks. */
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
    prompt: PROMPT,
    history: lines.toReversed(),
    historySize: LINES_MAX,
    completer: (line: string, done: (error: null, result: [string[], string]) => void) => {
      complete(shell, line).then((result) => done(null, result), () => done(null, [[], line]));
    },
  });
  readline.on("SIGINT", onInterrupt);
  return readline;
}

/** As in other shells, Ctrl-C drops the line and does not leave. */
function dropLine(readline: Interface): void {
  readline.write(null, { ctrl: true, name: "e" });
  readline.write(null, { ctrl: true, name: "u" });
  process.stdout.write("^C (type exit or Ctrl-D to leave)\n");
  readline.prompt();
}

const KEYS_SHOWN_MAX = 50;
const KEYS_WAIT_MS = 1000;

/** All that the last word of the line may become, and that word. */
async function complete(
  { names, commands, session: { client } }: Shell,
  line: string,
): Promise<[string[], string]> {
  const last = /\S*$/.exec(line)![0];
  const [name, ...rest] = line.trimStart().split(/\s+/);
  const beginningSo = (words: readonly string[]) =>
    words.filter((word) => word.startsWith(last)).map((word) => `${word} `);
  if (rest.length === 0) return [beginningSo(names), last];
  if (name === "help") return [beginningSo(names), last];
  const { flags, choices, usage } = await commands.load(name!);
  const flagNames = [...flags.map((flag) => flag.name), ...settingFlags(name!)];
  if (last.startsWith("--")) return [beginningSo(flagNames.map((flag) => `--${flag}`)), last];
  if (choices !== undefined && rest.length === 1) return [beginningSo(choices), last];
  if (!/KEY|PREFIX/.test(usage) || rest.length > 1 && name === "put") return [[], last];
  const keys: string[] = [];
  const options = { keysOnly: true, limit: KEYS_SHOWN_MAX, timeoutMs: KEYS_WAIT_MS };
  for await (const { key } of client.list(last, options)) keys.push(oneWord(key));
  return [keys.filter((key) => !key.startsWith('"')), last];
}

/**
 * Ctrl-R: the prompt shows the latest line that contains what is typed from then on. Ctrl-R again looks further back, Enter
 * carries the line out, and Escape ends the search.
 */
class Search {
  #isOn = false;
  /** How many later ones are passed over. */
  #passed = 0;
  #found: string | undefined;

  constructor(private readonly readline: Interface, private readonly lines: readonly string[]) {
    process.stdin.on(
      "keypress",
      (_text: string, key: { readonly ctrl: boolean; readonly name?: string }) => this.#pressed(key),
    );
  }

  /** The line that was found, or else the one that was typed. */
  meant(typed: string): string {
    const line = this.#found ?? typed;
    this.#found = undefined;
    return line;
  }

  #pressed({ ctrl, name }: { readonly ctrl: boolean; readonly name?: string }): void {
    if (ctrl && name === "r") {
      this.#passed = this.#isOn ? this.#passed + 1 : 0;
      this.#isOn = true;
      this.#show();
    } else if (this.#isOn && (name === "return" || name === "enter")) this.#end();
    else if (this.#isOn && (name === "escape" || ctrl)) {
      this.#found = undefined;
      this.#end();
      this.readline.prompt(true);
    } else if (this.#isOn) {
      this.#passed = 0;
      this.#show();
    }
  }

  #end(): void {
    this.#isOn = false;
    this.readline.setPrompt(PROMPT);
  }

  #show(): void {
    const wanted = this.readline.line;
    const found = this.lines.filter((line) => line.includes(wanted)).reverse();
    this.#found = found[Math.min(this.#passed, found.length - 1)];
    this.readline.setPrompt(`(${this.#found ?? "no such line"}) search: `);
    this.readline.prompt(true);
  }
}

const LINES_MAX = 1000;

/** `$XDG_STATE_HOME/kv/history`, else `~/.local/state/kv/history`; undefined without a home. */
export function historyPath(env: (name: string) => string | undefined): string | undefined {
  const state = env("XDG_STATE_HOME");
  if (state) return `${state}/kv/history`;
  const home = env("HOME");
  return home ? `${home}/.local/state/kv/history` : undefined;
}

/** The lines typed in earlier runs of the shell. If they cannot be read or kept, the shell works all the same. */
export class History {
  /** Without a `path` nothing is kept. */
  constructor(private readonly path: string | undefined) {}

  /** The last lines, the oldest first. Shortens a file that is twice as long. */
  load(): string[] {
    return this.#quietly((path) => {
      const texts = Array.from(fileLines(path), (line) => quietly(() => line.text()) ?? "");
      const all = texts.filter((line) => line !== "");
      const kept = all.slice(-LINES_MAX);
      if (all.length > 2 * LINES_MAX) Deno.writeTextFileSync(path, kept.join("\n") + "\n");
      return kept;
    }) ?? [];
  }

  /** Writes at once, so that a killed shell and two shells side by side keep theirs. Only the user may read the file. */
  append(line: string): void {
    if (line.trim() === "") return;
    this.#quietly((path) => {
      Deno.mkdirSync(path.slice(0, path.lastIndexOf("/")), { recursive: true });
      Deno.writeTextFileSync(path, line + "\n", { append: true, mode: 0o600 });
    });
  }

  #quietly<T>(use: (path: string) => T): T | undefined {
    const { path } = this;
    return path === undefined ? undefined : quietly(() => use(path));
  }
}
