/** Numbers as on a 64-bit machine. In WebAssembly, C's `long` has 32 bits, which is too few for a time in milliseconds. */

import { GLOBALS, type Lua, REGISTRY, toInt } from "../state.ts";

const INT32_MAX = 2 ** 31 - 1;
const INT64_MIN = -(2n ** 63n);
const UINT64_MAX = 2n ** 64n - 1n;
/** The key under which Lua's registry keeps the original `string.format`. */
const FORMAT = "format";
const CONVERSION = /%([-+ #0]{0,5})(\d{0,2})(?:\.(\d{0,2}))?([^])/g;
const RADIXES: Readonly<Record<string, number>> = { d: 10, i: 10, u: 10, o: 8, x: 16, X: 16 };

/** C's cast to `long long` on x86-64. */
export function toInt64(value: number): bigint {
  return Math.abs(value) < 2 ** 63 ? BigInt(Math.trunc(value)) : INT64_MIN;
}

/** C's cast to `unsigned long long` on x86-64. */
export function toUint64(value: number): bigint {
  if (value >= 2 ** 63) return value < 2 ** 64 ? BigInt(value) : 0n;
  return BigInt.asUintN(64, toInt64(value));
}

/**
 * Returns the argument at this stack index as an integer, as `luaL_checkinteger` does on a 64-bit machine. An absent
 * argument gives `fallback`, if that is defined.
 */
export function checkLong(lua: Lua, index: number, fallback?: number): number {
  return fallback !== undefined && lua.isAbsent(index) ? fallback : Number(toInt64(lua.checkNumber(index)));
}

/** Formats the number as C's `%.{digits}g` does. It needs 3 free slots on the stack. */
export function formatNumber(lua: Lua, value: number, digits: number): string {
  if (Number.isSafeInteger(value) && Math.abs(value) < 10 ** digits && !Object.is(value, -0)) {
    return `${value}`;
  }
  lua.getField(REGISTRY, FORMAT);
  lua.pushString(`%.${digits}g`);
  lua.pushNumber(value);
  lua.call(2, 1);
  const text = lua.checkText(-1);
  lua.pop();
  return text;
}

/**
 * Applies `convert` to those arguments at the stack indices `first` to `last` that exceed 32 bits. This 32-bit Lua then
 * treats them as Redis' 64-bit Lua does.
 */
function narrow(lua: Lua, first: number, last: number, convert = toInt): void {
  for (let index = Math.min(last, lua.top); index >= first; index--) {
    const value = lua.toNumber(index);
    if (Math.abs(value) <= INT32_MAX) continue;
    lua.pushNumber(convert(value));
    lua.replace(index);
  }
}

/** Clamps a position in a string to 32 bits, keeping its sign. `s:sub(i, 2^53)` is a way to say "to the end". */
function toPosition(value: number): number {
  return toInt64(value) > 0n ? INT32_MAX : -INT32_MAX;
}

/** The standard functions that take integers, by library, each with the step that narrows its arguments to 32 bits. */
const NARROWED: Readonly<Record<string, Record<string, (lua: Lua) => void>>> = {
  _G: {
    collectgarbage: (lua) => narrow(lua, 2, 2),
    error: (lua) => narrow(lua, 2, 2),
    select: (lua) => narrow(lua, 1, 1),
    unpack: (lua) => narrow(lua, 2, 3),
  },
  math: { ldexp: (lua) => narrow(lua, 2, 2) },
  string: {
    byte: (lua) => narrow(lua, 2, 3, toPosition),
    sub: (lua) => narrow(lua, 2, 3, toPosition),
    find: (lua) => narrow(lua, 3, 3, toPosition),
    match: (lua) => narrow(lua, 3, 3, toPosition),
    char: (lua) => narrow(lua, 1, lua.top),
    gsub: (lua) => narrow(lua, 4, 4),
    rep: (lua) => narrow(lua, 2, 2),
  },
  table: {
    concat: (lua) => narrow(lua, 3, 4),
    insert: (lua) => narrow(lua, 2, lua.top - 1),
    remove: (lua) => narrow(lua, 2, 2),
  },
};

/** Wraps the standard functions that take, parse or format integers. */
export function widenIntegers(lua: Lua): void {
  for (const [library, functions] of Object.entries(NARROWED)) {
    lua.getField(GLOBALS, library);
    for (const [name, narrowArguments] of Object.entries(functions)) {
      // The original burns fuel for the call and for each argument, so the wrapper charges none.
      lua.wrap(name, (lua, original) => {
        narrowArguments(lua);
        return original();
      }, 0);
    }
    lua.pop();
  }
  lua.pushCopy(GLOBALS);
  lua.wrap("tonumber", tonumber);
  lua.getField(-1, "string");
  lua.getField(-1, "format");
  lua.setField(REGISTRY, FORMAT);
  lua.wrap("format", format);
  lua.pop(2);
}

/** Wraps `string.format`: it formats the integers that need more than 31 bits itself, and passes them on as strings. */
function format(lua: Lua, original: () => number): number {
  const { top } = lua;
  const text = lua.checkText(1);
  lua.charge(0.2 + text.length / 16);
  let index = 1;
  const rewritten = text.replace(
    CONVERSION,
    (whole, flags: string, width: string, precision, kind: string) => {
      if (kind === "%" || ++index > top) return whole;
      // A cast to `int` that overflows gives the character 0 on x86-64, and saturates in WebAssembly.
      if (kind === "c") narrow(lua, index, index, () => 0);
      if (RADIXES[kind] === undefined) return whole;
      const value = lua.checkNumber(index);
      if (value >= 0 && value <= INT32_MAX) return whole;
      lua.charge(1);
      lua.pushString(formatInteger(value, flags, Number(width), precision, kind));
      lua.replace(index);
      return "%s";
    },
  );
  if (rewritten !== text) {
    lua.pushString(rewritten);
    lua.replace(1);
  }
  return original();
}

function formatInteger(
  value: number,
  flags: string,
  width: number,
  precision: string | undefined,
  kind: string,
): string {
  const isSigned = kind === "d" || kind === "i";
  const integer = isSigned ? toInt64(value) : toUint64(value);
  let digits = (integer < 0n ? -integer : integer).toString(RADIXES[kind]).padStart(
    Number(precision ?? 0),
    "0",
  );
  if (kind === "X") digits = digits.toUpperCase();
  let prefix = "";
  if (isSigned) prefix = integer < 0n ? "-" : flags.includes("+") ? "+" : flags.includes(" ") ? " " : "";
  else if (flags.includes("#") && kind !== "u" && integer !== 0n) {
    prefix = kind !== "o" ? `0${kind}` : digits.startsWith("0") ? "" : "0";
  }
  if (flags.includes("-")) return (prefix + digits).padEnd(width);
  if (flags.includes("0") && precision === undefined) {
    return prefix + digits.padStart(width - prefix.length, "0");
  }
  return (prefix + digits).padStart(width);
}

/**
 * Pushes the number in argument 1 if that is a string of only a few digits, and returns whether it was. C's `strtod`
 * would emulate floats of 128 bits for it.
 */
function pushDigits(lua: Lua): boolean {
  const value = lua.toDigits(1);
  if (value >= 0) lua.pushNumber(value);
  return value >= 0;
}

/** Wraps Lua's `tonumber`. With a base other than 10, it parses like a 64-bit `strtoul`. */
function tonumber(lua: Lua, original: () => number): number {
  if (lua.top < 2) return pushDigits(lua) ? 1 : original();
  narrow(lua, 2, 2);
  const base = lua.checkInteger(2, 10);
  if (base === 10 || base < 2 || base > 36) return original();
  const text = lua.checkText(1);
  lua.charge(0.5 + text.length / 8);
  const [, sign, word] = /^[ \t-\r]*([-+]?)([0-9a-z]+)[ \t-\r]*$/i.exec(text) ?? [];
  let value: bigint | undefined = word === undefined ? undefined : 0n;
  for (const letter of (base === 16 ? word?.replace(/^0x(?=.)/i, "") : word) ?? "") {
    const digit = parseInt(letter, base);
    if (Number.isNaN(digit)) value = undefined;
    if (value !== undefined && value <= UINT64_MAX) value = value * BigInt(base) + BigInt(digit);
  }
  if (value === undefined) lua.pushNil();
  else {
    lua.pushNumber(
      Number(value > UINT64_MAX ? UINT64_MAX : BigInt.asUintN(64, sign === "-" ? -value : value)),
    );
  }
  return 1;
}
