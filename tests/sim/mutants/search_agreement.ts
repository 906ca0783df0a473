/** Mutants of the rules by which search agrees with Redis' module, and of the report on documents that are left out. */

import { type Mutant, mutantsOf } from "./mutant.ts";

export const SEARCH_AGREEMENT_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core", { test: "tests/unit/search/patterns_test.ts", filter: "first of its terms" }, [
    [
      "a pattern scores by the term with the highest ID",
      "keyspace/search/query/matchers.ts",
      "if (first !== 0 && postings.terms.texts.compare(first, term) < 0) continue;",
      "",
      "the ranking depends on the order of indexing",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/search/dutch_test.ts", filter: "a node reports" }, [
    [
      "a node reports Dutch stems",
      "keyspace/search/query/matches.ts",
      "stems.size === 0 || !travelsAsWords(language)",
      "true",
      "a server with another stemmer marks other words",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/search/self_distance_test.ts", filter: "from itself" }, [
    [
      "a vector keeps its rounding error from itself",
      "keyspace/search/index/vectors.ts",
      "distance < 0 || this.#equals(rows[i]!, query)",
      "distance < 0",
      "a range of 0 misses the vector",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/search/lower_case_test.ts", filter: "each sigma" }, [
    [
      "a tag's spelling is its folded form",
      "keyspace/search/index/insertion.ts",
      "spellingMark(tags.name, lowered(tag))",
      "spellingMark(tags.name, term)",
      "Greek tags come back misspelled",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/search/left_out_test.ts", filter: "left out now" }, [
    [
      "the delete of a failed document does not reach the index",
      "node/search/slot_index.ts",
      " && !this.#index?.hasLeftOut(key)",
      "",
      "the status counts documents that are gone",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/search/leniency_test.ts", filter: "categories allow" }, [
    [
      "a command with categories of Redis is always allowed",
      "acl/permissions.ts",
      "inRedis !== undefined && isAllowedBy(inRedis)",
      "inRedis !== undefined",
      "any user can create an index",
    ],
  ]),
];
