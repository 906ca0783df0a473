/** Mutants of turning TLS on in a running cluster. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const OF_RULES = mutantsOf("core", { test: "tests/unit/tls/transition_test.ts" }, [
  [
    "transition: an old ring reopens it",
    "tls/transition.ts",
    "TLS_STAGES.indexOf(stage) <= TLS",
    "TLS_STAGES.indexOf(stage) === TLS",
    "plain callers return after the end",
  ],
  [
    "transition: a blank ring opens it",
    "ring/tls.ts",
    "isBlank(ring) ? undefined",
    "false ? undefined",
    "an emptied ZooKeeper lets plain callers in",
  ],
  [
    "transition: the setting alone opens the Redis port",
    "tls/transition.ts",
    "this.#stage !== undefined && this.mayHavePlainClients",
    "this.mayHavePlainClients",
    "a cluster with only TLS admits plain clients while a server starts",
  ],
  [
    "transition: removing the setting renews nothing",
    "ring/tls.ts",
    'stage === undefined ? "only" : "ending"',
    '"only"',
    "a secret that was sent in clear stays valid",
  ],
  [
    "transition: a silent server is called without TLS",
    "rpc/mixed_calls.ts",
    "this.#hasTls.get(to) === false",
    "this.#hasTls.get(to) !== true",
    "a reset connection downgrades a call",
  ],
]);

const OF_SERVER = mutantsOf("core", {
  test: "tests/e2e/tls_transition_test.ts",
  filter: "plain callers keep their rights",
}, [
  [
    "transition: a plain caller meets the rules of TLS",
    "cluster/access.ts",
    " && !shown.isPlain;",
    ";",
    "a user's login works without TLS",
  ],
  [
    "transition: its end leaves the port open",
    "rpc/connections.ts",
    "({ isOpen }) => isOpen",
    "({ hasPlainClients }) => hasPlainClients",
    "the password still gives all rights",
  ],
  [
    "transition: its end keeps the secret",
    "master/tls_stages.ts",
    "await renewSecret?.(endId);",
    "",
    "a secret that was sent in clear stays valid",
  ],
]);

export const TLS_TRANSITION_MUTANTS: readonly Mutant[] = [...OF_RULES, ...OF_SERVER];
