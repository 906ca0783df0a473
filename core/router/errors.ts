/** The Redis errors for what the cluster refuses. The first word says what is known of the outcome. */

import { CommandError } from "../keyspace/protocol/reply.ts";
import { bytesFromText, readBinary } from "../platform/bytes.ts";
import { type ErrorCode, type ErrorReason, type KvError, reasonOf } from "../platform/errors.ts";
import { isLoadingRefusal } from "../ring/loading.ts";

/** Redis's error for a full memory, word for word, since some libraries look for the whole sentence. */
const OOM = "OOM command not allowed when used memory > 'maxmemory'.";

const NO_REPLICAS = "NOREPLICAS Not enough good replicas to write.";

/**
 * The Redis error for a command that the cluster has refused without effect. It keeps the code and the reason of the
 * `KvError` that caused it.
 */
export class Refused extends CommandError {
  constructor(readonly code: ErrorCode, message: string, readonly reason?: ErrorReason) {
    super(message);
  }
}

/**
 * Returns the Redis error for a command that the cluster has refused. Nothing was done, and a retry would be refused
 * too.
 */
export function refusal(error: KvError): CommandError {
  const { code, message } = error;
  const reason = reasonOf(error);
  if (reason === "read-only") return new Refused(code, textOf("READONLY", message), reason);
  if (isLoadingRefusal(error)) return new Refused(code, textOf("LOADING", message), reason);
  if (reason === "too-few-replicas") return new Refused(code, NO_REPLICAS, reason);
  const word = code === "forbidden" ? "NOPERM" : reason === "out-of-memory" ? OOM : "ERR";
  return new Refused(code, textOf(word, message), reason);
}

/** Returns a `TRYAGAIN` error, for a command that has not run and never will. */
export function tryAgain(reason: string): CommandError {
  return new CommandError(textOf("TRYAGAIN", `the command was not run: ${reason}`));
}

/** Whether this is a `TRYAGAIN` error, which means that the command has not run. */
export function isTryAgain({ message }: CommandError): boolean {
  return message.startsWith("TRYAGAIN ");
}

/** Returns the error for the commands that a connection had sent behind one that an outage has ended. */
export function behindFailure(): CommandError {
  return tryAgain("an earlier command of this connection has timed out, or its outcome is unknown");
}

/** Returns the error for the commands that were still waiting when their client gave up. */
export function abandoned(): CommandError {
  return tryAgain("its connection is closing, and it could not run at once");
}

/** Returns an `UNKNOWN` error, for a command that may have taken effect, or still may. */
export function unknown(reason: string): CommandError {
  return new CommandError(textOf("UNKNOWN", `the command may have taken effect, or still may: ${reason}`));
}

/** Whether this is an `UNKNOWN` error, which means that the command may or may not have taken effect. */
export function isUnknown({ message }: CommandError): boolean {
  return message.startsWith("UNKNOWN ");
}

/**
 * The codes of passing outages, each with the first word of its Redis error. `TRYAGAIN` promises that nothing was done,
 * and `UNKNOWN` does not.
 */
export const OUTAGE_WORDS: Partial<Record<ErrorCode, "TRYAGAIN" | "UNKNOWN">> = {
  "wrong-owner": "TRYAGAIN",
  "unavailable": "TRYAGAIN",
  "overloaded": "TRYAGAIN",
  "damaged": "TRYAGAIN",
  "unreachable": "UNKNOWN",
  "outcome-unknown": "UNKNOWN",
};

/** Whether the same request may succeed later, at this owner or the next. */
export function isTransient({ code }: KvError): boolean {
  return OUTAGE_WORDS[code] !== undefined;
}

function textOf(code: string, text: string): string {
  return `${code} ${readBinary(bytesFromText(text))}`;
}
