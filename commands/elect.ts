/** `kv elect`: stands in an election, or tells who leads it. */

import {
  clientFlags,
  type Command,
  type Context,
  ExitCode,
  flag,
  outputFlag,
  printResult,
  refuseTyped,
  UsageError,
} from "./framework/command.ts";
import { bytesOf, oneWord, stopSignal } from "./framework/io.ts";
import { connectToDatabase } from "./keyspace/stored.ts";
import { lockFlags, runLocked } from "./lock.ts";
import type { Leader } from "../core/client/api.ts";
import { leaderOf, leadersOf } from "../core/client/election.ts";
import { jsonField } from "../core/platform/text.ts";

export const electCommand: Command = {
  summary: "stand in an election, or print who leads it",
  usage: "elect NAME [VALUE] [flags] [-- COMMAND...]",
  description:
    `With a VALUE, such as an address, it waits until it leads, runs the command, and resigns. Candidates
lead in the order of arrival. The fencing token, signals and exit codes are those of kv lock. Without
a command, it prints "leader TOKEN VALUE", and leads until Ctrl-C.

Without a VALUE it prints that line for the present leader, or "no leader" with the exit code 1.`,
  examples: [
    "kv elect scheduler 10.0.0.7:8080 -- ./schedule.sh",
    "kv elect scheduler",
    "kv elect scheduler --follow",
  ],
  arity: [1, 2],
  takesCommand: true,
  flags: [
    ...clientFlags,
    outputFlag,
    ...lockFlags,
    flag("follow", "without a VALUE: also print each change, until Ctrl-C"),
  ],
  async run(context) {
    const { args, flags, typed } = context;
    const [name, text] = args as [string, string?];
    if (text !== undefined) {
      if (context.io.isLineByLine) {
        throw new UsageError(
          "the shell only tells who leads: to stand as a candidate, run kv elect outside of it",
        );
      }
      refuseTyped(typed, ["follow"], (flag) => `${flag} is not for a candidate: leave the VALUE out`);
      const value = bytesOf(text);
      return await runLocked(context, { value, announce: (token) => print(context, { token, value }) });
    }
    refuseTyped(typed, ["ttl", "wait"], (flag) => `${flag} is only for a candidate: give a VALUE`);
    if (flags.boolean("follow")) return await follow(context, name);
    const leader = await leaderOf(await connectToDatabase(context), name);
    print(context, leader);
    return leader === undefined ? ExitCode.notFound : ExitCode.done;
  },
};

async function follow(context: Context, name: string): Promise<number> {
  const client = await connectToDatabase(context);
  const stop = new AbortController();
  void stopSignal(context.io, ["SIGINT", "SIGTERM"], "").then(() => stop.abort());
  for await (const leader of leadersOf(client, name, { signal: stop.signal })) print(context, leader);
  return ExitCode.done;
}

function print(context: Context, leader: Leader | undefined): void {
  if (leader === undefined) return printResult(context, { found: false }, "no leader\n");
  const { token, value } = leader;
  const document = { found: true, token, ...jsonField("value", value) };
  printResult(context, document, `leader ${token} ${oneWord(value)}\n`);
}
