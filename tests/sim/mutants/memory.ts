/** Bugs that let a command stall the event loop, or take the process beyond its memory budget. */

import { type Mutant, mutantsOf } from "./mutant.ts";

export const MEMORY_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core", { test: "tests/unit/lua/stalls_test.ts" }, [
    [
      "a step of half a lease stays on the event loop",
      "txn/run.ts",
      "MOVABLE_STEP_FUEL_MAX = 50_000",
      "MOVABLE_STEP_FUEL_MAX = 300_000",
      "a loop in pcall stops all clients",
    ],
    [
      "the tables of a script's result cost no fuel",
      "keyspace/redis/scripting/convert.ts",
      "lua.charge(TABLE_FUEL);",
      "",
      "a table that holds itself stops all clients",
    ],
    [
      "a new library may work as long as a script",
      "keyspace/redis/scripting/libraries.ts",
      ".library(withLoadLimit(session),",
      ".library(session,",
      "an endless one keeps a worker for minutes",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/e2e/container_test.ts" }, [
    [
      "only the limit of the process's own control group counts",
      "platform/memory/container.ts",
      ', ...words.split(" ").map(Number)]',
      "]",
      "the budget exceeds the container's memory",
    ],
  ]),
];
