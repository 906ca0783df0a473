/** Bugs in eviction and in the memory budget. */

import { type Mutant, mutantsOf } from "./mutant.ts";

export const EVICTION_MUTANTS: readonly Mutant[] = mutantsOf("core", {
  test: "tests/unit/node/eviction_test.ts",
}, [
  [
    "a delegated key is evicted at its grantor",
    "node/eviction/evictor.ts",
    "keys.admits(rowName(space, key), true, Infinity)",
    "true",
    "its holder still uses it",
  ],
  [
    "a key is evicted although it has changed",
    "node/eviction/evictor.ts",
    ".changedLsn === version",
    ".changedLsn > 0",
    "it may have lost its TTL",
  ],
  [
    "a volatile policy evicts a key without a TTL",
    "storage/victims.ts",
    "? !needsTtl :",
    "? true :",
    "data is lost",
  ],
  ["a lock is evicted", "storage/victims.ts", "!this.#mayBeLock(row)", "true", "it has two holders"],
  [
    "garbage counts against maxmemory",
    "node/eviction/eviction.ts",
    "this.#garbageBytes = garbage;",
    "",
    "one large victim empties the cache",
  ],
  [
    "a full slot refuses write-backs",
    "txn/grantor.ts",
    "owner.exchangeRefusal() !== undefined ||",
    "owner.exchangeRefusal() !== undefined || owner.memoryShare >= 1 ||",
    "its keys never come home",
  ],
  [
    "an owner ignores a full follower",
    "replication/slot_owner.ts",
    "this.inSync.memoryShare,",
    "",
    "the follower runs out of memory",
  ],
]);
