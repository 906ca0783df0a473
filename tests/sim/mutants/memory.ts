/** Bugs that let a command stall the event loop, or take the process beyond its memory budget. */

import { type Mutant, mutantsOf } from "./mutant.ts";

export const MEMORY_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core", { test: "tests/unit/lua/stalls_test.ts" }, [
    [
      "a step of half a lease stays on the event loop",
      "txn/execution/run_fuel.ts",
      "MOVABLE_STEP_FUEL_MAX = 50_000",
      "MOVABLE_STEP_FUEL_MAX = 300_000",
      "a loop in pcall stops all clients",
    ],
    [
      "a unit that needs a worker runs on the event loop again",
      "router/pending_unit.ts",
      "this.needsWorker || undefined",
      "undefined",
      "a loop in pcall stops all clients twice",
    ],
    [
      "the tables of a script's result cost no fuel",
      "keyspace/redis/scripting/convert.ts",
      "lua.charge(TABLE_FUEL);",
      "",
      "a table that holds itself stops all clients",
    ],
    [
      "a script cannot pause while it takes in a table",
      "keyspace/redis/scripting/convert.ts",
      "lua.set(-3);\n    if (lua.isDue) yield;",
      "lua.set(-3);",
      "a script on a few MB begins again in a worker",
    ],
    [
      "a script's input is converted although its heap cannot stay on the event loop",
      "txn/execution/run_fuel.ts",
      "if (stepFuel > MOVABLE_STEP_FUEL_MAX) return true;",
      "",
      "the conversion is done twice",
    ],
    [
      "an endless result stays on the event loop",
      "keyspace/redis/scripting/runtime.ts",
      "RESULT_FUEL_MAX = 600_000",
      "RESULT_FUEL_MAX = 1_500_000",
      "a table that holds itself fills the heap of all clients",
    ],
    [
      "a new library may work as long as a script",
      "keyspace/redis/scripting/libraries.ts",
      ".library(withLoadLimit(session),",
      ".library(session,",
      "an endless one keeps a worker for minutes",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/memory/waiting_test.ts" }, [
    [
      "a large reply needs no room",
      "txn/execution/run.ts",
      "!this.memory.admitsReply(reply.length, this.#replyBytes)",
      "false",
      "unread replies fill the memory",
    ],
    [
      "a unit reads rows without looking for room",
      "txn/execution/run.ts",
      "!this.memory.admitsWork(this.#fuel.ofUnit, bytes)",
      "false",
      "an MGET reads all its values first",
    ],
    [
      "a unit that was crowded out has made no progress",
      "router/dispatcher.ts",
      "isBehindLong || hasMovedUp",
      "isBehindLong",
      "many large reads at once time out",
    ],
    [
      "a front end keeps all replies",
      "frontend/runner.ts",
      "reply = withinBudget(flight, reply);",
      ";",
      "slow readers fill the memory of a proxy",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/e2e/small_budget_test.ts", filter: "cache" }, [
    [
      "nobody collects garbage for the budget",
      "platform/memory/heap.ts",
      "const { gc } = globalThis as",
      "const { gc } = {} as",
      "a cache outgrows its container",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/e2e/small_budget_test.ts", filter: "refused" }, [
    [
      "the heap of Lua is not counted in a worker",
      "txn/worker/hosts.ts",
      " + scriptMemoryBytes()",
      "",
      "a script takes 1 GiB",
    ],
    [
      "a long string is read before its size is named",
      "keyspace/redis/strings/value.ts",
      ": 7), 2 * length",
      ": 7)",
      "one SORT takes 400 MiB",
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
