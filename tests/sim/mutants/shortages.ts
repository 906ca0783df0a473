/** Mutants of how a server gets through a shortage. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const TEST = "tests/e2e/shortages_test.ts";
const LISTENING = "rpc/listening.ts";

export const SHORTAGE_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core", { test: "tests/unit/platform/descriptors_test.ts" }, [
    [
      "shortages: a port admits connections without bound",
      "platform/descriptors.ts",
      "own.size >= this.#step &&",
      "false &&",
      "clients take the storage's descriptors",
    ],
  ]),
  ...mutantsOf("core", { test: TEST, filter: "outlasts" }, [
    [
      "shortages: a module is loaded without descriptors",
      "platform/descriptors.ts",
      "requireSpareDescriptors();\n  try {\n    return await",
      "try {\n    return await",
      "Deno remembers the failure",
    ],
    [
      "shortages: a failed load of Lua is kept",
      "keyspace/redis/scripting/runtime.ts",
      "  failure = undefined;\n",
      "",
      "no script runs until a restart",
    ],
  ]),
  ...mutantsOf("core", { test: TEST, filter: "memory for a thread" }, [
    [
      "shortages: a thread starts without room",
      "platform/threads.ts",
      "    requireAddressSpace();",
      "",
      "V8 ends the process",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/e2e/long/shortages_test.ts", filter: "no thread" }, [
    [
      "shortages: no thread is kept for files",
      LISTENING,
      "    keepFileThread();",
      "",
      "Deno ends the process",
    ],
  ]),
];
