/** The layout of one-bit codes, and the WebAssembly SIMD kernel that scans them. */

import {
  type Code,
  constant,
  f32x4,
  grown,
  i16x8,
  i32,
  i32x4,
  i8x16,
  increase,
  instantiate,
  loop,
  Routine,
  set,
  v128,
  type Variable,
} from "../assembler.ts";

/**
 * The number of vectors in a _block_, whose codes are scanned together. A block begins with their offsets and then their
 * scales, as floats. Then it has 16 bytes for each _group_ of four elements: byte `i` has the four signs of vector `i` in
 * its low nibble, and those of vector `i + 16` in its high nibble.
 */
export const BLOCK_ROWS = 32;
export const BLOCK_SCALES_AT = 4 * BLOCK_ROWS;
export const BLOCK_SIGNS_AT = 8 * BLOCK_ROWS;
/** The number of vectors in a _chunk_, the blocks that one call scans. */
export const CHUNK_ROWS = 256;
/** The scan adds the table entries of this many groups as bytes, before it widens their sum to 16 bits. */
export const ROUND_GROUPS = 8;

/** The size of a chunk of vectors that are padded to `width` elements. */
export function chunkBytesOf(width: number): number {
  return CHUNK_ROWS / BLOCK_ROWS * (BLOCK_SIGNS_AT + 4 * width);
}

/** The addresses in a scanner's memory. The chunks lie behind the tables. */
const RULED_OUT_AT = 0;
const ESTIMATES_AT = 64;
const BOUNDS_AT = ESTIMATES_AT + 4 * CHUNK_ROWS;
const TABLES_AT = BOUNDS_AT + 4 * CHUNK_ROWS;

/** The first address at which a scanner can hold a chunk of this width. */
export function firstChunkAt(width: number): number {
  return TABLES_AT + 4 * width;
}

/** A query in the form that {@link Scan} takes. If its `base` is NaN, the scan rules nothing out. */
export interface PreparedQuery {
  /** A table of 16 entries for each group. */
  readonly tables: Uint8Array;
  readonly base: number;
  readonly weight: number;
  readonly step: number;
  readonly zero: number;
  readonly margin: number;
}

/**
 * Sums, for each vector of a chunk, the entries of the tables that its signs select. It then writes
 *
 *     estimate = base + weight * offset - scale * step * (sum - zero)
 *     bound = estimate - scale * margin
 *     ruledOut = bound > bar
 */
type Scan = (
  chunkAt: number,
  tablesBytes: number,
  base: number,
  weight: number,
  step: number,
  zero: number,
  margin: number,
  bar: number,
) => void;

function scanKernel(): WebAssembly.Module {
  const { add, subtract, multiply, splat } = f32x4;
  const routine = new Routine();
  const block = routine.parameter("i32");
  const tablesBytes = routine.parameter("i32");
  const base = splat(routine.parameter("f32"));
  const weight = splat(routine.parameter("f32"));
  const step = splat(routine.parameter("f32"));
  const zero = splat(routine.parameter("f32"));
  const margin = splat(routine.parameter("f32"));
  const bar = splat(routine.parameter("f32"));
  // These two are offsets in bytes: in `estimates` and `bounds`, and in `ruledOut`.
  const results = routine.local("i32");
  const word = routine.local("i32");
  const ruledOut = routine.local("i32");
  const scale = routine.local("v128");
  const value = routine.local("v128");
  const { statements, sums } = sumEntries(routine, block, tablesBytes);
  const judgeFour = (sum: Code, i: number) => [
    set(scale, v128.load(block, BLOCK_SCALES_AT + 16 * i)),
    set(value, add(base, multiply(weight, v128.load(block, 16 * i)))),
    set(value, subtract(value, multiply(scale, multiply(step, subtract(f32x4.fromIntegers(sum), zero))))),
    v128.store(results, ESTIMATES_AT + 16 * i, value),
    set(value, subtract(value, multiply(scale, margin))),
    v128.store(results, BOUNDS_AT + 16 * i, value),
    set(value, f32x4.isGreater(value, bar)),
    set(ruledOut, i32.or(ruledOut, i32.shiftLeft(i32x4.bitmask(value), constant(4 * i)))),
  ];
  return routine.assemble([
    loop(word, constant(CHUNK_ROWS / 8), 4, [
      ...statements,
      set(ruledOut, constant(0)),
      ...sums.flatMap(judgeFour),
      i32.store(word, RULED_OUT_AT, ruledOut),
      increase(results, 4 * BLOCK_ROWS),
      set(block, i32.add(block, i32.add(tablesBytes, constant(BLOCK_SIGNS_AT)))),
    ]),
  ]);
}

