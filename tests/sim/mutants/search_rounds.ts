/** Mutants of the definitions of indexes, the rounds of a query, and the work that depends on indexes. */

import { type Mutant, mutantsOf } from "./mutant.ts";

export const SEARCH_ROUNDS_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core", { test: "tests/unit/search/definitions_test.ts", filter: "any names" }, [
    [
      "a stored field is read as an option",
      "keyspace/search/definition.ts",
      " && !this.#isAtField()",
      "",
      "FT.ALTER breaks the index",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/search/definitions_test.ts", filter: "lends its keys" }, [
    [
      "any selector lends its keys to a change of an index",
      "acl/permissions.ts",
      "scope.mayRun(command, args[1]) && scope.mayUsePrefixes",
      "scope.mayUsePrefixes",
      "a user deletes the documents of others",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/search/rounds_test.ts", filter: "only its own" }, [
    [
      "a slot loads the documents before the page",
      "keyspace/search/query/listing.ts",
      "return total <= loading.count;",
      "return true;",
      "late pages are slow, or fail",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/search/rounds_test.ts", filter: "TIMEOUT ends" }, [
    [
      "an owner ignores TIMEOUT",
      "node/search/query.ts",
      "(this.#plan?.timeoutMs ?? Infinity)",
      "Infinity",
      "a query goes on after its client has had the error",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/search/rounds_test.ts", filter: "keep changing" }, [
    [
      "a page loads a document that has changed",
      "node/search/query.ts",
      "lsns.get(key)!",
      "engine.slot(slotOf(key)).committedLsn",
      "a reply mixes two moments of a slot",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/search/wire_test.ts", filter: "a node answers" }, [
    [
      "the counts of terms change their names",
      "keyspace/search/query/binding.ts",
      "`${postings.name} ${",
      "`${postings.name}:${",
      "scores are wrong during an upgrade",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/search/planned_work_test.ts", filter: "wait for a restarted" }, [
    [
      "a hand-over does not wait for indexes",
      "replication/heartbeats.ts",
      "unbuilt.has(slot)",
      "false",
      "a rolling restart stops searches",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/search/planned_work_test.ts", filter: "prefers a successor" }, [
    [
      "the master ignores unbuilt indexes",
      "master/view.ts",
      "built.length > 0 ? built : refs",
      "refs",
      "searches wait after a failover",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/search/eviction_test.ts", filter: "nearly full" }, [
    [
      "eviction takes an index's excess out of the stored bytes",
      "node/eviction/budget_quota.ts",
      "searchBytes === 0 ||",
      "true ||",
      "an index empties the cache",
    ],
  ]),
];
