/** Applies a log of commands in order. Transactions share a unit, and none is split. */

import type { CommandLog, Place, Transaction } from "./command_log.ts";
import { UNIT_WEIGHT, weightOf } from "./snapshot.ts";
import { ReplyError } from "../../router/calls.ts";
import { isOutage, type PsyncCheckpoint, type Replayer } from "../../router/replay.ts";

export interface Applying {
  readonly replayer: Pick<Replayer, "commit">;
  readonly log: CommandLog;
  /**
   * Returns the record of progress which says that Redis' command stream is applied up to `place`. It is committed
   * together with the transactions before that place.
   */
  checkpointAt(place: Place): PsyncCheckpoint;
  committed(place: Place, commands: number): void;
  warn(text: string): void;
}

/**
 * Applies the transactions that end in this chunk of the log. At one that cannot be applied it rejects with `invalid`,
 * and all before that one have committed.
 */
export async function applyChunk(applying: Applying, chunk: Uint8Array): Promise<void> {
  const waiting: Transaction[] = [];
  let weight = 0;
  const commitWaiting = () => {
    weight = 0;
    return commit(applying, waiting.splice(0));
  };
  try {
    for (const transaction of applying.log.read(chunk)) {
      waiting.push(transaction);
      if ((weight += weightOf(transaction.calls)) >= UNIT_WEIGHT) await commitWaiting();
    }
  } finally {
    await commitWaiting();
  }
}

/**
 * Commits transactions as one unit. A unit that is refused is halved, until its parts fit or the faulty transaction is
 * found.
 */
async function commit(applying: Applying, transactions: readonly Transaction[]): Promise<void> {
  if (transactions.length === 0) return;
  const { from } = transactions[0]!;
  const { to } = transactions.at(-1)!;
  const half = transactions.length >> 1;
  const calls = transactions.flatMap(({ calls }) => calls);
  try {
    const warnings = await applying.replayer.commit(applying.checkpointAt(to), from.db, calls);
    applying.committed(to, calls.length);
    for (const text of transactions.flatMap((each) => each.warnings).concat(warnings)) applying.warn(text);
  } catch (error) {
    if (!(error instanceof ReplyError) || isOutage(error)) throw error;
    if (half === 0) throw applying.log.faultAt(from, error);
    await commit(applying, transactions.slice(0, half));
    await commit(applying, transactions.slice(half));
  }
}
