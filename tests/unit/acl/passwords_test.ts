/** Which passwords the ring has after each event, and which ports they open. */

import { assert, assertEquals, assertNotEquals, assertThrows } from "@std/assert";
import { withLoginChange } from "../../../core/acl/login_change.ts";
import { defaultUserOf, passwordOf, passwordsIn, withConfigured } from "../../../core/acl/passwords.ts";
import { databaseRefusal } from "../../../core/acl/rights.ts";
import { Acl, hashed, OPEN_DEFAULT } from "../../../core/acl/rules.ts";
import { editing } from "../../../core/acl/users.ts";
import { RingAccess } from "../../../core/cluster/access.ts";
import { Credentials } from "../../../core/cluster/credentials.ts";
import { messageFor, RingKeeper } from "../../../core/cluster/rings.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { actingToken } from "../../../core/platform/password.ts";
import { tokenOfPassword } from "../../../core/platform/password_hash.ts";
import { MEMBER } from "../../../core/platform/ports.ts";
import { ringFromJson, ringToJson } from "../../../core/ring/document.ts";
import { asMember, createRing, type Ring } from "../../../core/ring/ring.ts";
import type { ChangeUserRequest } from "../../../proto/gen/kv/v1/admin.ts";

const PASSWORDS = ["old", "new", "other"];
const SECRET = "5".repeat(64);

/** The ring of machines a, b and c, and the ports of a machine that was started with `configured`. */
class Cluster {
  ring: Ring = createRing({ msn: 1, hash: "fnv1a32", levels: 1 }, "cluster", "master", "nonce", {
    copies: 3,
    promiseMs: 600,
  });
  readonly credentials: Credentials;
  readonly access: RingAccess;
  readonly #rings = new RingKeeper();

  constructor(
    configured: string | undefined,
    hasTls = false,
    credentials = new Credentials(configured, hasTls, SECRET),
  ) {
    this.credentials = credentials;
    this.access = new RingAccess(this.#rings, () => true, this.credentials);
    this.setMembers("a", "b", "c");
    for (const machine of ["a", "b", "c"]) this.start(machine, configured, false);
  }

  setMembers(...ids: string[]): void {
    const standbys = ids.map((id) => asMember({ ref: { id, incarnation: 1 }, address: `${id}:9666` }));
    this.#adopt({ ...this.ring, standbys });
  }

  start(machine: string, password: string | undefined, isChanged: boolean): void {
    const own = password === undefined ? undefined : passwordOf(password);
    this.#adopt(withConfigured(this.ring, { machine, password: own, isChanged, declaresDefault: false }));
  }

  setUser(text: string, name = "default"): void {
    const rules = text.split(" ");
    const edit = { name, rules: rules.map(hashed), initial: name === "default" ? OPEN_DEFAULT : undefined };
    this.#change({ ...editing([edit]), passwords: { added: passwordsIn(name, rules) } });
  }

  setRequirepass(password: string): void {
    const edit = { name: "default", rules: ["resetpass", hashed(`>${password}`)], initial: OPEN_DEFAULT };
    this.#change({ ...editing([edit]), passwords: { added: [], requirepass: passwordOf(password) } });
  }

  /** The passwords that work at the Redis port, at kv's own, and at the HTTP port. */
  get valid(): string[] {
    const acl = new Acl(defaultUserOf(this.ring, this.credentials.configured));
    return [
      (password: string) => acl.accepts(password),
      (password: string) => this.admits(this.credentials.hasTls ? password : tokenOfPassword(password)),
      (password: string) => this.credentials.admitsLogin(password),
    ].map((opens) => PASSWORDS.filter(opens).join());
  }

  caller(token: string | undefined, path = "/kv.v1.Redis/Run") {
    return this.access.admit({ isMember: false, user: undefined, token }, path);
  }

  admits(token: string | undefined, path?: string): boolean {
    try {
      this.caller(token, path);
      return true;
    } catch (error) {
      if (error instanceof KvError && error.code === "forbidden") return false;
      throw error;
    }
  }

  #change(request: ChangeUserRequest): void {
    const ring = withLoginChange(this.ring, request, 0);
    if (typeof ring === "string") throw new Error(ring);
    if (ring instanceof Error) throw ring;
    this.#adopt(ring);
  }

  #adopt(ring: Ring): void {
    this.ring = ringFromJson(ringToJson({ ...ring, version: ring.version + 1, previousNonce: ring.nonce }));
    this.#rings.offer(this.ring);
  }
}

const everywhere = (passwords: string) => [passwords, passwords, passwords];

for (const hasTls of [false, true]) {
  Deno.test(`passwords: both work until the last machine has the new one, ${hasTls ? "with" : "without"} TLS`, () => {
    for (const isAddedFirst of [true, false]) {
      const cluster = new Cluster("old", hasTls);
      assertEquals(cluster.valid, everywhere("old"));
      if (isAddedFirst) cluster.setUser(">new");
      for (const machine of ["a", "b"]) {
        cluster.start(machine, "new", true);
        assertEquals(cluster.valid, everywhere("old,new"));
      }
      cluster.start("c", "new", true);
      assertEquals(cluster.valid, everywhere("new"));
      assert(
        cluster.admits(cluster.credentials.token()),
        "the machine that has the old password is still a member",
      );
    }
  });
}

