/** Mutants of the precedence of long MULTIs, and of the rule that a connection goes on in its batch. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const TEST = "tests/unit/txn/precedence_test.ts";

export const PRECEDENCE_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core/txn/execution", { test: TEST, filter: "precedence: " }, [
    [
      "precedence: an older write passes the pins of a running MULTI",
      "slices.ts",
      "(run === this.#precedent && run.priority !== priority)",
      "false",
      "the MULTI begins again",
    ],
    [
      "precedence: a younger MULTI jumps the queue",
      "precedence.ts",
      "older.some(({ isQueued }) => isQueued)",
      "false",
      "an old MULTI starves",
    ],
    [
      "precedence: a MULTI begins on the pins of an older unit",
      "precedence.ts",
      "mayBePinned ? this.#pinnedKey(nowMs) : undefined",
      "undefined",
      "its run is in vain, and holds up the queue",
    ],
    [
      "precedence: a MULTI waits for pins without a limit",
      "precedence.ts",
      " && nowMs - sinceMs < latency.stretch(PINNED_MS_MAX)",
      "",
      "a read waits for a script",
    ],
    [
      "precedence: a refused ask is forgotten",
      "precedence.ts",
      " || grantor.isWishedFor(key, priority, nowMs)",
      "",
      "a unit of another slot starves",
    ],
    [
      "precedence: a trial keeps it",
      "sliced_run.ts",
      "if (run.rows.misses.length > 0) this.endPrecedence();",
      "",
      "other MULTIs wait for a run that is thrown away",
    ],
  ]),
  ...mutantsOf("core", { test: TEST, filter: "a short MULTI stops" }, [
    [
      "precedence: a MULTI goes on behind a pin",
      "txn/execution/run.ts",
      "if (this.rows.hasMetPin && this.#stopsAtPin()) throw MISSED;",
      "",
      "each attempt repeats all its work",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/router/pipelines_test.ts" }, [
    [
      "pipelines: a batch ends in the middle of a connection",
      "txn/execution/run.ts",
      "spent <= PIPELINE_FUEL && connection",
      "false && connection",
      "a client reads another's scratch key",
    ],
    [
      "pipelines: a connection goes on without a bound",
      "txn/execution/run.ts",
      "spent <= PIPELINE_FUEL && connection",
      "connection",
      "one pipeline holds up all clients",
    ],
  ]),
];
