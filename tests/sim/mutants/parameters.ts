/** Mutants of Redis' parameters, of the limits that they set, and of the loader. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const LIMITS = "frontend/config/limits.ts";
const IGNORED = "a limit that the user has set does not count";

export const PARAMETER_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core/host", { test: "tests/unit/host/parameters_test.ts" }, [
    [
      "parameters: a rewrite leaves the earlier lines of a parameter",
      "server/conf_file.ts",
      'if (line !== undefined) lines[line - 1] = "";',
      "",
      "a restart has another value",
    ],
    [
      "parameters: a directive that kv ignores gets no warning",
      "conf/conf.ts",
      "} else if (isUnmet(name, conf[name])) {",
      "} else if (false) {",
      "the user relies on it",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/frontend/user_limits_test.ts" }, [
    [
      "parameters: a subscriber has kv's own limit",
      LIMITS,
      'given["client-output-buffer-limit"]?.pubsub,',
      "undefined,",
      IGNORED,
    ],
    [
      "parameters: the total of unread replies undoes a raised limit",
      LIMITS,
      "? own.raisedUnreadBytes : own.allUnreadBytes",
      "? own.allUnreadBytes : own.allUnreadBytes",
      IGNORED,
    ],
    [
      "parameters: a soft limit never closes",
      "frontend/flow/unread_limit.ts",
      "limit.softBytes > 0 &&",
      "false &&",
      IGNORED,
    ],
    [
      "parameters: an open connection keeps its limits on requests",
      "frontend/requests.ts",
      "this.#parser.limits = this.session.server.limits;",
      "",
      IGNORED,
    ],
    [
      "parameters: the owner does not hear of proto-max-bulk-len",
      "keyspace/redis/session.ts",
      "unit.stringBytesMax ?? Infinity",
      "Infinity",
      IGNORED,
    ],
    [
      "parameters: maxmemory-clients closes the smallest connection",
      "frontend/flow/client_eviction.ts",
      "bytesOf(b) - bytesOf(a)",
      "bytesOf(a) - bytesOf(b)",
      "clients that hold nothing are closed",
    ],
    ["parameters: stale data is served", "frontend/admission.ts", "link.isDown ?", "false ?", IGNORED],
    [
      "parameters: tracked keys have 64 MiB on any machine",
      "keyspace/redis/footprint.ts",
      "Math.max(share, ",
      "Math.max(0, ",
      "caches are invalidated far below tracking-table-max-keys",
    ],
  ]),
  ...mutantsOf("core/bulk", { test: "tests/unit/bulk/page_order_test.ts" }, [[
    "load: a large hash is written in the order of its source",
    "put.ts",
    "of order.take(entry)",
    "of [entry]",
    "nearly each field rewrites a page",
  ]]),
  ...mutantsOf("core/bulk", { test: "tests/unit/bulk/import_test.ts", filter: "thousand years" }, [[
    "load: a distant date is refused",
    "load.ts",
    "expiresMs > EXPIRY_MS_MAX",
    "expiresMs > 5e12",
    "kv cannot import its own files",
  ]]),
  ...mutantsOf("core", { test: "tests/unit/frontend/type_defaults_test.ts" }, [
    [
      "parameters: the owner does not hear of the defaults for filters and streams",
      "frontend/session.ts",
      "unit.typeDefaults = this.server.typeDefaults;",
      "",
      IGNORED,
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/frontend/shard_ports_test.ts", filter: "a flush" }, [[
    "shard ports: a flush empties all shards",
    "keyspace/redis/databases.ts",
    "count === databases.slots ? undefined : first",
    "undefined",
    "a flush of one shard deletes the keys of all",
  ]]),
];
