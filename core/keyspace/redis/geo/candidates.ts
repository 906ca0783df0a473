/** Finds the candidates for a search: the members in the cells of the grid that the area touches. */

import type { Scored } from "../../tree/scores.ts";
import type { SortedSet } from "../zsets/sorted_set.ts";
import { type Cell, FINEST_LEVEL, scoresOf } from "../../geo/grid.ts";
import type { Area } from "../../geo/shapes.ts";
import { cellsAround, touches } from "../../geo/cover.ts";

/**
 * The most members of a geohash cell that a search reads in full. A fuller cell is divided into quarters, so that those
 * outside the searched area can be skipped.
 */
export const READ_WHOLE_MAX = 64;

/** The most times that a cell is divided. Cells that deep are read whole, since most of them lie inside the area. */
const DIVISIONS_MAX = 4;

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
