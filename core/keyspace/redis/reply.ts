/** The replies of Redis commands as values, and their encoding in RESP2 and RESP3. */

import { bytesFromBinary, readBinary } from "../../platform/bytes.ts";

export type Protocol = 2 | 3;

/** A binary string or bytes are a bulk string, a number or bigint is an integer, and null is the null bulk string. */
export type Reply = string | Uint8Array | number | bigint | boolean | null | readonly Reply[] | Tagged;

export type Tagged =
  | { readonly type: "status" | "error" | "big-number"; readonly text: string }
  | { readonly type: "verbatim"; readonly format: string; readonly text: string }
  /** In RESP2 a bulk string. `text` is the number as Redis formats it. */
  | { readonly type: "double"; readonly text: string }
  /** In RESP2 arrays. The items of a map are keys and values in turn. */
  | { readonly type: "map" | "set" | "push"; readonly items: readonly Reply[] }
  | { readonly type: "null-array" };

export const OK: Reply = { type: "status", text: "OK" };
export const NULL_ARRAY: Reply = { type: "null-array" };

/** Thrown by a command for an error reply. Effects before it stay, as in Redis, so validate first. */
export class CommandError extends Error {
  override name = "CommandError";
  /** @param message with its code, such as `ERR syntax error` */
  constructor(message: string) {
    super(message);
  }
}

/** The reply in the protocol's bytes. */
export function encodeReply(reply: Reply, protocol: Protocol): Uint8Array {
  return bytesFromBinary(textOf(reply, protocol));
}

function textOf(reply: Reply, protocol: Protocol): string {
  if (typeof reply === "string") return `$${reply.length}\r\n${reply}\r\n`;
  if (typeof reply === "number" || typeof reply === "bigint") return `:${reply}\r\n`;
  if (typeof reply === "boolean") {
    return protocol === 3 ? `#${reply ? "t" : "f"}\r\n` : `:${Number(reply)}\r\n`;
  }
  if (reply === null) return protocol === 3 ? "_\r\n" : "$-1\r\n";
  if (reply instanceof Uint8Array) return textOf(readBinary(reply), protocol);
  if (!("type" in reply)) return aggregate("*", reply.length, reply, protocol);
  switch (reply.type) {
    case "status":
    case "error":
      // A line end would let a user's text pass for a further reply.
      return `${reply.type === "status" ? "+" : "-"}${reply.text.replaceAll(/[\r\n]/g, " ")}\r\n`;
    case "double":
    case "big-number":
      return protocol === 2
        ? textOf(reply.text, 2)
        : `${reply.type === "double" ? "," : "("}${reply.text}\r\n`;
    case "verbatim":
      return protocol === 2
        ? textOf(reply.text, 2)
        : `=${reply.text.length + 4}\r\n${reply.format}:${reply.text}\r\n`;
    case "null-array":
      return protocol === 3 ? "_\r\n" : "*-1\r\n";
    default: {
      const { type, items } = reply;
      if (protocol === 2) return aggregate("*", items.length, items, 2);
      return aggregate(MARKS[type], type === "map" ? items.length / 2 : items.length, items, 3);
    }
  }
}

const MARKS = { map: "%", set: "~", push: ">" } as const;

function aggregate(mark: string, count: number, items: readonly Reply[], protocol: Protocol): string {
  let text = `${mark}${count}\r\n`;
  for (const item of items) text += textOf(item, protocol);
  return text;
}
