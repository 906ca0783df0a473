/** `kv shell`: runs commands line by line, at a terminal or from a script. */

import { clientFlags, type Command } from "./framework/command.ts";
import { databaseFlag, databaseOf } from "./keyspace/stored.ts";
import { Shell } from "./shell/lines.ts";
import { runScript, scriptLines } from "./shell/script.ts";

export const shellCommand: Command = {
  summary: "run commands interactively, or from a script",
  usage: "shell [flags]",
  description: `Reads commands line by line, without "kv" before them: get KEY, put KEY VALUE, list PREFIX and
others. help lists them, exit leaves, and "# " begins a comment. At a terminal, Tab completes
commands, flags and keys, Ctrl-R searches the history, and Ctrl-C stops a command.

select N, or --db, makes all commands on keys use that Redis database.

From a pipe it prints only results, and errors on standard error with their line number. It goes
on after an error. The exit code is that of the first error; without one it is 1 if the condition
of a write failed, and otherwise that of the last command.`,
  examples: ["kv shell --addr :9666,127.0.0.1:9667", "printf 'put a 1\\nget a\\n' | kv shell --addr :9666"],
  flags: [...clientFlags, databaseFlag],
  async run({ io, flags, config, connect, commands }) {
    const db = databaseOf(flags);
    const shell = new Shell(
      { client: await connect(), config, addresses: flags.text("addr") },
      connect,
      commands,
      db,
    );
    if (!io.stdinIsTerminal) return await runScript(shell, scriptLines(io), io);
    return await (await import("./shell/terminal.ts")).runTerminal(shell, io);
  },
};
