/** The users in a backup: how they are read from a cluster, stored as JSON, and added to another cluster. */

import { bytesField, FieldError, objectOf } from "../json.ts";
import { editing, withUserChange } from "../../acl/users.ts";
import type { Client } from "../../client/api.ts";
import { readBinary } from "../../platform/bytes.ts";
import { KvError, messageOf } from "../../platform/errors.ts";
import { jsonField } from "../../platform/text.ts";
import { membersOf, type Ring } from "../../ring/ring.ts";
import type { ChangeUserRequest } from "../../../proto/gen/kv/v1/admin.ts";
import { KeyAccess, type Rule, type User } from "../../../proto/gen/kv/v1/ring.ts";

/** The word for each access level in a backup, indexed by {@link KeyAccess}. */
const ACCESS_WORDS = ["none", "read", "write"];
const TOKEN_HASH = /^([0-9a-f]{64})?$/;

/** The users of the cluster; undefined if this client may not see them. */
export async function usersOf(client: Client, ring: Ring): Promise<readonly User[] | undefined> {
  // Only an admin gets them all, with their hashes. A call for admins shows whether this client is one.
  let failure: unknown = new KvError("unavailable", "the cluster has no data node");
  for (const { ref } of membersOf(ring)) {
    try {
      await client.admin.copies(ref, []);
      return ring.users ?? [];
    } catch (error) {
      if (error instanceof KvError && error.code === "forbidden") return undefined;
      failure = error;
    }
  }
  throw failure;
}

/**
 * Returns a user's JSON for a backup. An old ring may hold any hash and any access level, so invalid ones are
 * replaced by what they amount to.
 */
export function userToJson(
  { name, tokenHash, admin, rules, acl, serverWide }: User,
): Readonly<Record<string, unknown>> {
  return {
    name,
    tokenHash: TOKEN_HASH.test(tokenHash) ? tokenHash : "",
    admin,
    rules: rules.map(({ prefix, access }) => ({
      ...jsonField("prefix", prefix),
      access: ACCESS_WORDS[Math.max(KeyAccess.NONE, Math.min(KeyAccess.WRITE, access))],
    })),
    ...acl && { acl: acl.rules },
    ...serverWide !== undefined && { serverWide },
  };
}

/** Parses the users of a backup or an archive. @throws FieldError unless a master would accept every user */
export function usersFromJson(json: unknown): User[] {
  if (!Array.isArray(json)) throw new FieldError('"users" is not an array');
  const users = json.map(userFromJson);
  if (new Set(users.map(({ name }) => name)).size < users.length) throw new FieldError("a user occurs twice");
  return users;
}

function userFromJson(json: unknown): User {
  const { name, tokenHash, admin, rules, acl, serverWide } = objectOf(json, "a user");
  const isWellFormed = typeof name === "string" && typeof tokenHash === "string" &&
    TOKEN_HASH.test(tokenHash) && typeof admin === "boolean" && Array.isArray(rules);
  if (!isWellFormed) throw new FieldError('a user needs "name", "tokenHash", "admin" and "rules"');
  if (acl !== undefined && !(Array.isArray(acl) && acl.every((rule) => typeof rule === "string"))) {
    throw new FieldError('"acl" is not an array of strings');
  }
  const user = {
    name,
    tokenHash,
    admin,
    rules: rules.map(ruleFromJson),
    ...acl && { acl: { rules: acl } },
    ...typeof serverWide === "string" && { serverWide },
  };
  let users: readonly User[] | string = [];
  for (const change of changesFor(user, [])) {
    users = withUserChange(users, { name, change });
    if (typeof users === "string") {
      throw new FieldError("a user has an invalid name, or rules beyond the limits");
    }
  }
  return users[0]!;
}

function ruleFromJson(json: unknown): Rule {
  const fields = objectOf(json, "a rule");
  const access = ACCESS_WORDS.indexOf(fields["access"] as string);
  if (access < 0) throw new FieldError('"access" is not none, read or write');
  return { prefix: bytesField(fields, "prefix"), access };
}

/**
 * Returns the requests that create a user with all its rights. The access rules in `first` are sent ahead of the user's
 * full list, which repeats them.
 */
function changesFor(user: User, first: readonly Rule[]): ChangeUserRequest["change"][] {
  if (user.acl !== undefined) return [editing([{ name: user.name, initial: user }]).change];
  return [
    { $case: "add", add: user.tokenHash },
    ...[...first, ...user.rules].map((allow) => ({ $case: "allow" as const, allow })),
    ...user.admin ? [{ $case: "admin" as const, admin: true }] : [],
  ];
}

/**
 * Returns the access rules that allow less under their key prefix than the rule of a shorter prefix does, the longest
 * prefix first.
 */
function restrictions(rules: readonly Rule[]): Rule[] {
  const restricts = (rule: Rule, wider: Rule) =>
    rule.access < wider.access && readBinary(rule.prefix).startsWith(readBinary(wider.prefix));
  return rules.filter((rule) => rules.some((wider) => restricts(rule, wider)))
    .sort((a, b) => b.prefix.length - a.prefix.length);
}

/** Whether two users have the same token and rights. */
export function isSameUser(a: User, b: User): boolean {
  return JSON.stringify(userToJson(a)) === JSON.stringify(userToJson(b));
}

/**
 * Adds a user, one right at a time. Restrictions come first, so the user never has more rights than in the end. Resolves
 * with the version of the ring that has them all.
 */
export async function addUser(client: Client, user: User): Promise<number> {
  const { name } = user;
  let ringVersion = 0;
  let isAdded = false;
  try {
    for (const change of changesFor(user, restrictions(user.rules))) {
      ringVersion = (await client.admin.changeUser({ name, change })).version;
      isAdded = true;
    }
    return ringVersion;
  } catch (cause) {
    const code = cause instanceof KvError ? cause.code : "internal";
    const mayExist = isAdded || code === "outcome-unknown";
    const advice = mayExist ? `. The user may lack rights: first run kv user remove ${name}` : "";
    const message = `the user ${name} was not restored: ${messageOf(cause)}${advice}`;
    throw new KvError(mayExist ? "outcome-unknown" : code, message, {}, { cause });
  }
}
