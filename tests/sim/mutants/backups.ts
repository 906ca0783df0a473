/** Bugs by which somebody believes in a backup that is not one. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const TTLS = mutantsOf("core/client/snapshot", {
  test: "tests/unit/node/backup_test.ts",
  filter: "stalled reader",
}, [
  [
    "a snapshot ignores the clock of a slot",
    "cut.ts",
    " + reply.offsetsMs[i]!",
    "",
    "a step of the clock moves all expiry times",
  ],
  [
    "a snapshot ignores the clock of a single slot",
    "mirror.ts",
    "[skewMs + offsetMs]",
    "[skewMs]",
    "a step of the clock moves all expiry times",
  ],
  [
    "a snapshot ignores the reader's clock",
    "cut.ts",
    "mayAgree ? 0 :",
    "true ? 0 :",
    "a restore on that machine moves all expiry times",
  ],
]);

const STREAMS = mutantsOf("commands", { test: "tests/unit/bulk/backup_test.ts", filter: "stream" }, [
  [
    "kv backup - writes a file",
    "backup/output.ts",
    "path === STANDARD_STREAM",
    "false",
    "the pipe gets an empty backup",
  ],
  ["a restore reads a pipe twice", "backup/file.ts", "this.keepCopy();", "", "it finds no keys"],
]);

const DUMPS = mutantsOf("core/host", { test: "tests/unit/host/redis_files_test.ts", filter: "dump:" }, [
  [
    "SAVE refuses Redis' file",
    "redis/snapshots.ts",
    "RDB_SIGNATURE.test(this.#start())",
    "isWrittenByKv(this.#start())",
    "a job copies stale data",
  ],
  [
    "SAVE destroys Redis' file",
    "redis/snapshots.ts",
    "await this.#keep()",
    "undefined",
    "there is no way back",
  ],
  [
    "a newer dump passes for a known one",
    "server/known_files.ts",
    "!hasEarlyStamps && !stamps.includes(digest)",
    "false",
    "a restore is ignored",
  ],
  [
    "a save is recorded only after its rename",
    "redis/snapshots.ts",
    "await this.parts.replacing(digest);",
    "",
    "a crash makes kv refuse its own file",
  ],
  [
    "a late save replaces the tombstone",
    "redis/snapshots.ts",
    "this.#isFinal = true;",
    "",
    "Redis starts without the last writes",
  ],
  [
    "the dump is set aside during a save's rename",
    "redis/snapshots.ts",
    "await this.#replacement;",
    "",
    "Redis starts without the last writes",
  ],
  [
    "a save may fill the disk",
    "redis/snapshots.ts",
    "keepingFree(directory, keptBytes))",
    "undefined)",
    "writes are refused",
  ],
]);

const SAVE_POINTS = mutantsOf("core/frontend/saving", { test: "tests/unit/frontend/save_points_test.ts" }, [
  ["save points have no effect", "save_points.ts", "void this.#attempt();", "", "a job copies stale data"],
  [
    "saves are not paced",
    "save_points.ts",
    "REST_FACTOR = 9",
    "REST_FACTOR = 0",
    "a large server saves all the time",
  ],
]);

const CUTS = mutantsOf("core", { test: "tests/unit/node/backup_test.ts", filter: "released later" }, [
  [
    "a cut has the positions of the release",
    "node/holds.ts",
    "...hold.noted ?? ",
    "...",
    "a backup has half of a transfer",
  ],
]);

const EXPORTS = [
  ...mutantsOf("commands", { test: "tests/unit/bulk/cut_export_test.ts", filter: "JSON lines end" }, [[
    "an export that is cut off passes for the whole",
    "import/json_lines.ts",
    "checkWhole(marks, replaced !== undefined);",
    "",
    "--replace deletes the keys behind the cut",
  ]]),
  ...mutantsOf("commands", { test: "tests/unit/commands/move_users_test.ts", filter: "has revoked" }, [[
    "a move keeps revoked logins",
    "export/users.ts",
    "revoked.length === 0",
    "true",
    "a deleted user logs in again",
  ]]),
];

export const BACKUP_MUTANTS: readonly Mutant[] = [
  ...EXPORTS,
  ...TTLS,
  ...CUTS,
  ...STREAMS,
  ...DUMPS,
  ...SAVE_POINTS,
];
