/** The replies of Redis commands as values, and their encoding in RESP2 and RESP3. */

import { bytesFromBinary, copyOf, joined, newBytes, readBinary, writeBinary } from "../../platform/bytes.ts";
import { TEXT_BYTES_MAX } from "../../platform/limits.ts";
import { checkReplyBytes, type Context } from "../context.ts";
import { isLongCopy, joinedPaced } from "../pace.ts";
import type { Steps } from "../steps.ts";

export type Protocol = 2 | 3;

/**
 * A reply as a value. A binary string or bytes are a bulk string, a number or bigint is an integer, and null is the
 * null bulk string.
 */
export type Reply = string | Uint8Array | number | bigint | boolean | null | readonly Reply[] | Tagged;

export type Tagged =
  | { readonly type: "status" | "error" | "big-number"; readonly text: string }
  | { readonly type: "verbatim"; readonly format: string; readonly text: string }
  /** A double, which is a bulk string in RESP2. `text` is the number as Redis formats it. */
  | { readonly type: "double"; readonly text: string }
  /** The aggregates of RESP3, which are arrays in RESP2. The items of a map are keys and values in turn. */
  | { readonly type: "map" | "set" | "push"; readonly items: readonly Reply[] }
  | { readonly type: "null-array" };

/**
 * The most items of a large reply that are encoded between two pauses. A step also ends when the shared output buffer
 * `part` is full, which holds nothing between steps.
 */
const PART_ITEMS = 4096;
const partMemory = new ArrayBuffer(128 << 10);
const part = new Uint8Array(partMemory);
/** The offset that the encoding functions return when a reply does not fit into the shared output buffer `part`. */
const OVERFLOW = part.length + 1;

const CR = 13;
const LF = 10;
const DOLLAR = 36;
const ZERO = 48;

export const OK: Reply = { type: "status", text: "OK" };
const OK_TEXT = "+OK\r\n";
/** What {@link encodeReply} returns for {@link OK}. */
export const OK_BYTES = bytesFromBinary(OK_TEXT);
export const NULL_ARRAY: Reply = { type: "null-array" };

/**
 * Thrown by a command for an error reply. As in Redis, earlier effects stay, so a command validates before it writes.
 */
export class CommandError extends Error {
  override name = "CommandError";
  /** @param message the error's text, including its code, such as `ERR syntax error` */
  constructor(message: string) {
    super(message);
  }
}

/** Encodes a reply in the given protocol. */
export function encodeReply(reply: Reply, protocol: Protocol): Uint8Array {
  if (reply === OK) return OK_BYTES;
  if (isBulk(reply)) {
    const bytes = newBytes(bulkBytes(reply.length));
    writeBulk(reply, bytes, 0);
    return bytes;
  }
  if (itemsOf(reply) === undefined) return bytesFromBinary(textOf(reply, protocol));
  return encodePlain(reply, protocol) ?? joined([...partsOf([reply], protocol)].map(({ bytes }) => bytes));
}

/** Encodes a reply at once. Returns undefined for an array, map or set so large that it needs {@link encodeInSteps}. */
export function encodePlain(reply: Reply, protocol: Protocol): Uint8Array | undefined {
  const items = itemsOf(reply);
  if (items === undefined) return encodeReply(reply, protocol);
  const end = items.length > PART_ITEMS ? OVERFLOW : writeWhole(reply, protocol, 0);
  return end === OVERFLOW ? undefined : copyOfPart(end);
}

/** Encodes the replies one after the other. Returns undefined if they do not fit into one step's buffer. */
export function encodeAll(replies: readonly Reply[], protocol: Protocol): Uint8Array | undefined {
  const end = writeAll(replies, protocol, 0);
  return end === OVERFLOW ? undefined : copyOfPart(end);
}

/** Whether the reply is an error. */
export function isError(reply: Reply): boolean {
  return typeof reply === "object" && (reply as Partial<Tagged> | null)?.type === "error";
}

function copyOfPart(end: number): Uint8Array {
  return copyOf(new Uint8Array(partMemory, 0, end));
}

/**
 * Encodes a reply with all its nested items into the shared output buffer. Returns the offset after it, or `OVERFLOW`
 * if it does not fit.
 */
