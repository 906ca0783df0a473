/** Mutants of cursors, of the filter of an index, and of the defaults of queries. */

import { type Mutant, mutantsOf } from "./mutant.ts";

export const SEARCH_CLIENTS_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core", { test: "tests/unit/search/cursors_test.ts", filter: "lost messages" }, [
    [
      "search clients: a read ignores a cursor's lock",
      "node/search/cursors.ts",
      "isLocked || ",
      "",
      "a page comes twice",
    ],
    [
      "search clients: a cursor advances twice",
      "node/search/cursors.ts",
      "if (reader !== this.#reader) return;",
      "",
      "a page is skipped",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/search/cursors_test.ts", filter: "belong to one user" }, [
    [
      "search clients: a cursor outlives its user's rights",
      "node/search/cursors.ts",
      "rights === rightsOf(caller)",
      "true",
      "a user reads keys that it has lost",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/search/index_options_test.ts", filter: "DD keeps it" }, [
    [
      "search clients: DD ignores the filter",
      "keyspace/search/index/search_index.ts",
      "filter.admits(fuel, key, document))) return false;",
      "filter.admits(fuel, key, document))) return true;",
      "documents outside the index are deleted",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/search/defaults_test.ts", filter: "in MULTI" }, [
    [
      "search clients: MULTI ignores the default dialect",
      "frontend/commands/transactions.ts",
      "unit.searchDefaults = session.searchDefaults;",
      "",
      "a query means something else in a transaction",
    ],
  ]),
];
