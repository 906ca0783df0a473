/** Mutants of the thresholds at which a command takes another path. */

import { type Mutant, mutantsOf } from "./mutant.ts";

export const SIZE_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core", { test: "tests/unit/txn/any_size_test.ts" }, [
    [
      "the pages of a stopped run count as scratch pages",
      "txn/execution/run_size.ts",
      "const fits = !isHopeless(overlay, publishedBytes) &&",
      "const fits =",
      "a COPY of 40 MB fails",
    ],
  ]),
];