function writeWhole(reply: Reply, protocol: Protocol, at: number): number {
  at = writeOwn(reply, protocol, at);
  const items = itemsOf(reply);
  return items === undefined ? at : writeAll(items, protocol, at);
}

function writeAll(replies: readonly Reply[], protocol: Protocol, at: number): number {
  for (let i = 0; i < replies.length && at !== OVERFLOW; i++) at = writeWhole(replies[i]!, protocol, at);
  return at;
}

/**
 * Encodes a reply into the shared output buffer, but only the header line of an array, map or set. Returns the offset
 * after it, or `OVERFLOW`.
 */
function writeOwn(reply: Reply, protocol: Protocol, at: number): number {
  if (isBulk(reply)) {
    return at + bulkBytes(reply.length) > part.length ? OVERFLOW : writeBulk(reply, part, at);
  }
  const text = reply === OK ? OK_TEXT : textOf(reply, protocol);
  if (at + text.length > part.length) return OVERFLOW;
  writeBinary(text, part, at);
  return at + text.length;
}

function isBulk(reply: Reply): reply is string | Uint8Array {
  return typeof reply === "string" || ArrayBuffer.isView(reply);
}

function isArray(reply: Reply): reply is readonly Reply[] {
  return Array.isArray(reply);
}

function digitsOf(length: number): number {
  let digits = 1;
  for (let bound = 10; length >= bound; bound *= 10) digits++;
  return digits;
}

/** Returns the encoded size of a bulk string of this length. */
export function bulkBytes(length: number): number {
  return "$\r\n\r\n".length + digitsOf(length) + length;
}

/**
 * Writes the framing of a bulk string, and returns the offset at which its content belongs. The string ends two bytes
 * after the content.
 */
export function frameBulk(length: number, into: Uint8Array, at: number): number {
  const from = at + digitsOf(length) + 3;
  const to = from + length;
  into[at] = DOLLAR;
  for (let i = from - 3, rest = length; i > at; i--, rest = rest / 10 | 0) into[i] = ZERO + rest % 10;
  into[from - 2] = into[to] = CR;
  into[from - 1] = into[to + 1] = LF;
  return from;
}

/** Writes a bulk string, and returns the offset after it. */
function writeBulk(content: string | Uint8Array, into: Uint8Array, at: number): number {
  const { length } = content;
  const from = frameBulk(length, into, at);
  if (typeof content === "string") writeBinary(content, into, from);
  else into.set(content, from);
  return from + length + 2;
}

/** A binary string, or an object that acts like one for bytes too long to be a string. */
export type ReplyText = Pick<string, "length" | "indexOf" | "slice">;

/** The bytes as a text for {@link decodeReply}, however many they are. */
export function replyTextOf(bytes: Uint8Array): ReplyText {
  if (bytes.length <= TEXT_BYTES_MAX) return readBinary(bytes);
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  return {
    length: bytes.length,
    indexOf: (part, from = 0) => buffer.indexOf(part, from, "latin1"),
    slice: (from, to) => readBinary(bytes, from, to),
  };
}

/** A reply as a client sees it. Strings are binary, any aggregate is an array, and `E` stands for an error. */
export type Decoded<E = never> = string | number | null | E | readonly Decoded<E>[];

/**
 * The inverse of {@link encodeReply}: the reply that begins at `at`, and its end. Both protocols give the value
 * of RESP2. Undefined if the reply is incomplete.
 *
 * @param integerOf converts the digits of an integer. The default rounds beyond 2^53.
 */
export function decodeReply<E>(
  text: ReplyText,
  errorOf: (message: string) => E,
  at = 0,
  integerOf: (digits: string) => number | NoInfer<E> = Number,
): [reply: Decoded<E>, end: number] | undefined {
  const lineEnd = text.indexOf("\r\n", at);
  if (lineEnd < 0) return undefined;
  const mark = text.slice(at, at + 1);
  const line = text.slice(at + 1, lineEnd);
  let end = lineEnd + 2;
  if ("+,(".includes(mark)) return [line, end];
  if (mark === "-") return [errorOf(line), end];
  if (mark === "_") return [null, end];
  if (mark === "#") return [Number(line === "t"), end];
  if (!":$=*%~>".includes(mark) || !/^-?\d+$/.test(line)) throw new Error(`no RESP reply at byte ${at}`);
  if (mark === ":") return [integerOf(line), end];
  const number = Number(line);
  if (number < 0) return [null, end];
  if (mark === "$" || mark === "=") {
    const from = mark === "=" ? end + "txt:".length : end;
    return text.length < end + number + 2 ? undefined : [text.slice(from, end + number), end + number + 2];
  }
  const items: Decoded<E>[] = [];
  while (items.length < (mark === "%" ? 2 * number : number)) {
    const item = decodeReply(text, errorOf, end, integerOf);
    if (item === undefined) return undefined;
    items.push(item[0]);
    end = item[1];
  }
  return [items, end];
}

