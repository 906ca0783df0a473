/** Bugs in following a Redis. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const test = "tests/unit/router/replay_test.ts";

export const FOLLOWING_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core", { test, filter: "replay:" }, [[
    "following: a Redis client may write",
    "keyspace/redis/replica.ts",
    'commandNamed(args[0])?.flags.includes("write")',
    "false",
    "kv differs from its source",
  ], [
    "following: a native client may write",
    "node/native/executor.ts",
    "this.ownership.ring?.following",
    "undefined",
    "kv differs from its source",
  ], [
    "following: a replaced writer may write",
    "keyspace/redis/replica.ts",
    " || writer !== context.following?.writer",
    "",
    "a late unit is applied twice",
  ], [
    "following: a failed command is passed over",
    "keyspace/redis/replica.ts",
    "failed < 0 ||",
    "true ||",
    "half of a transaction commits",
  ], [
    "following: owners expire keys",
    "replication/slot_clocks.ts",
    " && !this.isExpirySuspended",
    "",
    "a key that the source renews is lost",
  ], [
    "following: a large unit expires keys",
    "txn/worker/rows.ts",
    "limits: task.config, following: task.following,",
    "limits: task.config,",
    "a key that the source renews is lost",
  ], [
    "following: a small unit expires keys",
    "txn/unit_rows.ts",
    "{ ...reading, earliestMs: 0 }",
    "reading",
    "a key that the source renews is lost",
  ], [
    "following: owners evict",
    "node/eviction/eviction.ts",
    "ring.following !== undefined || ring.loading !== undefined",
    "ring.loading !== undefined",
    "later commands miss their keys",
  ]]),
  ...mutantsOf("core/keyspace", { test, filter: "modules:" }, [[
    "following: every source deletes an emptied document",
    "json/dialect.ts",
    'return dialect === "RedisJSON 8";',
    "return true;",
    "a document of Valkey is lost",
  ], [
    "following: a path of Valkey selects as in Redis",
    "redis/json/key.ts",
    'this.session.jsonDialect === "valkey-json"',
    "false",
    "JSON.DEL with a filter deletes other elements",
  ], [
    "following: an index that kv cannot build stops the replay",
    "redis/search/replay.ts",
    "!session.isReplay || !isLack",
    "true",
    "the keys behind it never arrive",
  ]]),
  ...mutantsOf("core/remote/replicaof", { test, filter: "stream:" }, [[
    "following: the offset commits after the keys",
    "apply.ts",
    "await applying.replayer.commit(applying.checkpointAt(to), from.db, calls);",
    "await applying.replayer.write(from.db, calls); await applying.replayer.commit(applying.checkpointAt(to));",
    "a crash doubles writes",
  ], [
    "following: the offset commits before the keys",
    "apply.ts",
    "checkpointAt(to), from.db, calls);",
    "checkpointAt(to)); await applying.replayer.write(from.db, calls);",
    "a crash loses writes",
  ], [
    "following: a unit is acknowledged when it is sent",
    "apply.ts",
    "const warnings = await",
    "applying.committed(to, 0); const warnings = await",
    "WAIT counts a write that a crash loses",
  ], [
    "following: a transaction is split",
    "command_log.ts",
    "if (!this.#isInMulti) {",
    "{",
    "a reader sees half of it",
  ], [
    "following: a resumed stream forgets its database",
    "command_log.ts",
    "this.#db = place.db;",
    "this.#db = 0;",
    "writes go to database 0",
  ]]),
  ...mutantsOf("core/remote/replicaof", { test: "tests/unit/remote/following_test.ts" }, [[
    "following: bytes are acknowledged when they are read",
    "follower.ts",
    "readOffset += chunk.length;",
    "link.acknowledge(readOffset += chunk.length);",
    "WAIT counts a write that a crash loses",
  ], [
    "following: one new key hides the loss of the source's data",
    "follower.ts",
    "snapshot.keys < held * REBORN_SHARE_MIN",
    "snapshot.keys === 0 && held > 0",
    "the last copy is deleted",
  ], [
    "following: a snapshot is loaded over the old keys",
    "snapshot.ts",
    '[libraries, ["flushall"]]',
    "[libraries]",
    "deleted keys stay, and lists double",
  ], [
    "following: the stream behind a snapshot begins in database 0",
    "follower.ts",
    "db: snapshot.reader.streamDb",
    "db: 0",
    "writes go to another database",
  ], [
    "following: bytes that arrive with the end of a snapshot are dropped",
    "link.ts",
    "this.#backlog.unshift(chunk.subarray(own.length));",
    "",
    "the first writes after a snapshot are lost",
  ], [
    "following: PSYNC asks for the last byte again",
    "link.ts",
    "from.offset + 1",
    "from.offset",
    "offsets drift from those of the source",
  ], [
    "following: the new replication ID of a promoted source is ignored",
    "link.ts",
    "resumed[1] ?? from.replicationId",
    "from.replicationId",
    "the next broken link costs a snapshot",
  ], [
    "following: a broken link ends the following",
    "follower.ts",
    "!isOutage(error) && ",
    "",
    "kv stays behind its source",
  ]]),
];
