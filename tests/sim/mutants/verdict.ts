/** Bugs that make the status, `can-stop` or readiness promise too much. */

import { type Mutant, mutantsOf, type Row } from "./mutant.ts";

function foundBy(test: string, filter: string, ...rows: Row[]): Mutant[] {
  return mutantsOf("core", { test: `tests/unit/console/${test}_test.ts`, filter }, rows);
}

function foundByProbe(filter: string, ...rows: Row[]): Mutant[] {
  return mutantsOf("core", { test: "tests/unit/health/verdict_test.ts", filter }, rows);
}

export const VERDICT_MUTANTS: readonly Mutant[] = [
  ...foundByProbe("answers only the status", [
    "verdict: an owner does not report a lease that stays away",
    "replication/awaited.ts",
    "nowMs - owner.servedMs < OUTAGE_MS",
    "nowMs - owner.servedMs < Infinity",
    "the status says degraded while nothing is served",
  ]),
  ...foundByProbe("whose disk hangs", [
    "verdict: an owner does not report a write that never commits",
    "replication/awaited.ts",
    "if (owner.idle) return undefined;",
    "if (!owner.idle) return undefined;",
    "the status says degraded while all writes time out",
  ]),
  ...foundByProbe("hanging fsync", [
    "verdict: an owner does not report the writes behind a hanging fsync",
    "replication/awaited.ts",
    "if (isDiskStuck) return",
    "if (false) return",
    "the status names only some of the slots whose writes time out, or none",
  ]),
  ...foundByProbe("before any client", [
    "verdict: a full follower counts as removable without a master",
    "health/disks.ts",
    "reply.refusesRecords && !view.hasActiveMaster",
    "reply.refusesRecords && false",
    "the status says degraded although the next write hangs",
  ]),
  ...foundByProbe("during an outage of ZooKeeper", [
    "verdict: a node that serves none of its slots is ready",
    "node/readiness.ts",
    "isInTouch && !this.#slots.isBlocked",
    "isInTouch",
    "kv health says ready during an outage",
  ]),
  ...foundByProbe("maxmemory", [
    "verdict: maxmemory is ignored",
    "health/health.ts",
    '["memory", reachedMaxmemory],',
    "",
    "the status says healthy while all new keys are refused",
  ]),
  ...foundByProbe("that minInSync needs", [
    "verdict: a full follower stops no slot",
    "health/memory.ts",
    "if (slots.length === 0) return [];",
    "if (view.replyOf(ref)?.slots.length === 0) return [];",
    "the status says degraded while all new keys are refused",
  ]),
  ...foundByProbe("steps aside, and returns", [
    "memory: a full follower stays in sync",
    "master/fitness_watch.ts",
    "FULL_DISK, FULL_MEMORY, ",
    "FULL_DISK, ",
    "one small standby stops all new keys",
  ]),
  ...foundByProbe("nearly full too", [
    "memory: a node steps aside for replicas that are as full",
    "master/memory.ts",
    "=> hasSpareMemory(other) &&",
    "=> !isMemoryFull(other) &&",
    "a cluster that fills up loses a replica, and gains no room",
  ]),
  ...foundByProbe("stops growing", [
    "memory: a node that has stepped aside takes the log without limit",
    "replication/replica.ts",
    "isInSync || engine.memory.share < MEMORY_SHARES.snapshot",
    "isInSync || engine.memory.share < Infinity",
    "its process runs out of memory",
  ]),
  ...foundBy("survival", "a broken link", [
    "can-stop ignores broken links",
    "health/links.ts",
    "a === b || (!misses(a, b) && !misses(b, a))",
    "a === b || !misses(a, b) || true",
    "the only machine that reaches both others is stopped",
  ]),
  ...foundBy("survival", "a voter that cannot vote", [
    "can-stop counts a voter that does not vote",
    "health/survival.ts",
    "!lost.includes(voter) && isVoting(view.servers, voter)",
    "!lost.includes(voter)",
    "the majority is lost",
  ]),
  ...foundBy("survival", "holds a rolling restart up", [
    "a node is ready before it has caught up",
    "node/rejoining.ts",
    "!slotsToCatchUp(ring, self).some(hasSource)",
    "true",
    "a rolling update stops a second replica",
  ]),
  ...foundBy("machines", "has no room", [
    "can-stop counts a replica with a full disk",
    "health/survival.ts",
    "(ref) => !hasFullDisk(view, ref) && ",
    "(ref) => ",
    "writes stop",
  ]),
  ...foundBy("machines", "whatever the cause", [
    "the verdict does not ask what a failure would do",
    "health/survival.ts",
    "if (!isBuiltToSurvive(view)) return [];",
    "if (isBuiltToSurvive(view)) return [];",
    "a cluster is healthy although the next failure stops it",
  ]),
];
