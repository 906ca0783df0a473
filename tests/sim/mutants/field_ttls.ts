/** Mutants of the TTLs of hash fields. */

import { type Mutant, mutantsOf } from "./mutant.ts";

export const FIELD_TTL_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core", { test: "tests/unit/txn/field_ttls_test.ts" }, [
    [
      "field TTLs: a read hides expired fields without a record",
      "keyspace/redis/hashes/hash.ts",
      "Hash.#purge(session, key, due);\n    return new Hash(session, key);",
      "for (const field of due) hash.delete(field);\n    return hash;",
      "they can return after a failover",
    ],
    [
      "field TTLs: deadlines go by the wall clock",
      "keyspace/tree/timers.ts",
      " + rows.clockOffsetMs(db, key)",
      "",
      "a step of the clock expires fields",
    ],
    [
      "field TTLs: HSET keeps the deadline",
      "keyspace/redis/hashes/fields.ts",
      "hash.hasTtls && i <",
      "!hash.hasTtls && i <",
      "the new value expires",
    ],
    [
      "field TTLs: a copy gets no timer",
      "keyspace/redis/access.ts",
      "summaryOf(row)!.firstMs",
      "Infinity",
      "its fields stay until they are read",
    ],
    [
      "field TTLs: a copy keeps the times of another slot's clock",
      "keyspace/redis/rename.ts",
      "aheadMs + offsetMs",
      "aheadMs",
      "its fields expire early or late",
    ],
    [
      "field TTLs: a native write leaves the timer",
      "replication/replaced_rows.ts",
      "row && hasDeadlines(row)",
      "!row",
      "timers leak",
    ],
    [
      "field TTLs: an expiry lends its right to later writes",
      "txn/unit_rows.ts",
      "this.isExpiring = false;",
      "",
      "a reader writes",
    ],
    [
      "field TTLs: a read's expiry counts as growth",
      "txn/execution/run_rows.ts",
      " || this.isExpiring",
      "",
      "a full node refuses reads",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/bulk/field_ttls_test.ts" }, [
    [
      "field TTLs: a backup leaves them out",
      "bulk/collections/stored.ts",
      "? call :",
      "? undefined :",
      "restored fields never expire",
    ],
  ]),
];
