/** Bugs in how rows are cached and prefetched, and in what a worker knows of them. */

import { type Mutant, mutantsOf } from "./mutant.ts";

export const ROW_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core", { test: "tests/unit/txn/overload_test.ts" }, [
    [
      "overload: a poll borrows its keys one by one",
      "txn/execution/run_placement.ts",
      " && !declaresQueue(unit, group, config)",
      "",
      "idle queues saturate a node",
    ],
    [
      "overload: a holder that only reads is silent",
      "txn/delegation/holding.ts",
      ">= KEEP_ALIVE_MS",
      ">= Infinity",
      "idle queues saturate a node",
    ],
    [
      "overload: a contended unit times out",
      "router/dispatcher.ts",
      "isContended && ",
      "false && ",
      "jobs fail on a busy machine",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/frontend/bundle_test.ts" }, [
    [
      "bundles: a refusal fails all commands",
      "txn/execution/run.ts",
      "bundled !== undefined &&",
      "false &&",
      "a command fails because of another one",
    ],
    [
      "bundles: a command grows by what another one frees",
      "txn/execution/run_memory.ts",
      "unit.bundled !== undefined",
      "false",
      "maxmemory is exceeded",
    ],
    [
      "bundles: the commands of a split one go last",
      "router/lane_queue.ts",
      "this.units.toSpliced(this.units.indexOf(bundle), 1, ...members)",
      "[...this.units, ...members]",
      "a pipeline runs out of order",
    ],
    [
      "bundles: another command overtakes an open one",
      "frontend/dispatcher.ts",
      "return undefined;\n    this.bundler.submit();",
      "return undefined;",
      "a pipeline runs out of order",
    ],
    [
      "bundles: the commands of a MULTI form one",
      "frontend/bundle.ts",
      "session.transaction === undefined && session.tracking",
      "session.tracking",
      "a discarded command runs",
    ],
    [
      "bundles: the first command runs twice",
      "frontend/bundle.ts",
      "unitOf(bundle.calls)",
      "unitOf([bundle.calls[0]!, ...bundle.calls])",
      "a write is doubled",
    ],
    [
      "bundles: the commands of a split one are answered last",
      "frontend/bundle.ts",
      "pending = this.output.reserveAfter(pending)",
      "pending = this.output.reserve()",
      "a pipeline's replies come out of order",
    ],
  ]),
  ...mutantsOf("core/txn", { test: "tests/unit/txn/any_size_test.ts" }, [
    [
      "a worker does not ask for the use of a key",
      "worker/stored_rows.ts",
      "needsUse: true",
      "needsUse: false",
      "OBJECT IDLETIME is 0 in a large script",
    ],
    [
      "a worker does not report the keys that it has used",
      "worker/execution.ts",
      "stored.reportUses(rows.usedKeys(this.task.countsFrequencies === true));",
      ";",
      "a key that only large commands read is evicted first",
    ],
  ]),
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
      "execution/cold_reads.ts",
      "reruns.countCold(this.run.age)",
      "void reruns",
      "a script runs once per row",
    ],
  ]),
];
