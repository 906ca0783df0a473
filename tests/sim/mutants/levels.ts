/** Mutants of ring levels: a level rises too early, or an old or missing ring gets the lax answer. */

import { type Mutant, mutantsOf } from "./mutant.ts";

export const LEVEL_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core", { test: "tests/unit/master/members_test.ts", filter: "rises when all members" }, [
    [
      "levels: the newest member raises the level",
      "master/members.ts",
      "return Math.min(...levels);",
      "return Math.max(0, ...levels);",
      "an older member acknowledges records that it cannot apply",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/master/members_test.ts", filter: "does not speak for" }, [[
    "levels: a clone's level counts for its original",
    "master/members.ts",
    "found !== undefined && sameRef(found.ref, ref)",
    "found !== undefined",
    "an older member acknowledges records that it cannot apply",
  ]]),
  ...mutantsOf("core", { test: "tests/e2e/released_servers_test.ts", filter: "a start that is refused" }, [[
    "levels: a server raises the level before its start can be refused",
    "server/server.ts",
    "holdsLevel: true,",
    "",
    "after a refused start, neither release runs with the same configuration",
  ]]),
  ...mutantsOf("core", { test: "tests/e2e/released_servers_test.ts", filter: "a refusal changes nothing" }, [[
    "levels: a server refuses replicaof only after its node has started",
    "server/server.ts",
    "await this.#checkUpstream(world);",
    "",
    "the last machine's refused start raises the level, and locks the previous release out",
  ]]),
  ...mutantsOf("commands", { test: "tests/e2e/released_servers_test.ts", filter: "may not move" }, [[
    "levels: a server learns only after its load that it may not move Redis' log",
    "server/redis_log.ts",
    "checkRetirable(plan, log);",
    "",
    "a refused start has changed the directory",
  ]]),
  ...mutantsOf("core", { test: "tests/unit/acl/passwords_test.ts", filter: "lacks the machines" }, [[
    "levels: a server without a ring gives keys to a caller without the secret",
    "cluster/credentials.ts",
    ' && purpose !== "keys"',
    "",
    "a caller without the secret reads keys while a server starts",
  ]]),
  ...mutantsOf("core", { test: "tests/unit/acl/login_history_test.ts", filter: "without a record" }, [[
    "levels: a raised ring counts as one that never had a password",
    "server/login_choice.ts",
    "ring.passwords !== undefined || historyOf(ring).isPartial",
    "ring.passwords !== undefined",
    "a file's password overrides the cluster's",
  ]]),
  ...mutantsOf("core", { test: "tests/unit/upgrade/ring_test.ts" }, [
    [
      "levels: a raised ring claims a whole history",
      "ring/old_levels.ts",
      "ring.level < LOGIN_HISTORY_LEVEL ?",
      "false ?",
      "an old file revives deleted users",
    ],
    [
      "levels: a raised ring has no stage of TLS",
      "ring/old_levels.ts",
      '    tls: { stage: "only" },\n',
      "",
      "a cluster with TLS admits plain callers after its upgrade",
    ],
    [
      "levels: the ring is raised beside older servers",
      "upgrade/ring.ts",
      "      running.length > 0\n",
      "      false\n",
      "an older replica acknowledges records that it cannot apply",
    ],
  ]),
];
