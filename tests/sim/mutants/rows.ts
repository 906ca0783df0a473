/** Bugs in how rows are cached and prefetched. */

import { type Mutant, mutantsOf } from "./mutant.ts";

export const ROW_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core/storage/entries", { test: "tests/unit/storage/row_cache_test.ts" }, [
    [
      "the row cache keeps a row that has changed",
      "entries.ts",
      "this.#cache.delete(row) ? row",
      "this.#cache.has(row) ? row",
      "a read is stale",
    ],
    [
      "the row cache keeps the view of a deleted row",
      "row_cache.ts",
      "if (this.#viewRows[view] !== row + 1) return true;",
      "return true;",
      "a read is stale",
    ],
  ]),
  ...mutantsOf("core/txn", { test: "tests/unit/router/cold_test.ts" }, [
    [
      "cold trials are not counted",
      "cold_reads.ts",
      "reruns.countCold(this.run.age!)",
      "void reruns",
      "a script runs once per row",
    ],
  ]),
];
