/** Bugs in elections, in the queue of a lock, and in resumed watches. */

import { type Mutant, mutantsOf, type Row } from "./mutant.ts";

const BY_SEEDS = mutantsOf("core", { profile: "programs" }, [
  [
    "coordination: a leader's token is the version of its last renewal",
    "client/lock/content.ts",
    "Number(header[2]) || version",
    "version",
    "one leader has several tokens",
  ],
  [
    "coordination: a leader's token is read before it is stored",
    "client/lock/content.ts",
    "Number(header[2]) || version",
    "Number(header[2]) || Math.sign(version)",
    "several leaders hold one token",
  ],
  [
    "coordination: a resumed watch reports only the deletes of keys that it has reported",
    "client/watch.ts",
    " || (this.#isResumed && !this.target.hides(key))",
    "",
    "the copy keeps a deleted key",
  ],
  [
    "coordination: a resumed watch is ready before it has caught up",
    "client/watch.ts",
    "every(({ hasCaughtUp }) => hasCaughtUp)",
    "some(({ hasCaughtUp }) => hasCaughtUp)",
    "the copy is stale at ready",
  ],
  [
    "coordination: a watch resumes one record after its cursor",
    "node/watches.ts",
    "if (this.#view.isResumable) watch.term = undefined;",
    "if (this.#view.isResumable) watch.term = undefined;\n    if (isContained && lsn < owner.committedLsn) watch.lsn++;",
    "a change is never delivered",
  ],
]);

/** The mutants that one test of a file in tests/unit/client finds. */
function foundBy(file: string, filter: string, ...rows: Row[]): Mutant[] {
  return mutantsOf("core", { test: `tests/unit/client/${file}_test.ts`, filter }, rows);
}

export const COORDINATION_MUTANTS: readonly Mutant[] = [
  ...BY_SEEDS,
  ...foundBy("resumed_watch", "too old", [
    "coordination: a cursor that is too old brings no reset",
    "client/watch.ts",
    'if (this.#isResumed && stretch !== undefined) return this.#reset("too-old");',
    "",
    "the copy keeps what was deleted meanwhile",
  ], [
    "coordination: a cursor of another cluster is used",
    "client/watch.ts",
    "clusterId !== ring.clusterId || !hasSameSlots",
    "!hasSameSlots",
    "the program is not told",
  ]),
  ...foundBy("resumed_watch", "runs into another history", [
    "coordination: a watch compares the versions of two histories",
    "client/watch.ts",
    "resumption?.isContained === false",
    "resumption?.isContained === false && this.#isResumed",
    "a value that has the version of a lost one is not delivered",
  ]),
  ...foundBy("resumed_watch", "flush", [
    "coordination: a resumed watch is ready before the deletes of a flush",
    "node/watches.ts",
    " && !view.awaitsSweep(slot)",
    "",
    "the copy has flushed keys at ready",
  ]),
  ...foundBy("resumed_watch", "other keys change", [
    "coordination: a cursor that is due waits for the next reply",
    "client/watch.ts",
    "every(CHECK_PERIOD_MS, () => this.#deliver())",
    "every(CHECK_PERIOD_MS, () => {})",
    "the stored cursor is too old, although its program was running",
  ]),
  ...foundBy("lock", "is not overtaken", [
    "coordination: a waiter that gives up seems to have had the lock",
    "client/lock.ts",
    "lock === undefined ? this.#ticket.withdraw() : this.#ticket.leave()",
    "this.#ticket.leave()",
    "the one behind it overtakes those ahead",
  ], [
    "coordination: a waiter that has crashed seems to have had the lock",
    "client/lock.ts",
    " && !change.expired",
    "",
    "the one behind it overtakes those ahead",
  ]),
];
