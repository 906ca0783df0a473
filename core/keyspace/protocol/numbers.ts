/**
 * Numbers in arguments, values and replies, as Redis reads and prints them. A function `xOf` returns undefined for a bad
 * text. A function `parseX` throws the error reply; its `message` replaces the usual one, and includes the code (`ERR`).
 */

import { byteAt } from "../../platform/bytes.ts";
import type { Context } from "../context.ts";
import {
  addLongDoubles,
  formatLongDouble,
  hexadecimalDoubleOf,
  INFINITY_TEXT,
  type LongDouble,
  longDoubleOf,
} from "./long_double.ts";
import { CommandError, type Tagged } from "./reply.ts";

export const INT64_MAX = 2n ** 63n - 1n;
export const INT64_MIN = -(2n ** 63n);

const NOT_AN_INTEGER = "ERR value is not an integer or out of range";
const NOT_A_FLOAT = "ERR value is not a valid float";

const INTEGER = /^(?:0|-?[1-9]\d{0,18})$/;
const DECIMAL = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i;
/** An integer of this many characters is exact as a double. */
const SAFE_LENGTH = 15;
const INT32_LENGTH = 9;
/**
 * The longest timeout. Redis refuses one whose deadline, as Unix time, overflows 64 bits, and since 2004 all longer
 * ones do.
 */
const TIMEOUT_MS_MAX = 2 ** 63 - 2 ** 40;
const MINUS = 45;
const ZERO = 48;

/**
 * Parses an integer like {@link int64Of}, but only up to {@link SAFE_LENGTH} characters. A loop costs less than a
 * pattern and `Number`.
 */
export function shortIntegerOf(text: string): number | undefined {
  const { length } = text;
  if (length === 0 || length > SAFE_LENGTH) return undefined;
  const from = byteAt(text, 0) === MINUS ? 1 : 0;
  let value = 0;
  for (let i = from; i < length; i++) {
    const digit = byteAt(text, i) - ZERO;
    const isLeadingZero = digit === 0 && i === from && length > 1;
    if (digit < 0 || digit > 9 || isLeadingZero) return undefined;
    value = 10 * value + digit;
  }
  if (length === from) return undefined;
  if (from === 1) value = -value;
  // A small integer must not stay a float, which V8 boxes.
  return (value | 0) === value ? value | 0 : value;
}

/**
 * Parses a signed 64-bit integer. Returns undefined unless it is spelled canonically: no plus sign, blank or leading
 * zero.
 */
export function int64Of(text: string): bigint | undefined {
  // V8 parses a small number much faster than a bigint.
  const small = text.length <= INT32_LENGTH ? shortIntegerOf(text) : undefined;
  if (small !== undefined) return BigInt(small | 0);
  if (!INTEGER.test(text)) return undefined;
  const value = BigInt(text);
  return value >= INT64_MIN && value <= INT64_MAX ? value : undefined;
}

/** Whether {@link int64Of} accepts the text. */
export function isInt64(text: string): boolean {
  return text.length <= SAFE_LENGTH ? INTEGER.test(text) : int64Of(text) !== undefined;
}

/** Parses an exact 64-bit integer, or throws the error reply. */
export function parseInt64(text: string, message = NOT_AN_INTEGER): bigint {
  return int64Of(text) ?? fail(message);
}

/** Parses a 64-bit integer as a number, which is rounded beyond 2^53. It is for indexes, counts and offsets. */
export function parseInteger(text: string, message = NOT_AN_INTEGER): number {
  return shortIntegerOf(text) ?? Number(parseInt64(text, message));
}

/** Parses an integer from `min` to `max`, both included, or throws the error reply. */
export function parseIntegerIn(
  text: string,
  min: number | bigint,
  max: number | bigint,
  message?: string,
): number {
  const value = parseExact(text, message);
  if (value >= min && value <= max) return Number(value);
  return fail(message ?? `ERR value is out of range, value must between ${min} and ${max}`);
}

/** Parses an integer of 0 or more, or throws the error reply. */
export function parseCount(text: string, message = "ERR value is out of range, must be positive"): number {
  return parseIntegerIn(text, 0, INT64_MAX, message);
}

/** Parses an exact 64-bit integer. A short one is returned as a number, which is several times as fast as a bigint. */
export function parseExact(text: string, message = NOT_AN_INTEGER): number | bigint {
  return shortIntegerOf(text) ?? parseInt64(text, message);
}

