/** Bugs in the protocol of large units. */

import { type Mutant, mutantsOf } from "./mutant.ts";

export const LARGE_MUTANTS: readonly Mutant[] = mutantsOf("core/txn", {
  test: "tests/unit/txn/large_test.ts",
}, [
  [
    "parts are sent without a commit row",
    "large/staged.ts",
    "if (!keys.includes(this.commitRow.key)) return [];",
    "",
    "a successor applies half a unit",
  ],
  [
    "a large unit commits before its parts have",
    "large/run.ts",
    "while (holder.staged.pendingRecords > 0) yield;",
    "",
    "the commit row may cover a lost part",
  ],
  [
    "a large unit does not check its write ID",
    "large/run.ts",
    "if (this.pending.isSettled()) return true;",
    "",
    "it runs after an inquiry has found it not done",
  ],
  [
    "names end with the first parts",
    "large/holding.ts",
    "more: records.length < this.#undelivered.length,",
    "more: false,",
    "the further parts are lost",
  ],
  [
    "names end before the commit row has committed",
    "large/run.ts",
    "staged.track(lsn);",
    "",
    "the parts are deleted, not delivered",
  ],
  [
    "a holder number is reused with its staged rows",
    "large/holder.ts",
    " && this.staged.clear()",
    "",
    "a commit row covers an earlier attempt's parts",
  ],
  [
    "staged rows are deleted before they are delivered",
    "large/holder.ts",
    'this.#state = "delivering";',
    'this.#state = "clearing";',
    "a committed unit is torn",
  ],
  [
    "a large unit skips its host's own grant",
    "large/holding.ts",
    "if (this.#held.covers(name)) return true;",
    "if (this.#held.covers(name) || this.grantor === this.parts.owner.slot) return true;",
    "its keys there are not locked",
  ],
  [
    "a large unit never gives way",
    "large/holder.ts",
    "priority <= this.#queries.priority",
    "priority < 0",
    "a deadlock",
  ],
  [
    "a large unit goes on after giving up its names",
    "large/run.ts",
    "this.#steps = this.#attempt(stuck);",
    "",
    "it has neither its keys nor its worker",
  ],
  [
    "a prefix is granted over a held key",
    "names.ts",
    "(other) => meetsPrefix(other, name)",
    "(other) => other === name",
    "a key has two holders",
  ],
  [
    "a large unit's reply is not in its commit record",
    "large/run.ts",
    "[staged.commitRow, ...replyRows]",
    "[staged.commitRow]",
    "a failover loses the reply",
  ],
  [
    "a large unit ignores a grantor's full disk",
    "large/room.ts",
    "growth > 0 && shortage",
    "false",
    "it uses up the reserve",
  ],
]);
