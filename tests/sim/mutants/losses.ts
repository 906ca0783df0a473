/** Mutants of the reports on dropped commands, undelivered replies and running times. */

import { type Mutant, mutantsOf } from "./mutant.ts";

export const LOSS_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core", { test: "tests/unit/frontend/losses_test.ts" }, [
    [
      "losses: the router reports none",
      "router/router.ts",
      "if (this.listener.isEnded) this.#reportLoss(unit, result);",
      "",
      "commands are dropped silently",
    ],
    [
      "losses: every half-close counts",
      "frontend/flow/leftovers.ts",
      "this.endedMs - commands.sinceMs >= GIVEN_UP_MS",
      "true",
      "a script that pipes its commands raises warnings",
    ],
    [
      "losses: each one is logged",
      "frontend/diagnosis/losses.ts",
      "if (nowMs - logged.atMs < WARNING_MS) return;",
      "",
      "clients that time out fill the disk",
    ],
  ]),
  ...mutantsOf("core", {
    test: "tests/unit/node/running_times_test.ts",
    filter: "a late owner is waited for",
  }, [
    [
      "losses: the first running times are not waited for",
      "frontend/diagnosis/running_times.ts",
      "last.hasAsked ? patience : PATIENTLY",
      "patience",
      "INFO runstats is empty on a busy server",
    ],
    [
      "losses: a late owner has no running times",
      "frontend/diagnosis/running_times.ts",
      "last.update(replies).flatMap",
      "(last.update(replies), replies).flatMap",
      "the figures drop whenever an owner is busy",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/node/running_times_test.ts", filter: "a long MULTI has each" }, [
    [
      "losses: a running time includes the pauses",
      "txn/execution/run.ts",
      "this.#unit!.stopwatch?.stop();\n      yield;\n      this.#unit!.stopwatch?.resume();",
      "yield;",
      "other clients' work counts as the long command's",
    ],
  ]),
];
