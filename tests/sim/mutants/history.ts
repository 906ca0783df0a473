/** Bugs in telling histories apart, in quarantining, and in keeping the in-sync set at a stop. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const ROLLBACK_TEST = "tests/unit/node/rollback_test.ts";
const SHUTDOWN_TEST = "tests/unit/node/shutdown_test.ts";

export const HISTORY_MUTANTS: readonly Mutant[] = [
  {
    name: "epochs are compared by number",
    file: "core/storage/log/terms.ts",
    find: "return { id: id!, epoch: epoch!,",
    replace: "return { id: `${epoch}`, epoch: epoch!,",
    also: [{
      file: "core/storage/log/terms.ts",
      find: ".slice(-TERMS_MAX), lastLsn",
      replace: ".filter(({ id }, i, terms) => id !== terms[i - 1]?.id), lastLsn",
    }],
    why: "logs of two histories are merged, or overwritten without quarantine",
    profile: "rollback",
  },
  {
    name: "a stop shrinks the in-sync set to one",
    file: "core/replication/changes.ts",
    find: "if (stopping !== undefined && isSpare && !retiring) {",
    replace: "if (stopping !== undefined && !retiring) {",
    why: "two machines with all writes do not serve",
    profile: "shutdown",
  },
  {
    name: "every tail that is cut off is quarantined",
    file: "core/replication/history.ts",
    find: "  if (!hasWrites(replica, forkLsn, replica.lastLsn)) return false;\n",
    replace: "  if (forkLsn >= 0) return hasWrites(replica, forkLsn, replica.lastLsn);\n",
    why: "a false alarm after an ordinary failover",
    profile: "failover",
  },
  {
    name: "a follower joins without the term that leaves it out",
    file: "core/replication/slot_owner.ts",
    find: "this.#startLsn, this.#termLsn);",
    replace: "this.#startLsn);",
    why: "if it takes over, the other replicas are quarantined although nothing was lost",
    test: "tests/unit/replication/slot_owner_test.ts",
  },
  {
    name: "a write is acknowledged while a term is due",
    file: "core/replication/slot_owner.ts",
    find: "if (this.#needsTerm) return;",
    replace: "",
    why: "a read after the reply returns the old value",
    test: "tests/unit/replication/slot_owner_test.ts",
  },
  ...mutantsOf("core", { test: ROLLBACK_TEST }, [
    [
      "no term starts when a member leaves",
      "replication/slot_owner.ts",
      "this.#needsTerm ||= hasShrunk;",
      "",
      "an acknowledged write without a commit mark is truncated silently",
    ],
    [
      "a restarted owner ignores replicas out of sync",
      "replication/election.ts",
      "if (isJustForced || isAheadOf(this.#recorded, epoch, lsn)) return false;",
      "if (lsn > 0) return false;",
      "an old disk leads although a better replica is running",
    ],
    [
      "the ring stays below an epoch that a node knows",
      "master/later_epochs.ts",
      "epoch <= entry.epoch) continue;",
      "epoch > 0) continue;",
      "the returning node deposes the owner for good",
    ],
  ]),
  ...mutantsOf("core/storage/log", { test: "tests/unit/storage/engine_test.ts" }, [
    [
      "a busy log writes commit marks only by size",
      "group_commit.ts",
      " || this.clock.recentMs() >= this.#marksDueMs",
      "",
      "minutes of acknowledged writes pass for uncommitted, and are truncated without quarantine",
    ],
    [
      "an idle log does not sync its commit marks",
      "group_commit.ts",
      "if (hasCommits) this.#syncMarks();",
      "",
      "after a power loss, acknowledged writes pass for uncommitted",
    ],
    [
      "a late commit gets no commit mark",
      "group_commit.ts",
      "after its last group.\n    this.#awaitQuiet();",
      "after its last group.",
      "the last write of an idle follower passes for uncommitted",
    ],
  ]),
  ...mutantsOf("core/storage/log", { test: "tests/unit/storage/faults_test.ts" }, [
    [
      "a refused commit mark is not retried",
      "group_commit.ts",
      "return this.#awaitQuiet(COMMIT_MARKS_RETRY_MS);",
      "return;",
      "after a full disk, acknowledged writes pass for uncommitted",
    ],
  ]),
  ...mutantsOf("core", { test: SHUTDOWN_TEST }, [
    [
      "a member that minInSync needs is removed like any other",
      "replication/changes.ts",
      "if (isNeeded && (retiring || !follower.blocksReads(nowMs))) continue;",
      "",
      "a complete replica may not lead",
    ],
    [
      "the last owner stops without the follower that stopped before it",
      "replication/replicator.ts",
      "!inRing && isStopping && ackedLsn >= neededLsn",
      "false",
      "with a coordinator of its own, the cluster depends on one disk",
    ],
    [
      "the note of any earlier stop vouches for a replica",
      "replication/clean_stop.ts",
      "listed !== undefined && listed === this.#incarnation",
      "listed !== undefined",
      "an old copy of a directory leads without waiting",
    ],
    [
      "a failover shrinks the in-sync set below minInSync",
      "master/promote.ts",
      "succession?.minInSync ?? 1",
      "succession?.waiting.length ?? 1",
      "a complete replica may not lead",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/bulk/write_backs_test.ts" }, [
    [
      "bring-back ignores an outbox",
      "bulk/quarantine/write_backs.ts",
      "...outboxOf(file), ",
      "",
      "acknowledged writes stay lost",
    ],
    [
      "bring-back ignores staged parts",
      "bulk/quarantine/write_backs.ts",
      ", ...stagedIn(file)",
      "",
      "a large transaction stays lost",
    ],
    [
      "bring-back repeats a write-back",
      "bulk/quarantine/write_backs.ts",
      "grant && Grant.decode(grant).through",
      "undefined",
      "an old value replaces a newer one",
    ],
    [
      "bring-back finds no file of refused parts",
      "txn/staged/holder.ts",
      " || holding.isQuarantining",
      "",
      "the parts are deleted while they are saved",
    ],
  ]),
];
