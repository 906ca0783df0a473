/** The steps that several actions of `kv admin` share: confirming a change, and waiting for it. */

import { TransferWatch } from "./transfer_watch.ts";
import { type Context, UnfinishedError, UsageError } from "../framework/command.ts";
import type { Io } from "../framework/io.ts";
import type { Client } from "../../core/client/api.ts";
import { messageOf, quietly } from "../../core/platform/errors.ts";
import { size } from "../../core/platform/quantities.ts";
import type { Ring } from "../../core/ring/ring.ts";

/**
 * Prints what will happen, and asks for a `yes` unless --yes was given. Resolves with false if the operator declines.
 */
export async function confirmed({ io, flags }: Context, explanation: string): Promise<boolean> {
  io.err(explanation.trimEnd());
  if (flags.boolean("yes")) return true;
  if (!io.stdinIsTerminal) throw new UsageError("there is no terminal to ask for confirmation: add --yes");
  io.err('Type "yes" to go on:');
  // Short commands import this file, and the reader takes long to load.
  const { readLines } = await import("../../core/platform/text_input.ts");
  for await (const line of readLines(io.stdin(), "standard input")) {
    if (quietly(() => line.text().trim().toLowerCase()) === "yes") return true;
    break;
  }
  io.err("nothing was done");
  return false;
}

const POLL_MS = 200;
/** An action of `kv admin` stops waiting for its change, and exits, after this long without progress. */
const STALLED_MS = 30_000;

/**
 * Polls until `left` reports no remaining work, and prints that work whenever it changes. Resolves with the last result
 * of `poll`. Rejects with {@link UnfinishedError} if a poll fails or progress stalls. With `transfers`, bytes that are
 * copied count as progress too.
 */
export async function untilDone<T>(
  poll: () => Promise<T>,
  left: (seen: T, sameForMs: number) => string | undefined,
  io: Io,
  transfers?: TransferWatch,
): Promise<T> {
  let before = "";
  let printed = "";
  let sameForMs = 0;
  for (;;) {
    let seen: T;
    try {
      io.signal?.throwIfAborted();
      seen = await poll();
    } catch (error) {
      const what = "the change has begun; kv status shows whether it is done";
      throw new UnfinishedError(`${what}: ${messageOf(error)}`);
    }
    const now = left(seen, sameForMs);
    if (now === undefined) return seen;
    const copying = transfers?.poll() ?? "still";
    let line = transfers?.bytesLeft ? `${now}; ${size(transfers.bytesLeft)} in transfer` : now;
    if (transfers?.isBuilding) line += "; search indexes are being built";
    if (line !== printed) io.err(line);
    printed = line;
    const hasProgressed = now !== before || copying === "advanced";
    sameForMs = hasProgressed ? 0 : sameForMs + POLL_MS;
    before = now;
    if (sameForMs >= STALLED_MS) {
      const what = `no progress for ${STALLED_MS / 1000} s: ${now}`;
      throw new UnfinishedError(`${what}. The change goes on by itself; kv status shows what it waits for`);
    }
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}

/**
 * Runs {@link untilDone} for a change of the ring that copies slots. Copied bytes count as progress, since one large
 * slot can take hours.
 */
export function untilMoved(
  client: Client,
  left: (ring: Ring, sameForMs: number) => string | undefined,
  io: Io,
): Promise<Ring> {
  return untilDone(() => client.ring(), left, io, new TransferWatch(client));
}
