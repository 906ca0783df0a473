/** Grants beside rules, and what servers admit. tests/e2e/acl_test.ts compares the rules themselves with Redis. */

import { assert, assertEquals, assertMatch, assertThrows } from "@std/assert";
import { SeededRandom } from "../../sim/world/random.ts";
import { newUnit } from "../../../core/keyspace/redis/unit.ts";
import { checkUserChange, usersShownTo } from "../../../core/acl/disclosure.ts";
import { Permissions } from "../../../core/acl/permissions.ts";
import { UserRights } from "../../../core/acl/rights.ts";
import { Acl, userWith } from "../../../core/acl/rules.ts";
import { editing, withUserChange } from "../../../core/acl/users.ts";
import { RingAccess } from "../../../core/cluster/access.ts";
import { RingKeeper } from "../../../core/cluster/rings.ts";
import { runUnit } from "../../../core/keyspace/redis/session.ts";
import { bytesFromBinary } from "../../../core/platform/bytes.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { hashOfPassword, tokenOfPassword } from "../../../core/platform/password_hash.ts";
import type { Claims } from "../../../core/platform/ports.ts";
import type { Ring } from "../../../core/ring/ring.ts";
import { KeyAccess, type User } from "../../../proto/gen/kv/v1/ring.ts";
import { MemoryKeyspace } from "../keyspace/memory.ts";

const user = (rules: string, name = "u") => userWith(name, rules.split(" "));

function admits(users: User[], claims: Partial<Claims>, path = "/kv.v1.Redis/Run"): boolean {
  const rings = new RingKeeper();
  const access = new RingAccess(rings);
  rings.offer({ version: 1, users } as Partial<Ring> as Ring);
  try {
    access.admit({ isMember: false, user: undefined, token: undefined, ...claims }, path);
    return true;
  } catch (error) {
    if (error instanceof KvError && error.code === "forbidden") return false;
    throw error;
  }
}

Deno.test("the patterns that show grants allow the same keys, or fewer if a prefix has a space", () => {
  const random = new SeededRandom(1);
  for (let round = 0; round < 300; round++) {
    const alphabet = ["ab*", "]-\\", "^[?", "a b"][round % 4]!;
    const word = (max: number) =>
      Array.from({ length: random.below(max) }, () => alphabet[random.below(3)]).join("");
    const rules = [...new Set(Array.from({ length: 6 }, () => word(4)))]
      .map((prefix) => ({ prefix: bytesFromBinary(prefix), access: random.below(3) }));
    const granted = { name: "u", admin: false, tokenHash: "", rules };
    const both = [granted, Acl.shown(granted).toUser()].map((each) => new UserRights(each));
    for (let i = 0; i < 50; i++) {
      const key = bytesFromBinary(word(5));
      const [byGrants, byPatterns] = both.map((each) => !each.refusal(i % 2 ? "read" : "write", key));
      assert(byGrants === byPatterns || (byGrants && alphabet.includes(" ")), `round ${round}`);
    }
  }
});

Deno.test("a grant that a pattern would override is refused, and none revokes all", () => {
  const deny = (prefix: string) =>
    withUserChange([user("on ~* &* +@all")], {
      name: "u",
      change: { $case: "allow", allow: { prefix: bytesFromBinary(prefix), access: KeyAccess.NONE } },
    });
  assertMatch(deny("secret") as string, /may allow more/);
  const rights = new Permissions(deny("")[0] as User);
  assertEquals([rights.maySee("a"), rights.mayRunAny(["acl|setuser"])], [false, false]);
});

Deno.test("an owner checks the calls of a front end again", () => {
  const rights = new Permissions(user("%W~a +@all -del -@dangerous"));
  for (const call of [["get", "a"], ["del", "a"], ["set", "b", "1"]]) {
    assertThrows(
      () => runUnit(new MemoryKeyspace().context, newUnit([call]), rights),
      Error,
      "o permissions",
    );
  }
});

Deno.test("servers admit a password only with its name, and no user who is off", () => {
  const users = [user("on >pw +get"), user("off >pw", "gone"), user("on nopass ~* &* +@all", "default")];
  assert(admits(users, { token: "u:pw" }));
  for (const token of ["pw", "u:", `u:${hashOfPassword("pw")}`, "gone:pw", "default:x", ":"]) {
    assert(!admits(users, { token }), token);
  }
  assert(!admits(users, { user: "gone" }));
  for (const path of ["Databases/Scan", "Admin/ChangeUser"]) {
    assert(!admits(users, { user: "u" }, `/kv.v1.${path}`));
  }
  assert(tokenOfPassword("pw") !== hashOfPassword("pw"));
});

Deno.test("hashes and changes of users are only for those with the command", () => {
  const caller = (rule: string) => new UserRights(user(rule));
  const seesHash = (rule: string) => JSON.stringify(usersShownTo(caller(rule), [user(">pw")])).includes("#");
  assertEquals(["+acl|list", "+acl|users", "+@all -@admin"].map(seesHash), [true, false, false]);
  assertThrows(
    () => checkUserChange(caller("+acl|deluser"), editing([{ name: "u", rules: ["+@all"] }])),
    KvError,
  );
});

Deno.test("a user of version 0.4 sees the whole server only after a rule names the command again", () => {
  const edit = (before: User, rules: string) =>
    (withUserChange([before], editing([{ name: "u", rules: rules.split(" ") }])) as User[])[0]!;
  const takesSnapshots = (each: User) =>
    new UserRights(each).refusal("read", bytesFromBinary("key")) === undefined;
  const released = user("on >pw +sync +replconf");
  const named = edit(released, "+SYNC");
  assertEquals([released, edit(released, ">new +ping"), edit(released, "+@all")].map(takesSnapshots), [
    false,
    false,
    false,
  ]);
  assertEquals([named, edit(named, ">new"), edit(named, "%R~*")].map(takesSnapshots), [true, true, true]);
  for (const rules of ["-sync", "-@dangerous", "+@all", "~own:*"]) {
    assert(!takesSnapshots(edit(named, rules)), rules);
  }
});