/**
 * Encodes an array, map or set of any size, with pauses. Throws as soon as its size plus `bytesBefore` exceeds
 * `limits.replyBytesMax`.
 */
export function* encodeInSteps(
  reply: Reply,
  protocol: Protocol,
  context: Pick<Context, "spend" | "limits">,
  bytesBefore: number,
): Steps<Uint8Array> {
  const parts: Uint8Array[] = [];
  let total = bytesBefore;
  for (const { bytes, items } of partsOf([reply], protocol)) {
    total += bytes.length;
    checkReplyBytes(context, total);
    context.spend((items >> 3) + (bytes.length >> 9));
    parts.push(bytes);
    yield;
  }
  return isLongCopy(context, total - bytesBefore) ? yield* joinedPaced(context, parts) : joined(parts);
}

/** Encodes a long bulk string, with pauses. */
export function encodeBulkInSteps(content: Uint8Array, context: Pick<Context, "spend">): Steps<Uint8Array> {
  return joinedPaced(context, [bytesFromBinary(`$${content.length}\r\n`), content, Uint8Array.of(CR, LF)]);
}

/** Encodes the replies one after the other, and yields them in parts, each with the number of its items. */
export function* partsOf(
  replies: readonly Reply[],
  protocol: Protocol,
): Generator<{ bytes: Uint8Array; items: number }, void> {
  const open: { readonly items: readonly Reply[]; next: number }[] = [{ items: replies, next: 0 }];
  let at = 0;
  let count = 0;
  while (open.length > 0) {
    const aggregate = open.at(-1)!;
    if (aggregate.next === aggregate.items.length) {
      open.pop();
      continue;
    }
    const item = aggregate.items[aggregate.next]!;
    const end = count === PART_ITEMS ? OVERFLOW : writeOwn(item, protocol, at);
    if (end !== OVERFLOW) {
      const items = itemsOf(item);
      if (items !== undefined) open.push({ items, next: 0 });
      aggregate.next++;
      at = end;
      count++;
    } else if (at > 0) {
      yield { bytes: part.slice(0, at), items: count };
      at = 0;
      count = 0;
    } else {
      yield { bytes: encodeReply(item, protocol), items: 1 };
      aggregate.next++;
    }
  }
  yield { bytes: part.slice(0, at), items: count };
}

/** Encodes a reply as a binary string. For an aggregate it returns only the first line. */
function textOf(reply: Exclude<Reply, Uint8Array>, protocol: Protocol): string {
  if (typeof reply === "string") return `$${reply.length}\r\n${reply}\r\n`;
  if (typeof reply === "number" || typeof reply === "bigint") return `:${reply}\r\n`;
  if (typeof reply === "boolean") {
    return protocol === 3 ? `#${reply ? "t" : "f"}\r\n` : `:${Number(reply)}\r\n`;
  }
  if (reply === null) return protocol === 3 ? "_\r\n" : "$-1\r\n";
  if (isArray(reply)) return headOf("array", reply.length, protocol);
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
    default:
      return headOf(reply.type, reply.items.length, protocol);
  }
}

const MARKS = { array: "*", map: "%", set: "~", push: ">" } as const;

/** Returns the items of an aggregate reply, or undefined for any other reply. */
export function itemsOf(reply: Reply): readonly Reply[] | undefined {
  if (typeof reply !== "object" || reply === null || ArrayBuffer.isView(reply)) return undefined;
  return isArray(reply) ? reply : (reply as { readonly items?: readonly Reply[] }).items;
}

/** The first line of an aggregate. */
export function headOf(type: keyof typeof MARKS, items: number, protocol: Protocol): string {
  if (protocol === 2) return `*${items}\r\n`;
  return `${MARKS[type]}${type === "map" ? items / 2 : items}\r\n`;
}
