/** Mutants of client-side caching. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const NODE = "node/redis/tracked_keys.ts";
const COVERAGE = "router/tracking/coverage.ts";
const TRACKING = "router/tracking/tracking.ts";
const STALE = "a cached value stays stale";

export const TRACKING_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core", { profile: "transactions" }, [
    [
      "tracking: a commit invalidates no key",
      NODE,
      "if (this.#forget(record.slot, key)) keys",
      "if (!key) keys",
      STALE,
    ],
    ["tracking: a lost slot drops no cache", TRACKING, "this.#table.invalidateSlots(slots);", "", STALE],
  ]),
  ...mutantsOf("core", { test: "tests/unit/frontend/tracking_test.ts" }, [
    ["tracking: a write between read and report is missed", NODE, "key) > position", "key) < 0", STALE],
    [
      "tracking: a key of a dropped cache counts as reported",
      "router/tracking/key_table.ts",
      "some(({ reader }) => reader !== undefined)",
      "length > 0",
      STALE,
    ],
    [
      "tracking: an invalidation overtakes the reply of EXEC",
      "frontend/commands/transactions.ts",
      "session.link.run(",
      "session.lane.run(",
      STALE,
    ],
    [
      "tracking: a second loss skips the keys that the sweep has passed",
      "router/tracking/key_table.ts",
      "this.#unvisited = this.#entries.values();",
      "this.#unvisited ??= this.#entries.values();",
      STALE,
    ],
    [
      "tracking: a login forgets the keys silently",
      "frontend/session.ts",
      "this.tracking?.tracker.invalidateKeys();",
      "",
      STALE,
    ],
    [
      "tracking: the writer's reply precedes the invalidations of its pool",
      TRACKING,
      "this.#table.invalidateForOthers(key, tracker)",
      "key",
      STALE,
    ],
    ["tracking: a silent owner is trusted", COVERAGE, "> UNCONFIRMED_MS_MAX", "> Infinity", STALE],
    ["tracking: a broken stream is trusted", COVERAGE, "upstream === broken", "upstream === null", STALE],
    ["tracking: a regained slot drops no cache", COVERAGE, "if (hasGained)", "if (false)", STALE],
    [
      "tracking: own writes wait for the write-back",
      TRACKING,
      "const key of written",
      "const key of []",
      STALE,
    ],
    ["tracking: NOLOOP hides the writes of others", NODE, "? a ?? b : NO_AUTHOR", "? a ?? b : a || b", STALE],
  ]),
];
