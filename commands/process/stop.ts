/** The requests that stop a server: signals, and the end of its standard input. */

import type { Context } from "../framework/command.ts";
import { type Io, stopSignal } from "../framework/io.ts";
import { troublesOf } from "../../core/platform/troubles.ts";
import { systemClock } from "../../core/platform/system.ts";
import { KvError } from "../../core/platform/errors.ts";

/** Resolves at a signal. With --end-with-stdin the end of standard input counts as one. */
export function stopRequest(context: Context): Promise<string> {
  return orEndOfInput(context, stopSignal(context.io, ["SIGINT", "SIGTERM", "SIGHUP"]));
}

/**
 * Resolves when a process in the place of redis-server is asked to stop. It ignores SIGHUP, since it outlives its
 * terminal. Only a further SIGINT cuts a stop short, since a supervisor may send SIGTERM both to the process and to its
 * group.
 */
export function redisStopRequest(context: Context): Promise<string> {
  Deno.addSignalListener("SIGHUP", () => {});
  const message = "stopping; a further SIGINT stops at once";
  return orEndOfInput(context, stopSignal(context.io, ["SIGINT", "SIGTERM"], message, ["SIGINT"]));
}

function orEndOfInput({ io, flags }: Context, signal: Promise<string>): Promise<string> {
  return flags.boolean("end-with-stdin") ? Promise.race([signal, endOfInput(io)]) : signal;
}

/** The message that a server with --end-with-stdin prints when its standard input ends. */
export const INPUT_ENDED = "stopping: standard input has ended";

/** Resolves when the parent process has exited, or has closed the pipe to stop this one. */
async function endOfInput(io: Io): Promise<"end of input"> {
  try {
    for await (const _ of io.stdin());
  } catch {
    // A read error counts as the end of the input.
  }
  io.err(INPUT_ENDED);
  return "end of input";
}

/** The error with which a process must exit if it stops now, because a node of it has lost its files. */
export function lossAtStop(): KvError | undefined {
  const lost = troublesOf(systemClock).find(({ name }) => name === "files-gone");
  return lost && new KvError("damaged", `${lost.cause}, so a restart will not find this server's keys`);
}
