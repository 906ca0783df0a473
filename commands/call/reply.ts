/** Prints the reply of `kv call`. */

import { type Context, printOutcome, printResult } from "../framework/command.ts";
import { type Io, quoted } from "../framework/io.ts";
import { printInSteps } from "../framework/long_output.ts";
import { lastField } from "../keyspace/fields.ts";
import type { ExactReply } from "../../core/frontend/pipe.ts";
import { CommandError } from "../../core/keyspace/protocol/reply.ts";
import { bytesFromBinary } from "../../core/platform/bytes.ts";
import { KvError } from "../../core/platform/errors.ts";
import { utf8 } from "../../core/platform/text.ts";
import { ReplyError } from "../../core/router/calls.ts";

const NIL = "(nil)";

/** Prints the reply. If it is an error, it throws that as a `KvError`. */
export async function printReply(context: Context, reply: ExactReply, isRead: boolean): Promise<void> {
  if (reply instanceof CommandError) {
    const { code, kind, message } = new ReplyError(reply.message);
    throw new KvError(code, `${kind} ${message}`.trimEnd());
  }
  const document = { reply: jsonOf(reply) };
  const text = linesOf(context.io, reply).map((line) => `${line}\n`).join("");
  // The reply to a write may be the only copy of what it has removed, so Ctrl-C does not cut it short.
  if (!isRead) printOutcome(context, document, text, "the command has run");
  else if (context.flags.text("output") === "json") printResult(context, document, text);
  else await printInSteps(context.io, text);
}

function linesOf(io: Io, reply: ExactReply): string[] {
  const isScript = io.isLineByLine && io.columns === undefined;
  if (!Array.isArray(reply) || isScript) return [lineOf(io, reply)];
  if (reply.length === 0) io.err("(empty array)");
  return reply.map((item) => lineOf(io, item));
}

function lineOf(io: Io, reply: ExactReply): string {
  const looksLikeOther = typeof reply === "string" &&
    (reply === NIL || (io.isLineByLine && reply.startsWith("[")));
  return typeof reply === "string" && !looksLikeOther ? lastField(io, bytesFromBinary(reply)) : inline(reply);
}

function inline(reply: ExactReply): string {
  if (reply === null) return NIL;
  if (typeof reply === "string") return quoted(bytesFromBinary(reply));
  if (reply instanceof CommandError) return `(error) ${inline(reply.message)}`;
  return typeof reply === "object" ? `[${reply.map(inline).join(", ")}]` : `${reply}`;
}

/** Converts a reply for JSON. An integer that a double cannot hold becomes a string. */
function jsonOf(reply: ExactReply): unknown {
  if (typeof reply === "bigint") return Number.isSafeInteger(Number(reply)) ? Number(reply) : `${reply}`;
  if (reply instanceof CommandError) return { error: jsonOf(reply.message) };
  if (typeof reply !== "string") return Array.isArray(reply) ? reply.map(jsonOf) : reply;
  const bytes = bytesFromBinary(reply);
  return utf8(bytes) ?? { base64: bytes.toBase64() };
}
