/** The number of keys of each database, in the slots that a node owns. */

import type { Metric } from "../platform/metrics.ts";
import { ALL_LOW_DATABASES } from "../platform/spaces.ts";
import type { Engine } from "../storage/engine.ts";

/** Databases from this number on share one label. */
const LABELLED_DATABASES = 256;

/** Database 0 always has a value, and any other only while it has keys. */
export function keysMetric(engine: Engine, slots: Iterable<number>): Metric {
  const counts = new Map([["0", 0]]);
  for (const slot of slots) {
    for (const db of [...ALL_LOW_DATABASES, ...engine.slot(slot).highDatabases()]) {
      const keys = engine.rowCount(slot, db);
      const label = db < LABELLED_DATABASES ? String(db) : "higher";
      if (keys > 0) counts.set(label, (counts.get(label) ?? 0) + keys);
    }
  }
  return {
    name: "kv_database_keys",
    kind: "gauge",
    help: "The keys of a database in the slots that this node owns.",
    values: [...counts].map(([db, keys]) => [{ db }, keys]),
  };
}
