/** The shell at a terminal: it reads an entry, runs its lines, and stops them at Ctrl-C. */

import { complete } from "./completion.ts";
import { readEntry, type Terminal } from "./editor.ts";
import { History, historyPath } from "./history.ts";
import type { Shell } from "./lines.ts";
import { openTerminal } from "./tty.ts";
import { ExitCode, exitCodeOf } from "../framework/command.ts";
import { type Io, KILLED } from "../framework/io.ts";
import { KvError, messageOf } from "../../core/platform/errors.ts";
import { countOf } from "../../core/platform/quantities.ts";
import { environment } from "../../core/platform/system.ts";

export const OPENING = `This is a distributed key value system.
Supported operations include get, put, del, dump(only for debugging).
`;
export const PROMPT = "kv@ds$ ";

/** Returns the prompt. As in redis-cli, it names the database unless that is 0. */
function promptOf({ db }: Shell): string {
  return db === 0 ? PROMPT : PROMPT.replace("$", () => `[${db}]$`);
}

/** Runs at the terminal of this process until `exit` or Ctrl-D; resolves with the exit code. */
export async function runTerminal(shell: Shell, io: Io): Promise<number> {
  using terminal = openTerminal(io);
  return await converse(shell, io, terminal, new History(historyPath(environment)));
}

/** Does the work of {@link runTerminal}, at any terminal. */
export async function converse(shell: Shell, io: Io, terminal: Terminal, file: History): Promise<number> {
  const history = file.load();
  const aids = { history, complete: (line: string) => complete(shell, line) };
  io.out(OPENING);
  for (;;) {
    const entry = await readEntry(terminal, promptOf(shell), aids);
    if (entry === "ended") return ExitCode.done;
    if (entry === "interrupted") {
      io.err("(type exit or Ctrl-D to leave)");
      continue;
    }
    const lines = entry.text.trimEnd().split("\n");
    for (const [i, line] of lines.entries()) {
      if (file.append(line)) history.push(line);
      const end = await new Job(shell, io, terminal).run(line);
      if (end === "exit") return ExitCode.done;
      if (end === "stuck") return KILLED;
      if (end === "done") continue;
      const left = lines.length - i - 1;
      if (left > 0) io.err(`not run: ${countOf(left, "more line")}`);
      break;
    }
  }
}

/**
 * One line while it runs. Each Ctrl-C takes the next step that is left:
 *
 * 1. A command that has called `Io.interrupted` is asked to finish.
 * 2. `Io.signal` aborts, and the command's connections are closed, as if its process had ended.
 * 3. The shell exits, since a prompt would claim that nothing runs.
 */
class Job {
  #finish: PromiseWithResolvers<void> | undefined;
  readonly #abort = new AbortController();
  readonly #stuck = Promise.withResolvers<"stuck">();
  #isInterrupted = false;
  #printedLines = 0;

  constructor(private readonly shell: Shell, private readonly io: Io, private readonly terminal: Terminal) {}

  async run(line: string): Promise<"done" | "interrupted" | "exit" | "stuck"> {
    const { shell, io, terminal: { keyboard } } = this;
    if (keyboard.takeInterrupt()) {
      io.err("^C\ninterrupted: nothing was done");
      return "interrupted";
    }
    keyboard.onInterrupt = () => this.#interrupt();
    try {
      const result = await Promise.race([shell.run(line, this.#commandIo()), this.#stuck.promise]);
      if (result === "exit" || result === "stuck") return result;
    } catch (error) {
      io.progress?.("");
      io.err(this.#explain(error));
    } finally {
      keyboard.onInterrupt = undefined;
    }
    if (this.#abort.signal.aborted) await shell.reconnect();
    return this.#isInterrupted ? "interrupted" : "done";
  }

  #commandIo(): Io {
    return {
      ...this.io,
      signal: this.#abort.signal,
      interrupted: () => (this.#finish ??= Promise.withResolvers()).promise,
      stdin: () => this.#answer(),
      out: (text) => {
        if (typeof text === "string") this.#printedLines += text.split("\n").length - 1;
        this.io.out(text);
      },
    };
  }

  #interrupt(): void {
    const isFirst = !this.#isInterrupted;
    this.#isInterrupted = true;
    this.io.progress?.("");
    this.io.err("^C");
    if (isFirst && this.#finish !== undefined) return this.#finish.resolve();
    if (this.#abort.signal.aborted) return this.#stuck.resolve("stuck");
    this.#abort.abort(new KvError("unavailable", "interrupted"));
    this.shell.session.client.close();
  }

  /** Returns the message for the command's error. One that has changed something says itself how far it got. */
  #explain(error: unknown): string {
    if (!this.#isInterrupted) return messageOf(error);
    if (exitCodeOf(error) !== ExitCode.unavailable) return `interrupted: ${messageOf(error)}`;
    if (this.#printedLines === 0) return "interrupted: nothing was done";
    return `interrupted after ${countOf(this.#printedLines, "line")} of output`;
  }

  /** Reads one more entry as the standard input of a command that asks for a confirmation or a value. */
  async *#answer(): AsyncGenerator<Uint8Array> {
    const { keyboard } = this.terminal;
    keyboard.onInterrupt = undefined;
    const entry = await readEntry(this.terminal, "");
    keyboard.onInterrupt = () => this.#interrupt();
    if (typeof entry === "string") {
      this.#isInterrupted = true;
      throw new KvError("unavailable", "there was no answer");
    }
    yield new TextEncoder().encode(entry.text);
  }
}
