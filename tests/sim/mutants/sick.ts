/** Bugs in how a sick machine steps aside, and in how a failed master is deposed. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const DISKS = "tests/unit/node/sick_disks_test.ts";

export const SICK_MUTANTS: readonly Mutant[] = [
  {
    name: "sick: an unfit owner's slot goes to a replica that is not in sync",
    file: "core/master/step_aside.ts",
    find: "    const entry = slots[slot]!;\n",
    replace: "    const entry = { ...slots[slot]!, isr: [successor, slots[slot]!.owner!] };\n",
    also: [{
      file: "core/master/step_aside.ts",
      find: "!isInSync(successor.ref)",
      replace: "false",
    }, {
      file: "core/ring/placement.ts",
      find: "?? inSync[0];",
      replace: "?? able.find((ref) => !inSync.includes(ref)) ?? inSync[0];",
    }],
    why: "acknowledged writes are lost",
    profile: "disks",
    test: "tests/unit/master/step_aside_test.ts",
  },
  {
    name: "sick: a node that has recovered stays unfit",
    file: "core/master/disks.ts",
    find: 'if (own?.hasRoom) return "fit";',
    replace: "",
    why: "its slots never regain their replicas",
    profile: "disks",
    test: DISKS,
    filter: "returns with room",
  },
  ...mutantsOf("core", { test: DISKS, filter: "nothing moves" }, [[
    "sick: a disk is slow whatever the others are",
    "master/stragglers/disk.ts",
    " && trails(own, evidence, isFaster)",
    "",
    "all nodes step aside when all disks are slow",
  ], [
    "sick: one replica with room is enough, whatever minInSync is",
    "master/disks.ts",
    "own.minInSync, byDisk(isRoomier)",
    "1, byDisk(isRoomier)",
    "slots move although they still cannot be written",
  ], [
    "sick: one stall makes a disk slow",
    "master/stragglers/disk.ts",
    "afterMs: LASTING_MS",
    "afterMs: 0",
    "slots move needlessly",
  ], [
    "sick: an owner ignores the full disks of followers that it needs",
    "replication/sick_followers.ts",
    "withRoom < minInSync ? shortage",
    "withRoom < 0 ? shortage",
    "the followers drop out, and no key can be deleted",
  ], [
    "sick: a follower refuses as early as its owner",
    "storage/disk_reserve.ts",
    "replicated: 0.75",
    "replicated: 1",
    "a write in flight puts it out of sync",
  ]]),
  ...mutantsOf("core", { test: DISKS, filter: "follower" }, [[
    "sick: the last follower is excused too",
    "replication/sick_followers.ts",
    "Math.max(IN_SYNC_MIN_WITHOUT_SICK, minInSync)",
    "minInSync",
    "acknowledged writes are on one disk",
  ]]),
  ...mutantsOf("core", { test: DISKS, filter: "without any write" }, [[
    "sick: an idle disk is not probed",
    "node/disk_watch.ts",
    "wantsProbe && isIdle",
    "wantsProbe && isIdle && false",
    "a node stays unfit after its disk has recovered",
  ]]),
  ...mutantsOf("core", { test: DISKS, filter: "CPU" }, [[
    "sick: pauses of the process count as time of the disk",
    "node/disk_watch.ts",
    "    if (ownMs < SLOW_SYNC_MS / 2) return ownMs;\n",
    "    if (ownMs >= 0) return this.parts.clock.monotonicMs() - start.atMs;\n",
    "slots follow their load from node to node",
  ]]),
  ...mutantsOf("core/master/stragglers", { test: "tests/unit/master/stragglers_test.ts" }, [[
    "straggler: a late event loop passes for a slow disk or link",
    "comparison.ts",
    "LAGS_PER_DELAY * cpu.lagMs <= delayMs",
    "LAGS_PER_DELAY <= delayMs",
    "overload causes a failover",
  ], [
    "straggler: a node that lags is starved, whatever CPU time the others could get",
    "cpu.ts",
    ">= MORE_TIMES * cores.most",
    ">= 0",
    "slots follow their load from node to node",
  ], [
    "straggler: distance does not excuse late acknowledgements",
    "network.ts",
    "ackMs - STEPS_PER_ACK * stepMs",
    "ackMs - stepMs",
    "a replica in another region leaves the in-sync set",
  ], [
    "straggler: a cause is written before all servers know it",
    "stragglers.ts",
    "ring.level >= level",
    "level > 0",
    "servers disagree on the placement during an upgrade",
  ]]),
  ...mutantsOf("core", { test: "tests/unit/tests/slow_test.ts", filter: "late packets to it" }, [[
    "straggler: writes go on waiting for a node behind a slow link",
    "replication/sick_followers.ts",
    "STRAGGLINGS.flatMap(marked)",
    "marked(STRAGGLINGS[0])",
    "it sets the pace of all writes",
  ], [
    "straggler: its master stays active",
    "master/master.ts",
    'if (this.options.isBesideStraggler?.()) return "besideStraggler";',
    "",
    "every failover is slow",
  ]]),
  ...mutantsOf("core/master", { test: "tests/unit/master/deposing_test.ts" }, [[
    "sick: a master that never replied is deposed",
    "holder_watch.ts",
    "!watched?.hasReplied ||",
    "watched === undefined ||",
    "masters that cannot reach each other take the lock in turns",
  ], [
    "sick: a master that replies slowly is deposed",
    "holder_watch.ts",
    "this.#patienceWith(watched.holder).ms(SILENCE_MS, nowMs)",
    "SILENCE_MS",
    "a busy cluster keeps changing its master",
  ], [
    "sick: the successor begins its inspections only when it has the lock",
    "holder_watch.ts",
    "this.#inspecting?.nodes ?? new",
    "new",
    "writes pause for longer",
  ], [
    "sick: a silent master is deposed although nothing waits for it",
    "holder_watch.ts",
    "|| this.#isReplicaSilent() ?",
    "|| true ?",
    "every stall of the master changes it, whatever sessionTimeoutMs is",
  ]]),
];
