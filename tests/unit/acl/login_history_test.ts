/** What the ring remembers of removed users and revoked passwords, through an upgrade and a restore. */

import { assert, assertEquals } from "@std/assert";
import { withLoginChange } from "../../../core/acl/login_change.ts";
import { reasonOf } from "../../../core/platform/errors.ts";
import { defaultUserOf, passwordOf } from "../../../core/acl/passwords.ts";
import { Acl } from "../../../core/acl/rules.ts";
import { editing } from "../../../core/acl/users.ts";
import { ringFromJson, ringToJson } from "../../../core/ring/document.ts";
import {
  CHANGED_USERS_MAX,
  historyOf,
  REMOVED_USERS_MAX,
  savedLoginsOf,
  SUPERSEDED_MAX,
  supersededIn,
  UNKNOWN_HISTORY,
} from "../../../core/ring/login_history.ts";
import { asMember, createRing, type Ring } from "../../../core/ring/ring.ts";
import { declarationsOf } from "../../../core/server/declarations.ts";
import { chooseLogins } from "../../../core/server/login_choice.ts";
import { recordOf } from "../../../core/server/login_record.ts";
import type { ChangeUserRequest } from "../../../proto/gen/kv/v1/admin.ts";
import type { SavedLogins } from "../../../proto/gen/kv/v1/ring.ts";

const MEMBER = asMember({ ref: { id: "a", incarnation: 1 }, address: "a:9666" });
const NEW: Ring = {
  ...createRing({ msn: 1, hash: "fnv1a32", levels: 1 }, "c", "m", "n"),
  standbys: [MEMBER],
};

function after(ring: Ring, ...requests: ChangeUserRequest[]): Ring {
  return requests.reduce((before, request) => {
    const changed = withLoginChange(before, request, 0);
    assert(typeof changed !== "string" && !(changed instanceof Error), `${changed}`);
    return ringFromJson(ringToJson(changed));
  }, ring);
}

function start(password: string, isChanged: boolean, restored?: SavedLogins): ChangeUserRequest {
  const configured = { machine: "a", password: passwordOf(password), isChanged, declaresDefault: false };
  return { ...editing([]), passwords: { added: [], configured, restored } };
}

/** The ring as it is raised from a level that kept no history. */
function upgraded(ring: Ring): Ring {
  return { ...ring, loginHistory: UNKNOWN_HISTORY };
}

/** The users that an empty machine with lines for these would set. */
function takenOf(ring: Ring, ...names: string[]): string[] {
  const lines = declarationsOf(names.map((name) => ({ values: [name, "on"], place: "" })));
  const declared = new Map(lines.map((line) => [line.name, line]));
  const start = { isAlone: false, before: undefined, now: recordOf(lines, undefined), declared };
  return [...chooseLogins({ ...start, passwordHash: undefined }, ring).taken];
}

function validAfterRestore(source: Ring, password: string): string[] {
  const acl = new Acl(defaultUserOf(after(NEW, start(password, false, savedLoginsOf(source)))));
  return ["old", "new", "own"].filter((each) => acl.accepts(each));
}

Deno.test("login history: a user that is removed stays removed", () => {
  const removed = after(NEW, editing([{ name: "shop" }]), editing([{ name: "shop", remove: true }]));
  assertEquals(takenOf(removed, "shop", "mail"), ["mail"]);
});

Deno.test("login history: a user without a record stays removed when a start removes it", () => {
  const { users } = after(NEW, editing([{ name: "shop" }]));
  const file = { lines: [], historyVersion: historyOf(NEW).version };
  const removed = after({ ...NEW, users: users! }, { ...editing([{ name: "shop", remove: true }]), file });
  assertEquals(takenOf(removed, "shop", "mail"), ["mail"]);
});

Deno.test("login history: where it is incomplete, an empty machine sets no user", () => {
  assertEquals(takenOf(NEW, "shop"), ["shop"]);
  assertEquals(takenOf(upgraded(NEW), "shop"), []);
  const names = Array.from({ length: REMOVED_USERS_MAX + 1 }, (_, i) => `user${i}`);
  const churned = after(
    NEW,
    editing(names.map((name) => ({ name }))),
    editing(names.map((name) => ({ name, remove: true }))),
  );
  assertEquals(historyOf(churned).users.length, REMOVED_USERS_MAX);
  assertEquals(takenOf(churned, "user0", "shop"), []);
});

Deno.test("login history: an empty machine sets the default user only if that has had no password", () => {
  assertEquals(takenOf(upgraded(NEW), "default"), ["default"]);
  assertEquals(takenOf(upgraded(after(NEW, start("old", true), start("new", true))), "default"), []);
  const restoredFrom = (source: Ring) => after(NEW, start("own", false, savedLoginsOf(source)));
  assertEquals(takenOf(restoredFrom(NEW), "default"), ["default"]);
  assertEquals(takenOf(restoredFrom(after(NEW, start("old", true), start("new", true))), "default"), []);
});

Deno.test("login history: where it is incomplete, the password of a machine without a record is not taken", () => {
  const { hash } = passwordOf("file");
  const start = { isAlone: false, before: undefined, now: recordOf([], "file"), declared: new Map() };
  const takesPassword = (ring: Ring) => chooseLogins({ ...start, passwordHash: hash }, ring).takesPassword;
  assertEquals([takesPassword(NEW), takesPassword(upgraded(NEW))], [true, false]);
});

Deno.test("login history: a change that was decided by an older one is refused", () => {
  const ring = after(NEW, editing([{ name: "shop" }]), editing([{ name: "shop", remove: true }]));
  const late = {
    ...editing([{ name: "shop" }]),
    file: { lines: [], historyVersion: historyOf(NEW).version },
  };
  assertEquals(reasonOf(withLoginChange(ring, late, 0)), "stale-history");
});

Deno.test("login history: a restore takes a new password, and the source's in place of a revoked one", () => {
  const rotated = after(NEW, start("old", true), start("new", true));
  assertEquals(validAfterRestore(rotated, "old"), ["new"]);
  assertEquals(validAfterRestore(rotated, "new"), ["new"]);
  assertEquals(validAfterRestore(rotated, "own"), ["own"]);
});

Deno.test("login history: a machine supplies a password that was revoked before the upgrade", () => {
  const rotated = upgraded(after(NEW, start("old", true), start("new", true)));
  assertEquals(validAfterRestore(after(rotated, start("old", false)), "old"), ["new"]);
});

Deno.test("login history: it keeps a bounded number of times and revocations", () => {
  const names = Array.from({ length: CHANGED_USERS_MAX + 10 }, (_, i) => `user${i}`);
  const changes = ["on", "off"].map((rule) =>
    editing(names.map((name) => ({ name, rules: [rule, "nopass"] })))
  );
  const history = historyOf(after(NEW, ...changes));
  assertEquals(history.users.length, CHANGED_USERS_MAX);
  assertEquals(supersededIn(history).size, SUPERSEDED_MAX);
  assertEquals(history.isPartial, false);
});
