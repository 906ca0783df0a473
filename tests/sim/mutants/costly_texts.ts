/** Bugs in how users' expressions and patterns pause. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const FROZEN = "all clients wait";

export const COSTLY_TEXT_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core/keyspace/search", { test: "tests/unit/search/costly_expressions_test.ts" }, [[
    "costly text: an expression is evaluated in one step",
    "aggregate/evaluation.ts",
    "this.#fuel < STEP_FUEL && ",
    "",
    FROZEN,
  ], [
    "costly text: a comparison of long texts is free",
    "aggregate/instructions.ts",
    "evaluation.charge(fuelOf(a) + fuelOf(b));",
    "",
    FROZEN,
  ], [
    "costly text: a piece ends within a word",
    "aggregate/long_texts.ts",
    "if (afterBlank > start) return afterBlank;",
    "",
    "a Greek sigma gets the wrong form",
  ], [
    "costly text: a piece ends within a character",
    "aggregate/long_texts.ts",
    "back < 3",
    "back < 0",
    "a long text keeps its case",
  ], [
    "costly text: spent fuel passes for a failure of the filter",
    "filter.ts",
    "fuel += evaluation.advance();",
    "pace.isDueAfter(evaluation.advance());",
    "a document leaves the index",
  ], [
    "costly text: a missing value has the fingerprint of an empty one",
    "filter.ts",
    "if (value === undefined) return [];",
    'if (value === undefined) return [""];',
    "a document gets the verdict of another",
  ]]),
  ...mutantsOf("core/node/redis", { test: "tests/unit/node/costly_patterns_test.ts" }, [[
    "costly text: a message overtakes one that is being matched",
    "deliveries.ts",
    "!this.isBehind && this.#endsNow",
    "this.#endsNow",
    "subscribers see another order, and a resumed feed skips a message",
  ], [
    "costly text: each message has the fuel of a whole turn",
    "deliveries.ts",
    "this.#turnFuel -= Math.max(1, search.advance(this.#turnFuel));",
    "search.advance(this.#turnFuel);",
    FROZEN,
  ], [
    "costly text: waiting messages are dropped silently",
    "channels.ts",
    "      audience.reportGap(pattern);\n",
    "",
    "subscribers miss messages without knowing",
  ], [
    "costly text: a burst of ordinary messages ends in a gap",
    "pattern_index.ts",
    " && this.#matchFuel >= patternFuelMax",
    "",
    "subscribers of ordinary patterns are closed",
  ]]),
];
