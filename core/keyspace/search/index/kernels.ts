/** The distance kernels in WebAssembly SIMD, and the few lines that assemble them at their first use. */

import type { ElementType, VectorOptions } from "../definition.ts";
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

/** WebAssembly instructions in their binary format. Operands come first, as on a stack machine. */
type Code = readonly number[];

/**
 * Encodes a signed LEB128 number. Counts and opcodes are unsigned, but read the same unless bit 6 of their last byte is
 * set.
 */
function signed(value: number): Code {
  const rest = value >> 7;
  const isLast = rest === (value & 0x40 ? -1 : 0);
  return isLast ? [value & 0x7f] : [value & 0x7f | 0x80, ...signed(rest)];
}

function unsigned(value: number): Code {
  return value < 0x80 ? [value] : [value & 0x7f | 0x80, ...unsigned(value >>> 7)];
}

const I32 = 0x7f;
const V128 = 0x7b;
const END = 0x0b;
const sized = (code: Code): Code => [...unsigned(code.length), ...code];
const name = (text: string): Code => sized([...text].map((letter) => letter.charCodeAt(0)));
const get = (local: number): Code => [0x20, local];
const set = (local: number, value: Code): Code => [...value, 0x21, local];
const constant = (value: number): Code => [0x41, ...signed(value)];
const plus = (a: Code, b: Code): Code => [...a, ...b, 0x6a];
const isBelow = (a: Code, b: Code): Code => [...a, ...b, 0x49];
const doWhile = (body: Code, condition: Code): Code => [0x03, 0x40, ...body, ...condition, 0x0d, 0, END];
const simd =
  (opcode: number) => (...operands: Code[]): Code => [...operands.flat(), 0xfd, ...unsigned(opcode)];
/**
 * Makes the encoder of a SIMD load or store. The instruction ends with an alignment and an offset, which are both 0
 * here.
 */
const access = (opcode: number) => (...operands: Code[]): Code => [...simd(opcode)(...operands), 0, 0];

const v128 = {
  load: access(0),
  load16x4Signed: access(3),
  load16x4Unsigned: access(4),
  store: access(11),
  load32: access(92),
  and: simd(78),
  or: simd(80),
  select: simd(82),
};
const i16x8 = { extendSigned: simd(135), extendUnsigned: simd(137) };
const i32x4 = { splat: simd(17), extendSigned: simd(167), shiftLeft: simd(171), shiftRight: simd(173) };
const f32x4 = { add: simd(228), subtract: simd(229), multiply: simd(230), fromIntegers: simd(250) };
const f64x2 = { add: simd(240), subtract: simd(241), multiply: simd(242) };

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

/** The indexes of a kernel's local variables. The first six are its parameters, and the others begin as zero. */
const VECTORS = [0, 1, 2, 3];
const VECTOR_BYTES = 4;
const LOW_OFFSET = 5;
const QUERY_OFFSET = 6;
const OFFSET = 7;
const DIFFERENCE = 8;
const HIGH = 9;
const LOW = 10;
const MASK = 11;
const FIRST_QUERY = 12;
const FIRST_SUM = 14;
const LOCALS = [2, 2, I32, 10, V128];

/** What one iteration of the distance loop reads of a stored vector. */
interface Reading {
  /** The bytes by which the loop advances in the stored vector. */
  readonly bytes: number;
  /** The code that runs first, and the code of each SIMD value of floats. */
  at(address: Code): { readonly before: Code; readonly values: readonly Code[] };
}

function readingOf(options: VectorOptions, precision: Precision): Reading {
  const { bytes, load } = LOADERS[options.elementType];
  if (!hasHalves(options)) return { bytes, at: (address) => ({ before: [], values: [load(address)] }) };
  const shiftedHigh = i32x4.shiftLeft(get(HIGH), constant(16));
  return {
    bytes: GROUP_BYTES / 2,
    at(address) {
      const before = set(HIGH, load(address));
      if (precision === "estimate") return { before, values: [v128.and(get(HIGH), get(MASK)), shiftedHigh] };
      return {
        before: [...before, ...set(LOW, load(plus(address, get(LOW_OFFSET))))],
        values: [
          v128.select(get(HIGH), get(LOW), get(MASK)),
          v128.or(shiftedHigh, i32x4.shiftRight(get(LOW), constant(16))),
        ],
      };
    },
  };
}

