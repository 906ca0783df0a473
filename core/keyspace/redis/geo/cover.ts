/** Finds the candidates for a search: the members in the cells of the grid that the area touches. */

import type { Scored } from "../zsets/encoding.ts";
import type { SortedSet } from "../zsets/sorted_set.ts";
import { type Cell, cellOf, cornerOf, FINEST_LEVEL, scoresOf } from "./grid.ts";
import type { Area } from "./shapes.ts";

const HALF_EQUATOR = 20_037_726.37;
/**
 * The most members of a geohash cell that a search reads in full. A fuller cell is divided into quarters, so that those
 * outside the searched area can be skipped.
 */
const READ_WHOLE_MAX = 64;
/** The most times that a cell is divided. Cells that deep are read whole, since most of them lie inside the area. */
const DIVISIONS_MAX = 4;
/** The tolerance of overlap tests, in degrees. It is about 0.1 mm, which is more than any rounding error. */
const SLACK = 1e-9;

/**
 * The offsets of a cell and its neighbors, as (east, north). An unsorted reply has the members in this order, as in
 * Redis.
 */
const NEIGHBORS = [[0, 0], [0, 1], [0, -1], [1, 0], [-1, 0], [1, 1], [-1, 1], [1, -1], [-1, -1]] as const;
/** The offsets of a cell's quarters, as (east, north), in the order of their scores. */
const QUARTERS = [[0, 0], [0, 1], [1, 0], [1, 1]] as const;

/** All members in the area, and some around it. Lazy, so that a caller who has enough reads no further. */
export function* membersNear(set: SortedSet, area: Area): Generator<Scored> {
  function* visit(cell: Cell, divisions: number): Generator<Scored> {
    if (!touches(area, cell)) return;
    const [low, high] = scoresOf(cell);
    const from = set.countBelow(low);
    const to = set.countBelow(high);
    if (to - from > READ_WHOLE_MAX && divisions < DIVISIONS_MAX && cell.level < FINEST_LEVEL) {
      for (const [east, north] of QUARTERS) {
        const quarter = { level: cell.level + 1, column: 2 * cell.column + east, row: 2 * cell.row + north };
        yield* visit(quarter, divisions + 1);
      }
      return;
    }
    yield* set.range(from, to);
  }
  for (const cell of cellsAround(area)) yield* visit(cell, 0);
}

/** Returns a few half-open ranges of scores that include those of all points in the area. */
export function scoresNear(area: Area): [from: number, below: number][] {
  return cellsAround(area).filter((cell) => touches(area, cell)).map(scoresOf);
}

/**
 * Returns the geohash cell of the searched area's center and its neighbors, at a cell size at which they cover the
 * area.
 */
function cellsAround(area: Area): Cell[] {
  let level = firstLevel(area);
  while (level > 1 && !isCoveredAt(area, level)) level--;
  const center = cellOf(area.center, level);
  const side = 2 ** level;
  const cells = new Map<string, Cell>();
  const add = (column: number, row: number) => cells.set(`${column} ${row}`, { level, column, row });
  for (const [east, north] of NEIGHBORS) {
    add((center.column + east + side) % side, (center.row + north + side) % side);
  }
  // Points at exactly the greatest longitude or latitude lie beyond the grid. This loop also visits what it adds.
  for (const { column, row } of cells.values()) {
    if (column === 0 || column === side - 1) add(side, row);
    if (row === side - 1) add(column, side);
  }
  return [...cells.values()];
}

/**
 * Estimates the grid level whose cells suit the area. Cells are narrower towards the poles, so a coarser level is
 * needed there.
 */
function firstLevel({ center, extent }: Area): number {
  const polar = [66, 80].filter((latitude) => Math.abs(center.latitude) > latitude).length;
  const level = Math.ceil(Math.log2(HALF_EQUATOR / extent)) - 1 - polar;
  return Math.max(1, Math.min(FINEST_LEVEL, level));
}

function isCoveredAt({ center, reach }: Area, level: number): boolean {
  const { column, row } = cellOf(center, level);
  const from = cornerOf(level, column - 1, row - 1);
  const to = cornerOf(level, column + 2, row + 2);
  return (["longitude", "latitude"] as const).every((axis) =>
    from[axis] <= center[axis] - reach[axis] && center[axis] + reach[axis] <= to[axis]
  );
}

/** Whether the cell may overlap the area. It is false only if no point of the cell is in the area. */
function touches({ center, reach }: Area, { level, column, row }: Cell): boolean {
  const from = cornerOf(level, column, row);
  const to = cornerOf(level, column + 1, row + 1);
  const overlaps = (axis: "longitude" | "latitude", shift: number) =>
    from[axis] + shift <= center[axis] + reach[axis] + SLACK &&
    center[axis] - reach[axis] - SLACK <= to[axis] + shift;
  return overlaps("latitude", 0) && [0, -360, 360].some((shift) => overlaps("longitude", shift));
}
