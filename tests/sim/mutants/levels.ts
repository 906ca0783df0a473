/** Mutants of ring levels: a feature is used before its level, or a missing ring gets the wrong answer. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const SEEDS = "tests/unit/tests/upgrade_seeds_test.ts";

export const LEVEL_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core", { test: SEEDS, filter: "without terms" }, [
    [
      "levels: the newest member raises the level",
      "master/members.ts",
      "return Math.min(...levels);",
      "return Math.max(0, ...levels);",
      "an older member acknowledges records that it cannot apply",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/ring/features_test.ts", filter: "lacks the machines" }, [[
    "levels: a server without a ring trusts as 0.4 did",
    "cluster/credentials.ts",
    "featuresOf(this.rings.ring ?? ASSUME_NEWEST).passwords",
    "featuresOf(this.rings.ring ?? { level: 0 }).passwords",
    "a caller without the secret reads keys while a server starts",
  ]]),
];
