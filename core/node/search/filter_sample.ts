/** Estimates how many documents the FILTER of a new index will admit. */

import { Space } from "../../keyspace/rows.ts";
import { type Definition, IndexFilter } from "../../keyspace/search/engine.ts";
import type { CommittedRows } from "./committed.ts";

/** The estimate is made within one turn, and so stops after this much work. */
const SAMPLE_FUEL = 10_000;
/** A prime above the size of any sample. Steps of this length visit each key once, and spread over all slots early. */
const STRIDE = 104_729;

/** A key of the index's type under its prefixes, and the replica that has it. */
export interface SampledKey {
  readonly rows: CommittedRows;
  readonly key: string;
}

/** Returns the share of these documents that pass the filter, as far as it can read them. Without a filter that is 1. */
export function admittedShare(definition: Definition, sample: readonly SampledKey[]): number {
  const filter = IndexFilter.of(definition);
  if (filter === undefined || sample.length === 0) return 1;
  const { meter } = sample[0]!.rows;
  const endFuel = meter.spent() + SAMPLE_FUEL;
  let tested = 0;
  let admitted = 0;
  for (let i = 0; i < sample.length && meter.spent() < endFuel; i++) {
    const { rows, key } = sample[i * STRIDE % sample.length]!;
    // A large unit may have written half of a document.
    const row = rows.heldByLargeUnits.length > 0 ? undefined : rows.read(0, key);
    if (row === undefined) continue;
    const steps = filter.admits(
      meter,
      key,
      rows.document(row, (page) => rows.read(Space.Pages, page)?.value),
    );
    let step = steps.next();
    while (!step.done && meter.spent() < endFuel) step = steps.next();
    if (!step.done) break;
    tested++;
    if (step.value) admitted++;
  }
  return tested === 0 ? 1 : admitted / tested;
}
