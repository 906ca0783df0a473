/** Bugs in the protocol of large units. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const PROTOCOL_MUTANTS = mutantsOf("core/txn", {
  test: "tests/unit/txn/staged_test.ts",
}, [
  [
    "parts are sent without a commit row",
    "staged/parts.ts",
    "if (keys.every(isPart)) return [];",
    "",
    "a successor applies half a unit",
  ],
  [
    "a node that stops forgets its records in flight",
    "transactions.ts",
    "for (const slot of this.#slots) slot?.failWaiters();",
    "for (const slot of this.#slots.splice(0)) slot?.failWaiters();",
    "a late request has the parts deleted whose commit row is in flight",
  ],
  [
    "an age may be ahead of the clock",
    "pins.ts",
    "if (claimed <= CLAIMED_MAX) this.heard(claimed);",
    "if (claimed > 0) return claimed;",
    "after a failover, each new read makes a large unit begin again",
  ],
  [
    "a large unit commits before its parts have",
    "staged/run.ts",
    "while (holder.staged.pendingRecords > 0) yield;",
    "",
    "the commit row may cover a lost part",
  ],
  [
    "a large unit does not check its write ID",
    "staged/run.ts",
    'if (this.pending.isSettled()) return "done";',
    "",
    "it runs after an inquiry has found it not done",
  ],
  [
    "names end with the first parts",
    "staged/holding.ts",
    "more: records.length < this.#undelivered.length,",
    "more: false,",
    "the further parts are lost",
  ],
  [
    "names end before the commit row has committed",
    "staged/run.ts",
    "staged.track(lsn);",
    "",
    "the parts are deleted, not delivered",
  ],
  [
    "a holder number is reused with its staged rows",
    "staged/holder.ts",
    " && this.staged.clear()",
    "",
    "a commit row covers an earlier attempt's parts",
  ],
  [
    "staged rows are deleted before they are delivered",
    "staged/holder.ts",
    'this.#state = "delivering";',
    'this.#state = "clearing";',
    "a committed unit is torn",
  ],
  [
    "a large unit skips its host's own grant",
    "staged/holding.ts",
    "if (this.#held.covers(name)) return true;",
    "if (this.#held.covers(name) || this.grantor === this.parts.owner.slot) return true;",
    "its keys there are not locked",
  ],
  [
    "a large unit never gives way",
    "staged/holder.ts",
    "priority <= this.#queries.priority",
    "priority < 0",
    "a deadlock",
  ],
  [
    "a large unit goes on after giving up its names",
    "staged/run.ts",
    "this.#steps = this.#attempt(stuck);",
    "",
    "it has neither its keys nor its worker",
  ],
  [
    "a prefix is granted over a held key",
    "delegation/names.ts",
    "(other) => meetsPrefix(other, name)",
    "(other) => other === name",
    "a key has two holders",
  ],
  [
    "a large unit's reply is not in its commit record",
    "staged/run.ts",
    "[...staged.commitEffects, ...replyRows]",
    "[...staged.commitEffects]",
    "a failover loses the reply",
  ],
  [
    "a large read skips the last check of the lease",
    "staged/run.ts",
    "while ((this.#obstacle = owner.readRefusal()) !== undefined) yield;",
    "return pending.reply(results);",
    "a successor may have ended its names",
  ],
  [
    "a native put passes a prefix",
    "slot_transactions.ts",
    "access.grantor.delegationOf(key) === undefined &&",
    "access.grantor.delegationOf(key)?.name !== key &&",
    "the unit's scan has a phantom",
  ],
  [
    "a unit becomes large in a shared batch",
    "pending_batch.ts",
    "const run = (begun ?? this.newRun()).execute();",
    "const run = (begun ?? this.newRun()).execute(); if (run.isLarge) return this.#longUnit().enlarge(nowMs);",
    "one write ID would have two results",
  ],
  [
    "a large unit delivers its garbage first",
    "worker/execution.ts",
    "of PART_ORDER",
    "of PART_ORDER.toReversed()",
    "pages leak",
  ],
  [
    "a large unit ignores a grantor's full disk",
    "staged/room.ts",
    "growth > 0 && shortage",
    "false",
    "it uses up the reserve",
  ],
]);

const PIECE_MUTANTS = mutantsOf("core", { test: "tests/unit/txn/pieces_test.ts" }, [
  [
    "the pieces of a DEL run without a lock",
    "txn/staged/run.ts",
    "yield* this.#settled(queries.ask(lock));",
    "",
    "a write between two pieces is lost",
  ],
  [
    "each piece of a DEL reads the clock",
    "txn/staged/piece_runner.ts",
    "run.rows.keepClocksOf(this.#last.rows);",
    "void 0;",
    "keys with one deadline expire at two moments",
  ],
  [
    "two pieces of a DEL have the same key",
    "node/redis/pieces.ts",
    "seen.add(call[at]!).size === seenBefore",
    "seenBefore < 0",
    "the key counts twice",
  ],
  [
    "a piece reads a key that an earlier one has written",
    "txn/staged/piece_runner.ts",
    "this.#hasStaleRead(run) || ",
    "",
    "the key is reported as new twice",
  ],
]);

export const STAGED_MUTANTS: readonly Mutant[] = [...PROTOCOL_MUTANTS, ...PIECE_MUTANTS];
