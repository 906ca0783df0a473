/** Mutants of the direct path. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const READER = "txn/direct/reader.ts";
const ROWS = "txn/direct/rows.ts";
const STREAM = "node/redis/router_connection.ts";
const STALE = "a deposed owner returns a stale value";
const FORBIDDEN = "a user gets a key without the right to it";

const UNDER_LEASES = mutantsOf("core", {
  test: "tests/unit/router/direct_test.ts",
}, [
  [
    "direct: a scan ignores the TTLs in the index",
    ROWS,
    "if (expiresAtMs === 0) return true;",
    "return true;",
    "SCAN lists a key that has expired",
  ],
  [
    "direct: a read overtakes a write that has not committed",
    ROWS,
    "owner.appender.pending.lastOfRow(space, key) !== undefined",
    "false",
    "a client misses a write that arrived before its read",
  ],
  [
    "direct: an expiry is not logged",
    ROWS,
    "set = giveUp",
    "set = () => {}",
    "a key comes back after a failover",
  ],
  [
    "direct: a count has uncommitted keys",
    ROWS,
    " || !parts.owner.idle",
    "",
    "a failover takes back what was read",
  ],
  ["direct: a read needs no right", ROWS, "checkRight(reader, space, key, false);", "", FORBIDDEN],
  [
    "direct: a read relies on the checks of the one before",
    ROWS,
    "this.#key = undefined;\n    this.#clocks",
    "this.#clocks",
    STALE,
  ],
  [
    "direct: a read takes a delegated key",
    ROWS,
    "grantor.isEmpty ||",
    "true ||",
    "it misses the holder's write",
  ],
  [
    "direct: a read has the rights of the one before",
    READER,
    "caller === this.caller && ",
    "",
    FORBIDDEN,
  ],
  [
    "direct: an open batch has all rights",
    STREAM,
    "transactions.open(batch,",
    "transactions.open({ ...batch, caller: { name: '', isAdmin: true } },",
    FORBIDDEN,
  ],
  [
    "direct: rights outlast their stream",
    "rpc/local_stream.ts",
    "this.#ending === undefined && this.#requests",
    "this.#requests",
    FORBIDDEN,
  ],
  [
    "direct: an open batch has no write ID",
    STREAM,
    "transactions.open(batch,",
    "transactions.open({ ...batch, identity: NO_IDENTITY },",
    "a write is applied twice",
  ],
  [
    "direct: an open batch ignores other records",
    "txn/open_batch.ts",
    "owner.lastLsn === this.#lastLsn",
    "true",
    "an update is lost",
  ],
  [
    "direct: a read overtakes its connection",
    "router/direct_reads.ts",
    "this.unconfirmed.admits(lane) ?",
    "true ?",
    "a client misses its own write",
  ],
  [
    "direct: a write overtakes its connection",
    "router/dispatcher.ts",
    " && known.entries.at(-1)!.unit === lane.units.at(-2)",
    "",
    "a pipeline runs out of order",
  ],
  [
    "direct: the clock stands still",
    ROWS,
    "this.#clocks = undefined;",
    "",
    "an expired key is returned",
  ],
]);

const WAITING = "router/unconfirmed_reads.ts";
const BRIEF = "replication/brief_heartbeats.ts";

const CONFIRMED = mutantsOf("core", { test: "tests/unit/router/confirmed_reads_test.ts" }, [
  [
    "confirmed: a direct read is not",
    ROWS,
    "owner.mayReadAt(this.#at.nowMs, this.#at.wallMs)",
    "true",
    STALE,
  ],
  [
    "confirmed: only a read's first slot is",
    ROWS,
    "this.#relyOn(parts.ownership.owners.get(slot)!);",
    "",
    STALE,
  ],
  [
    "confirmed: a WATCH is not",
    "router/router.ts",
    "else if (result.confirm === undefined)",
    "else if (true)",
    "EXEC fails without a reason",
  ],
  ["confirmed: an answer covers later reads", BRIEF, "(copy, asks[i]!)", "(copy, copy.owner.asks)", STALE],
  ["confirmed: a refusal confirms", BRIEF, "refusal >= 0", "false", STALE],
  ["confirmed: a failure confirms", WAITING, "error !== undefined", "false", STALE],
  [
    "confirmed: waiting replies have no bound",
    WAITING,
    ">= REPLY_BYTES_MAX",
    ">= Infinity",
    "a pipeline fills the memory",
  ],
]);

const TIMING = "confirmation_timing.ts";

const TIMED = mutantsOf("core/replication", { test: "tests/unit/replication/confirmation_timing_test.ts" }, [
  ["confirmed: a hold has no end", TIMING, "this.#isHoldOver = true;", "", "a read waits for other reads"],
  ["confirmed: no heartbeat is held", TIMING, "this.#expectedReads > 0", "false", "a crowd's reads are slow"],
  [
    "confirmed: holds in vain go on",
    TIMING,
    "this.#answersToSkip = this.#backoff;",
    "",
    "each read after a pipeline is late",
  ],
]);

export const DIRECT_MUTANTS: readonly Mutant[] = [...UNDER_LEASES, ...CONFIRMED, ...TIMED];