Deno.test("passwords: no restart and no joiner revives one", () => {
  const revocations = [
    (cluster: Cluster) => cluster.setRequirepass("new"),
    (cluster: Cluster) => cluster.setUser(">new <old"),
    (cluster: Cluster) => cluster.setUser("resetpass >new"),
    (cluster: Cluster) => cluster.setUser("reset on >new ~* &* +@all"),
  ];
  for (const revoke of revocations) {
    const cluster = new Cluster("old");
    revoke(cluster);
    cluster.setMembers("a", "b", "c", "d");
    cluster.start("a", "old", false);
    cluster.start("d", "other", false);
    assertEquals(cluster.valid, everywhere("new"));
  }
});

Deno.test("passwords: a changed setting leaves those that a client has added", () => {
  const cluster = new Cluster("old");
  cluster.setUser(">other");
  for (const machine of ["a", "b", "c"]) cluster.start(machine, "new", true);
  assertEquals(cluster.valid, everywhere("new,other"));
});

Deno.test("passwords: that of a machine which has left ends only in favor of a later one", () => {
  const cluster = new Cluster("old");
  cluster.start("a", "new", true);
  cluster.setMembers("b", "c");
  cluster.start("b", "old", false);
  assertEquals(cluster.valid, everywhere("old,new"));
  cluster.start("b", "new", true);
  cluster.setMembers("b");
  cluster.start("b", "new", false);
  assertEquals(cluster.valid, everywhere("new"));
  cluster.setMembers("d");
  cluster.start("d", undefined, false);
  assertEquals(cluster.valid, everywhere("new"));
});

Deno.test("passwords: only the requirepass opens the gRPC port for a restricted default user", () => {
  const cluster = new Cluster("old");
  cluster.setUser(">new -flushall");
  assertEquals(cluster.valid, ["old,new", "old", "old,new"]);
  cluster.setUser("off +@all");
  assertEquals(cluster.valid, ["", "old", "old"]);
});

Deno.test("passwords: a replaced default user does not shut the tools out", () => {
  const cluster = new Cluster("old");
  cluster.setUser(`reset on ${hashed(">new")} ~* &* +@all`);
  assertEquals(cluster.valid, ["new", "old", "old,new"]);
});

Deno.test("passwords: a first one closes the gRPC port, until the default user needs none again", () => {
  const cluster = new Cluster(undefined);
  assert(cluster.admits(undefined));
  cluster.setUser(">new");
  assertEquals([cluster.admits(undefined), cluster.valid], [false, everywhere("new")]);
  cluster.setUser(`resetpass ${hashed(">other")}`);
  assert(!cluster.admits("-"));
  cluster.setUser("nopass");
  assert(cluster.admits(undefined));
});

Deno.test("passwords: a further one leaves every caller as it is, so that no stream ends", () => {
  for (const rights of ["+@all", "-flushall"]) {
    const cluster = new Cluster("old", true);
    cluster.setUser(rights);
    cluster.setUser("on >one ~app:* +@all", "app");
    const tokens = ["old", "app:one", actingToken("default", SECRET), actingToken("app", SECRET)];
    const before = tokens.map((token) => cluster.caller(token));
    cluster.setUser(">new");
    cluster.setUser(">two", "app");
    assertEquals(tokens.filter((token, i) => cluster.caller(token) !== before[i]), []);
    cluster.setUser("<one", "app");
    assertEquals([cluster.admits("app:one"), cluster.admits("app:two")], [false, true]);
  }
});

Deno.test("passwords: with TLS none gives the machines' secret, and a user sees no hash", () => {
  const cluster = new Cluster("old", true);
  for (const token of ["old", tokenOfPassword("old"), SECRET]) {
    assertThrows(() => cluster.caller(token, "/kv.v1.Peers/Hello"), KvError);
  }
  cluster.setUser("on >one +get", "app");
  assertEquals(messageFor(cluster.caller("app:one"), cluster.ring).passwords, undefined);
});

const BARRIER = { barrier: "the Redis port is a Unix socket", needsLogin: false };
const HELLO = "/kv.v1.Peers/Hello";
const CHANGE_USER = "/kv.v1.Admin/ChangeUser";

Deno.test("gRPC port: a default user that is off, or has only a hash, closes it to all but the operator", () => {
  for (const rules of ["off", hashed(">new")]) {
    const cluster = new Cluster(undefined);
    cluster.setUser(rules);
    for (const token of [undefined, "-", tokenOfPassword("other"), actingToken("default")]) {
      assert(!cluster.admits(token), `${rules}: ${token}`);
      assert(!cluster.admits(token, CHANGE_USER), `${rules}: ${token}`);
    }
    assert(cluster.credentials.needsLogin);
    assertEquals(cluster.caller(tokenOfPassword(cluster.credentials.operatorPassword)), MEMBER);
  }
});

