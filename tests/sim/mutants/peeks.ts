/** Bugs in reads without grants. */

import { type Mutant, mutantsOf, type Row } from "./mutant.ts";

const BY = { test: "tests/unit/txn/peeks_test.ts", profile: "transactions" };

/** By a part of the name of the test that finds them. */
const ROWS: Record<string, Row[]> = {
  "a changed key": [[
    "a peek is valid although its key has changed",
    "peeks/validator.ts",
    "changedLsn > lsn ||",
    "",
    "a read is stale or torn",
  ]],
  "confirmed reads": [[
    "a preloaded peek is not confirmed",
    "peeks/preload.ts",
    "!owner.mustConfirm &&",
    "",
    "it relies on clocks",
  ], [
    "a local peek is not confirmed",
    "pending/commit.ts",
    "unproven.length === peeked.length ?",
    "true ?",
    "it relies on clocks",
  ], [
    "a validated peek is not confirmed",
    "peeks/validator.ts",
    "if (owner.mustConfirm)",
    "if (false)",
    "it relies on clocks",
  ]],
  "a delegated key": [[
    "a preloaded peek reads a delegated key",
    "peeks/preload.ts",
    "parts.isHome(owner, name)",
    "true",
    "it misses the holder's write",
  ], [
    "a local peek reads a delegated key",
    "execution/peeker.ts",
    "parts.isHome(owner, key)",
    "true",
    "it misses the holder's write",
  ], [
    "a peek at a delegated key is valid",
    "peeks/validator.ts",
    "slot.grantor.delegationOf(name) !== undefined",
    "false",
    "it misses the holder's write",
  ]],
  "another epoch": [[
    "a peek of another epoch is valid",
    "peeks/validator.ts",
    "epoch !== owner.epoch ||",
    "",
    "its log may have been lost",
  ], [
    "a peek takes another process's validation",
    "peeks/readers.ts",
    "request.asker.epoch !== id!.epoch",
    "false",
    "other keys were checked",
  ]],
  "an expired key": [[
    "a peek at an expired key is valid",
    "peeks/validator.ts",
    " || hasExpired",
    "",
    "the key outlives its TTL",
  ], [
    "a peek hides an expired key without a record",
    "execution/run_rows.ts",
    "if (claim.peek !== undefined) this.#borrow(claim);\n    return",
    "return",
    "it may come back",
  ]],
  "a large unit": [[
    "a peek between the parts of a large unit is valid",
    "peeks/validator.ts",
    "grantor.partialLsn > lsn ||",
    "",
    "it has read half a collection",
  ]],
  "between two fetches": [[
    "a peek mixes the pages of two versions",
    "peeks/fetched_keys.ts",
    "changedLsn !== peek.changedLsn",
    "false",
    "a command runs on a broken tree",
  ]],
  "waiting for a commit": [[
    "a local peek stays valid while its run waits",
    "pending/commit.ts",
    "isDelayed ? peeked :",
    "false ? peeked :",
    "two writes are seen in both orders",
  ]],
  "after the preload": [[
    "local peeks are taken to be as old as the preload",
    "peeks/batch_peeker.ts",
    "before.number === peek!.lsn",
    "true",
    "a read is torn",
  ]],
  "one round is not enough": [[
    "the peeks of two preloads are taken to be of one moment",
    "peeks/batch_peeker.ts",
    "this.#preloading === 1",
    "true",
    "a read is torn",
  ], [
    "a held key goes with preloaded peeks",
    "pending/commit.ts",
    "claims.length === 0 && this.peeker",
    "this.peeker",
    "a read is torn",
  ]],
  "a refusal": [[
    "the peeks of a refused unit are not validated",
    "execution/run.ts",
    "if (claim.peek !== undefined) this.peeked.push(claim);",
    ";",
    "a sound key is reported as damaged",
  ]],
  "does not starve": [[
    "a read peeks for ever",
    "peeks/batch_peeker.ts",
    "this.#attemptsLeft--;",
    "",
    "it starves",
  ]],
  "uses are counted": [[
    "a peek is no use of its key",
    "peeks/validator.ts",
    "if (isUse)",
    "if (false)",
    "a popular key is evicted",
  ]],
};

export const PEEK_MUTANTS: readonly Mutant[] = Object.entries(ROWS).flatMap(([filter, rows]) =>
  mutantsOf("core/txn", BY, rows).map((mutant) => ({ ...mutant, filter }))
);
