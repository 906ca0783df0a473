/** Mutants of what kv does because programs that were written for Redis rely on it. */

import { type Mutant, mutantsOf } from "./mutant.ts";

export const COMPATIBILITY_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core", { test: "tests/unit/frontend/user_limits_test.ts" }, [
    [
      "compatibility: a client that is late to read is closed",
      "frontend/flow/unread_limit.ts",
      "this.isFull && this.#isMemoryShort",
      "this.isFull",
      "popped jobs are lost",
    ],
    [
      "compatibility: a huge pipeline is not run ahead",
      "frontend/flow/unread_limit.ts",
      "this.#extendedBytes = this.output.heldBytes + limits.unreadBytes;",
      "return;",
      "a client that sends before it reads hangs",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/txn/expiry_test.ts", filter: "for ever" }, [
    [
      "compatibility: an expiry time has no upper bound",
      "keyspace/rows.ts",
      "Math.ceil(atMs)), Number.MAX_SAFE_INTEGER)",
      "Math.ceil(atMs)), Infinity)",
      "a time that no record can hold",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/keyspace/members_test.ts", filter: "scan" }, [
    [
      "compatibility: SSCAN has long cursors",
      "keyspace/redis/cursors.ts",
      "return hash / SCAN_STEP;",
      "return hash;",
      "a client's 32-bit integer overflows",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/node/eviction_test.ts", filter: "behind a delete" }, [
    [
      "compatibility: a write is refused before the garbage is measured",
      "node/eviction/eviction.ts",
      "if (share < 1) return share;",
      "return share;",
      "-OOM on an empty server",
    ],
    [
      "compatibility: a write is refused in the run of the delete",
      "txn/execution/run.ts",
      "isBehindOwn && this.#before.rows > 0",
      "false",
      "-OOM behind a pipelined DEL",
    ],
    [
      "compatibility: a write is refused by old figures of other owners",
      "node/eviction/eviction.ts",
      "if (age <= this.#recountedAge ||",
      "if (true ||",
      "-OOM on an empty cluster",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/bulk/replay_test.ts", filter: "new Bloom" }, [[
    "compatibility: a log is read without the defaults of Bloom filters",
    "remote/replicaof/command_log.ts",
    "this.conf.bloomDefaults",
    "{}",
    "a filter has more false positives than at the source",
  ]]),
  ...mutantsOf("core", { test: "tests/unit/bulk/replay_test.ts", filter: "renamed" }, [
    [
      "compatibility: a log is read without the renames",
      "remote/replicaof/command_log.ts",
      "this.#withRealName(request.args)",
      "request.args",
      "a migration stops",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/frontend/sentinel_test.ts", filter: "password of its own" }, [
    [
      "compatibility: the Sentinel port refuses a password of its own",
      "frontend/commands/connection.ts",
      'account === undefined && session.server.sentinel.identity === "sentinel"',
      "false",
      "applications cannot connect",
    ],
  ]),
  ...mutantsOf("core/router/blocking", {
    test: "tests/unit/router/blocking_test.ts",
    filter: "inside a pipeline",
  }, [
    [
      "compatibility: a push holds no key",
      "holds.ts",
      'if (waiters === "none") return;',
      "return;",
      "a pipeline overtakes a blocked client",
    ],
    [
      "compatibility: a first try does not count as waiting",
      "holds.ts",
      'if (unit.role !== "first try") return;',
      "return;",
      "a pipeline overtakes a client that has just blocked",
    ],
    [
      "compatibility: a push waits for a hold",
      "holds.ts",
      "return naming.length > 0 &&",
      "return false &&",
      "each job takes two commits in a row",
    ],
  ]),
  ...mutantsOf("core/router/blocking", { test: "tests/unit/router/blocking_test.ts", filter: "released" }, [
    [
      "compatibility: blocked clients stay on a replica",
      "blocking.ts",
      "if (!isDemoted) return;",
      "return;",
      "workers never look for the new master",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/router/queue_test.ts", filter: "different times" }, [
    [
      "compatibility: the scripts of a batch get the same TIME",
      "keyspace/microseconds.ts",
      "isAhead ? this.#lastUs + 1 : us",
      "us",
      "a rate limiter lets a burst pass",
    ],
  ]),
  ...mutantsOf("commands/server", { test: "tests/e2e/server_test.ts", filter: "SHUTDOWN ends a load" }, [
    [
      "compatibility: an interrupted load meets the guard of --replace",
      "load.ts",
      "warningsFor({ ...options, replaces: false })",
      "warningsFor(options)",
      "the server never starts again",
    ],
  ]),
  ...mutantsOf("core/keyspace/redis/streams", { test: "tests/unit/keyspace/stream_extensions_test.ts" }, [
    [
      "compatibility: trimming walks the pending entries",
      "references.ts",
      "if (mayLeap) rank",
      "if (false) rank",
      "a dead consumer slows every XADD",
    ],
    [
      "compatibility: exact trimming leaps over deleted entries",
      "references.ts",
      "(mayMissSome || ids.at(-1)! > stream.maxDeletedId)",
      "true",
      "an acknowledged entry stays",
    ],
  ]),
];
