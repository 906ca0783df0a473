/** The arithmetic of one-bit codes: encodes vectors, and prepares queries. `README.md` derives the formulas. */

import type { VectorOptions } from "../../definition.ts";
import { BLOCK_ROWS, BLOCK_SCALES_AT, BLOCK_SIGNS_AT, type PreparedQuery, ROUND_GROUPS } from "./scanner.ts";
import { workspace } from "./workspace.ts";

/** A bound lies this many standard errors below its estimate. At most about 0.07 % of distances lie lower still. */
const STANDARD_ERRORS = 3.2;
/** The squared cosine between a randomly rotated vector and its signs is close to this. */
const USUAL_FIT = 2 / Math.PI;
/** The bounds would not hold for a vector whose signs fit worse than this. */
const FIT_MIN = 0.5;
/** The rotation spreads each element over all others this many times. Fewer rounds leave patterns in sparse vectors. */
const ROTATION_ROUNDS = 2;
/** The range of squared lengths in which products of 32-bit floats neither overflow nor vanish. */
const SQUARES_MIN = 1e-30;
const SQUARES_MAX = 1e30;
const GOLDEN_RATIO = (Math.sqrt(5) - 1) / 2;

/** Returns number `i` of a sequence that covers the range from 0 to 1 evenly, and has no period. */
export function evenlySpread(i: number): number {
  return i * GOLDEN_RATIO - Math.floor(i * GOLDEN_RATIO);
}

/** The number of bits in a code: the dimensions, padded to whole rounds of the scan. */
export function widthOf({ dimensions }: VectorOptions): number {
  return Math.ceil(dimensions / (4 * ROUND_GROUPS)) * 4 * ROUND_GROUPS;
}

/** Encodes the vectors of a field relative to one centre. */
export class Quantizer {
  readonly #width: number;
  readonly #stages: number;
  readonly #isL2: boolean;
  readonly #centreNorm: number;
  /** The reciprocal of that norm, or 0 if the centre is the origin. */
  readonly #perCentreNorm: number;
  /** The relative error that rounding may cause in a distance. Bounds allow for it, so that they keep all ties. */
  readonly #rounding: number;

  constructor(options: VectorOptions, readonly centre: Float64Array) {
    this.#width = widthOf(options);
    this.#stages = Math.ceil(ROTATION_ROUNDS * Math.log2(this.#width));
    this.#isL2 = options.metric === "L2";
    this.#centreNorm = Math.sqrt(dot(centre, centre));
    this.#perCentreNorm = this.#centreNorm > 0 ? 1 / this.#centreNorm : 0;
    this.#rounding = Math.sqrt(this.#width) * 2 ** -22;
  }

  /** Writes the code of the workspace's `elements` at this place of a chunk. */
  encode(chunk: Uint8Array, place: number): void {
    const { takeSigns, signs, magnitudes } = workspace();
    const width = this.#width;
    const { squares, alongCentre } = this.#rotateResidual(1);
    takeSigns(width / 4);
    const magnitude = magnitudes[0]! + magnitudes[1]! + magnitudes[2]! + magnitudes[3]!;
    const hasBound = squares > SQUARES_MIN && squares < SQUARES_MAX &&
      magnitude ** 2 >= FIT_MIN * width * squares;
    const blockAt = Math.floor(place / BLOCK_ROWS) * (BLOCK_SIGNS_AT + 4 * width);
    const lane = place % BLOCK_ROWS;
    const floats = new Float32Array(chunk.buffer, chunk.byteOffset + blockAt, 2 * BLOCK_ROWS);
    floats[lane] = this.#isL2 ? squares : alongCentre;
    // NaN is not greater than any bar, so such a vector is always compared exactly.
    floats[BLOCK_SCALES_AT / 4 + lane] = hasBound ? squares / magnitude : NaN;
    const shift = lane < 16 ? 0 : 4;
    const otherNibble = 0xf0 >>> shift;
    for (let group = 0, at = blockAt + BLOCK_SIGNS_AT + lane % 16; group < width >>> 2; group++, at += 16) {
      chunk[at] = chunk[at]! & otherNibble | signs[group]! << shift;
    }
  }

