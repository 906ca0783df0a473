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
} from "./framework/command.ts";
import { bytesOf, oneWord, stopSignal } from "./framework/io.ts";
import { deferred, onAbort } from "../core/client/abort.ts";
import type { Leader } from "../core/client/api.ts";
import { leaderOf, leadersOf } from "../core/client/election.ts";
import { jsonField } from "../core/platform/text.ts";

export const electCommand: Command = {
  summary: "stand in an election, or print who leads it",
  usage: "elect NAME [VALUE] [flags]",
  description:
    `With a VALUE, such as an address, it waits until it leads, and prints "leader TOKEN VALUE". Candidates
lead in the order of arrival, each with a higher fencing token. It resigns at Ctrl-C or SIGTERM. If it
loses the lead, the exit code is 6.

Without a VALUE it prints that line for the present leader, or "no leader" with the exit code 1.`,
  examples: ["kv elect scheduler 10.0.0.7:8080", "kv elect scheduler", "kv elect scheduler --follow"],
  arity: [1, 2],
  flags: [
    ...clientFlags,
    outputFlag,
    flag("ttl DURATION", "with a VALUE: the lead passes on this long after a crash (default 10s)"),
    flag("follow", "without a VALUE: also print each change, until Ctrl-C"),
  ],
  async run(context) {
    const { args, flags, typed } = context;
    const [name, value] = args as [string, string?];
    if (value !== undefined) {
      refuseTyped(typed, ["follow"], (flag) => `${flag} is not for a candidate: leave the VALUE out`);
      return await stand(context, name, bytesOf(value));
    }
    refuseTyped(typed, ["ttl"], (flag) => `${flag} is only for a candidate: give a VALUE`);
    if (flags.boolean("follow")) return await follow(context, name);
    const leader = await leaderOf(await context.connect(), name);
    print(context, leader);
    return leader === undefined ? ExitCode.notFound : ExitCode.done;
  },
};

async function stand(context: Context, name: string, value: Uint8Array): Promise<number> {
  const ttlMs = context.flags.duration("ttl");
  const client = await context.connect();
  const signal = untilStopped(context);
  let dequeued = Promise.resolve();
  const onBackgroundWork = (work: Promise<void>) => void (dequeued = work);
  try {
    const ttl = ttlMs === undefined ? {} : { ttlMs };
    await using lead = await client.lock(name, { value, signal, onBackgroundWork, ...ttl });
    print(context, { token: lead.token, value });
    const ended = deferred();
    onAbort(AbortSignal.any([signal, lead.lost]), ended.resolve);
    await ended.promise;
    lead.lost.throwIfAborted();
  } catch (error) {
    if (!signal.aborted) throw error;
  } finally {
    // A ticket that stayed behind would hold up the other candidates.
    await dequeued;
  }
  return ExitCode.done;
}

async function follow(context: Context, name: string): Promise<number> {
  const client = await context.connect();
  for await (const leader of leadersOf(client, name, { signal: untilStopped(context) })) {
    print(context, leader);
  }
  return ExitCode.done;
}

function untilStopped({ io }: Context): AbortSignal {
  const stop = new AbortController();
  void stopSignal(io, ["SIGINT", "SIGTERM"], "").then(() => stop.abort());
  return stop.signal;
}

function print(context: Context, leader: Leader | undefined): void {
  if (leader === undefined) return printResult(context, { found: false }, "no leader\n");
  const { token, value } = leader;
  const document = { found: true, token, ...jsonField("value", value) };
  printResult(context, document, `leader ${token} ${oneWord(value)}\n`);
}
