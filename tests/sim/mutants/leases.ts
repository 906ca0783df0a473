/** Mutants of what an owner does without a lease, and of what keeps its heartbeats prompt. */

import { type Mutant, mutantsOf, type Row } from "./mutant.ts";

const test = "tests/unit/node/late_followers_test.ts";
const OWNER = "replication/slot_owner.ts";
const HEARTBEATS = "replication/heartbeats.ts";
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
  ...mutantsOf("core", { test, filter: "nothing is answered" }, [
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
    ].map(([what, file]) => skipped(what!, file!, ".confirm({ failed }, resolve)", " && resolve()")),
    skipped("tracking", "node/redis/tracked_keys.ts", "owner.confirm({ failed: ended }, ", "inMicrotask("),
    skipped("a cut", "node/stream_cut.ts", "owner.confirm({ failed }, ", "clock.after(0, "),
    [
      "no lease: any reply to a heartbeat confirms",
      "replication/confirmations.ts",
      "Math.min(confirmedAsks, this.asks)",
      "this.asks",
      "a reply from before a failover confirms a later read",
    ],
  ]),
  ...mutantsOf("core", { test, filter: "all operations" }, [
    [
      "no lease: writes are refused",
      OWNER,
      "|| !this.#lease.isInTouch(nowMs))",
      "|| !this.#lease.holds())",
      STOPPED,
    ],
  ]),
  ...mutantsOf("core", { test, filter: "a search is confirmed" }, [
    skipped("a search", "node/search/query.ts", ".confirm({ failed }, resolve)", " && resolve()"),
  ]),
  ...mutantsOf("core", { test, filter: "the definitions" }, [
    skipped("a list of indexes", "node/search/service.ts", ".confirm({ failed }, resolve)", " && resolve()"),
  ]),
  ...mutantsOf("core", { test, filter: "a cut of many slots" }, [
    skipped("a cut of many slots", "node/holds.ts", "owner.confirm({ failed }, done)", "done()"),
    [
      "no lease: a cut gives up on its confirmation after a second",
      "client/snapshot/cut.ts",
      "release(node, OUTAGE_MS)",
      "release(node, SLACK_MS)",
      "backups fail beside a late follower",
    ],
  ]),
  ...mutantsOf("core", { test, filter: "hears nothing" }, [
    [
      "no lease: silence is ignored",
      OWNER,
      " || !this.#lease.isInTouch(nowMs))",
      ")",
      "outcomes are needlessly unknown",
    ],
  ]),
  ...mutantsOf("core", { test, filter: "has died" }, [
    [
      "no lease: a needed follower stays out",
      "replication/progress.ts",
      "(mayBeLate && this.inTouchUntilMs > nowMs)",
      "false",
      STOPPED,
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/node/heartbeats_test.ts" }, [
    [
      "heartbeats: a node with peers fsyncs on the event loop",
      "node/storage.ts",
      "...!mayBlock && { syncNowBytesMax: 0 },",
      "",
      "one slow fsync causes a failover",
    ],
    [
      "heartbeats: there is no bypass",
      HEARTBEATS,
      "< BACKLOG_BYTES)",
      "< Infinity)",
      "large writes delay reads",
    ],
    [
      "heartbeats: the bypass ignores refusals",
      HEARTBEATS,
      "!refusedSlots.includes(progress.slot)",
      "true",
      "a deposed owner keeps its lease",
    ],
    [
      "heartbeats: an acknowledgement is no sign of life",
      "replication/link.ts",
      "this.#ackedMs = nowMs;",
      "",
      "large writes drive a follower out",
    ],
    [
      "heartbeats: a follower is blamed for what the owner has not fsynced",
      "replication/progress.ts",
      "if (ackedLsn >= this.owner.durableLsn) return undefined;",
      "",
      "a stall of all disks removes the followers",
    ],
  ]),
  ...mutantsOf("core/platform", { test: "tests/unit/platform/long_work_test.ts" }, [
    [
      "heartbeats: all jobs get a slice before the next poll",
      "slice_queue.ts",
      "nowMs < endMs && ",
      "",
      "many background jobs hold up heartbeats",
    ],
    [
      "heartbeats: a paced job never pauses",
      "pacer.ts",
      "      if (this.isDue) await this.pause();",
      "",
      "one background job holds up heartbeats",
    ],
  ]),
];
