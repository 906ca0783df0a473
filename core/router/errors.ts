/** The Redis errors for what the cluster refuses. The first word says what is known of the outcome. */

import { CommandError } from "../keyspace/redis/reply.ts";
import { bytesFromText, readBinary } from "../platform/bytes.ts";
import type { KvError } from "../platform/errors.ts";

/** Nothing was done, and a retry would be refused too. */
export function refusal({ code, message }: KvError): CommandError {
  return errorOf(code === "forbidden" ? "NOPERM" : "ERR", message);
}

/** Nothing was done, and nothing will be. */
export function tryAgain(reason: string): CommandError {
  return errorOf("TRYAGAIN", `the command was not run: ${reason}`);
}

/** The command may have taken effect, or still may. */
export function unknown(reason: string): CommandError {
  return errorOf("UNKNOWN", `the command may have taken effect, or still may: ${reason}`);
}

/** Whether the error came from {@link unknown}. */
export function isUnknown({ message }: CommandError): boolean {
  return message.startsWith("UNKNOWN ");
}

/** Whether the same request may succeed later, at this owner or the next. */
export function isTransient({ code }: KvError): boolean {
  return code === "wrong-owner" || code === "unavailable" || code === "unreachable" || code === "damaged" ||
    code === "overloaded" || code === "outcome-unknown";
}

function errorOf(code: string, text: string): CommandError {
  return new CommandError(`${code} ${readBinary(bytesFromText(text))}`);
}
