/** Mutants of what an owner does without a lease. */

import { type Mutant, mutantsOf, type Row } from "./mutant.ts";

const test = "tests/unit/node/late_followers_test.ts";
const OWNER = "replication/slot_owner.ts";
const STOPPED = "a late follower stops the slot";

function skipped(what: string, file: string, find: string, replace: string): Row {
  return [
    `no lease: ${what} is not confirmed`,
    file,
    find,
    replace,
    "a deposed owner answers from an old state",
  ];
}

export const LEASE_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core", { test, filter: "one slot: nothing is answered" }, [
    skipped("a get", "node/native/executor.ts", "owner.mustConfirm && !isConfirmed", "false"),
    skipped("a batch without effects", OWNER, "this.confirm(waiter, () => waiter.done())", "waiter.done()"),
    skipped(
      "a write without an effect",
      "replication/appender.ts",
      "this.owner.confirm(waiter, reply)",
      "reply()",
    ),
    ...[
      ["a listing", "node/listing.ts"],
      ["a scan", "node/databases.ts"],
      ["a dump", "node/dump.ts"],
      ["a watch", "node/watches.ts"],
      ["a search", "node/search/query.ts"],
    ].map(([what, file]) => skipped(what!, file!, ".confirm({ failed }, resolve)", " && resolve()")),
    skipped("tracking", "node/redis/tracked_keys.ts", "owner.confirm({ failed: ended }, ", "inMicrotask("),
    skipped("a cut", "node/stream_cut.ts", "owner.confirm({ failed }, ", "clock.after(0, "),
    [
      "no lease: any reply to a heartbeat confirms",
      "replication/confirmations.ts",
      "leaseUntilMs > beyondMs",
      "true",
      "a reply from before a failover confirms a later read",
    ],
  ]),
  ...mutantsOf("core", { test, filter: "one slot: all operations" }, [
    [
      "no lease: writes are refused",
      OWNER,
      "|| !this.#isInTouch(nowMs))",
      "|| !this.#leaseHolds())",
      STOPPED,
    ],
  ]),
  ...mutantsOf("core", { test, filter: "hears nothing" }, [
    [
      "no lease: silence is ignored",
      OWNER,
      " || !this.#isInTouch(nowMs))",
      ")",
      "outcomes are needlessly unknown",
    ],
  ]),
  ...mutantsOf("core", { test, filter: "has died" }, [
    [
      "no lease: a needed follower stays out",
      "replication/progress.ts",
      "this.owner.lacksReplicas === true",
      "false",
      STOPPED,
    ],
  ]),
];
