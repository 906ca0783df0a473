/** Mutants of the rules that keep a revocation in force, against a machine's old file or a front end's old ring. */

import { mutantsOf } from "./mutant.ts";

const FILES = mutantsOf("core", { test: "tests/unit/server/directives_test.ts" }, [
  [
    "an empty machine applies its whole file",
    "server/directives.ts",
    ": !wasEverSet",
    ": true",
    "a replaced disk revives deleted users",
  ],
  [
    "each machine applies an edit again",
    "server/directives.ts",
    "isEdited && !isSpent",
    "isEdited",
    "a late restart undoes a revocation",
  ],
  [
    "an edit is applied whatever its age",
    "server/directives.ts",
    "editedAtMs < changedAtMs",
    "false",
    "a crash applies a line that has waited, and undoes a later command",
  ],
  [
    "a line may grant what a command has revoked",
    "server/login_choice.ts",
    "superseded.has(digest)",
    "false",
    "a file that was written again revives a leaked password",
  ],
  [
    "a damaged record counts as an empty one",
    "server/login_record.ts",
    "line))) return undefined;",
    "line))) lines.length = 0;",
    "every line of an old file looks edited",
  ],
]);

const HISTORY = mutantsOf("core", { test: "tests/unit/acl/login_history_test.ts" }, [
  [
    "the ring forgets removed users",
    "acl/login_change.ts",
    "!names.has(name)",
    "false",
    "an old file brings one back",
  ],
  [
    "a requirepass leaves the default user unset",
    "server/login_choice.ts",
    " || hasHadPassword;",
    ";",
    "an old ACL file brings back the former password",
  ],
  [
    "a restore takes a revoked password",
    "acl/login_change.ts",
    "if (isRevoked &&",
    "if (false &&",
    "a leaked password opens the new cluster",
  ],
]);

const STALE_USERS = mutantsOf("core", { test: "tests/unit/acl/stale_users_test.ts" }, [
  [
    "ACL DELUSER trusts the front end's users",
    "frontend/commands/acl.ts",
    "(await latestUsersOf(session)).filter(",
    "(await usersOf(session)).filter(",
    "a front end that is behind replies 0, and the user stays",
  ],
  [
    "ACL LOAD trusts the front end's users",
    "frontend/commands/acl.ts",
    ".load(await latestUsersOf(session),",
    ".load(await usersOf(session),",
    "a user that the file lacks stays",
  ],
]);

const STALE_RINGS = mutantsOf("core", { test: "tests/unit/client/master_calls_test.ts" }, [
  [
    "the latest ring is that of the nearest server",
    "client/servers.ts",
    'this.#masters.request(admin.confirmRing, {}, "read")',
    "this.#call(this.options.masters[0]!, routing.getRing, {})",
    "REPLICAOF NO ONE replies OK, and the cluster goes on following",
  ],
  [
    "a master trusts its own ring",
    "master/leader.ts",
    "else if (proposed.length < waiting.length) await this.#confirm(waiting);",
    "",
    "a deposed master says that there is nothing to do",
  ],
  [
    "a request does not wait for the next master",
    "client/master_calls.ts",
    "untilMs ??= startMs + this.timeoutMs;",
    "untilMs ??= startMs;",
    "ACL SETUSER fails while the master makes way",
  ],
  [
    "a change is repeated after an unknown outcome",
    "client/master_calls.ts",
    "if (!mayRepeat(kind, error)) throw unknownOutcome(error);",
    "",
    "a second ACL SETUSER undoes a revocation",
  ],
]);

export const DIRECTIVE_MUTANTS = [...FILES, ...HISTORY, ...STALE_USERS, ...STALE_RINGS];
