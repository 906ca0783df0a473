/** Decodes the reply that a slot's owner has encoded in RESP2. */

import { CommandError } from "../../core/keyspace/redis/reply.ts";
import { readBinary } from "../../core/platform/bytes.ts";

/** Strings are binary strings. */
export type Decoded = string | number | null | readonly Decoded[];

/** @throws CommandError if the reply is an error */
export function decodeReply(bytes: Uint8Array): Decoded {
  const text = readBinary(bytes);
  let at = 0;
  const next = (): Decoded => {
    const end = text.indexOf("\r\n", at);
    const [mark, line] = [text[at], text.slice(at + 1, end)];
    at = end + 2;
    if (mark === "-") throw new CommandError(line);
    if (mark === "+") return line;
    const number = Number(line);
    if (mark === ":") return number;
    if (number < 0) return null;
    if (mark === "*") return Array.from({ length: number }, next);
    at += number + 2;
    return text.slice(end + 2, at - 2);
  };
  return next();
}
