/** The steps that several actions of `kv admin` share: ask before, and wait after. */

import { type Context, UnfinishedError, UsageError } from "../framework/command.ts";
import { type Io, quietly } from "../framework/io.ts";
import { messageOf } from "../../core/platform/errors.ts";
import { readLines } from "../../core/platform/text_input.ts";

/** Says what will happen, and asks for a `yes` unless --yes was given. False: nothing is to be done. */
export async function confirmed({ io, flags }: Context, explanation: string): Promise<boolean> {
  io.err(explanation.trimEnd());
  if (flags.boolean("yes")) return true;
  if (!io.stdinIsTerminal) throw new UsageError("there is no terminal to ask you: add --yes to go on");
  io.err('Type "yes" to go on:');
  for await (const line of readLines(io.stdin(), "standard input")) {
    if (quietly(() => line.text().trim().toLowerCase()) === "yes") return true;
    break;
  }
  io.err("nothing was done");
  return false;
}

const LOOK_MS = 200;
/** After so long without any progress the command ends. */
const STALLED_MS = 30_000;

/**
 * Looks again and again until `left` finds nothing left to do, and prints what is left whenever it has changed. Resolves
 * with the last look. Rejects with {@link UnfinishedError} if it cannot see the end.
 */
export async function untilDone<T>(
  look: () => Promise<T>,
  left: (seen: T, sameForMs: number) => string | undefined,
  io: Io,
): Promise<T> {
  let before = "";
  let sameForMs = 0;
  for (;;) {
    let seen: T;
    try {
      seen = await look();
    } catch (error) {
      const what = "the change has begun; kv status shows whether it is done";
      throw new UnfinishedError(`${what}: ${messageOf(error)}`);
    }
    const now = left(seen, sameForMs);
    if (now === undefined) return seen;
    if (now !== before) io.err(now);
    sameForMs = now === before ? sameForMs + LOOK_MS : 0;
    before = now;
    if (sameForMs >= STALLED_MS) {
      const what = `no progress for ${STALLED_MS / 1000} s: ${now}`;
      throw new UnfinishedError(`${what}. The change goes on by itself; kv status shows what it waits for`);
    }
    await new Promise((resolve) => setTimeout(resolve, LOOK_MS));
  }
}
