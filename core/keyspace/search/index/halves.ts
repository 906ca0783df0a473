/**
 * Stores a FLOAT32 vector as two halves: the high 16 bits of all elements, and their low 16 bits.
 *
 * The speed of memory limits a scan. The high half alone gives a distance to within a known error, which rules out
 * nearly all vectors, so a scan reads only half of the bytes. The distance of every other vector is computed exactly.
 */

import type { VectorOptions } from "../definition.ts";
import { paddedBytes } from "./elements.ts";

/** The bytes of eight elements, which become four words in each half. */
export const GROUP_BYTES = 32;
/** The mask of the bits of an element that lie in the high half. */
export const HIGH_BITS = 0xffff0000 | 0;
/** A sum of floats may overflow if a vector has a greater norm, so the error of its estimate has no bound. */
const NORM_MAX = 1e18;
/** An upper bound on the error that products cause which are too small for a float. */
const UNDERFLOW = 1e-18;

/** Whether the vectors of such a field are stored as halves. */
export function hasHalves(options: VectorOptions): boolean {
  return options.elementType === "FLOAT32" && paddedBytes(options) % GROUP_BYTES === 0;
}

/** Returns an upper bound on the relative error that rounding causes in a kernel's estimate and exact sum together. */
function roundingOf(elements: number): number {
  return (elements + 32) * 2 ** -23;
}

/** Returns the Euclidean norm of a vector, or Infinity if it is too great for estimates. */
export function boundedNormOf(vector: Uint8Array): number {
  const elements = new Float32Array(vector.buffer);
  let squares = 0;
  for (let i = 0; i < elements.length; i++) squares += elements[i]! * elements[i]!;
  return squares <= NORM_MAX ** 2 ? Math.sqrt(squares) : Infinity;
}

const float = new Float32Array(1);
const floatBits = new Int32Array(float.buffer);

/**
 * Writes the halves of a vector at two addresses of `into`. Word `i` of a group has the bits of its elements `i` and
 * `i + 4`, so that a kernel restores them by masks and shifts alone.
 */
export function writeHalves(vector: Uint8Array, into: Uint8Array, highAt: number, lowAt: number): void {
  const bits = new Int32Array(vector.buffer);
  const words = new Int32Array(into.buffer);
  let high = highAt / 4;
  let low = lowAt / 4;
  for (let group = 0; group < bits.length; group += 8) {
    for (let i = group; i < group + 4; i++) {
      words[high++] = bits[i]! & HIGH_BITS | bits[i + 4]! >>> 16;
      words[low++] = bits[i]! & ~HIGH_BITS | bits[i + 4]! << 16;
    }
  }
}

/** Whether {@link writeHalves} has written this vector at two addresses of `from`. */
export function equalsHalves(vector: Uint8Array, from: Uint8Array, highAt: number, lowAt: number): boolean {
  const bits = new Int32Array(vector.buffer);
  const words = new Int32Array(from.buffer);
  let high = highAt / 4;
  let low = lowAt / 4;
  for (let group = 0; group < bits.length; group += 8) {
    for (let i = group; i < group + 4; i++) {
      if (words[high++] !== (bits[i]! & HIGH_BITS | bits[i + 4]! >>> 16)) return false;
      if (words[low++] !== (bits[i]! & ~HIGH_BITS | bits[i + 4]! << 16)) return false;
    }
  }
  return true;
}

/** Writes the elements of the vector whose halves lie at two addresses of `from` to the start of `into`. */
export function readHalves(
  from: Uint8Array,
  highAt: number,
  lowAt: number,
  dimensions: number,
  into: Float64Array,
): void {
  const words = new Int32Array(from.buffer);
  let high = highAt >>> 2;
  let low = lowAt >>> 2;
  for (let group = 0; group < dimensions; group += 8) {
    for (let i = group; i < group + 4; i++) {
      const highWord = words[high++]!;
      const lowWord = words[low++]!;
      floatBits[0] = highWord & HIGH_BITS | lowWord & ~HIGH_BITS;
      into[i] = float[0]!;
      floatBits[0] = highWord << 16 | lowWord >>> 16;
      into[i + 4] = float[0]!;
    }
  }
}

/**
 * Returns a vector's _slack_, as the bits of a float. That is its Euclidean distance from its high half, plus a margin
 * for rounding.
 */
export function slackBitsOf(vector: Uint8Array): number {
  const elements = new Float32Array(vector.buffer);
  const bits = new Int32Array(vector.buffer);
  let squares = 0;
  for (let i = 0; i < elements.length; i++) {
    floatBits[0] = bits[i]! & HIGH_BITS;
    const lost = elements[i]! - float[0]!;
    squares += lost * lost;
  }
  float[0] = Math.sqrt(squares) + roundingOf(elements.length) * boundedNormOf(vector) + UNDERFLOW;
  return floatBits[0]!;
}

/**
 * Replaces each of the first `count` estimates by a lower bound on the exact distance of its vector from the query. A
 * bound is NaN if there is none, so only a test for "greater" may rule a vector out.
 *
 * @param values the kernel's sums for the high halves
 * @param queryNorm the query's {@link boundedNormOf}
 */
export function boundDistances(
  { metric, dimensions }: VectorOptions,
  values: Float64Array,
  slacks: Float32Array,
  count: number,
  queryNorm: number,
): void {
  if (queryNorm === Infinity) values.fill(NaN, 0, count);
  else if (metric === "L2") {
    // This is the triangle inequality.
    const factor = 1 - roundingOf(dimensions);
    for (let i = 0; i < count; i++) {
      const root = Math.max(0, Math.sqrt(values[i]!) * factor - slacks[i]!);
      values[i] = Math.fround(root * root);
    }
  } else {
    // This is the Cauchy-Schwarz inequality.
    for (let i = 0; i < count; i++) {
      values[i] = Math.fround(1 - (values[i]! + queryNorm * slacks[i]! + UNDERFLOW));
    }
  }
}
