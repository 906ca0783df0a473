/** The distance kernels in WebAssembly SIMD, which are assembled at their first use. */

import type { ElementType, VectorOptions } from "../definition.ts";
import {
  type Code,
  constant,
  f32x4,
  f64x2,
  i16x8,
  i32,
  i32x4,
  increase,
  instantiate,
  loop,
  Routine,
  set,
  v128,
  type Variable,
} from "./assembler.ts";
import { GROUP_BYTES, hasHalves, HIGH_BITS } from "./halves.ts";

/**
 * The size of the result of a distance kernel, the WebAssembly function that compares a query with four vectors. It
 * writes 16 bytes of partial sums for each, at the start of its memory.
 */
export const SUMS_BYTES = 64;
/** The address of the query vector in a kernel's memory, directly after the sums. */
export const QUERY_AT = SUMS_BYTES;

/**
 * Compares the query with the vectors at four addresses. Reading four at once hides the latency of memory. For vectors
 * that are stored as halves, an address is that of the high half, and the low half lies `lowOffset` bytes further.
 */
export type Kernel = (
  a: number,
  b: number,
  c: number,
  d: number,
  vectorBytes: number,
  lowOffset: number,
) => void;

/** A kernel's sums are `exact`, or an `estimate` from the high halves of the vectors alone (see `halves.ts`). */
export type Precision = "exact" | "estimate";

/** The mask of a half float's bits, once its exponent and fraction stand where a float has them. */
const HALF_BITS = 0x8fffe000 | 0;
/**
 * The bits of the 32-bit float 2^112. Converting a 16-bit float to 32 bits multiplies by it, since their exponents have
 * different biases.
 */
const HALF_SCALE = 0x77800000;

/**
 * For each type of vector element: the bytes that one iteration of the distance loop reads, and the WebAssembly code
 * that loads them as floats.
 */
const LOADERS: Readonly<Record<ElementType, { bytes: number; load(address: Code): Code }>> = {
  FLOAT32: { bytes: 16, load: v128.load },
  FLOAT64: { bytes: 16, load: v128.load },
  BFLOAT16: { bytes: 8, load: (address) => i32x4.shiftLeft(v128.load16x4Unsigned(address), constant(16)) },
  FLOAT16: {
    bytes: 8,
    load(address) {
      const shifted = i32x4.shiftLeft(v128.load16x4Signed(address), constant(13));
      const bits = v128.and(shifted, i32x4.splat(constant(HALF_BITS)));
      return f32x4.multiply(bits, i32x4.splat(constant(HALF_SCALE)));
    },
  },
  INT8: {
    bytes: 4,
    load: (address) => f32x4.fromIntegers(i32x4.extendSigned(i16x8.extendSigned(v128.load32(address)))),
  },
  UINT8: {
    bytes: 4,
    load: (address) => f32x4.fromIntegers(i32x4.extendSigned(i16x8.extendUnsigned(v128.load32(address)))),
  },
};

/** How one iteration of the distance loop reads a stored vector. */
interface Reading {
  /** The bytes by which the loop advances in the stored vector. */
  readonly bytes: number;
  /** The statements that run before the loop. */
  readonly setUp: readonly Code[];
  /** The statements that run first, and the code of each SIMD value of floats. */
  at(address: Code): { readonly before: readonly Code[]; readonly values: readonly Code[] };
}

function wholeReading(type: ElementType): Reading {
  const { bytes, load } = LOADERS[type];
  return { bytes, setUp: [], at: (address) => ({ before: [], values: [load(address)] }) };
}

function halvesReading(routine: Routine, lowOffset: Variable, precision: Precision): Reading {
  const high = routine.local("v128");
  const low = routine.local("v128");
  const mask = routine.local("v128");
  const shiftedHigh = i32x4.shiftLeft(high, constant(16));
  return {
    bytes: GROUP_BYTES / 2,
    setUp: [set(mask, i32x4.splat(constant(HIGH_BITS)))],
    at(address) {
      const loadHigh = set(high, v128.load(address));
      if (precision === "estimate") {
        return { before: [loadHigh], values: [v128.and(high, mask), shiftedHigh] };
      }
      return {
        before: [loadHigh, set(low, v128.load(i32.add(address, lowOffset)))],
        values: [v128.select(high, low, mask), v128.or(shiftedHigh, i32x4.shiftRight(low, constant(16)))],
      };
    },
  };
}

/** Assembles a {@link Kernel}, which sums either squared differences or products. */
function distanceKernel(options: VectorOptions, precision: Precision): WebAssembly.Module {
  const { elementType, metric } = options;
  const { bytes, load } = LOADERS[elementType];
  const { add, subtract, multiply } = elementType === "FLOAT64" ? f64x2 : f32x4;
  const routine = new Routine();
  const vectors = Array.from({ length: 4 }, () => routine.parameter("i32"));
  const vectorBytes = routine.parameter("i32");
  const lowOffset = routine.parameter("i32");
  const queryOffset = routine.local("i32");
  const offset = routine.local("i32");
  const difference = routine.local("v128");
  const queries = Array.from({ length: hasHalves(options) ? 2 : 1 }, () => routine.local("v128"));
  const sums = vectors.map(() => routine.local("v128"));
  const reading = hasHalves(options)
    ? halvesReading(routine, lowOffset, precision)
    : wholeReading(elementType);
  const accumulate = (sum: Variable, elements: Code, query: Code): Code[] => {
    if (metric !== "L2") return [set(sum, add(sum, multiply(elements, query)))];
    return [set(difference, subtract(elements, query)), set(sum, add(sum, multiply(difference, difference)))];
  };
  const compare = (vector: Variable, sum: Variable): Code[] => {
    const { before, values } = reading.at(i32.add(vector, offset));
    return [...before, ...values.flatMap((value, i) => accumulate(sum, value, queries[i]!))];
  };
  return routine.assemble([
    ...reading.setUp,
    loop(queryOffset, vectorBytes, queries.length * bytes, [
      ...queries.map((query, i) => set(query, load(i32.add(constant(QUERY_AT + i * bytes), queryOffset)))),
      ...vectors.flatMap((vector, i) => compare(vector, sums[i]!)),
      increase(offset, reading.bytes),
    ]),
    ...sums.map((sum, i) => v128.store(constant(0), 16 * i, sum)),
  ]);
}

const modules = new Map<string, WebAssembly.Module>();

/** Returns a name for the kernels of such vectors, such as `FLOAT32 COSINE halves`. */
export function kernelName(options: VectorOptions): string {
  return `${options.elementType} ${options.metric} ${hasHalves(options) ? "halves" : "whole"}`;
}

/** The kernel for such vectors, in this memory. Vectors must be padded with zeros to a multiple of four elements. */
export function kernelIn(memory: WebAssembly.Memory, options: VectorOptions, precision: Precision): Kernel {
  const name = `${kernelName(options)} ${precision}`;
  const module = modules.get(name) ?? distanceKernel(options, precision);
  modules.set(name, module);
  return instantiate<Kernel>(module, memory);
}
