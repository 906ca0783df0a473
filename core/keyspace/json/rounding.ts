/**
 * Turns decimal text into doubles as RedisJSON does. It keeps as many leading digits as fit into 64 bits, rounds them to a
 * double, and then multiplies or divides that by a power of ten. So the result may be a neighbor of the nearest double.
 */

/**
 * How a parser rounds floats. A client's text is rounded as in Redis. Text that a server has printed is rounded to the
 * nearest double, since only that gives back the value that was printed.
 */
export type Rounding = "redis" | "nearest";

const DIGITS_MAX = String(2n ** 64n - 1n);
const POWER_MAX = 308;
const POWERS_OF_TEN = Array.from({ length: POWER_MAX + 1 }, (_, power) => Number(`1e${power}`));
const PARTS = /^(-?)(\d+)(?:\.(\d+))?(?:[eE](.+))?$/;
/** The distances from a double to itself and to the doubles around it, in units in the last place. */
const NEIGHBORS = [0n, -1n, 1n, -2n, 2n, -3n, 3n];
const BITS = new DataView(new ArrayBuffer(8));

/** The double that Redis makes of a well-formed JSON number. It is infinite if the number is out of range. */
export function roundedAsInRedis(text: string): number {
  const [, sign, whole = "", fraction = "", power = "0"] = PARTS.exec(text)!;
  const wholeKept = fittingDigits(whole);
  const digits = (wholeKept + fraction).replace(/^0+/, "");
  const kept = fittingDigits(digits);
  const dropped = (whole.length - wholeKept.length) + (digits.length - kept.length);
  const size = scaled(Number(kept), Number(power) - fraction.length + dropped);
  return sign === "" ? size : -size;
}

/** The longest start of these digits that is an unsigned 64-bit integer. They must have no leading zero. */
function fittingDigits(digits: string): string {
  const start = digits.slice(0, DIGITS_MAX.length);
  return start.length === DIGITS_MAX.length && start > DIGITS_MAX ? start.slice(0, -1) : start;
}

/** Multiplies by a power of ten. A power that is too small for a double is applied in several divisions. */
function scaled(value: number, power: number): number {
  if (value === 0) return 0;
  if (power < -POWER_MAX) return scaled(value / POWERS_OF_TEN[POWER_MAX]!, power + POWER_MAX);
  return power < 0 ? value / POWERS_OF_TEN[-power]! : value * (POWERS_OF_TEN[power] ?? Infinity);
}

/**
 * Returns a spelling of a float from which Redis gets exactly its value. A few doubles have none, and their text is
 * returned unchanged. Only arithmetic or a binary format can put such a double into a document.
 */
export function spelledForRedis(text: string): string {
  const value = Number(text);
  if (roundedAsInRedis(text) === value) return text;
  const size = Math.abs(value);
  const [mantissa, exponent] = size.toExponential(DIGITS_MAX.length).split("e");
  for (let shift = 0; shift <= DIGITS_MAX.length; shift++) {
    const power = Number(exponent) - shift;
    const estimate = Number(`${mantissa}e${shift}`);
    for (const distance of NEIGHBORS) {
      const digits = Math.round(neighborOf(estimate, distance));
      if (digits >= 2 ** 64 || scaled(digits, power) !== size) continue;
      return `${value < 0 ? "-" : ""}${BigInt(digits)}e${power}`;
    }
  }
  return text;
}

/** The double that lies `distance` doubles above a positive one. */
function neighborOf(value: number, distance: bigint): number {
  BITS.setFloat64(0, value);
  BITS.setBigUint64(0, BITS.getBigUint64(0) + distance);
  return BITS.getFloat64(0);
}
