/** Bugs by which a slow node is taken for dead, or a dead one for alive. */

import type { Mutant } from "./mutant.ts";

export const FAILURE_DETECTION_MUTANTS: readonly Mutant[] = [
  {
    name: "a silent node is never given up",
    file: "core/master/members.ts",
    find: "if (silentMs >= view.healAfterMs) return true;",
    replace: "if (silentMs < Infinity) return false;",
    why: "the replicas of a node that never returns are not rebuilt",
    test: "tests/unit/master/members_test.ts",
    filter: "a long-silent one",
  },
  {
    name: "a silent node is given up at once",
    file: "core/master/members.ts",
    find: "if (silentMs >= view.healAfterMs) return true;",
    replace: "if (silentMs > 0) return true;",
    why: "every restart rebuilds all replicas of the node",
  },
  {
    name: "lasting load does not lengthen the timeouts",
    file: "core/platform/own_time.ts",
    find: "Math.max(0, delayMs)",
    replace: "0 * delayMs",
    why: "starved nodes fail over in circles",
    test: "tests/unit/node/starvation_test.ts",
    filter: "in circles",
  },
  {
    name: "a starved node pings every late peer",
    file: "core/node/peer_watch.ts",
    find: "this.#pausedPerTickMs >= STARVED_MS",
    replace: "this.#pausedPerTickMs >= Infinity",
    why: "the calls take the CPU time that leases need, and no slot is served",
    test: "tests/unit/node/starvation_test.ts",
    filter: "pinging each other",
  },
  {
    name: "a new owner takes a slow follower for absent",
    file: "core/replication/link.ts",
    find: "progress.isAbsent = false;",
    replace: "",
    why: "a failover under load leaves one in-sync replica",
    test: "tests/unit/node/starvation_test.ts",
    filter: "stalls during a failover",
  },
  {
    name: "a busy slot is taken for unavailable",
    file: "core/txn/delegation/holding.ts",
    find: "this.parts.latency.scale(STUCK_MS)",
    replace: "STUCK_MS",
    why: "starved commands take each other's keys, and none finishes",
    test: "tests/unit/txn/commit_latency_test.ts",
    filter: "on a starved node",
  },
  {
    name: "a busy node is taken for dead",
    file: "core/master/node_watch.ts",
    find: "return nowMs - this.failingSinceMs >= allowedMs ?",
    replace: "void allowedMs;\n    return nowMs - this.failingSinceMs >= SILENCE_MS ?",
    why: "an owner that only waits for the CPU is replaced",
    profile: "busy",
    test: "tests/unit/master/master_test.ts",
    filter: "busy for three seconds",
  },
];