/** Returns the inner loop of the scan, which reads one block, and its results: eight times the sums of four vectors. */
function sumEntries(
  routine: Routine,
  block: Variable,
  tablesBytes: Variable,
): { statements: Code[]; sums: Code[] } {
  const at = routine.local("i32");
  const nibble = routine.local("v128");
  const table = routine.local("v128");
  const signs = routine.local("v128");
  // One round's sums for the vectors 0 to 15, and 16 to 31.
  const low = routine.local("v128");
  const high = routine.local("v128");
  const widened = [low, high].flatMap((
    bytes,
  ) => [i16x8.extendUnsigned(bytes), i16x8.extendHighUnsigned(bytes)]);
  const totals = widened.map(() => routine.local("v128"));
  const addGroup = (group: number) => {
    const addEntries = (sum: Variable, indexes: Code) => {
      const entries = i8x16.lookUp(table, v128.and(indexes, nibble));
      return set(sum, group === 0 ? entries : i8x16.add(sum, entries));
    };
    return [
      set(table, v128.load(at, TABLES_AT + 16 * group)),
      set(signs, v128.load(i32.add(block, at), BLOCK_SIGNS_AT + 16 * group)),
      addEntries(low, signs),
      addEntries(high, i16x8.shiftRight(signs, constant(4))),
    ];
  };
  return {
    statements: [
      set(nibble, i8x16.splat(constant(15))),
      ...totals.map((total) => set(total, v128.zero)),
      loop(at, tablesBytes, 16 * ROUND_GROUPS, [
        ...Array.from({ length: ROUND_GROUPS }, (_, group) => addGroup(group)).flat(),
        ...totals.map((total, i) => set(total, i16x8.add(total, widened[i]!))),
      ]),
    ],
    sums: totals.flatMap((total) => [i32x4.extendUnsigned(total), i32x4.extendHighUnsigned(total)]),
  };
}

let module: WebAssembly.Module | undefined;

/** A WebAssembly memory for chunks, and the results of the last scan in it. Growing it replaces all its arrays. */
export class Scanner {
  bytes!: Uint8Array;
  estimates!: Float32Array;
  bounds!: Float32Array;
  /** A word for each block, with a bit for each vector. */
  ruledOut!: Int32Array;
  readonly #memory = new WebAssembly.Memory({ initial: 1 });
  readonly #kernel = instantiate<Scan>(module ??= scanKernel(), this.#memory);
  /** The query whose tables the memory holds. */
  #query: PreparedQuery | undefined;

  constructor() {
    this.growTo(0);
  }

  growTo(bytes: number): void {
    const buffer = grown(this.#memory, bytes);
    this.bytes = new Uint8Array(buffer);
    this.estimates = new Float32Array(buffer, ESTIMATES_AT, CHUNK_ROWS);
    this.bounds = new Float32Array(buffer, BOUNDS_AT, CHUNK_ROWS);
    this.ruledOut = new Int32Array(buffer, RULED_OUT_AT, CHUNK_ROWS / BLOCK_ROWS);
  }

  scan(chunkAt: number, query: PreparedQuery, bar: number): void {
    const { tables, base, weight, step, zero, margin } = query;
    if (this.#query !== query) this.bytes.set(tables, TABLES_AT);
    this.#query = query;
    this.#kernel(chunkAt, tables.length, base, weight, step, zero, margin, bar);
  }
}
