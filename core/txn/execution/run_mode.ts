/** The ways in which a unit can run. core/txn/README.md has them in one table. */

import type { Batch, RunnableUnit } from "../batch.ts";

/**
 * How a run executes its units.
 *
 * - `batch`: all units of a batch, in one turn.
 * - `sliced`: one long unit, which pauses between its slices.
 */
export type RunMode = "batch" | "sliced";

/** Whether the batch is one long unit, whose runs are sliced. */
export function isLong({ units }: Pick<Batch, "units">): boolean {
  return units.length === 1 && units[0]!.isLong === true;
}

/**
 * Whether the unit can be passed to a worker as a large unit, if it proves too much for a run on the event loop.
 * Otherwise it is refused in that case.
 */
export function mayBeLarge(unit: RunnableUnit): boolean {
  return unit.encoded !== undefined;
}
