/** JSON numbers. An integer from -2^63 to 2^64 - 1 is exact. Any other number is a double, whose text has a point or an exponent. */

import { roundedAsInRedis, type Rounding } from "./rounding.ts";
import { type Json, JsonError, kindOf } from "./text.ts";

const INTEGER_MIN = -(2n ** 63n);
const SIGNED_MAX = 2n ** 63n - 1n;
const INTEGER_MAX = 2n ** 64n - 1n;
/** An integer of up to this many characters always fits into a signed 64-bit one. */
const SIGNED_LENGTH = 18;
const INTEGER_LENGTH_MAX = 20;
/** The least float that is written without an exponent. From `PLAIN_END` on, floats have one again. */
const PLAIN_MIN = 1e-5;
const PLAIN_END = 1e16;

export type Operation = "add" | "multiply" | "power";

/** The canonical text of a finite double: the fewest digits that identify it. */
export function floatText(value: number): string {
  if (value === 0) return Object.is(value, -0) ? "-0.0" : "0.0";
  const size = Math.abs(value);
  if (size < PLAIN_MIN || size >= PLAIN_END) return value.toExponential().replace("+", "");
  return Number.isInteger(value) ? `${value}.0` : String(value);
}

/** The canonical text of a well-formed JSON number. Undefined if it is beyond the range of a double. */
export function numberText(text: string, rounding: Rounding): string | undefined {
  if (text.length <= INTEGER_LENGTH_MAX && /^-?[1-9]\d*$|^0$/.test(text)) {
    const integer = BigInt(text);
    if (integer >= INTEGER_MIN && integer <= INTEGER_MAX) return text;
  }
  const value = rounding === "redis" ? roundedAsInRedis(text) : Number(text);
  return Number.isFinite(value) ? floatText(value) : undefined;
}

/** Whether the value is a signed 64-bit integer. Greater integers are kept exactly, but compute and compare as doubles. */
export function isSigned(value: Json): boolean {
  if (kindOf(value) !== "integer") return false;
  return value.length <= SIGNED_LENGTH || BigInt(value) <= SIGNED_MAX;
}

/** Compares two JSON numbers. The result is negative if `a` is less than `b`, and positive if it is greater. */
export function compareNumbers(a: Json, b: Json): number {
  const x = Number(a);
  const y = Number(b);
  if (x !== y) return x - y;
  const mayBeRounded = !Number.isSafeInteger(x) && isSigned(a) && isSigned(b);
  return mayBeRounded ? Number(BigInt(a) - BigInt(b)) : 0;
}

/**
 * Applies an operation to two JSON numbers. The result is an integer if both are signed 64-bit integers, and otherwise
 * a float.
 */
export function calculate(operation: Operation, a: Json, b: Json): Json {
  if (isSigned(a) && isSigned(b)) {
    const result = exactResult(operation, BigInt(a), BigInt(b));
    if (result < INTEGER_MIN || result > SIGNED_MAX) throw overflow();
    return String(result);
  }
  const result = floatResult(operation, Number(a), Number(b));
  if (!Number.isFinite(result)) throw new JsonError("result is not a number");
  return floatText(result);
}

/**
 * Applies an operation as valkey-json does. Only a sum of integers that fits is exact. Any other result is computed
 * with doubles, and becomes an integer if it has no fraction.
 */
export function calculateAsValkey(operation: Operation, a: Json, b: Json): Json {
  if (operation === "add" && isSigned(a) && isSigned(b)) {
    const sum = BigInt(a) + BigInt(b);
    if (sum >= INTEGER_MIN && sum <= SIGNED_MAX) return String(sum);
  }
  const result = floatResult(operation, Number(a), Number(b));
  if (!Number.isFinite(result)) throw overflow();
  // A sum is printed with 17 digits, and beyond those with an exponent.
  const integersEnd = operation === "add" ? 1e17 : 2 ** 63;
  return Number.isInteger(result) && Math.abs(result) < integersEnd
    ? String(BigInt(result))
    : floatText(result);
}

function exactResult(operation: Operation, a: bigint, b: bigint): bigint {
  if (operation === "add") return a + b;
  if (operation === "multiply") return a * b;
  if (b < 0n) throw overflow();
  if (b <= 64n) return a ** b;
  if (a < -1n || a > 1n) throw overflow();
  return a ** (2n + b % 2n);
}

function floatResult(operation: Operation, a: number, b: number): number {
  if (operation === "add") return a + b;
  return operation === "multiply" ? a * b : a ** b;
}

function overflow(): JsonError {
  return new JsonError("ERR numeric overflow");
}
