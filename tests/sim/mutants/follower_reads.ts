/** Mutants of the rules by which a follower answers reads from its own replica. Those of its lease are elsewhere. */

import { type Mutant, mutantsOf, type Row } from "./mutant.ts";

const DIRTY = "storage/log/dirty_rows.ts";
const FOLLOWED = "txn/direct/followed_slots.ts";
const ROWS = "txn/direct/rows.ts";
const ROUTER = "router/direct_reads.ts";
const STALE = "a follower returns a value that has been replaced";
const EXPIRED = "a follower returns what has expired at the owner";
const NONE_DIRTY: Row = ["no row is dirty", DIRTY, "if (isKeySpace(space))", "if (false)", STALE];

/** The mutants that the tests whose names contain `filter` find. Each row is a name, a file, an edit and its effect. */
function foundBy(filter: string, ...rows: Row[]): Mutant[] {
  const named = rows.map(([name, ...rest]): Row => [`follower reads: ${name}`, ...rest]);
  return mutantsOf("core", { test: "tests/unit/router/follower_reads_test.ts", filter }, named);
}

export const FOLLOWER_READ_MUTANTS: readonly Mutant[] = [
  ...foundBy("dirty rows:", NONE_DIRTY),
  // No invariant sees this bug, so it shows that a stale reply of a follower fails the check of linearizability.
  ...mutantsOf("core", {}, [NONE_DIRTY]).map((mutant) => ({ ...mutant, name: `by seeds: ${mutant.name}` })),
  ...mutantsOf("core", { test: "tests/unit/storage/dirty_rows_test.ts" }, [
    [
      "follower reads: the table outlasts a truncation",
      DIRTY,
      "if (this.#isOutdated())",
      "if (false)",
      STALE,
    ],
  ]),
  ...foundBy("an unapplied grant:", [
    "an unapplied grant is ignored",
    DIRTY,
    "space === Space.Grants || ",
    "",
    STALE,
  ]),
  ...foundBy(
    "an applied grant:",
    ["an applied grant is ignored", FOLLOWED, "granted.covers(space, key.text)", "false", STALE],
    [
      "a holder's first row is missed",
      "storage/entries/entries.ts",
      "this.grantRows.emit(slot.slot, key)",
      "{}",
      STALE,
    ],
    [
      "a holder's later rows are missed",
      "storage/entries/entries.ts",
      "this.grantRows.emit(slot.slot, this.places.key(row))",
      "{}",
      STALE,
    ],
  ),
  ...foundBy("floors:", ["an unapplied floor is ignored", DIRTY, " || space === Space.Floors", "", STALE]),
  ...foundBy("slot clock: a key", [
    "the owner's clock is never ahead",
    FOLLOWED,
    " + readLeases.clockLeadMs",
    "",
    EXPIRED,
  ]),
  ...foundBy("slot clock: a hash", [
    "fields never expire",
    FOLLOWED,
    "dueTimeOf(row)",
    "row.expiresAtMs || Infinity",
    EXPIRED,
  ]),
  ...foundBy("slot clock: times", [
    "a follower reports TTLs",
    ROUTER,
    "needsOwner !== true && ",
    "",
    "a TTL grows between two reads",
  ]),
  ...foundBy("order: a read", [
    "a read overtakes its connection",
    ROUTER,
    "this.unconfirmed.admits(lane) ?",
    "this.unconfirmed.admits(lane) || this.options.readsAtFollowers ?",
    "a client misses its own write",
  ]),
  ...foundBy(
    "second try:",
    [
      "the second try passes an earlier command",
      ROUTER,
      'if (unsent?.reason !== "order") return;',
      'if (unsent?.reason !== "order") continue;',
      "a client misses its own write",
    ],
    [
      "there is no second try",
      "router/dispatcher.ts",
      "this.directReads.tryAgain(lane);",
      "",
      "a shared connection forwards all its reads",
    ],
  ),
  ...foundBy(
    "one clock reading:",
    [
      "one lease stands for all slots",
      ROWS,
      "if (slot === this.#leasedSlot) return",
      "if (this.#leasedSlot >= 0) return",
      STALE,
    ],
    [
      "each slot has its own clock reading",
      ROWS,
      "whyNotSlot(slot, this.#at)",
      "whyNotSlot(slot, { nowMs: this.parts.clock.monotonicMs(), wallMs: this.parts.clock.wallMs() })",
      "a read shows slots as of different moments",
    ],
  ),
  ...foundBy("is cut off", [
    "a read needs no lease",
    FOLLOWED,
    "readLeases.whyNot(slot, nowMs, wallMs) !== undefined",
    "false",
    STALE,
  ]),
  ...foundBy("tracking:", [
    "a tracked read has a later position",
    ROWS,
    "return engine.slot(this.slotOf(key)).committedLsn;",
    "return engine.slot(this.slotOf(key)).committedLsn + Number(this.#isFollowed);",
    "a client's cache keeps a value that has been replaced",
  ]),
  ...foundBy("eviction:", [
    "the owner hears of no read",
    ROWS,
    "if (this.#isUse) this.#followed!.noteUse",
    "if (false) this.#followed!.noteUse",
    "the hottest keys are evicted first",
  ]),
];
