/** Bugs in the clocks by which keys expire. */

import { type Mutant, mutantsOf } from "./mutant.ts";

export const CLOCK_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core", { test: "tests/unit/txn/expiry_test.ts" }, [
    [
      "clocks: the delay of a heartbeat is taken for skew",
      "replication/slot_clocks.ts",
      "if (aheadMs <= leastMs) return leastMs;",
      "if (aheadMs !== leastMs) return leastMs;",
      "expiry times move after a failover",
    ],
    [
      "clocks: a holder counts a TTL from its upper bound",
      "txn/delegation/grantor_clock.ts",
      "leastMs > 0 ? mostMs : Math.min(0, mostMs)",
      "mostMs",
      "TTLs grow by the latency",
    ],
    [
      "clocks: a holder uses a reading that a pause has delayed",
      "txn/delegation/grantor_clock.ts",
      "this.#delayed !== 1 && ",
      "",
      "TTLs grow by the pause",
    ],
  ]),
  ...mutantsOf("core", { profile: "transactions" }, [
    [
      "clocks: every rename rounds the TTL up",
      "keyspace/redis/rename.ts",
      "leastMs > SKEW_MS || mostMs < -SKEW_MS ?",
      "leastMs <= mostMs ?",
      "expiry times move",
    ],
  ]),
  ...mutantsOf("core", { profile: "clocks" }, [
    [
      "clocks: a rename ignores skew",
      "keyspace/redis/rename.ts",
      "? mostMs :",
      "? 0 :",
      "a key expires early",
    ],
  ]),
  ...mutantsOf("core/replication", { test: "tests/unit/replication/slot_clocks_test.ts" }, [
    [
      "clocks: a pause between two readings is taken for a step",
      "wall_clock.ts",
      "movedMs > mostMs + noiseMs",
      "movedMs > leastMs + noiseMs",
      "expiry times move",
    ],
    [
      "clocks: a follower keeps its own offset",
      "slot_clocks.ts",
      "Math.floor(offsetsMs[i] ?? 0)",
      "this.#offsetMs[slot]!",
      "expiry times move after a failover",
    ],
    [
      "clocks: a late first heartbeat is taken for skew",
      "slot_clocks.ts",
      "isShared || mayBeDelay",
      "isShared || isNear",
      "expiry times move after a pause and a failover",
    ],
    [
      "clocks: a follower stays ahead of its owner",
      "slot_clocks.ts",
      "if (aheadMs <= mostMs) return aheadMs;",
      "if (isNear) return aheadMs;",
      "a key expires early after a failover",
    ],
  ]),
];
