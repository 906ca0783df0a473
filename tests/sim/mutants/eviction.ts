/** Bugs in eviction, and in the budgets of memory and disk. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const EVICTING = mutantsOf("core", {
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
  ["a lock is evicted", "storage/victims.ts", "!this.#isLock(row)", "true", "it has two holders"],
  [
    "garbage counts against maxmemory",
    "node/eviction/eviction.ts",
    "this.#garbage = garbage;",
    "",
    "one large victim empties the cache",
  ],
  [
    "a full slot refuses write-backs",
    "txn/delegation/grantor.ts",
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

const UNASKED = mutantsOf("core", {
  test: "tests/unit/node/eviction_test.ts",
  filter: "/below the limit|makes room|after a restart/",
}, [
  [
    "every conditional put with a TTL counts as a lock",
    "node/native/operate_stream.ts",
    "isLock === true && kind",
    "kind",
    "a cache of tokens keeps no new key",
  ],
  [
    "a lock's mark outlasts another write",
    "storage/victims.ts",
    " && places.version(mark) === places.version(row)",
    "",
    "that value is not evicted",
  ],
  [
    "eviction begins below the limit",
    "node/eviction/eviction.ts",
    "quotaOf(this.#setting.bytes,",
    "quotaOf(0.97 * this.#setting.bytes,",
    "a lock vanishes while there is room",
  ],
  [
    "a node evicts by outdated figures of the others",
    "node/eviction/eviction.ts",
    "await this.#others.refresh(ownership.ring!);",
    "",
    "a key vanishes while there is room",
  ],
  [
    "the first eviction is not logged",
    "node/eviction/eviction.ts",
    "this.#logEviction(reason);",
    "this.#logged.add(reason);",
    "nobody knows where the keys went",
  ],
]);

const DIRECTIVES = mutantsOf("core/server", { test: "tests/unit/server/maxmemory_test.ts" }, [
  [
    "a peer applies unchanged directives",
    "maxmemory.ts",
    "isAlone ? this.#all(ring) : this.#edited(ring)",
    "this.#all(ring)",
    "a restart undoes CONFIG SET",
  ],
  [
    "a follower applies its directives",
    "maxmemory.ts",
    "isAlone || this.#isPrimary",
    "true",
    "its restart evicts the cluster's keys",
  ],
  [
    "a restart lowers a raised limit",
    "maxmemory.ts",
    "raisedFrom <= change.bytes &&",
    "false &&",
    "the loaded keys are evicted",
  ],
]);

const LOADS = mutantsOf(".", { test: "tests/e2e/maxmemory_test.ts" }, [
  [
    "a load keeps the limit",
    "core/router/maxmemory.ts",
    "raisedTo(setting, needed)",
    "raisedTo(setting, 0 * needed)",
    "keys that fitted Redis are evicted",
  ],
  [
    "the end of a following keeps the limit",
    "core/router/replay.ts",
    "this.#writer, usedBytes }",
    "this.#writer }",
    "keys that fitted Redis are evicted",
  ],
]);

const DISK_USAGE = mutantsOf("core", { test: "tests/unit/node/disk_usage_test.ts" }, [
  [
    "writers never wait for compaction",
    "storage/engine.ts",
    "this.#upkeep.throttle.mustWait()",
    "false",
    "the files outgrow their bound",
  ],
  [
    "a short disk is reclaimed as late as an ample one",
    "storage/disk_budget.ts",
    "Math.min(1, slackBytes / 2 / fixedBytes)",
    "1",
    "garbage fills it, and writes are refused",
  ],
  [
    "a cache evicts nothing for its disk",
    "node/eviction/eviction.ts",
    "this.#budgetQuota, this.#diskQuota)",
    "this.#budgetQuota)",
    "it refuses writes for good",
  ],
  [
    "a cache is emptied for a disk that others have filled",
    "node/eviction/eviction.ts",
    "liveBytesMax === 0 || ",
    "",
    "its keys are lost in vain",
  ],
]);

export const EVICTION_MUTANTS: readonly Mutant[] = [
  ...EVICTING,
  ...DISK_USAGE,
  ...UNASKED,
  ...DIRECTIVES,
  ...LOADS,
];
