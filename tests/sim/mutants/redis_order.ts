/** Bugs in the order of Redis' replies and refusals, and in the bound on replies in flight. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const WAITERS = mutantsOf("core/router/blocking", {
  test: "tests/unit/router/blocking_test.ts",
  filter: "overtakes no client",
}, [
  [
    "order: after a pop, a younger client's queue is served first",
    "blocking.ts",
    "oldestFirst(lists.concat(written))",
    "lists.concat(written)",
    "it takes an older client's element",
  ],
  [
    "order: a pop of several keys tries beside an older client",
    "precedence.ts",
    "first?.attempt !== undefined || ",
    "",
    "it takes that client's element",
  ],
  [
    "order: a deferred pop holds no key",
    "holds.ts",
    " || this.queued.isDeferred(key)",
    "",
    "the next command runs before it is served",
  ],
]);

const STEPS = mutantsOf("core/frontend", { test: "tests/unit/frontend/transaction_steps_test.ts" }, [
  [
    "order: QUEUED leaves before its EXEC has run",
    "runner.ts",
    "if (this.link.hasUnparsedInput) this.#held ??=",
    "if (false) this.#held ??=",
    "Redisson drops the reply of EXEC",
  ],
  [
    "order: a replica queues a write",
    "admission.ts",
    "if (queues) obstacle ??= replicaRefusal(session, row, args);",
    "",
    "the client cannot tell which command was refused",
  ],
  [
    "order: an outdated ring refuses a queued write",
    "queue_refusals.ts",
    "transaction.hasProbed ? transaction.readOnly : probe(session, transaction, { row, args })",
    '"READONLY"',
    "a write fails after REPLICAOF NO ONE",
  ],
]);

const IN_FLIGHT = mutantsOf("core/frontend", { test: "tests/unit/frontend/expected_replies_test.ts" }, [
  [
    "order: the replies in flight of other connections do not count",
    "flow/expected_replies.ts",
    " + this.#all.bytes - this.#reservedBytes",
    "",
    "late readers take the process beyond its budget",
  ],
]);

const FUNCTIONS = mutantsOf("core", { test: "tests/unit/frontend/functions_test.ts" }, [
  [
    "order: FCALL trusts its front end's lookup",
    "keyspace/redis/scripting/commands.ts",
    "isStampCurrent(session, stamp);",
    "true;",
    "replaced code runs on newer data",
  ],
  [
    "order: a deploy leaves the stamps",
    "keyspace/redis/scripting/libraries.ts",
    "stamp === stampOf(before)",
    "true",
    "replaced code runs on newer data of a multi-slot cluster",
  ],
  [
    "order: each FCALL reads its function's row",
    "keyspace/redis/scripting/commands.ts",
    "isStampCurrent(session, stamp);",
    "false;",
    "all calls of a function borrow one row in turn",
  ],
]);

export const REDIS_ORDER_MUTANTS: readonly Mutant[] = [...FUNCTIONS, ...WAITERS, ...STEPS, ...IN_FLIGHT];
