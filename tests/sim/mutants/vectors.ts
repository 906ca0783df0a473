/** Mutants of the approximate vector search. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const test = "tests/unit/search/approximate_test.ts";
const CODES = "core/keyspace/search/index/codes";
const MISSES = "KNN misses a near vector";
const IS_SLOW = "KNN compares most vectors exactly";

export const VECTOR_MUTANTS: readonly Mutant[] = [
  ...mutantsOf(CODES, { test, filter: "bounds hold" }, [
    ["codes: the sums of long vectors overflow", "quantizer.ts", "0xffff / groups", "Infinity", MISSES],
    [
      "codes: the rotation is too short",
      "quantizer.ts",
      "ROTATION_ROUNDS = 2",
      "ROTATION_ROUNDS = 1",
      MISSES,
    ],
  ]),
  ...mutantsOf(CODES, { test, filter: "filters and rights" }, [
    [
      "codes: an estimate counts as a bound",
      "shortlist.ts",
      "#within(this.#bounds, 0)",
      "#within(this.#estimates, 0)",
      MISSES,
    ],
  ]),
  ...mutantsOf(CODES, { test, filter: "found at once" }, [
    [
      "codes: a reused row keeps its old signs",
      "quantizer.ts",
      "chunk[at]! & otherNibble",
      "chunk[at]!",
      MISSES,
    ],
    [
      "codes: only full chunks are encoded",
      "codes.ts",
      "row >= CHUNK_ROWS",
      "row % CHUNK_ROWS === 0",
      MISSES,
    ],
  ]),
  ...mutantsOf(CODES, { test, filter: "drift" }, [
    [
      "codes: old chunks keep their centre",
      "codes.ts",
      "this.#staleChunks = this.chunks.length;",
      "",
      IS_SLOW,
    ],
    [
      "codes: a reused row gets the newest centre",
      "codes.ts",
      "#encode(this.quantizers[index]!",
      "#encode(this.#quantizer!",
      MISSES,
    ],
    [
      "codes: a query is prepared for one centre",
      "shortlist.ts",
      "quantizers[next]!",
      "quantizers[0]!",
      MISSES,
    ],
  ]),
  ...mutantsOf(CODES, { test, filter: "extreme" }, [
    [
      "codes: outliers move the centre",
      "centre.ts",
      "OUTLIER_FACTOR = 100",
      "OUTLIER_FACTOR = Infinity",
      IS_SLOW,
    ],
  ]),
  ...mutantsOf(CODES, { test, filter: "distances tie" }, [
    ["codes: bounds ignore rounding", "quantizer.ts", "* 2 ** -22", "* 0", "replicas break ties differently"],
  ]),
  ...mutantsOf("core/keyspace/search", { test, filter: "several vectors" }, [
    [
      "codes: each vector proposes its document",
      "query/scan.ts",
      "seen?.add(document);",
      "",
      "KNN lists a document twice",
    ],
  ]),
  ...mutantsOf(CODES, { test, filter: "FLAT fields" }, [
    [
      "codes: FLAT fields get them",
      "codes.ts",
      'algorithm === "HNSW" && ',
      "",
      "an exact search is approximate",
    ],
  ]),
];
