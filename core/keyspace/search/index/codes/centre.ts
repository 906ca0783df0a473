/** Finds the centre of a field's vectors from a sample. A poor centre makes searches slower, but not less accurate. */

import type { Pace } from "../../../pace.ts";
import type { Steps } from "../../../steps.ts";
import type { VectorOptions } from "../../definition.ts";
import { dot, evenlySpread } from "./quantizer.ts";
import { workspace } from "./workspace.ts";

const SAMPLE_ROWS = 128;
/** The most rows that are tried for a sample, since many may be free. */
const TRIES_MAX = 32 * SAMPLE_ROWS;
/** The mean leaves out a vector whose squared distance from the centre is over this many times the median. */
const OUTLIER_FACTOR = 100;
/** The centre moves only if that shortens the squared distances from it by this share. */
const GAIN_MIN = 0.1;

/** The vectors from which codes are made. `Vectors` describes the members. */
export interface Rows {
  readonly options: VectorOptions;
  readonly end: number;
  ownerOf(row: number): number;
  read(row: number, into: Float64Array): void;
}

/** The fuel of reading one vector, and of sampling or encoding it. */
export function rowFuelOf({ dimensions }: VectorOptions): number {
  return 1 + dimensions / 128;
}

/** Returns the mean of a sample of the vectors, or undefined if `centre` is nearly as good. */
export function* betterCentre(pace: Pace, rows: Rows, centre: Float64Array): Steps<Float64Array | undefined> {
  const fuel = rowFuelOf(rows.options);
  const residual = new Float64Array(centre.length);
  const sample: { row: number; squares: number }[] = [];
  for (let i = 0; i < TRIES_MAX && sample.length < SAMPLE_ROWS; i++) {
    const row = 1 + Math.floor(evenlySpread(i) * (rows.end - 1));
    if (rows.ownerOf(row) === 0) continue;
    addResidual(rows, row, centre, residual.fill(0));
    const squares = dot(residual, residual);
    if (Number.isFinite(squares)) sample.push({ row, squares });
    if (pace.isDueAfter(fuel)) yield;
  }
  sample.sort((a, b) => a.squares - b.squares);
  const usual = sample.filter(({ squares }) =>
    squares <= OUTLIER_FACTOR * sample[sample.length >>> 1]!.squares
  );
  const sum = new Float64Array(centre.length);
  let totalSquares = 0;
  for (const { row, squares } of usual) {
    addResidual(rows, row, centre, sum);
    totalSquares += squares;
    if (pace.isDueAfter(fuel)) yield;
  }
  const isBetter = dot(sum, sum) > GAIN_MIN * usual.length * totalSquares;
  return isBetter ? centre.map((element, i) => element + sum[i]! / usual.length) : undefined;
}

/** Adds the difference between a vector and the centre to `sum`. */
function addResidual(rows: Rows, row: number, centre: Float64Array, sum: Float64Array): void {
  const { elements } = workspace();
  rows.read(row, elements);
  for (let i = 0; i < sum.length; i++) sum[i]! += elements[i]! - centre[i]!;
}
