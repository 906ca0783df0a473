/** Strings as arrays of bits. Bit 0 is the highest bit of the first byte, and all bits behind the end are 0. */

import { RowType } from "../../rows.ts";
import { deleteKey, ofType, readAll, replaceKey } from "../access.ts";
import type { Args, RedisCommand, Session } from "../command.ts";
import { syntaxError } from "../errors.ts";
import { parseInteger, parseIntegerIn } from "../numbers.ts";
import { CommandError, type Reply } from "../reply.ts";
import { clampRange, EMPTY, grownCopy, readString, updateString } from "./value.ts";

const BAD_OFFSET = "ERR bit offset is not an integer or out of range";
/** Redis' limit. A write meets kv's limit for values long before. */
const OFFSET_MAX = 2 ** 32 - 1;

/** An offset in bits, given in multiples of `unit`. */
export function parseBitOffset(text: string, unit = 1): number {
  return parseIntegerIn(text, 0, Math.floor(OFFSET_MAX / unit), BAD_OFFSET) * unit;
}

/** 0 or 1. */
export function bitAt(value: Uint8Array, offset: number): number {
  return (value[Math.floor(offset / 8)] ?? 0) >> 7 - offset % 8 & 1;
}

/** The offset must lie within the value. */
export function putBit(value: Uint8Array, offset: number, bit: number): void {
  if (bitAt(value, offset) !== bit) value[offset >>> 3]! ^= 0x80 >> offset % 8;
}

function getbit(session: Session, args: Args): Reply {
  const offset = parseBitOffset(args[2]!);
  return bitAt(readString(session, args[1]!) ?? EMPTY, offset);
}

function setbit(session: Session, args: Args): Reply {
  const key = args[1]!;
  const offset = parseBitOffset(args[2]!);
  const bit = parseIntegerIn(args[3]!, 0, 1, "ERR bit is not an integer or out of range");
  const old = readString(session, key) ?? EMPTY;
  if (offset < 8 * old.length && bitAt(old, offset) === bit) return bit;
  const value = grownCopy(session, old, (offset >>> 3) + 1);
  putBit(value, offset, bit);
  updateString(session, key, value);
  session.notify("$", "setbit", session.db, key);
  return bitAt(old, offset);
}

/** The bits in one step of a range: the last argument of BITCOUNT and BITPOS. */
function parseUnit(word = "byte"): number {
  const name = word.toLowerCase();
  if (name !== "byte" && name !== "bit") throw syntaxError();
  return name === "byte" ? 8 : 1;
}

/** The bounds `[from, to)`, in bits. */
function bitRange(value: Uint8Array, start: number, end: number, unit: number): [from: number, to: number] {
  const [from, to] = clampRange(start, end, value.length * 8 / unit);
  return [from * unit, to * unit];
}

const ONES_IN_BYTE = Uint8Array.from(
  { length: 256 },
  (_, byte) => byte.toString(2).replaceAll("0", "").length,
);

function bitcount(session: Session, args: Args): Reply {
  const value = readString(session, args[1]!);
  if (value === undefined) return 0;
  if (args.length === 3 || args.length > 5) throw syntaxError();
  const [start, end] = [parseInteger(args[2] ?? "0"), parseInteger(args[3] ?? "-1")];
  if (start < 0 && start > end) return 0;
  let [at, to] = bitRange(value, start, end, parseUnit(args[4]));
  session.spend(to - at >> 12);
  let count = 0;
  while (at < to && at % 8 !== 0) count += bitAt(value, at++);
  while (at < to && to % 8 !== 0) count += bitAt(value, --to);
  for (; at < to; at += 8) count += ONES_IN_BYTE[value[at >> 3]!]!;
  return count;
}

function bitpos(session: Session, args: Args): Reply {
  const bit = parseInteger(args[2]!);
  if (bit !== 0 && bit !== 1) throw new CommandError("ERR The bit argument must be 1 or 0.");
  const value = readString(session, args[1]!);
  if (value === undefined) return bit === 1 ? -1 : 0;
  if (args.length > 6) throw syntaxError();
  const [start, unit, end] = [
    parseInteger(args[3] ?? "0"),
    parseUnit(args[5]),
    parseInteger(args[4] ?? "-1"),
  ];
  const [from, to] = bitRange(value, start, end, unit);
  session.spend(to - from >> 12);
  const byteWithout = bit === 1 ? 0 : 0xff;
  for (let at = from; at < to; at++) {
    if (value[at >> 3] === byteWithout) at |= 7;
    else if (bitAt(value, at) === bit) return at;
  }
  // Without an end, the search goes on into the zeros behind the value.
  return bit === 0 && from < to && args[4] === undefined ? to : -1;
}

/** Each combines a byte of the result so far with that of the next source. */
const OPERATIONS = new Map<string, (result: number, source: number) => number>([
  ["and", (result, source) => result & source],
  ["or", (result, source) => result | source],
  ["xor", (result, source) => result ^ source],
  ["not", (_, source) => ~source],
]);

function bitop(session: Session, args: Args): Reply {
  const [name, key] = [args[1]!.toLowerCase(), args[2]!];
  const combine = OPERATIONS.get(name);
  if (combine === undefined) throw syntaxError();
  if (name === "not" && args.length !== 4) {
    throw new CommandError("ERR BITOP NOT must be called with a single source key.");
  }
  const sources = readAll(session, args.slice(2)).slice(1).map((row) =>
    ofType(row, RowType.String)?.value ?? EMPTY
  );
  const length = sources.reduce((longest, source) => Math.max(longest, source.length), 0);
  if (length === 0) return (deleteKey(session, key), 0);
  const value = grownCopy(session, EMPTY, length).fill(name === "and" ? 0xff : 0);
  for (const source of sources) {
    session.spend(length >> 8);
    for (let i = 0; i < source.length; i++) value[i] = combine(value[i]!, source[i]!);
    if (name === "and") value.fill(0, source.length);
  }
  replaceKey(session, key, { type: RowType.String, value, expiresAtMs: 0 });
  session.notify("$", "set", session.db, key);
  return length;
}

const KEY = { keys: [1, 1, 1], group: "bitmap" } as const;

export const BITMAP_COMMANDS: readonly RedisCommand[] = [
  { name: "getbit", arity: 3, flags: ["readonly", "fast"], ...KEY, run: getbit },
  { name: "setbit", arity: 4, flags: ["write", "denyoom"], ...KEY, onlyStores: true, run: setbit },
  { name: "bitcount", arity: -2, flags: ["readonly"], ...KEY, run: bitcount },
  { name: "bitpos", arity: -3, flags: ["readonly"], ...KEY, run: bitpos },
  { name: "bitop", arity: -4, flags: ["write", "denyoom"], keys: [2, -1, 1], group: "bitmap", run: bitop },
];
