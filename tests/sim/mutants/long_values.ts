/** Mutants of paged strings, long elements and overflow records. */

import { type Mutant, mutantsOf } from "./mutant.ts";

export const LONG_VALUE_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core/keyspace", { test: "tests/unit/keyspace/long_values_test.ts" }, [
    [
      "a hole in a chunk reads short",
      "tree/paged_string.ts",
      '.padEnd(within, "\\0")',
      "",
      "the bytes behind it move",
    ],
    [
      "a write across two chunks loses the second",
      "tree/paged_string.ts",
      "if (!isNew) tree.set(key, value);",
      "if (!isNew) tree.set(key, at === offset ? value : old);",
      "half of a range is written",
    ],
    [
      "paging a string drops its TTL",
      "redis/strings/value.ts",
      "row?.expiresAtMs ?? 0",
      "0",
      "the key never expires",
    ],
    [
      "a replaced stub keeps its pieces",
      "tree/pages.ts",
      "write(piece, undefined, false)",
      "piece",
      "they leak",
    ],
    [
      "a trim takes a stub for a plain leaf",
      "tree/pages.ts",
      "if (count > 1 ||",
      "if (count > 0 ||",
      "its pieces leak",
    ],
    [
      "the collector takes a stub for a plain leaf",
      "tree/garbage.ts",
      "pages.push(name, ...pieces);",
      "pages.push(name);",
      "its pieces leak",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/txn/overflow_test.ts" }, [
    [
      "pages overflow without a garbage row",
      "txn/execution/overflow.ts",
      "[...pages, ...intents]",
      "pages",
      "they leak if the run's record is lost",
    ],
    [
      "the garbage rows of overflow records stay",
      "txn/execution/overflow.ts",
      "rest.push({ ...intent, row: undefined })",
      "void intent",
      "live pages are collected",
    ],
    [
      "a reply in overflow records loses its last part",
      "txn/execution/overflow.ts",
      "Math.ceil(row.value.length / partBytes)",
      "Math.floor(row.value.length / partBytes)",
      "a popped job is lost with its connection",
    ],
    [
      "a watch assembles a version that is gone",
      "node/paged_strings.ts",
      "engine.rowInfo(slot, space, key)?.version !== row.version",
      "space < 0",
      "it reports a change that never happened",
    ],
    [
      "a list reads a half-delivered string",
      "node/paged_strings.ts",
      "page.version > row.version",
      "page.version < 0",
      "it shows newer bytes under an older version",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/keyspace/long_values_test.ts", filter: "with holes" }, [
    [
      "a chunk is extended across a gap",
      "keyspace/tree/tree.ts",
      "if (valueAt + at > end) return false;",
      "",
      "the gap has the bytes of the next chunk's entry",
    ],
    [
      "BITOP keeps the former window in a hole",
      "keyspace/redis/strings/bitop.ts",
      "if (at - from > end) loadedBytes.fill(0, end, at - from);",
      "",
      "the result has bits of another key",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/txn/long_keys_test.ts" }, [
    [
      "the index forgets the high bits of a key's length",
      "storage/entries/key_index.ts",
      "length >> TAG_SHIFT << HIGH_KEY_SHIFT",
      "0",
      "a key of 16 KiB or more is lost",
    ],
  ]),
];
