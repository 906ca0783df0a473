/**
 * The passwords of the default user, which the ring has for all ports of its servers.
 *
 * A _requirepass_ is a password that a machine holds, because it is configured with it or CONFIG SET has given it. While
 * the stored rules of the default user name no password, the user has these.
 */

import { Acl, OPEN_DEFAULT } from "./rules.ts";
import { editing, withUserChange } from "./users.ts";
import { known } from "../platform/assert.ts";
import { DEFAULT_USER } from "../platform/password.ts";
import { hashOfPassword, tokenHashOfPassword } from "../platform/password_hash.ts";
import { membersOf, type Ring } from "../ring/ring.ts";
import type { ChangeUserRequest, ConfiguredPassword, UserEdit } from "../../proto/gen/kv/v1/admin.ts";
import type { Password, User } from "../../proto/gen/kv/v1/ring.ts";

/** The part of a ring that says who can log in. */
export type LoginState = Pick<Ring, "users" | "passwords">;

/** The holder of a requirepass that no member has. Such a password expires when a member gets a later one. */
export const NO_MEMBER = "no member";

/** What the ring stores of a password, which is given as a binary string. */
export function passwordOf(password: string): Password {
  return { hash: hashOfPassword(password), tokenHash: tokenHashOfPassword(password), machines: [] };
}

/**
 * Returns the passwords that these rules add in clear text, if `name` is the default user. It returns none for other
 * users.
 */
export function passwordsIn(name: string, rules: readonly string[]): Password[] {
  if (name !== DEFAULT_USER) return [];
  return rules.filter((rule) => rule[0] === ">").map((rule) => passwordOf(rule.slice(1)));
}

/**
 * Returns the default user if the ring stores ACL rules for it. A user of that name from `kv user add` has no rules,
 * and does not count.
 */
export function storedDefault({ users = [] }: LoginState): User | undefined {
  return users.find(({ name, acl }) => name === DEFAULT_USER && acl !== undefined);
}

function storedAcl(state: LoginState): Acl {
  return new Acl(storedDefault(state) ?? OPEN_DEFAULT);
}

/** Whether some machine has this password as its `requirepass`. */
export function isRequirepass({ machines }: Password): boolean {
  return machines.length > 0;
}

/**
 * The passwords that the default user has although its stored rules do not name them.
 *
 * @param own the password that this process was started with. It counts only while the ring has no requirepass
 */
export function impliedPasswords(state: LoginState, own?: Password): Password[] {
  if (!storedAcl(state).takesAnyPassword) return [];
  const held = state.passwords?.known.filter(isRequirepass) ?? [];
  return held.length > 0 || own === undefined ? held : [own];
}

/**
 * Returns the default user as logins see it: its stored rules, plus the `requirepass` passwords that apply without
 * being named in them.
 */
export function defaultUserOf(state: LoginState, own?: Password): User {
  return storedAcl(state).apply(impliedPasswords(state, own).map(({ hash }) => `#${hash}`)).toUser();
}

/**
 * The passwords that open the gRPC port without TLS; undefined if it needs none. That port gives all rights, so it takes
 * only a requirepass while rules restrict the default user.
 */
export function grpcPortPasswords(state: LoginState, own?: Password): Password[] | undefined {
  const { passwords } = state;
  if (passwords === undefined) return own && [own];
  if (!passwords.isRequired && own === undefined) return undefined;
  const mayDoAll = isUnrestricted(defaultUserOf(state));
  return [
    ...passwords.known.filter((each) => mayDoAll || isRequirepass(each)),
    ...impliedPasswords(state, own),
  ];
}

function isUnrestricted(user: User): boolean {
  return user.admin && new Acl(user).isOn;
}

/** The ring with these users and passwords, or a string if that is refused. It leaves the history alone. */
export function withLogins(ring: Ring, request: ChangeUserRequest): Ring | string {
  const users = withUserChange(ring.users ?? [], keepingImplied(ring, request));
  if (typeof users === "string") return users;
  const { added = [], requirepass, configured } = request.passwords ?? {};
  const edited = afterEdits(ring, { ...ring, users }, editsOfDefault(request), added);
  if (requirepass !== undefined) return withRequirepass(edited, requirepass);
  return configured === undefined ? edited : withConfigured(edited, configured, ring.passwords === undefined);
}

function editsOfDefault({ change }: ChangeUserRequest): UserEdit[] {
  return change?.$case === "edits" ? change.edits.edits.filter(({ name }) => name === DEFAULT_USER) : [];
}

/**
 * Rewrites each edit that adds or removes a password of the default user, so that it first adds the `requirepass`
 * passwords that the user's rules do not name. Otherwise the edit would invalidate them.
 */
