/** Bugs by which an acknowledged write rests on one disk, an old disk serves alone, or a new cluster is ready too early. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const test = "tests/unit/node/one_disk_test.ts";

export const ONE_DISK_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core", { profile: "stalls" }, [[
    "one disk: a write needs one replica of three",
    "ring/node_count.ts",
    ">= REPLICAS_TO_SPARE_ONE ? 2 : 1",
    ">= REPLICAS_TO_SPARE_ONE ? 1 : 1",
    "acknowledged writes are lost with one disk",
  ]]),
  ...mutantsOf("core", { test, filter: "the follower that left last" }, [[
    "one disk: the status names any live node for force-owner",
    "health/slots.ts",
    "b.lastEpoch - a.lastEpoch || b.lastLsn - a.lastLsn",
    "0 * (b.lastLsn - a.lastLsn)",
    "an operator who follows the advice loses writes that another node has",
  ]]),
  ...mutantsOf("core/replication", { test, filter: "old disk" }, [[
    "old disk: a lone node starts an unclean election",
    "election.ts",
    'this.#needsMajority = waitForCopiesMs === "auto";',
    "this.#needsMajority = false;",
    "an old value is served, and the others adopt it",
  ], [
    "old disk: an empty node counts for the majority",
    "election.ts",
    "answered.filter(({ hasLog }) => hasLog).length",
    "answered.length",
    "an old disk serves beside a replacement",
  ], [
    "old disk: an empty node stands in for one that has vanished",
    "election.ts",
    "Math.min(empty, vanishedCountOf(ring))",
    "0",
    "an old disk serves beside two replacements",
  ], [
    "old disk: a follower that has not caught up counts as missing",
    "election.ts",
    "Math.min(empty, vanishedCountOf(ring))",
    "empty",
    "a cluster whose disks are all intact waits for an operator",
  ]]),
  ...mutantsOf("core/master", { test: "tests/unit/master/peak_test.ts" }, [[
    "count of nodes: a dead member counts",
    "peak.ts",
    "answerOf(answers, ref)?.stuck === false",
    "answerOf(answers, ref)?.stuck !== true",
    "after a replacement, the last of two nodes refuses writes",
  ]]),
  ...mutantsOf("core/node", { test: "tests/unit/node/first_writes_test.ts" }, [[
    "ready: a new node does not wait for the first writes",
    "readiness.ts",
    "if (this.#awaitsFirstWrites(ring, waitedMs)) return;",
    "",
    "the first writes after the line wait, or fail",
  ]]),
];
