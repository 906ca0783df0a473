/** Bugs in sessions. */

import { type Mutant, mutantsOf, type Row } from "./mutant.ts";

const OWNER = "node/sessions.ts";
const LOSS = "a key is deleted that another write has taken";
const LEAK = "a key outlives its program";

function found(filter: string, [name, ...rest]: Row): Mutant[] {
  const test = "tests/unit/node/sessions_test.ts";
  return mutantsOf("core", { test, filter }, [[`sessions: ${name}`, ...rest]]);
}

export const SESSION_MUTANTS: readonly Mutant[] = [
  ...found("any other write", [
    "a detached key is deleted",
    OWNER,
    "      if (this.#isAttached(member)) {",
    "      if (true) {",
    LOSS,
  ]),
  ...found("SWAPDB", [
    "SWAPDB moves their keys",
    "keyspace/redis/databases.ts",
    "if (rows.version(db, key) === version)",
    "if (false)",
    LEAK,
  ]),
  ...found("SWAPDB", [
    "SWAPDB deletes a detached key",
    "keyspace/redis/databases.ts",
    "if (rows.version(db, key) === version)",
    "if (true)",
    LOSS,
  ]),
  ...found("a delegated key", [
    "a delegated key is deleted at its grantor",
    OWNER,
    "keys.admits(name, true, Infinity)",
    "true",
    LOSS,
  ]),
  ...found("an owner that dies", [
    "the deletes begin before the session is marked as ended",
    OWNER,
    "sessionRow(id, ENDED_AT_MS)",
    "sessionRow(id, this.#expiryOf(id)!)",
    "the next owner renews a session that has lost keys",
  ]),
  ...found("a row that is due", [
    "a row that is due is renewed",
    "replication/appender.ts",
    "row !== undefined && !this.#hasExpired(row.expiresAtMs)",
    "row !== undefined",
    LEAK,
  ]),
  ...found("cut off from one owner", [
    "the holder relies on more than the TTL",
    "client/lease.ts",
    "SAFE_SHARE = 0.9",
    "SAFE_SHARE = 1.5",
    "others see the keys go before their holder knows",
  ]),
  ...found("eviction", [
    "their keys are evicted",
    "storage/victims.ts",
    " || this.#isAttached(row)",
    "",
    "a key of a live session is gone",
  ]),
  ...found("listings", [
    "a backup gets a later put",
    "node/watch_view.ts",
    "!this.pages || !attaches(effects)",
    "true",
    LEAK,
  ]),
];