function keepingImplied(ring: Ring, request: ChangeUserRequest): ChangeUserRequest {
  if (request.change?.$case !== "edits") return request;
  const implied = impliedPasswords(ring).map(({ hash }) => `#${hash}`);
  return editing(request.change.edits.edits.map((edit) => {
    const changesOne = edit.name === DEFAULT_USER && edit.rules.some((rule) => /^[#!]/.test(rule));
    return changesOne ? { ...edit, rules: [...implied, ...edit.rules] } : edit;
  }));
}

/** Forgets the passwords that the default user has lost, and notes those that it has gained. */
function afterEdits(before: Ring, after: Ring, edits: readonly UserEdit[], added: readonly Password[]): Ring {
  // The machines then announce the passwords that they are configured with.
  if (storedAcl(after).takesAnyPassword && !storedAcl(before).takesAnyPassword) {
    return { ...after, passwords: undefined };
  }
  const user = defaultUserOf(after);
  const present = new Acl(user).passwords;
  const former = new Acl(defaultUserOf(before)).passwords;
  const all = [...before.passwords?.known ?? []];
  for (const { hash, tokenHash } of added) {
    if (present.has(hash) && !all.some((each) => each.hash === hash)) {
      all.push({ hash, tokenHash, machines: [] });
    }
  }
  if (all.length === 0) return after;
  // An import, a restore or a file replaces the whole user. That must not shut the operator's tools out.
  const isReplaced = !edits.some(({ rules }) => removesPasswords(rules));
  const hasSuccessor = isUnrestricted(user) && all.some(({ hash }) => present.has(hash));
  const keepsRequirepass = isReplaced && !hasSuccessor;
  const stays = (password: Password) =>
    present.has(password.hash) ||
    (isRequirepass(password) && (!former.has(password.hash) || keepsRequirepass));
  return { ...after, passwords: { isRequired: true, known: all.filter(stays) } };
}

function removesPasswords(rules: readonly string[]): boolean {
  return rules.some((rule) => /^(!|resetpass$)/i.test(rule)) && !rules.some((rule) => /^reset$/i.test(rule));
}

/** Returns the ring after CONFIG SET requirepass: every member holds this password, and no other is left. */
function withRequirepass(ring: Ring, { hash, tokenHash }: Password): Ring {
  const machines = membersOf(ring).map(({ ref }) => ref.id);
  return { ...ring, passwords: { isRequired: true, known: [{ hash, tokenHash, machines }] } };
}

/**
 * Returns the ring after a machine has announced its `requirepass`, or the same object if nothing changes.
 *
 * @param isFirst true if no machine has announced one before. Otherwise a password is added only if the machine's
 * setting has changed
 */
export function withConfigured(
  ring: Ring,
  configured: ConfiguredPassword,
  isFirst = ring.passwords === undefined,
): Ring {
  const { machine, password, isChanged, declaresDefault } = configured;
  const before = ring.passwords?.known ?? [];
  const acl = storedAcl(ring);
  const holdsOne = before.some(({ machines }) => machines.includes(machine));
  const isValid = password !== undefined &&
    (acl.passwords.has(password.hash) || before.some(({ hash }) => hash === password.hash));
  const moves = isChanged || isFirst || (isValid && !holdsOne);
  const all = moves ? heldBy(before, machine, password) : before;
  const left = isChanged ? before.find((each) => each.machines.includes(machine)) : undefined;
  const ended = endedAmong(ring, all, left);
  if (!moves && ended.length === 0) return ring;

  const isOpened = acl.takesAnyPassword && all.every((each) => ended.includes(each) || !isRequirepass(each));
  if (left !== undefined && isOpened && !declaresDefault && membersOf(ring).length > 1) {
    return keeping(ring, left);
  }

  // A setting that is merely removed leaves the user's rules as they are, or it could open the server.
  if (!acl.takesAnyPassword && !declaresDefault && password !== undefined) {
    if (isChanged) acl.apply([`#${password.hash}`]);
    for (const { hash } of ended) acl.passwords.delete(hash);
  }
  const stored = storedDefault(ring);
  const kept = all
    .map((each) => ended.includes(each) ? { ...each, machines: [] } : each)
    .filter((each) => isRequirepass(each) || acl.passwords.has(each.hash));
  return {
    ...ring,
    ...stored &&
      { users: known(ring.users, "the users").map((user) => user === stored ? acl.toUser() : user) },
    passwords: { isRequired: kept.length > 0, known: kept },
  };
}

/**
 * Returns the ring in which the default user keeps the password that the last machine has given up. A lost variable or
 * Secret must not open a cluster; a command can.
 */
function keeping(ring: Ring, password: Password): Ring {
  const edit = { name: DEFAULT_USER, rules: [`#${password.hash}`], initial: OPEN_DEFAULT };
  const users = withUserChange(ring.users ?? [], editing([edit]));
  return {
    ...ring,
    ...typeof users !== "string" && { users },
    passwords: { isRequired: true, known: [{ ...password, machines: [NO_MEMBER] }] },
  };
}

/**
 * Returns the passwords after the machine has switched to `password` alone. A password that thereby becomes a
 * requirepass moves to the end of the list.
 */
function heldBy(all: readonly Password[], machine: string, password: Password | undefined): Password[] {
  const held = all.find((each) => each.hash === password?.hash && isRequirepass(each));
  const others = all.filter((each) => each === held || each.hash !== password?.hash).map((each) => {
    const machines = each.machines.filter((id) => id !== machine);
    return { ...each, machines: each === held ? [...machines, machine] : machines };
  });
  if (password === undefined || held !== undefined) return others;
  return [...others, { hash: password.hash, tokenHash: password.tokenHash, machines: [machine] }];
}

/**
 * Returns the `requirepass` passwords that expire because no member is configured with them any more. One whose last
 * machine has left the cluster expires only if a member has a later one: that machine may have been the first to get a
 * new password, which the clients already use.
 *
 * @param left the password that a machine has just given up
 */
function endedAmong(ring: Ring, all: readonly Password[], left: Password | undefined): Password[] {
  const members = new Set(membersOf(ring).map(({ ref }) => ref.id));
  const isHeld = ({ machines }: Password) => machines.some((id) => members.has(id));
  const latest = all.findLastIndex(isHeld);
  return all.filter((each, i) => {
    const isSuperseded = isRequirepass(each) && i < latest;
    return !isHeld(each) && (each.hash === left?.hash || isSuperseded);
  });
}
