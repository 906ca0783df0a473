/** Bugs in the password of a machine's next start. */

import { type Mutant, mutantsOf } from "./mutant.ts";

export const NEXT_PASSWORD_MUTANTS: readonly Mutant[] = mutantsOf("core", {
  test: "tests/unit/server/next_password_test.ts",
}, [[
  "the next password replaces the present one",
  "server/next_password.ts",
  "const machine = `${present.machine}/next`;",
  "const machine = present.machine;",
  "the clients are locked out before the last pod has restarted",
], [
  "the next password may be a revoked one",
  "server/next_password.ts",
  'if (revocationOf(ring, next.hash)?.isByCommand) return "revoked";',
  "",
  "a leaked password is valid again",
]]).concat(mutantsOf("core", { test: "tests/unit/server/next_password_test.ts", filter: "greets" }, [[
  "any greeting makes the next password valid",
  "cluster/credentials.ts",
  "awaited?.token && isAmong(awaited.token, words)",
  "awaited?.token",
  "a password is valid although no pod waits for it",
]]));