  /** Prepares the workspace's `elements` as a query. */
  prepare(): PreparedQuery {
    const { elements, residual } = workspace();
    const isL2 = this.#isL2;
    const rounding = this.#rounding;
    const alongCentre = isL2 ? 0 : dot(this.centre, elements) * this.#perCentreNorm;
    const { squares } = this.#rotateResidual(isL2 ? 1 : alongCentre * this.#perCentreNorm);
    const { tables, step, zero } = tablesOf(residual, this.#width / 4);
    const variance = (1 - USUAL_FIT) * squares + this.#width / 4 * step ** 2 / 12;
    const norm = Math.sqrt(squares + alongCentre ** 2);
    const margin = STANDARD_ERRORS * Math.sqrt(variance) + rounding * norm * Math.sqrt(this.#width);
    const base = isL2
      ? (1 - rounding) * squares
      : 1 - alongCentre * this.#centreNorm - rounding * (1 + norm * this.#centreNorm);
    const hasBounds = squares > SQUARES_MIN && Math.max(norm, this.#centreNorm) ** 2 < SQUARES_MAX;
    const productWeight = isL2 ? 2 : 1;
    return {
      tables,
      base: hasBounds ? base : NaN,
      weight: isL2 ? 1 - rounding : -alongCentre,
      step: productWeight * step,
      zero,
      margin: productWeight * margin,
    };
  }

  /**
   * Subtracts a multiple of the centre from the workspace's `elements`, and rotates the rest into its `residual`. Returns
   * the squared length of that rest, and its length in the direction of the centre.
   */
  #rotateResidual(multiple: number): { squares: number; alongCentre: number } {
    const { elements, residual, rotate } = workspace();
    const { centre } = this;
    let squares = 0;
    let products = 0;
    for (let i = 0; i < centre.length; i++) {
      const rest = elements[i]! - multiple * centre[i]!;
      residual[i] = rest;
      squares += rest * rest;
      products += rest * centre[i]!;
    }
    residual.fill(0, centre.length, this.#width);
    rotate(2 * this.#width, this.#stages);
    return { squares, alongCentre: products * this.#perCentreNorm };
  }
}

/** The dot product of `a` and as many elements of `b`. */
export function dot(a: Float64Array, b: Float64Array): number {
  let sum = 0;
  for (let i = 0; i < a.length; i++) sum += a[i]! * b[i]!;
  return sum;
}

/**
 * Tabulates the products of each group of a rotated query with all 16 patterns of signs, as small integers. If the
 * entries for a vector's signs add up to `sum`, the query's product with those signs is about `step * (sum - zero)`.
 */
function tablesOf(query: Float32Array, groups: number): Pick<PreparedQuery, "tables" | "step" | "zero"> {
  // The sum of a round must fit into 8 bits, and that of all groups into 16.
  const entryMax = Math.floor(Math.min(0xff / ROUND_GROUPS, 0xffff / groups));
  let productMax = 0;
  for (let group = 0; group < groups; group++) {
    let product = 0;
    for (let i = 4 * group; i < 4 * group + 4; i++) product += Math.abs(query[i]!);
    productMax = Math.max(productMax, product);
  }
  const step = 2 * productMax / entryMax;
  const tables = new Uint8Array(16 * groups);
  let zero = 0;
  for (let group = 0; group < groups; group++) {
    // Each table rounds at another threshold (dithering), so that the errors of many groups cancel.
    const middle = entryMax / 2 + evenlySpread(group);
    zero += middle - 0.5;
    const a = query[4 * group]! / step;
    const b = query[4 * group + 1]! / step;
    const c = query[4 * group + 2]! / step;
    const d = query[4 * group + 3]! / step;
    for (let signs = 0; signs < 16; signs += 4) {
      const rest = middle + (signs & 4 ? -c : c) + (signs & 8 ? -d : d);
      const at = 16 * group + signs;
      tables[at] = rest + a + b;
      tables[at + 1] = rest - a + b;
      tables[at + 2] = rest + a - b;
      tables[at + 3] = rest - a - b;
    }
  }
  return { tables, step, zero };
}
