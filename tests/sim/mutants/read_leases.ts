/** Bugs in the rules of read leases. The numbers are those of core/replication/README.md. */

import { type Mutant, mutantsOf, type Row } from "./mutant.ts";

const FOLLOWER = "tests/unit/replication/read_lease_test.ts";
const OWNER = "tests/unit/replication/read_grants_test.ts";
const STALE = "a follower answers with an overwritten value";
const HELD = "writes wait without need";

function found(test: string, filter: string, ...rows: Row[]): Mutant[] {
  return mutantsOf(
    "core/replication",
    { test, filter },
    rows.map(([name, ...rest]) => [`read lease ${name}`, ...rest]),
  );
}

const NO_HOLD: Row = [
  "rule 6: a write commits without a reader",
  "slot_owner.ts",
  "if (this.readGrants.holdsCommits()) return 0;",
  "",
  STALE,
];
const NO_INHERIT: Row = [
  "rule 7: a successor lists no readers",
  "slot_owner.ts",
  "this.readGrants.inherit(readers);",
  "",
  STALE,
];

export const READ_LEASE_MUTANTS: readonly Mutant[] = [
  ...found(FOLLOWER, "rule 1", [
    "rule 1: a follower asks without readers",
    "read_lease.ts",
    "now.ms < this.#wantedUntilMs && ",
    "",
    HELD,
  ], [
    "rule 1: a lease that was given back is still used",
    "read_lease.ts",
    "session.readLease = undefined;",
    "",
    STALE,
  ], [
    "rule 1: a grant counts after its request was withdrawn",
    "read_lease.ts",
    " || request < lease.firstRequest",
    "",
    STALE,
  ], [
    "rule 1: the bypass asks and gives back",
    "read_lease.ts",
    "session?.stream.reads !== stream",
    "session === undefined",
    "leases and their grants get out of order",
  ]),
  ...found(OWNER, "rule 1", [
    "rule 1: a reader stays listed after it has given back",
    "read_grants.ts",
    "!asks && this.#readers.remove",
    "false && this.#readers.remove",
    HELD,
  ], [
    "rule 1: a new stream gives back the lease of the old one",
    "read_grants.ts",
    'if (follower.phase !== "streaming") return;',
    "",
    STALE,
  ]),
  ...found(
    OWNER,
    "rule 2",
    [
      "rule 2: a follower outside the in-sync set gets one",
      "read_grants.ts",
      " || !follower.inRing",
      "",
      HELD,
    ],
    [
      "rule 2: it outlasts the owner's own",
      "read_grants.ts",
      "this.inSync.leaseUntilMs - readRequest.arrivedMs",
      "Infinity",
      STALE,
    ],
    ["rule 2: an owner grants after a suspend", "read_grants.ts", " || !this.lease.holds()", "", STALE],
    ["rule 2: a starting owner grants", "read_grants.ts", 'this.owner.state !== "serving" || ', "", STALE],
  ),
  ...found(FOLLOWER, "rule 3", [
    "rule 3: it counts from the grant",
    "read_lease.ts",
    "{ ms: requested.ms + durationMs, wallMs: requested.wallMs + durationMs }",
    "{ ms: this.parts.clock.monotonicMs() + durationMs, wallMs: this.parts.clock.wallMs() + durationMs }",
    STALE,
  ], [
    "rule 3: the follower ignores the wall clock",
    "read_lease.ts",
    "isWithinLease(end.ms, end.wallMs, nowMs, wallMs)",
    "nowMs < end.ms",
    STALE,
  ], [
    "rule 3: a follower asks before its log is the owner's",
    "read_lease.ts",
    " || !session.begun",
    "",
    STALE,
  ]),
  ...found(OWNER, "rule 3", [
    "rule 3: it outlasts its epoch",
    "read_lease.ts",
    "session.epoch === ownership.highest(slot) ? session : undefined",
    "session",
    STALE,
  ], [
    "rule 3: it outlasts its stream",
    "replica.ts",
    "session.receiving === undefined) end();",
    "session.receiving === undefined) continue;",
    STALE,
  ]),
  ...found(FOLLOWER, "rule 4", [
    "rule 4: a follower may lack the commit position",
    "read_lease.ts",
    "engine.slot(slots[i]!).committedLsn < committedLsns[i]!",
    "false",
    STALE,
  ]),
  ...found(OWNER, "rule 4", [
    "rule 4: a follower may lack the ring",
    "read_lease.ts",
    "(ring?.version ?? 0) < grantedReads.ringVersion",
    "false",
    "a revoked right is still honoured",
  ]),
  ...found(
    OWNER,
    "rules 5 and 6",
    [
      "rule 5: a reader is not listed",
      "read_grants.ts",
      "this.#readers.list(follower.ref, readRequest.arrivedMs, durationMs);",
      "",
      STALE,
    ],
    [
      "rule 5: an entry has no margin for drift",
      "readers.ts",
      "durationMs / LEASE_SHARE",
      "durationMs",
      STALE,
    ],
    [
      "rule 5: the table ends with the epoch",
      "ownership.ts",
      "this.#readers.get(slot) ?? new Readers()",
      "new Readers()",
      STALE,
    ],
    NO_HOLD,
    [
      "rule 6: an epoch starts without a reader",
      "slot_owner.ts",
      "if (this.readGrants.holdsCommits()) return false;",
      "",
      STALE,
    ],
    [
      "rule 6: nothing resumes the commits",
      "read_grants.ts",
      "if (this.#willRetry) return;",
      "return;",
      "a write waits until the next one comes",
    ],
  ),
  ...found(
    OWNER,
    "rule 7",
    [
      "rule 7: a former owner names no readers",
      "replica.ts",
      "ownership.readersOf(slot, nowMs)",
      "[]",
      STALE,
    ],
    NO_INHERIT,
    [
      "rule 7: each reply lists the readers anew",
      "read_grants.ts",
      "if (this.#hasInherited) return;",
      "",
      HELD,
    ],
    [
      "rule 7: a successor waits for readers that are in sync",
      "slot_owner.ts",
      "this.#parts.leases.release(this.slot);",
      "if (readers.length === 0) this.#parts.leases.release(this.slot);",
      HELD,
    ],
  ),
  ...found(OWNER, "rule 8", [
    "rule 8: a follower joins with too short a promise",
    "changes.ts",
    "!follower.counts && !readGrants.areCoveredBy(follower, nowMs)",
    "false",
    STALE,
  ], [
    "rule 8: grants go on while a follower waits to join",
    "read_grants.ts",
    'this.withheld === "all" || ',
    "",
    "a distant follower never joins",
  ]),
  ...found(OWNER, "a distant follower joins", [
    "rule 8: grants resume while commits wait for a follower",
    "changes.ts",
    "staysPaused || ",
    "",
    "writes stall again and again, and a distant follower never joins",
  ]),
  ...found(OWNER, "a forced owner", [
    "forced owner: it starts at once",
    "ownership.ts",
    "if (!this.parts.isAlone) this.grantLease(",
    "if (false) this.grantLease(",
    STALE,
  ]),
  ...found(OWNER, "unhurried removal", [
    "removal: a straggler leaves with its lease",
    "changes.ts",
    '"it has stepped aside", isUnhurried: true',
    '"it has stepped aside"',
    HELD,
  ], [
    "removal: a drained node leaves with its lease",
    "changes.ts",
    "removable, isUnhurried: true",
    "removable",
    HELD,
  ], [
    "removal: grants go on",
    "read_grants.ts",
    " || this.withheld === follower",
    "",
    "a reader is never removed",
  ]),
  ...found(OWNER, "grants leases too", [
    "setting: an owner with the default grants nothing",
    "read_grants.ts",
    "if (readRequest === undefined) return 0;",
    'if (readRequest === undefined || this.parts.reads === "confirmed") return 0;',
    "followers read only if all machines have the setting",
  ]),
  ...found(FOLLOWER, "only a node with", [
    "setting: every node asks",
    "read_lease.ts",
    "if (!this.isEnabled) return undefined;",
    "",
    HELD,
  ]),
  // The simulation must find these two by itself.
  ...mutantsOf(
    "core/replication",
    {},
    [NO_HOLD, NO_INHERIT].map(([name, ...rest]) => [`by seeds: ${name}`, ...rest]),
  ),
];
