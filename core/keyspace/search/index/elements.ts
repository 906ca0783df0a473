/** Converts between numbers and the bytes of vectors, which are little-endian as are all machines that run kv. */

import { writeBinary } from "../../../platform/bytes.ts";
import type { ElementType, VectorOptions } from "../definition.ts";

/** The size of one element of each type. */
export const ELEMENT_BYTES: Readonly<Record<ElementType, number>> = {
  FLOAT64: 8,
  FLOAT32: 4,
  FLOAT16: 2,
  BFLOAT16: 2,
  INT8: 1,
  UINT8: 1,
};

/** A vector in the form that the WebAssembly distance functions read. */
export interface Vector {
  /** The vector's elements, padded with zeros. For COSINE, floats are scaled to a length of 1. */
  readonly bytes: Uint8Array;
  /** The Euclidean norm of the elements, if the cosine must be divided by it. Otherwise it is 1. */
  readonly norm: number;
}

/** The size of a vector with its padding. */
export function paddedBytes({ dimensions, elementType }: VectorOptions): number {
  return Math.ceil(dimensions / 4) * 4 * ELEMENT_BYTES[elementType];
}

/**
 * Whether each vector of such a field is stored with its Euclidean norm. That is so for COSINE with 8-bit integers,
 * which cannot be scaled to a length of 1.
 */
export function hasNorms({ metric, elementType }: VectorOptions): boolean {
  return metric === "COSINE" && ELEMENT_BYTES[elementType] === 1;
}

/** An upper bound on the error that rounding causes in the cosine of such a vector with itself. */
export function cosineErrorOf({ dimensions, elementType }: VectorOptions): number {
  const ofScaling = ELEMENT_BYTES[elementType] === 2 ? 2 ** -6 : 0;
  return ofScaling + (dimensions + 32) * 2 ** -23;
}

const float = new Float32Array(1);
const floatBits = new Uint32Array(float.buffer);
const ARRAYS = {
  FLOAT64: Float64Array,
  FLOAT32: Float32Array,
  FLOAT16: Float16Array,
  INT8: Int8Array,
  UINT8: Uint8Array,
};

/** Writes a vector's elements, divided by its `norm`, to the start of `into`. */
export function readElements(
  { elementType, dimensions }: VectorOptions,
  { bytes, norm }: Vector,
  into: Float64Array,
): void {
  const buffer = bytes.buffer as ArrayBuffer;
  if (elementType === "BFLOAT16") {
    const elements = new Uint16Array(buffer, bytes.byteOffset, dimensions);
    for (let i = 0; i < dimensions; i++) {
      floatBits[0] = elements[i]! << 16;
      into[i] = float[0]!;
    }
  } else into.set(new ARRAYS[elementType](buffer, bytes.byteOffset, dimensions));
  if (norm === 1) return;
  for (let i = 0; i < dimensions; i++) into[i]! /= norm;
}

function encode(type: ElementType, numbers: ArrayLike<number>, buffer: ArrayBuffer): void {
  if (type !== "BFLOAT16") return new ARRAYS[type](buffer).set(numbers);
  const elements = new Uint16Array(buffer);
  for (let i = 0; i < numbers.length; i++) {
    float[0] = numbers[i]!;
    // This rounds to the nearest, and a tie to the even one.
    elements[i] = floatBits[0]! + 0x7fff + (floatBits[0]! >>> 16 & 1) >>> 16;
  }
}

/** The vector of a blob or of a list of numbers. Undefined if that has the wrong size. */
export function vectorOf(options: VectorOptions, source: string | readonly number[]): Vector | undefined {
  const { elementType, dimensions, metric } = options;
  const isBlob = typeof source === "string";
  if (source.length !== dimensions * (isBlob ? ELEMENT_BYTES[elementType] : 1)) return undefined;
  const bytes = new Uint8Array(paddedBytes(options));
  if (isBlob) writeBinary(source, bytes, 0);
  else encode(elementType, source, bytes.buffer);
  if (metric !== "COSINE") return { bytes, norm: 1 };
  const numbers = new Float64Array(dimensions);
  readElements(options, { bytes, norm: 1 }, numbers);
  let squares = 0;
  for (let i = 0; i < dimensions; i++) squares += numbers[i]! * numbers[i]!;
  const norm = Math.sqrt(squares);
  if (hasNorms(options)) return { bytes, norm };
  for (let i = 0; i < dimensions; i++) numbers[i]! /= norm;
  encode(elementType, numbers, bytes.buffer);
  return { bytes, norm: 1 };
}
