/** Bugs by which expired or deleted data keeps costing memory or time. */

import { type Mutant, mutantsOf } from "./mutant.ts";

export const AGING_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core", { test: "tests/unit/node/expiry_test.ts" }, [
    [
      "a pass of expiry ends after one step",
      "node/expiry.ts",
      "if (next === 0) return;",
      "if (next >= 0) return;",
      "expired keys pile up",
    ],
    [
      "a sweep waits for fields that expire after its start",
      "node/expiry.ts",
      "if (!this.#hasDue(startMs)) return;",
      "",
      "eviction never begins",
    ],
    [
      "a write is refused without a sweep",
      "node/reclaimer.ts",
      "return this.#isRunning;",
      "return false;",
      "expired data causes -OOM",
    ],
    [
      "eviction does not wait for expiry",
      "node/eviction/eviction.ts",
      "await this.#sweep();",
      "",
      "live keys go while expired ones stay",
    ],
  ]),
  ...mutantsOf("core/keyspace/tree", { test: "tests/unit/keyspace/thinning_test.ts" }, [
    [
      "no page is thin",
      "merge.ts",
      "const THIN_SHARE = 0.4;",
      "const THIN_SHARE = 0.001;",
      "pages never merge",
    ],
    [
      "a merged inner page loses a separator",
      "merge.ts",
      "[{ key: separator, value: right.valueAt(0) }]",
      '[{ key: "", value: right.valueAt(0) }]',
      "members are sought in the wrong leaf",
    ],
  ]),
  ...mutantsOf("core/storage/entries", { test: "tests/unit/storage/key_index_test.ts" }, [
    [
      "a hash table never shrinks",
      "key_index.ts",
      "cells > CELLS_PER_KEY_MAX * this.#size",
      "false",
      "a scan visits the cells of deleted keys",
    ],
  ]),
];
