/** Mutants of work on many members at once: in Lua, in set algebra, in trees, and in the runs that log it. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const OF_LUA_MEMORY = mutantsOf("core/lua", { test: "tests/unit/lua/machine_test.ts" }, [
  [
    "Lua's C stack is not cleared",
    "metering.ts",
    "insertCode(reader.at, noteStack);",
    "void noteStack;",
    "a bug in Lua shows a script the data of another",
  ],
  [
    "Lua's long arguments are not cleared",
    "state.ts",
    "usesScratch(3 * length)",
    "usesScratch(length)",
    "a bug in Lua shows a script the data of another",
  ],
]);

const OF_LUA = mutantsOf("core/lua", { test: "tests/unit/lua/patches_test.ts" }, [
  [
    "Lua hashes only some bytes of a long string",
    "patches.ts",
    '"2002 4100 71 2204 417f 73"',
    '"2002 4105 76 2204 417f 73"',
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

const OF_METERING = mutantsOf(
  "core/lua",
  { test: "tests/unit/lua/guards_test.ts", filter: "copies memory" },
  [
    [
      "Lua copies memory for nothing",
      "metering.ts",
      "insert(start, bulk);",
      "insert(start, step);",
      "a script works for longer than its fuel allows",
    ],
  ],
);

const OF_ALGEBRA = mutantsOf("core/keyspace", {
  test: "tests/unit/keyspace/bulk_test.ts",
  filter: "algebra: sorted sets combine",
}, [
  [
    "a union sums its inputs in any order",
    "redis/members/algebra.ts",
    "a.input - b.input",
    "b.input - a.input",
    "sums of doubles differ from Redis'",
  ],
  [
    "members with one hash count as equal",
    "tree/member_list.ts",
    "  const aLength = a.nameEnd - a.nameAt;\n",
    "  if (a.order === b.order) return 0;\n  const aLength = a.nameEnd - a.nameAt;\n",
    "an intersection has members that an input lacks",
  ],
  [
    "a stored result loses the sign of zero",
    "tree/scores.ts",
    "into[at++] = byteAt(NEGATIVE_ZERO, 0)",
    "into[at++] = 0",
    "a score of -0 reads as 0",
  ],
]);

const OF_CHANGES = mutantsOf("core/keyspace", {
  test: "tests/unit/keyspace/bulk_test.ts",
  filter: "a hash and a set change as their twins do",
}, [
  [
    "the first of equal bulk changes counts",
    "tree/tree.ts",
    "done === order.length || changes[order[done]!]!.key !== change.key",
    "done === 1 || changes[order[done - 2]!]!.key !== change.key",
    "HSET keeps the wrong value",
  ],
  [
    "a bulk change forgets what belongs into a long leaf",
    "tree/bulk.ts",
    "this.deferred.push(...this.changes.slice(from, to));",
    "",
    "members are lost",
  ],
  [
    "a bulk HDEL leaves the fields' deadlines",
    "redis/hashes/hash.ts",
    "this.hasTtls ? this.#deleteAllWithTtls(fields) : super.deleteAll(fields)",
    "super.deleteAll(fields)",
    "a new field inherits a TTL",
  ],
]);

const OF_SCRATCH = mutantsOf("core/txn", {
  test: "tests/unit/txn/scratch_pages_test.ts",
  filter: "those of a collection that lives on",
}, [
  [
    "the pieces of a live page count as scratch",
    "execution/scratch_pages.ts",
    "scratch.delete(stub.id)",
    "void stub",
    "a long member is lost",
  ],
]);

const OF_FINISHED_RUNS = mutantsOf("core/txn", {
  test: "tests/unit/txn/finished_run_test.ts",
  filter: "it is dropped if a key changes",
}, [
  [
    "a finished run is staged although a key has changed",
    "staged/run.ts",
    " || !finished.isCurrent",
    "",
    "an update is lost",
  ],
]);

export const BULK_MUTANTS: readonly Mutant[] = [
  ...OF_LUA,
  ...OF_LUA_MEMORY,
  ...OF_METERING,
  ...OF_ALGEBRA,
  ...OF_CHANGES,
  ...OF_SCRATCH,
  ...OF_FINISHED_RUNS,
];
