/** Mutants that harm clients which share one connection among their tasks, or remember a server's role. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const ROLES = "tests/unit/frontend/roles_test.ts";
const SHARED = "tests/unit/frontend/shared_connection_test.ts";
const PORTS = "tests/unit/frontend/shard_ports_test.ts";
const OUTAGE = "tests/unit/frontend/outage_test.ts";

export const SHARED_CONNECTION_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core/frontend", { test: ROLES, filter: "roles:" }, [
    [
      "sharing: a promoted port keeps all its clients",
      "front_end.ts",
      "announcePromotions(this);",
      "",
      "StackExchange.Redis refuses to write for a minute",
    ],
    [
      "sharing: all machines of cluster mode say master",
      "topology/roles.ts",
      "(hasSentinelPort || hasOtherNodes)",
      "hasSentinelPort",
      "a scan of all masters finds each key three times",
    ],
    [
      "sharing: kv's replicas call themselves read-only",
      "commands/config_cluster.ts",
      'await isFollowing(session) ? "yes" : "no"',
      '"yes"',
      "StackExchange.Redis does not follow MOVED to a former replica",
    ],
  ]),
  ...mutantsOf("core/frontend", { test: ROLES, filter: "redis-version" }, [
    [
      "sharing: INFO ignores redis-version",
      "commands/info.ts",
      'server.parameters.get("redis-version")',
      '"7.4.0"',
      "StackExchange.Redis releases its locks one by one",
    ],
  ]),
  ...mutantsOf("core/frontend", { test: PORTS, filter: "own behind it" }, [
    [
      "sharing: a foreign command is moved ahead of the port's own",
      "topology/redirects.ts",
      "this.#servedUntil = this.#endOfOwnCommands(nowMs);",
      "",
      "a later command overtakes one that the client must send again",
    ],
  ]),
  ...mutantsOf("core/frontend", { test: OUTAGE, filter: "health checks fail" }, [
    [
      "sharing: a subscription hides an outage",
      "commands/connection.ts",
      "session.isOnlySubscriber",
      "session.isSubscribed",
      "the application's health check passes while all machines are dead",
    ],
  ]),
  ...mutantsOf("core/frontend", { test: SHARED, filter: "during a failover" }, [
    [
      "sharing: a gap drops the requests that follow",
      "lane_events.ts",
      'this.link.retire("it may have missed messages");',
      "this.link.quit();",
      "writes through kv redis get no reply",
    ],
  ]),
  ...mutantsOf("core/frontend", { test: SHARED, filter: "never idle" }, [
    [
      "sharing: a busy connection is never closed",
      "flow/retirement.ts",
      "if (isOverdue) this.#refusedFrom ??= link.receivedBytes;",
      "",
      "a subscriber misses all further messages, and does not know it",
    ],
  ]),
];
