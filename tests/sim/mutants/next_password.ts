/** Bugs in the password of a machine's next start. */

import { type Mutant, mutantsOf } from "./mutant.ts";

export const NEXT_PASSWORD_MUTANTS: readonly Mutant[] = mutantsOf("core", {
  test: "tests/unit/server/next_password_test.ts",
}, [[
  "the next password replaces the present one",
  "server/next_password.ts",
  "const machine = `${present.machine}/next`;",
  "const machine = present.machine;",
  "an edit of a Secret locks out the clients before anybody has restarted a pod",
], [
  "the next password may be a revoked one",
  "server/next_password.ts",
  'if (revocationOf(ring, next.hash)?.isByCommand) return "revoked";',
  "",
  "a leaked password is valid again",
]]);
