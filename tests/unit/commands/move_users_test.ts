/** The users, passwords and tokens that only the target of a move has. */

import { assertEquals, assertMatch, assertNotMatch, assertRejects } from "@std/assert";
import { Users } from "../../../commands/export/users.ts";
import { withLoginChange } from "../../../core/acl/login_change.ts";
import { lineOf, userWith } from "../../../core/acl/rules.ts";
import { editing, withUserChange } from "../../../core/acl/users.ts";
import { wholeUserIn } from "../../../core/acl/whole_user.ts";
import { hashOfToken } from "../../../core/tls/certificates.ts";
import { hashOfPassword } from "../../../core/platform/password_hash.ts";
import { createRing, type Ring } from "../../../core/ring/ring.ts";
import type { User } from "../../../proto/gen/kv/v1/ring.ts";

const RING = createRing({ msn: 1, hash: "fnv1a32", levels: 2 }, "cluster", "writer", "nonce");

function user(name: string, passwords: string, rights = "~* &* +@all"): User {
  const logins = passwords.split(" ").map((each) => each === "nopass" ? each : `#${hashOfPassword(each)}`);
  return userWith(name, ["on", ...logins, ...rights.split(" ")]);
}

const withToken = (name: string, token: string): User => ({
  name,
  tokenHash: hashOfToken(token),
  admin: true,
  rules: [],
});

/** A server with these users, at which the export is logged in as `own`. */
function server(users: readonly User[], own = "default") {
  function reply([, command, name, ...rules]: string[]): unknown {
    if (command === "LIST") return users.map(lineOf);
    if (command === "WHOAMI") return own;
    const initial = wholeUserIn(rules);
    const edits = command === "DELUSER"
      ? [{ name: name!, remove: true }]
      : initial === undefined
      ? [{ name: name!, rules }]
      : [{ name: name!, remove: true }, { name: name!, initial }];
    users = withUserChange(users, editing(edits)) as User[];
    return "OK";
  }
  const send = <Reply>(...args: string[]) => Promise.resolve(reply(args) as Reply);
  return { send, optional: send, lines: () => users.map(lineOf).sort() };
}

const linesOf = (...users: User[]) => users.map(lineOf).sort();
const HERE = [user("default", "main"), user("shop", "new", "~shop:* +@read"), withToken("app", "second")];
const THERE = [
  user("default", "main former"),
  user("shop", "new old older"),
  withToken("app", "first"),
  user("contractor", "secret"),
];

async function aligned(redis: ReturnType<typeof server>, options: object, here = HERE, isKv = true) {
  const said: string[] = [];
  const users = new Users((line) => said.push(line), options);
  await users.align({ ...RING, users: here }, { redis, isKv });
  return { users, said: said.join("\n"), last: users.differences.join("\n") };
}

Deno.test("each user, password and token that only the target has is named, and none is changed", async () => {
  for (const isKv of [true, false]) {
    const redis = server(THERE);
    const { said, last } = await aligned(redis, {}, HERE, isKv);
    for (const text of [said, last]) {
      assertMatch(text, /only the target has the user contractor/);
      assertMatch(text, /default has a password or token that only the target has/);
      assertMatch(text, /shop has 2 passwords or tokens/);
      assertMatch(text, /app has a password or token/);
      assertNotMatch(text, /[0-9a-f]{8}/);
    }
    assertEquals(redis.lines(), linesOf(...THERE));
  }
  assertMatch(
    (await aligned(server([user("default", "nopass")]), {})).last,
    /default needs no password at the target/,
  );
});

Deno.test("a user that only one master of a Redis Cluster has is named", async () => {
  const users = new Users(() => {}, {});
  const others = [server([...HERE, user("stray", "secret")])];
  await users.align({ ...RING, users: HERE }, { redis: server(HERE), isKv: false, others });
  assertEquals(users.differences, ["only the target has the user stray"]);
});

Deno.test("--replace-users leaves the target with this cluster's users, also as they change", async () => {
  const redis = server(THERE);
  const { users, said, last } = await aligned(redis, { replacesUsers: true, password: "main" });
  assertEquals([redis.lines(), last], [linesOf(...HERE), ""]);
  assertMatch(said, /contractor was removed/);
  const later = [HERE[0]!, user("shop", "newer"), user("late", "comer")];
  await users.align({ ...RING, users: later }, { redis, isKv: true });
  assertEquals(redis.lines(), linesOf(...later));
});

Deno.test("--replace-users spares the export's own login, and opens no default user", async () => {
  const own = server([user("default", "theirs other")]);
  const { last } = await aligned(own, { replacesUsers: true, password: "theirs" }, [user("default", "main")]);
  assertEquals(own.lines(), linesOf(user("default", "theirs")));
  assertMatch(last, /default has a password or token that only the target has/);

  const mover = user("mover", "secret");
  const other = server([user("default", "theirs"), mover], "mover");
  const options = { replacesUsers: true, password: "secret" };
  assertEquals(
    (await aligned(other, options, [user("default", "main")])).last,
    "only the target has the user mover",
  );
  assertEquals(other.lines(), linesOf(user("default", "main"), mover));
  await aligned(other, options, []);
  assertNotMatch(other.lines()[0]!, /nopass|#/);
});

const DECLARED = [
  user("default", "main former"),
  user("contractor", "secret"),
  user("shop", "new old"),
  user("intern", "pass"),
  user("retired", "pass"),
  user("guest", "nopass"),
];

/** The ring of a cluster that had the declared users, after commands have taken something from each. */
function afterRevocations(): Ring {
  const edits = [
    { name: "default", rules: [`!${hashOfPassword("former")}`] },
    { name: "contractor", remove: true },
    { name: "shop", rules: [`!${hashOfPassword("old")}`] },
    { name: "intern", rules: ["-@write"] },
    { name: "retired", rules: ["off"] },
    { name: "guest", rules: [`#${hashOfPassword("closed")}`] },
  ];
  return withLoginChange({ ...RING, users: DECLARED }, editing(edits), 1000) as Ring;
}

Deno.test("what the source has revoked is removed at each server of the target, and nothing else", async () => {
  const ring = afterRevocations();
  const own = user("local", "theirs");
  for (const isKv of [true, false]) {
    const redis = server([...DECLARED.with(2, user("shop", "new old theirs")), own]);
    const others = isKv ? [] : [server(DECLARED)];
    await new Users(() => {}, { password: "main" }).align(ring, { redis, isKv, others });
    const kept = ring.users!.map((each) => each.name === "shop" ? user("shop", "new theirs") : each);
    assertEquals(redis.lines(), linesOf(...kept, own));
    for (const other of others) assertEquals(other.lines(), linesOf(...ring.users!));
  }
});

Deno.test("a move fails if the target keeps something that is revoked, or does not show its users", async () => {
  const align = (redis: ReturnType<typeof server>, password: string) =>
    new Users(() => {}, { password }).align(afterRevocations(), { redis, isKv: true });
  await assertRejects(
    () => align(server(DECLARED), "former"),
    Error,
    "a former password of the user default",
  );
  await assertRejects(() => align(server(DECLARED, "contractor"), "secret"), Error, "logs in as that user");
  for (const [refused, problem] of [["DELUSER", "has the user contractor"], ["LIST", "refuses ACL LIST"]]) {
    const redis = server(DECLARED);
    const optional = <Reply>(...args: string[]) =>
      args[1] === refused ? Promise.resolve(undefined as Reply) : redis.send<Reply>(...args);
    await assertRejects(() => align({ ...redis, optional }, "main"), Error, problem);
  }
});