/** The body of a {@link Kernel}, which sums either squared differences or products. */
function bodyOf(options: VectorOptions, precision: Precision): Code {
  const { elementType, metric } = options;
  const { bytes, load } = LOADERS[elementType];
  const reading = readingOf(options, precision);
  const { add, subtract, multiply } = elementType === "FLOAT64" ? f64x2 : f32x4;
  const accumulate = (vector: number, elements: Code, query: Code): Code => {
    const addToSum = (term: Code) => set(FIRST_SUM + vector, add(get(FIRST_SUM + vector), term));
    if (metric !== "L2") return addToSum(multiply(elements, query));
    return [
      ...set(DIFFERENCE, subtract(elements, query)),
      ...addToSum(multiply(get(DIFFERENCE), get(DIFFERENCE))),
    ];
  };
  const compare = (vector: number): Code => {
    const { before, values } = reading.at(plus(get(vector), get(OFFSET)));
    return [...before, ...values.flatMap((value, i) => accumulate(vector, value, get(FIRST_QUERY + i)))];
  };
  const queries = hasHalves(options) ? [0, 1] : [0];
  const loadQuery = (i: number) =>
    set(FIRST_QUERY + i, load(plus(constant(QUERY_AT + i * bytes), get(QUERY_OFFSET))));
  const round = [
    ...queries.flatMap(loadQuery),
    ...VECTORS.flatMap(compare),
    ...set(OFFSET, plus(get(OFFSET), constant(reading.bytes))),
    ...set(QUERY_OFFSET, plus(get(QUERY_OFFSET), constant(queries.length * bytes))),
  ];
  return [
    ...LOCALS,
    ...set(MASK, i32x4.splat(constant(HIGH_BITS))),
    ...doWhile(round, isBelow(get(QUERY_OFFSET), get(VECTOR_BYTES))),
    ...VECTORS.flatMap((vector) => v128.store(constant(16 * vector), get(FIRST_SUM + vector))),
    END,
  ];
}

/** A module that imports `index.memory`, and exports the function `kernel`. */
function assemble(body: Code): WebAssembly.Module {
  const header = [0, 0x61, 0x73, 0x6d, 1, 0, 0, 0];
  const sectionOfOne = (id: number, item: Code) => [id, ...sized([1, ...item])];
  const types = sectionOfOne(1, [0x60, ...sized([I32, I32, I32, I32, I32, I32]), 0]);
  const imports = sectionOfOne(2, [...name("index"), ...name("memory"), 2, 0, 0]);
  const functions = sectionOfOne(3, [0]);
  const exports = sectionOfOne(7, [...name("kernel"), 0, 0]);
  const code = sectionOfOne(10, sized(body));
  return new WebAssembly.Module(new Uint8Array([header, types, imports, functions, exports, code].flat()));
}

const modules = new Map<string, WebAssembly.Module>();

/** Returns a name for the kernels of such vectors, such as `FLOAT32 COSINE halves`. */
export function kernelName(options: VectorOptions): string {
  return `${options.elementType} ${options.metric} ${hasHalves(options) ? "halves" : "whole"}`;
}

/** The kernel for such vectors, in this memory. Vectors must be padded with zeros to a multiple of four elements. */
export function kernelIn(memory: WebAssembly.Memory, options: VectorOptions, precision: Precision): Kernel {
  const name = `${kernelName(options)} ${precision}`;
  const module = modules.get(name) ?? assemble(bodyOf(options, precision));
  modules.set(name, module);
  return new WebAssembly.Instance(module, { index: { memory } }).exports.kernel as Kernel;
}
