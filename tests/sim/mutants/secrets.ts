/** Bugs in passwords and in the machines' secret. */

import { type Mutant, mutantsOf } from "./mutant.ts";

export const SECRET_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core/cluster", {
    test: "tests/unit/membership/shared_secret_test.ts",
    filter: "masters close",
  }, [[
    "shared secret: masters leave the tree open",
    "shared_secret.ts",
    "isNode || this.#founding !== undefined;",
    "isNode;",
    "anybody may write the ring until the first node runs",
  ]]),
  ...mutantsOf("core", { test: "tests/unit/acl/passwords_test.ts" }, [[
    "a restart revives a password",
    "acl/passwords.ts",
    "const moves = isChanged || isFirst || (isValid && !holdsOne);",
    "const moves = isChanged || isFirst || isValid || !holdsOne;",
    "a leaked password opens the gRPC port again",
  ], [
    "a restricted default user opens the gRPC port",
    "acl/passwords.ts",
    "(each) => mayDoAll || isRequirepass(each)",
    "(each) => mayDoAll || each.hash !== undefined",
    "its password gives all rights there",
  ], [
    "the gRPC port ignores the default user's rules",
    "cluster/credentials.ts",
    '(this.needsLogin || this.#anonymousRights !== "all")',
    "this.#restrictions.needsLogin",
    "anybody has all rights there although default is off",
  ], [
    "the gRPC port ignores a barrier",
    "cluster/credentials.ts",
    "if (this.barrier !== undefined) return true;",
    "",
    "every local user reads the keys of a server on a Unix socket",
  ], [
    "the gRPC port takes any voucher",
    "cluster/access.ts",
    "claims.user === undefined && !isVouchedFor",
    "claims.user === undefined && token === shown.token",
    "a token gets past the demand for a client certificate",
  ], [
    "a further password ends a user's streams",
    "cluster/access.ts",
    "new Callers(withoutHashes(user), source)",
    "new Callers({ ...withoutHashes(user), acl: user.acl }, source)",
    "the first step of a rotation closes subscribers",
  ]]),
  ...mutantsOf("core", { test: "tests/unit/acl/passwords_test.ts", filter: "stay closed" }, [[
    "a restart without the password opens the cluster",
    "acl/passwords.ts",
    "membersOf(ring).length > 1",
    "membersOf(ring).length > 3",
    "a lost Secret admits everybody",
  ]]),
  ...mutantsOf("core/cluster", { test: "tests/unit/membership/shared_secret_test.ts" }, [[
    "a master without a disk leaves ZooKeeper open",
    "shared_secret.ts",
    "return hasNoNode && this.#founding",
    "return false && this.#founding",
    "anybody may read the secret until the first node runs",
  ], [
    "ZooKeeper closes before level 10",
    "shared_secret.ts",
    "ring !== undefined && allServersLogIn(ring);",
    "ring !== undefined;",
    "the servers of 0.9 lose their coordinator",
  ], [
    "a former secret ends while a node is down",
    "shared_secret.ts",
    "if (this.#lacking.length > 0) {",
    "if (this.#lacking.length > 3) {",
    "that node cannot come back without a password",
  ], [
    "separate processes admit everybody for ever",
    "credentials.ts",
    "ring !== undefined && !allServersLogIn(ring);",
    "ring !== undefined;",
    "a caller without the password makes itself an admin",
  ]]),
  ...mutantsOf("core/host/server", { test: "tests/unit/host/store_test.ts" }, [[
    "instances share a store",
    "store.ts",
    "return isSame(owner, instance);",
    "return true;",
    "one serves the keys of another",
  ], [
    "an unmet safeguard is always excused",
    "store_claim.ts",
    "if (problems.length === 0) return;",
    "if (problems.length >= 0) return;",
    "machines talk without the encryption that the file asks for",
  ]]),
  ...mutantsOf("core", { test: "tests/e2e/grpc_ports_test.ts", filter: "keeps a stranger out" }, [[
    "the console ignores a barrier",
    "console/routes.ts",
    "if (barrier !== undefined) {",
    'if (barrier === "") {',
    "every local user reads the keys of a server on a Unix socket",
  ]]),
  ...mutantsOf("core", { test: "tests/unit/membership/secret_test.ts" }, [[
    "a machine ends the former secret before all have the new one",
    "membership/secret_switch.ts",
    "!this.#haveAllSwitched(survey, generation) || session === undefined",
    "session === undefined",
    "a machine that was down can never learn the new secret",
  ]]),
  ...mutantsOf("core", { test: "tests/e2e/long/passwords_test.ts", filter: "opens a znode" }, [[
    "the old password still opens a znode",
    "membership/secret_switch.ts",
    "await protectTree(session, this.root);",
    "await protectTree(session, `${this.root}/none`);",
    "whoever had the former login can still change the ring",
  ]]),
];
