/** Mutants of work on many members at once: in Lua, in set algebra, in trees, and in the runs that log it. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const OF_LUA = mutantsOf("core/lua", { test: "tests/unit/lua/patches_test.ts" }, [
  [
    "Lua hashes only some bytes of a long string",
    "patches.ts",
    '"2002 4100 71 2205 4b"',
    '"2002 4105 76 2205 4b"',
    "similar strings cost quadratic time",
  ],
  [
    "a variadic Lua function gets too little stack",
    "patches.ts",
    '"220b 2d004b 200b 2d0049 6a 2206"',
    '"220b 2d004b 2206"',
    "its parameters overwrite the heap",
  ],
]);

export const BULK_MUTANTS: readonly Mutant[] = [...OF_LUA];
