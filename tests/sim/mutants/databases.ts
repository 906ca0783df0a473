/** Mutants of the commands on whole databases within a unit, and of the right to select a database. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const IN_UNITS = mutantsOf("core", {
  test: "tests/unit/txn/databases_test.ts",
}, [
  [
    "a unit's scan takes no lock",
    "txn/worker/stored_rows.ts",
    "prefix: locked,",
    "prefix: locked && undefined,",
    "it misses a key that another slot holds",
  ],
  [
    "a unit's scan ignores the overlay",
    "txn/execution/run_databases.ts",
    "overlay.effectsFrom(this.#notedRows)",
    "overlay.effectsFrom(overlay.size)",
    "it misses its own writes",
  ],
  [
    "a unit's scan in a worker ignores its writes",
    "txn/worker/databases.ts",
    ".concat(created)",
    "",
    "it misses its own writes",
  ],
  [
    "a unit's scan ignores uncommitted records",
    "txn/execution/run_databases.ts",
    "pending.oldest; record !== undefined; record = record.next) {\n      if",
    "pending.newest?.next; record !== undefined; record = record.next) {\n      if",
    "it misses writes before it in the log",
  ],
  [
    "a unit's scan does not wait for the commit",
    "txn/execution/run_databases.ts",
    "rows.pendingLsn, record.lsn",
    "rows.pendingLsn, 0",
    "it shows a write that may be lost",
  ],
  [
    "a unit's scan includes forbidden keys",
    "txn/execution/key_checks.ts",
    "return caller.isAdmin ||",
    "return key !== '' ||",
    "it fails on keys of other users",
  ],
  [
    "a unit's flush leaks pages",
    "keyspace/redis/databases.ts",
    "if (discardPages(session, key, db) !== undefined) ",
    "",
    "the disk fills",
  ],
]);

const OF_SELECT = mutantsOf("core/node", { test: "tests/unit/node/select_right_test.ts" }, [
  [
    "a unit needs no right to its database",
    "redis/runnable_unit.ts",
    "checkSelected(caller, unit.db);",
    "",
    "a user's own program reads a database that it may not select",
  ],
  [
    "a scan needs no right to its database",
    "databases.ts",
    "databaseRefusal(caller, db);",
    "databaseRefusal(caller, 0);",
    "a user's own program lists a database that it may not select",
  ],
]);

export const DATABASE_MUTANTS: readonly Mutant[] = [...IN_UNITS, ...OF_SELECT];
