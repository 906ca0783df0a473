/** The WebAssembly SIMD kernels that rotate a vector and take its signs, and the memory in which they work. */

import { DIMENSIONS_MAX } from "../../limits.ts";
import {
  type Code,
  constant,
  f32x4,
  i32,
  i32x4,
  increase,
  instantiate,
  loop,
  Routine,
  set,
  v128,
  WASM_PAGE_BYTES,
} from "../assembler.ts";

/** The addresses of the arrays of a {@link Workspace}. Each has room for vectors of the greatest size. */
const FLOATS_BYTES = 4 * DIMENSIONS_MAX;
const MAGNITUDES_AT = 0;
const SIGNS_AT = 64;
const ELEMENTS_AT = SIGNS_AT + DIMENSIONS_MAX / 4;
const RESIDUAL_AT = ELEMENTS_AT + 2 * FLOATS_BYTES;
const SPARE_AT = RESIDUAL_AT + FLOATS_BYTES;
const FACTORS_AT = SPARE_AT + FLOATS_BYTES;
const PAGES = Math.ceil((FACTORS_AT + 2 * FLOATS_BYTES) / WASM_PAGE_BYTES);

/** Rotates `residual`, half of which has `halfBytes`, by this many stages, rounded up to an even number. */
type Rotate = (halfBytes: number, stages: number) => void;

/**
 * A stage multiplies each element by a random ±√½, and turns the elements `i` and `i + width / 2` into their sum at `2i`
 * and their difference at `2i + 1`. This is the butterfly of a Hadamard transform, in a form that suits any even width.
 * After log2(width) stages, each element depends on all.
 */
function rotateKernel(): WebAssembly.Module {
  const routine = new Routine();
  const halfBytes = routine.parameter("i32");
  const stages = routine.parameter("i32");
  const stage = routine.local("i32");
  const at = routine.local("i32");
  const firstFactor = routine.local("i32");
  const a = routine.local("v128");
  const b = routine.local("v128");
  const sum = routine.local("v128");
  const difference = routine.local("v128");
  const flipped = (from: number, offset: Code) =>
    f32x4.multiply(v128.load(offset, from), v128.load(i32.add(firstFactor, offset), FACTORS_AT));
  const runStage = (from: number, to: number) => [
    loop(at, halfBytes, 16, [
      set(a, flipped(from, at)),
      set(b, flipped(from, i32.add(at, halfBytes))),
      set(sum, f32x4.add(a, b)),
      set(difference, f32x4.subtract(a, b)),
      v128.store(i32.add(at, at), to, i32x4.shuffle(sum, difference, [0, 4, 1, 5])),
      v128.store(i32.add(at, at), to + 16, i32x4.shuffle(sum, difference, [2, 6, 3, 7])),
    ]),
    // Each stage reads the same random factors from a later start, so they stay in the cache.
    increase(firstFactor, 80),
  ];
  return routine.assemble([
    loop(stage, stages, 2, [...runStage(RESIDUAL_AT, SPARE_AT), ...runStage(SPARE_AT, RESIDUAL_AT)]),
  ], PAGES);
}

/** Writes the `signs` and `magnitudes` of `residual`. */
type TakeSigns = (groups: number) => void;

function signsKernel(): WebAssembly.Module {
  const routine = new Routine();
  const groups = routine.parameter("i32");
  const group = routine.local("i32");
  const elements = routine.local("v128");
  const magnitudes = routine.local("v128");
  return routine.assemble([
    loop(group, groups, 1, [
      set(elements, v128.load(i32.shiftLeft(group, constant(4)), RESIDUAL_AT)),
      i32.store8(group, SIGNS_AT, i32x4.bitmask(elements)),
      set(magnitudes, f32x4.add(magnitudes, f32x4.abs(elements))),
    ]),
    v128.store(constant(0), MAGNITUDES_AT, magnitudes),
  ], PAGES);
}

/** The kernels, and their inputs and outputs. All indexes of a thread share them, so nothing here outlasts a yield. */
class Workspace {
  readonly #memory = new WebAssembly.Memory({ initial: PAGES, maximum: PAGES });
  readonly rotate = instantiate<Rotate>(rotateKernel(), this.#memory);
  readonly takeSigns = instantiate<TakeSigns>(signsKernel(), this.#memory);
  /** A vector, and what is left of it without the centre. */
  readonly elements = new Float64Array(this.#memory.buffer, ELEMENTS_AT, DIMENSIONS_MAX);
  readonly residual = new Float32Array(this.#memory.buffer, RESIDUAL_AT, DIMENSIONS_MAX);
  /** A nibble for each group of four elements, whose bits are set for negative elements. */
  readonly signs = new Uint8Array(this.#memory.buffer, SIGNS_AT, DIMENSIONS_MAX / 4);
  /** Four partial sums of the elements' absolute values. */
  readonly magnitudes = new Float32Array(this.#memory.buffer, MAGNITUDES_AT, 4);

  constructor() {
    const factors = new Float32Array(this.#memory.buffer, FACTORS_AT, 2 * DIMENSIONS_MAX);
    // This is Lehmer's generator. Its seed is fixed, so all nodes rotate alike.
    let state = 1;
    for (let i = 0; i < factors.length; i++) {
      state = state * 48_271 % (2 ** 31 - 1);
      factors[i] = state < 2 ** 30 ? Math.SQRT1_2 : -Math.SQRT1_2;
    }
  }
}

let shared: Workspace | undefined;

/** Returns the thread's workspace, which is made at its first use. */
export function workspace(): Workspace {
  return shared ??= new Workspace();
}