Deno.test("gRPC port: a caller without a login has the rights of a restricted default user, and no other's", () => {
  const cluster = new Cluster(undefined);
  cluster.setUser("resetkeys ~app:* -@admin");
  cluster.setUser("on >pw ~* &* +@all", "root");
  assertEquals(cluster.caller("-").name, "default");
  assertNotEquals(cluster.caller(actingToken("default")), MEMBER);
  assert(!cluster.admits(actingToken("root")));
  assert(!cluster.admits("-", CHANGE_USER));
  assert(!cluster.admits("-", "/kv.v1.Replication/Replicate"));
});

Deno.test("gRPC port: a login that the files ask for counts before the ring has it", () => {
  const cluster = new Cluster(undefined);
  cluster.credentials.restrict({ barrier: undefined, needsLogin: true });
  assert(!cluster.admits("-"));
});

Deno.test("gRPC port: behind a barrier, no password but the operator's opens it", () => {
  for (const password of [undefined, "old"]) {
    const cluster = new Cluster(password);
    cluster.credentials.restrict(BARRIER);
    assert(!cluster.admits(tokenOfPassword(password)));
    assert(cluster.admits(tokenOfPassword(SECRET)));
    assert(cluster.admits(cluster.credentials.token()));
    assert(
      cluster.admits(tokenOfPassword(password), HELLO),
      "the machines that it has left still get its answer",
    );
  }
});

Deno.test("gRPC port: without a ring, a caller who lacks the machines' secret gets no keys", () => {
  const credentials = new Credentials(undefined, false);
  credentials.restrict(BARRIER);
  assert(credentials.trusts(undefined, "peers"));
  assert(!credentials.trusts(undefined, "keys"));
});

Deno.test("gRPC port: machines found a restricted cluster, which then needs an invitation", () => {
  const cluster = new Cluster(undefined, false, new Credentials(undefined, false));
  const { secrets } = cluster.credentials;
  cluster.setUser("off");
  secrets.adopt(SECRET);
  assert(cluster.admits(undefined, HELLO));
  assert(!cluster.admits(undefined));
  secrets.retireFormer();
  assert(!cluster.admits(undefined, HELLO));
  assert(cluster.admits(new Credentials(undefined, false, undefined, SECRET).token(), HELLO));
});

Deno.test("gRPC port: with TLS and a barrier, a token needs a certificate or a front end's voucher", () => {
  const cluster = new Cluster(undefined, true);
  const { access, credentials } = cluster;
  cluster.setUser("on >pw ~app:* +@all", "app");
  credentials.restrict(BARRIER);
  assert(!cluster.admits("app:pw"));
  assert(!cluster.admits(new Credentials(undefined, true, "6".repeat(64)).vouchedFor("app:pw")));
  assert(!cluster.admits(credentials.vouchedFor("app:wrong")));
  assertEquals(cluster.caller(credentials.vouchedFor("app:pw")).name, "app");
  assertEquals(access.admit({ isMember: false, user: "app", token: undefined }, "/kv.v1.KV/Get").name, "app");
});

Deno.test("gRPC port: only a trusted front end is left to check the right to SELECT", () => {
  const cluster = new Cluster(undefined, true);
  const { access, credentials } = cluster;
  cluster.setUser("on >pw ~* +@all -select", "app");
  const acting = { isMember: true, user: undefined, token: undefined, actsAs: "app" };
  const callers = [
    cluster.caller("app:pw"),
    access.admit(acting, "/kv.v1.KV/Operate"),
    access.admit(acting, "/kv.v1.Redis/Run"),
    cluster.caller(credentials.vouchedFor("app:pw")),
  ];
  const refusals = callers.map((caller) => databaseRefusal(caller, 1)?.code);
  assertEquals(refusals, ["forbidden", "forbidden", undefined, undefined]);
});

Deno.test("passwords: machines that all restart without theirs stay closed, until a command or another one ends it", () => {
  const restarted = () => {
    const cluster = new Cluster(undefined);
    for (const password of ["old", undefined]) {
      for (const machine of ["a", "b", "c"]) cluster.start(machine, password, true);
    }
    assertEquals(cluster.valid, everywhere("old"));
    assert(!cluster.admits(undefined));
    return cluster;
  };
  const opened = restarted();
  opened.setUser("nopass");
  assert(opened.admits(undefined));
  const changed = restarted();
  changed.start("b", "new", true);
  assertEquals(changed.valid, everywhere("new"));
});

Deno.test("passwords: a separate process without one has no way in for others, and its own opens only until revoked", () => {
  const secrets = "/kv.v1.Peers/Secrets";
  const without = new Cluster(undefined, false, Credentials.ofSeparateProcess(undefined, false));
  without.setRequirepass("new");
  assertEquals([without.admits(undefined), without.admits(undefined, secrets)], [false, false]);

  const cluster = new Cluster("old", false, Credentials.ofSeparateProcess("new", false));
  assertEquals(cluster.valid, everywhere("old"));
  assert(
    cluster.admits(tokenOfPassword("new"), secrets),
    "a master that has restarted with it gets the secret",
  );
  cluster.setRequirepass("new");
  cluster.setRequirepass("other");
  assert(!cluster.admits(tokenOfPassword("new"), secrets));
});