/** The sum of two results of {@link parseExact}, for INCRBY and HINCRBY. */
export function addInt64(a: number | bigint, b: number | bigint): number | bigint {
  if (typeof a === "number" && typeof b === "number") return a + b;
  const sum = BigInt(a) + BigInt(b);
  return sum >= INT64_MIN && sum <= INT64_MAX ? sum : fail("ERR increment or decrement would overflow");
}

/**
 * Parses a double as C's `strtod` does, infinities included. Returns undefined for NaN, blanks, an overflow or an
 * underflow to zero.
 */
export function doubleOf(text: string): number | undefined {
  const short = shortIntegerOf(text);
  if (short !== undefined) return short;
  if (!DECIMAL.test(text)) {
    if (INFINITY_TEXT.test(text)) return text[0] === "-" ? -Infinity : Infinity;
    return hexadecimalDoubleOf(text);
  }
  const value = Number(text);
  const isOutOfRange = value === 0 ? /^[^e1-9]*[1-9]/i.test(text) : !Number.isFinite(value);
  return isOutOfRange ? undefined : value;
}

/** Parses a double, which may be infinite, or throws the error reply. */
export function parseDouble(text: string, message = NOT_A_FLOAT): number {
  return doubleOf(text) ?? fail(message);
}

/** Formats a double with the fewest digits that identify it, in the notation that Redis chooses. */
export function formatDouble(value: number): string {
  if (Number.isSafeInteger(value)) return Object.is(value, -0) ? "-0" : String(value);
  if (Number.isNaN(value)) return "nan";
  if (value < 0) return `-${formatDouble(-value)}`;
  if (value === Infinity) return "inf";
  if (Number.isInteger(value) && value <= 2 ** 62) return String(BigInt(value));
  const plain = String(value);
  // Most scores have few decimals, and then the notations agree.
  if (value >= 1e-3 && value < 2 ** 53 && plain.length - plain.indexOf(".") <= 7) return plain;
  const scientific = value.toExponential();
  const [mantissa = "", power] = scientific.split("e");
  const digits = mantissa.replace(".", "");
  const exponent = Number(power);
  const decimals = digits.length - 1 - exponent;
  if (decimals < -7 || (decimals >= 7 && Math.abs(exponent) >= 4)) return scientific;
  return exponent < 0 ? `0.${"0".repeat(-exponent - 1)}${digits}` : withPoint(digits, exponent + 1);
}

function withPoint(digits: string, at: number): string {
  return digits.length > at ? `${digits.slice(0, at)}.${digits.slice(at)}` : digits.padEnd(at, "0");
}

/** Returns a number as a reply: a double in RESP3, and a bulk string in RESP2. */
export function doubleReply(value: number): Tagged {
  return { type: "double", text: formatDouble(value) };
}

/** Parses an operand for {@link addFloats}, or throws the error reply. */
export function parseLongDouble(text: string, message = NOT_A_FLOAT): LongDouble {
  return longDoubleOf(text) ?? fail(message);
}

/** The sum as INCRBYFLOAT and HINCRBYFLOAT store and return it. */
export function addFloats(context: Context, a: LongDouble, b: LongDouble): string {
  for (const operand of [a, b]) {
    context.spend(operand === "infinite" ? 0 : 5 + (Math.abs(operand.exponent) >> 5));
  }
  return formatLongDouble(addLongDoubles(a, b) ?? fail("ERR increment would produce NaN or Infinity"));
}

/** The timeout of a blocking command, given in seconds with a fraction, as milliseconds. 0 means no limit. */
export function parseTimeoutSeconds(text: string): number {
  return checkedTimeoutMs(Math.ceil(parseDouble(text, "ERR timeout is not a float or out of range") * 1000));
}

/** Parses the timeout of a blocking command that is given in whole milliseconds. 0 means no limit. */
export function parseTimeoutMs(text: string): number {
  return checkedTimeoutMs(parseInteger(text, "ERR timeout is not an integer or out of range"));
}

function checkedTimeoutMs(ms: number): number {
  if (ms < 0) fail("ERR timeout is negative");
  if (ms > TIMEOUT_MS_MAX) fail("ERR timeout is out of range");
  return Math.min(Math.abs(ms), Number.MAX_SAFE_INTEGER);
}

function fail(message: string): never {
  throw new CommandError(message);
}
