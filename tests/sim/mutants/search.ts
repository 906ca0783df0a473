/** Mutants of the search indexes in the cluster. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const test = "tests/unit/node/search_test.ts";
const engineTest = "tests/unit/search/index_test.ts";
const longTest = "tests/unit/search/long_results_test.ts";

export const SEARCH_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core/node/search", { test, filter: "each way" }, [
    [
      "an index keeps a key that has changed its type",
      "slot_index.ts",
      "!this.#index?.has(key)",
      "(row !== undefined || !this.#index?.has(key))",
      "a search finds a string",
    ],
    [
      "a search ignores expiries that are not logged yet",
      "query.ts",
      "!expires || reading.due.length === 0",
      "true",
      "a search finds an expired field",
    ],
  ]),
  ...mutantsOf("core/node/search", { test, filter: "a failed document" }, [
    [
      "an index keeps the expiry of a filtered document that is gone",
      "slot_index.ts",
      "this.#noteExpiry(key, undefined);",
      "",
      "every later search times out",
    ],
  ]),
  ...mutantsOf("core/node/search", { test, filter: "waits for a new index" }, [
    [
      "an index scans only the first keys",
      "slot_scan.ts",
      "next === 0 ? SCAN_END : next",
      "SCAN_END",
      "a search misses older keys",
    ],
  ]),
  ...mutantsOf("core/node/search", { test, filter: "floor" }, [
    [
      "an index outlasts a floor",
      "indexes.ts",
      "row !== undefined && databaseOfFloor(key) === 0",
      "false",
      "a search finds flushed keys",
    ],
  ]),
  ...mutantsOf("core/node/search", { test, filter: "borrowed" }, [
    [
      "a search does not recall borrowed keys",
      "query.ts",
      "return transactions.settle(slot, { space: 0, from: prefix, until }, isWanted);",
      "return undefined;",
      "a search misses an acknowledged transaction",
    ],
  ]),
  ...mutantsOf("core/node/search", { test, filter: "replaced" }, [
    [
      "an index outlasts its replica",
      "indexes.ts",
      "for (const { slots } of this.#indexes.values()) this.#reset(slots[slot]!);",
      "",
      "a follower's index differs from its snapshot",
    ],
  ]),
  ...mutantsOf("core/node/search", { test, filter: "stops growing" }, [
    [
      "an index grows beyond the memory budget",
      "indexes.ts",
      "index.advance(slice, mayGrow)",
      "index.advance(slice)",
      "a backlog of writes kills the server",
    ],
  ]),
  ...mutantsOf("core/keyspace/search", { test: engineTest, filter: "high halves" }, [[
    "an estimate of a distance counts as exact",
    "index/vectors.ts",
    "slackBits[i] = column.get(rows[i]!);",
    "slackBits[i] = 0;",
    "KNN misses a near vector",
  ]]),
  ...mutantsOf("core/keyspace/search", { test: engineTest, filter: "dropped halfway" }, [[
    "a put abandons the change before it",
    "index/search_index.ts",
    'while (this.#advanceChange() === "unfinished") yield;\n    const { definition } = this;',
    "const { definition } = this;",
    "a document stays half indexed",
  ]]),
  ...mutantsOf("core/txn/execution", { test, filter: "its own writes" }, [
    [
      "a transaction's search misses its own writes",
      "run_databases.ts",
      "for (const key of this.#writtenKeys(0, prefix, 0, 0)) view.stale.add(key);",
      "",
      "a search finds the state before the transaction",
    ],
  ]),
  ...mutantsOf("core/keyspace/search", { test: engineTest, filter: "what a scan finds" }, [[
    "a moved posting keeps its old place",
    "index/postings.ts",
    "arena.setWord(this.#entries.addressOf(moved), movedEntry + PLACE, place);",
    "",
    "a later delete removes another document from the postings",
  ]]),
  ...mutantsOf("core/keyspace/search", { test: engineTest, filter: "not admitted" }, [[
    "KNN returns keys that the user may not read",
    "query/scan.ts",
    "this.admits?.(this.binding.tables.keys.texts.get(document)) === false",
    "false",
    "a search shows a forbidden key",
  ]]),
  ...mutantsOf("core/keyspace/search", { test: engineTest, filter: "several slots" }, [[
    "a slot scores by its own statistics",
    "query/binding.ts",
    "having = statistics?.terms[name] ?? having;",
    "",
    "scores depend on the number of slots",
  ]]),
  ...mutantsOf("core/keyspace/search", { test: longTest, filter: "however many runs" }, [[
    "a sort forgets the items that it has not spilled",
    "results/top.ts",
    "[...this.#runs, unspilled]",
    "this.#runs",
    "a long page lacks documents",
  ]]),
  ...mutantsOf("core/keyspace/search", { test: longTest, filter: "every partition" }, [[
    "a spilled group keeps only its last row",
    "aggregate/groups.ts",
    "this.#reduce(partition, place, unpacked(states) as State[]);",
    "partition[place] = unpacked(states) as State[];",
    "an aggregation of many groups has wrong sums",
  ]]),
  ...mutantsOf("core/keyspace/search", { test: longTest, filter: "long chunked list" }, [[
    "a chunked list keeps all items as objects",
    "results/chunked_list.ts",
    "this.length < this.headItems",
    "true",
    "garbage collections stall other clients during a long result",
  ]]),
  ...mutantsOf("core/keyspace/search", { test: "tests/unit/search/arena_test.ts", filter: "70,000" }, [[
    "each long document of an index takes a page of addresses",
    "index/arena.ts",
    "this.#ownPages.size < OWN_PAGES_MAX",
    "true",
    "every replica exits at the 65,536th long document",
  ]]),
];
