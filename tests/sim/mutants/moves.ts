/** Mutants of what a move takes along: the switch from a Redis Cluster, patches, users, limits and indexes. */

import { type Mutant, mutantsOf } from "./mutant.ts";

export const MOVE_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core", { test: "tests/unit/remote/switch_test.ts" }, [[
    "moves: the switch ignores the last survey",
    "router/switch.ts",
    "if (lastSurvey.doubt !== undefined) return lastSurvey.doubt;",
    "if (lastSurvey.doubt !== undefined) return void await unfollow(parts);",
    "the keys of a moving hash slot are lost",
  ], [
    "moves: the last survey ignores epochs",
    "remote/replicaof/redis_cluster/survey.ts",
    "own?.epoch, ",
    "",
    "the keys of a hash slot that moves away and back are lost",
  ], [
    "moves: the links run again under the ID of the last survey",
    "remote/replicaof/redis_cluster/last_survey.ts",
    "replayer.isSettled = false;",
    "",
    "a late switch loses the keys of a moving hash slot",
  ]]),
  ...mutantsOf("core/bulk/outbound", {
    test: "tests/unit/bulk/export_patches_test.ts",
    filter: "a round costs",
  }, [[
    "moves: a deleted pending entry gets no stand-in",
    "patch_stream.ts",
    "id <= old.lastId || id > now.lastId",
    "id !== ID_MIN",
    "each round copies the whole stream",
  ], [
    "moves: a written leaf hides below an unwritten page",
    "tree_diff.ts",
    " && !leafNames(name).some(isWritten)",
    "",
    "the target lacks a change in place",
  ], [
    "moves: a key with few, long members is not patched",
    "copier.ts",
    "this.#keyBytes >= PATCHED_BYTES_MIN || ",
    "",
    "each round copies the whole key",
  ]]),
  ...mutantsOf("core/bulk/outbound", {
    test: "tests/unit/bulk/export_patches_test.ts",
    filter: "whose fields expire",
  }, [[
    "moves: an expired field fails the probes",
    "probes.ts",
    'this.stored.type === "hash"',
    "false",
    "each round reads the whole hash back",
  ]]),
  ...mutantsOf("core/node/eviction", { test: "tests/unit/node/suspension_test.ts" }, [[
    "moves: a suspended limit does not return by itself",
    "suspension.ts",
    "this.#cancelEnd = undefined;\n      this.onEnd();",
    "",
    "a killed export leaves a cache without a limit",
  ]]),
  ...mutantsOf("commands/export", { test: "tests/unit/commands/move_users_test.ts" }, [[
    "moves: the export's own password is removed",
    "users.ts",
    ".filter((hash) => hash !== own)",
    "",
    "the export locks itself out",
  ], [
    "moves: a password that only the target has is not named",
    "users.ts",
    "length === 0 ? [] :",
    "length >= 0 ? [] :",
    "a revoked password comes back unseen",
  ]]),
  ...mutantsOf("core/remote/redis", { test: "tests/unit/remote/target_indexes_test.ts" }, [[
    "moves: the export does not wait for a build",
    "target_indexes.ts",
    "if (build.isDone) return true;",
    "return true;",
    "searches wait or fail after the switch",
  ]]),
  ...mutantsOf("core/archive", { test: "tests/unit/archive/counts_test.ts" }, [[
    "archive: the keys of a listing are no writes",
    "archiver/recorder.ts",
    "this.#last?.flushRecord,\n      this.#places,",
    "this.#last?.flushRecord,\n      undefined,",
    "the list shows a restore as no writes",
  ]]),
];
