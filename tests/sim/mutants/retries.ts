/** Bugs by which a retried write runs twice, or gets a wrong result. */

import type { Mutant } from "./mutant.ts";

export const RETRY_MUTANTS: readonly Mutant[] = [
  {
    name: "a snapshot without deduplication results",
    file: "core/storage/snapshot.ts",
    find: "sessionsToBytes(slot.sessions)",
    replace: "new Uint8Array(0)",
    why: "a retry at the new owner is executed again",
  },
  {
    name: "a snapshot keeps the old deduplication results",
    file: "core/storage/snapshot.ts",
    find: "    slot.sessions.replace(sessionsFromBytes(Buffer.concat(results)));\n",
    replace: "",
    why: "the replicas differ, and a retry at a new owner is executed again",
  },
  {
    name: "checkpoints and snapshots omit deduplication results",
    file: "core/storage/entries/sessions.ts",
    find: "clients: [...sessions.saved()] }",
    replace: "clients: [] }",
    why: "a retry after a restart, or at a new owner, is executed again",
  },
  {
    name: "no deduplication",
    file: "core/replication/appender.ts",
    find: 'if (request.clientId !== "" && this.#retries.answer(',
    replace: 'if (request.clientId === "never" && this.#retries.answer(',
    why: "a retried write takes effect twice",
  },
  {
    name: "an evicted client's retry is executed",
    file: "core/replication/retries.ts",
    find: "if (clientId > sessions.forgotten || this.pending.clientIds().has(clientId)) return false;",
    replace: "return false;",
    why: "a retried write takes effect twice if its client was evicted in between",
  },
  {
    name: "every attempt has a new sequence number",
    file: "core/client/operation.ts",
    find: "const { kind, key, value, condition, sequence, ttlMs, session } = this;",
    replace:
      "if (retry) this.sequence = this.ids!.take();\n    const { kind, key, value, condition, sequence, ttlMs, session } = this;",
    why: "a retried write takes effect twice",
  },
  {
    name: "a timeout is reported as not done",
    file: "core/client/operation.ts",
    find: "if (!this.outcomeUnknown) return cause;",
    replace: "return cause;",
    why: "a write that was reported as failed becomes visible",
  },
  {
    name: "a client is evicted right before its own write",
    file: "core/replication/retries.ts",
    find: ".add(besides)",
    replace: "",
    why: "it returns without its other results, and a retry is executed again",
  },
  {
    name: "a retry of a pending write is acknowledged at once",
    file: "core/replication/retries.ts",
    find: "this.pending.join(record, waiter);",
    replace: "waiter.done(record.outcome, record.version, 0);",
    why: "the first attempt is not committed, and may never be",
  },
  {
    name: "a retry whose result was released is executed",
    file: "core/replication/retries.ts",
    find: "if (sequence >= client.lowestUnfinished) return false;",
    replace: "return false;",
    why: "a late attempt of a long-acknowledged write takes effect again",
    test: "tests/unit/replication/slot_owner_test.ts",
  },
  {
    name: "the sum of an add outside database 0 is read from the record's effects as text",
    file: "core/storage/entries/sessions.ts",
    find: "readBinary(valuePutBy(record))",
    replace: "readBinary(record.value)",
    why: "a retry returns no number",
    test: "tests/unit/client/databases_test.ts",
    filter: "sent again",
  },
  {
    name: "an expiry evicts the client that writes",
    file: "core/replication/appender.ts",
    find: "    if (db !== 0 || view.type !== RowType.String) this.#expireRow(db, key);",
    replace:
      '    this.#retries.forgetIdle("", this.owner.epoch);\n    if (db !== 0 || view.type !== RowType.String) this.#expireRow(db, key);',
    why: "the client returns without its other results",
    test: "tests/unit/replication/slot_owner_test.ts",
    filter: "finds its key expired",
  },
  {
    name: "a retried add returns another sum",
    file: "core/storage/entries/sessions.ts",
    find: "bytesFromBinary(String(sum))",
    replace: "bytesFromBinary(String(sum + 1))",
    why: "two adds return the same sum",
  },
];
