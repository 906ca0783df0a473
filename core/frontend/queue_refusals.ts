/**
 * Redis refuses a write of a transaction when it is queued, if the server is a replica or is full. In kv only an owner knows
 * that for certain. This file moves the owner's refusals to Redis' step, as far as that is possible.
 */

import { encodeError } from "./errors.ts";
import type { HeldReplies } from "./held_replies.ts";
import { countError } from "./diagnosis/refusals.ts";
import type { ClientSession, CommandRow, Queued, Transaction } from "./session.ts";
import type { Args } from "../keyspace/protocol/args.ts";
import { keysOf } from "../keyspace/redis/command.ts";
import { CommandError } from "../keyspace/protocol/reply.ts";
import { Refused } from "../router/errors.ts";

/** The error of an EXEC whose transaction has had a command refused. */
export const DOOMED = "EXECABORT Transaction discarded because of previous errors.";

/** The error of an EXEC that is refused itself. */
export function execAbort(reason: string): string {
  return `EXECABORT Transaction discarded because of: ${reason.replace(/^ERR /, "")}`;
}

/** Whether the queued command counts as a write, which gets READONLY while the cluster is a replica of a Redis. */
function isWrite({ row: { command }, args }: Queued): boolean {
  return command.flags.includes("write") || command.isWrite?.(args) === true;
}

function addsData({ row }: Queued): boolean {
  return row.command.flags.includes("denyoom");
}

/**
 * The READONLY error for a write that is about to be queued while the cluster follows a Redis; otherwise undefined. The
 * front end's ring may be outdated, so an owner must confirm it first. Then the result is a promise, after which the
 * caller asks again.
 */
export function replicaRefusal(
  session: ClientSession,
  row: CommandRow,
  args: Args,
): string | Promise<void> | undefined {
  const transaction = session.transaction!;
  // During the load the session has no lane, and only commands that write nothing get here.
  if (!isWrite({ row, args }) || session.lane.isFollowing !== true) return undefined;
  return transaction.hasProbed ? transaction.readOnly : probe(session, transaction, { row, args });
}

/**
 * Asks an owner whether it refuses writes, by a SET whose options contradict each other. That changes nothing, but gets
 * the same refusal as any write.
 */
async function probe(session: ClientSession, transaction: Transaction, { row, args }: Queued): Promise<void> {
  transaction.hasProbed = true;
  try {
    await session.execute(["set", keysOf(row.command, args)[0] ?? "", "", "nx", "xx"]);
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    // After any other error, the owner decides at EXEC.
    if (error.message.startsWith("READONLY ")) transaction.readOnly = error.message;
  }
}

/**
 * Reports an owner's refusal of a transaction, such as READONLY or a full disk, as Redis would. If the `+QUEUED`
 * replies are not sent yet, the offending commands get the error instead. Otherwise EXEC gets it, as in Redis when the
 * server's state changes during a transaction. Returns EXEC's error, or undefined if `error` is no such refusal.
 */
export function refuseQueued(
  session: ClientSession,
  queued: readonly Queued[],
  held: HeldReplies | undefined,
  error: unknown,
): string | undefined {
  if (!(error instanceof Refused)) return undefined;
  const refusesWrites = /^(READONLY|NOREPLICAS) /.test(error.message);
  const isRefused = refusesWrites ? isWrite : error.code === "disk-full" ? addsData : undefined;
  if (isRefused === undefined || !queued.some(isRefused)) return undefined;
  const reply = encodeError(error.message);
  const refused = held?.replace(isRefused, reply) ?? [];
  for (const { row: { command }, args } of refused) {
    session.stats.of(command, args).rejected++;
    countError(session, command.name, reply);
  }
  return refused.length > 0 ? DOOMED : execAbort(error.message);
}
