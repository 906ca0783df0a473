/** Bugs in how a straggler is taken back when a second fault strikes. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const test = "tests/unit/node/second_faults_test.ts";
const STOPPED = "no write succeeds although two machines work";

export const SECOND_FAULT_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core/replication", { test, filter: "whose disk hangs" }, [[
    "second fault: a follower whose disk hangs counts as working",
    "progress.ts",
    " || nowMs - this.#faultMs < DISTRUST_MS",
    "",
    STOPPED,
  ], [
    "second fault: the straggler is called only when the last follower's time is up",
    "progress.ts",
    "this.fault(due, limits, [], nowMs)",
    "this.fault(due, { ...limits, lagMsMax: 3000 }, [this, { inRing: false } as Progress], nowMs)",
    "writes pause for longer",
  ]]),
  ...mutantsOf("core/replication", { test, filter: "whose disk fills" }, [[
    "second fault: a full disk ranks above a straggler",
    "ranking.ts",
    '"lacksDisk", "isSlow"]',
    '"isSlow", "lacksDisk"]',
    "new keys are refused although two machines have room",
  ]]),
  ...mutantsOf("core/replication", { test, filter: "while deletes go on" }, [[
    "second fault: commits wait for only one fsync of the straggler that is to join",
    "replicator.ts",
    "2 * (lagMs + this.#heartbeatMs) + this.#heartbeatMs",
    "lagMs + 3 * this.#heartbeatMs",
    "it never joins, so new keys are refused although two machines have room",
  ], [
    "second fault: a slot that refuses writes waits for no straggler that is over a second behind",
    "replicator.ts",
    "takesWrites ? JOIN_LAG_MS_MAX : lagMsMax",
    "JOIN_LAG_MS_MAX",
    "it never joins, so new keys are refused although two machines have room",
  ]]),
  ...mutantsOf("core/replication", { test, filter: "has room again" }, [[
    "second fault: the long wait for a straggler outlasts the full disk",
    "replicator.ts",
    "owner.joinerWait.end(this.#joinWaitMs(joinLagMsMax));",
    "",
    "writes pause for up to 10 s",
  ]]),
  ...mutantsOf("core/replication", { test, filter: "also if minInSync is 1" }, [[
    "second fault: the last follower leaves before the straggler joins",
    "changes.ts",
    "(follower.inRing && isLast && awaitsReplacement(follower))",
    "false",
    "writes are on one disk alone",
  ], [
    "second fault: a dead follower does not wait for a straggler that is a moment behind",
    "changes.ts",
    "isReplacementNear && member",
    "false && member",
    "writes are on one disk alone",
  ]]),
  ...mutantsOf("core/replication", { test, filter: "the much faster one" }, [[
    "second fault: stragglers are not compared",
    "ranking.ts",
    "a.isSlow ? paceOf",
    "false ? paceOf",
    "the slower one sets the pace",
  ]]),
  ...mutantsOf("core/replication", { test, filter: "about as fast" }, [[
    "second fault: a slightly faster straggler replaces a member",
    "ranking.ts",
    "SLOWER_TIMES = 2",
    "SLOWER_TIMES = 0.5",
    "the in-sync set flaps",
  ]]),
  ...mutantsOf("core/master/stragglers", { test, filter: "a much slower link" }, [[
    "second fault: a slow link is compared only with members",
    "network.ts",
    "[...isr, ...standIns]",
    "isr",
    "it sets the pace, and the status does not name it",
  ]]),
  ...mutantsOf("core/replication", { test: "tests/unit/tests/slow_test.ts", filter: "lacks bandwidth" }, [[
    "second fault: a straggler waits for the member that it replaces to get the term",
    "replicator.ts",
    "member.isBehind(owner.due, nowMs)",
    "false",
    "a slot is not served for as long as the adaptive timeout lasts",
  ]]),
  ...mutantsOf("core", { test, filter: "foretell the pause" }, [[
    "second fault: the backlog is overstated",
    "storage/log/backlog.ts",
    "Math.min(1, (lastLsn - lsn) / (lastLsn - previousLsn))",
    "2",
    "the alert fires without need",
  ], [
    "second fault: the time that a batch has queued counts against the follower's speed",
    "replication/link.ts",
    "nowMs - Math.max(oldest.sentMs, this.#ackedMs)",
    "nowMs - oldest.sentMs",
    "the foretold pause is far too long",
  ]]),
];
