import { assertEquals, assertMatch } from "@std/assert";
import { UserRights } from "../../../core/acl/rights.ts";
import { withUserChange } from "../../../core/acl/users.ts";
import { rangeOf } from "../../../core/ring/keys.ts";
import type { ChangeUserRequest } from "../../../proto/gen/kv/v1/admin.ts";
import { KeyAccess, type User } from "../../../proto/gen/kv/v1/ring.ts";

const { NONE, READ, WRITE } = KeyAccess;
const bytes = (text: string) => new TextEncoder().encode(text);

function rightsOf(...rules: [prefix: string, access: KeyAccess][]): UserRights {
  const asBytes = rules.map(([prefix, access]) => ({ prefix: bytes(prefix), access }));
  return new UserRights({ name: "alice", admin: false, tokenHash: "", rules: asBytes });
}

Deno.test("rights: the longest matching prefix applies, and without a rule everything is forbidden", () => {
  const rights = rightsOf(["a", READ], ["a/b", WRITE], ["a/b/c", NONE]);
  const may = (kind: "read" | "write", key: string) => rights.refusal(kind, bytes(key)) === undefined;
  const table = ["a", "a/", "a/b", "a/b/x", "a/b/c", "a/b/cd", "b", "A"].map((key) => [
    key,
    may("read", key),
    may("write", key),
  ]);
  assertEquals(table, [
    ["a", true, false],
    ["a/", true, false],
    ["a/b", true, true],
    ["a/b/x", true, true],
    ["a/b/c", false, false],
    ["a/b/cd", false, false],
    ["b", false, false],
    ["A", false, false],
  ]);
  assertEquals(rightsOf().refusal("read", bytes("a"))?.code, "forbidden");
  assertEquals(rightsOf(["", WRITE]).refusal("write", bytes("a")), undefined);
});

Deno.test("rights: a list needs read access to every key that could be in its range", () => {
  const rights = rightsOf(["a", READ], ["a/b", NONE], ["a/b/c", WRITE], ["b\xff", READ], ["c", NONE]);
  const may = (prefix: string) => {
    const { from, until } = rangeOf(bytes(prefix));
    return rights.refusalOfAll(from, until) === undefined;
  };
  assertEquals(["", "a", "a/", "a/a", "a/b", "a/b/", "a/b/c", "a/b/cd", "b", "b\xff", "c"].filter(may), [
    "a/a",
    "a/b/c",
    "a/b/cd",
    "b\xff",
  ]);
  const { from, until } = rangeOf(bytes(""));
  assertEquals(rightsOf(["", READ]).refusalOfAll(from, until), undefined);
  assertEquals(rightsOf(["", READ]).refusalOfAll(bytes(""), until), undefined);
  assertEquals(rightsOf(["a", READ]).refusalOfAll(bytes(""), bytes("b"))?.code, "forbidden");
  assertEquals(rightsOf(["", READ], ["x", NONE]).refusalOfAll(from, until)?.code, "forbidden");
  assertEquals(rightsOf(["\xff", READ]).refusalOfAll(from, until)?.code, "forbidden");
});

Deno.test("users: valid changes are applied, and invalid ones refused", () => {
  let users: readonly User[] = [];
  const change = (name: string, what: ChangeUserRequest["change"]): string => {
    const changed = withUserChange(users, { name, change: what });
    if (typeof changed === "string") return changed;
    users = changed;
    return users.map(({ name, admin, rules }) => `${name}${admin ? "!" : ""}${rules.length}`).join(" ");
  };
  const allow = (prefix: string, access: KeyAccess) => ({
    $case: "allow" as const,
    allow: { prefix: bytes(prefix), access },
  });
  assertEquals(change("bob", { $case: "add", add: "" }), "bob0");
  assertEquals(change("alice", { $case: "add", add: "hash" }), "alice0 bob0");
  assertMatch(change("bob", { $case: "add", add: "" }), /user bob already exists/);
  for (const name of ["", "a b", "a\0", "a".repeat(257)]) {
    assertMatch(change(name, { $case: "add", add: "" }), /user ?name/i);
  }
  assertEquals(change("bob", allow("a", READ)), "alice0 bob1");
  assertEquals(change("bob", allow("a", WRITE)), "alice0 bob1");
  assertEquals(change("bob", allow("a", NONE)), "alice0 bob1");
  assertEquals(change("bob", { $case: "admin", admin: true }), "alice0 bob!1");
  assertEquals(change("bob", allow("", NONE)), "alice0 bob0");
  assertMatch(change("bob", allow("x".repeat(5000), READ)), /over the limit of 4096/);
  for (let i = 0; i < 64; i++) change("bob", allow(`${i}`, READ));
  assertMatch(change("bob", allow("more", READ)), /has 64 rules already/);
  assertMatch(change("carol", { $case: "remove", remove: true }), /there is no user carol/);
  assertMatch(change("bob", undefined), /does not know this kind of change/);
  assertEquals(change("bob", { $case: "remove", remove: true }), "alice0");
});
