/** Bugs in how a replica catches up, or is mended. */

import { type Mutant, mutantsOf } from "./mutant.ts";

export const CATCH_UP_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core", { test: "tests/unit/replication/catch_up_test.ts" }, [
    [
      "catch-up: nothing is kept during a snapshot",
      "replication/progress.ts",
      "return Math.max(this.#snapshotLsn, this.ackedLsn);",
      "return Infinity;",
      "one snapshot follows another",
    ],
    [
      "catch-up: nothing is kept for an absent follower",
      "replication/retention.ts",
      "if (isSnapshotCheaper)",
      "if (spool.bytes > 0)",
      "a restart costs a snapshot",
    ],
    [
      "catch-up: commits do not wait for a follower that is close",
      "replication/joiner_wait.ts",
      "Math.min(lsn, joining.ackedLsn)",
      "lsn",
      "it trails for ever",
    ],
    [
      "catch-up: a resumed snapshot skips the parts that were in flight",
      "replication/snapshot_sender.ts",
      "for (const part of missing)",
      "for (const part of missing.filter(({ last }) => last))",
      "the replica lacks keys",
    ],
    [
      "catch-up: a follower refuses its slot while it installs",
      "replication/replica.ts",
      "if (this.#installs.has(slot))",
      "if (this.#installs.has(-1))",
      "a broken stream costs a second snapshot",
    ],
    [
      "catch-up: the spool trusts its files",
      "storage/log/spool.ts",
      "if (crc32(bytes) === checksum)",
      "if (checksum >= 0)",
      "corrupt records are sent for ever",
    ],
    [
      "catch-up: the spool keeps its files on a full disk",
      "storage/log/spool.ts",
      "free < STAYS_ABOVE * reserveBytes",
      "free < 0",
      "writes lack the space",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/replication/mending_test.ts" }, [
    [
      "catch-up: any sound record replaces a corrupt one",
      "storage/mending.ts",
      "head.checksum !== entries.places.checksum(row) || ",
      "",
      "a key gets another value",
    ],
    [
      "catch-up: a lost value fails its whole batch",
      "txn/execution/run.ts",
      "error instanceof LostValue",
      "false",
      "commands on other keys fail",
    ],
  ]),
];
