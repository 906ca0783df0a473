/** Changes of the users. They are stored in the ring, so every server can check them locally. */

import { isWord } from "./grants.ts";
import { Right } from "./needs.ts";
import { Acl, ADMIN_DENIALS, ALL_RIGHTS, RuleError, userWith } from "./rules.ts";
import { serverWideAfter } from "./server_wide.ts";
import { readBinary } from "../platform/bytes.ts";
import { USUAL_KEY_BYTES_MAX } from "../platform/limits.ts";
import type { ChangeUserRequest, UserEdit } from "../../proto/gen/kv/v1/admin.ts";
import { KeyAccess, type Rule, type User } from "../../proto/gen/kv/v1/ring.ts";

const DNS_LABEL = /^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/;
const NAME_BYTES_MAX = 256;
/**
 * The most grants that a user can have. Every key of every operation is checked against all of a user's grants and
 * patterns.
 */
const GRANTS_MAX = 64;
export const RULE_BYTES_MAX = 64 << 10;

/** Why no user can have this name, a binary string; undefined if one can. */
export function nameFault(name: string): string | undefined {
  if (!isWord(name)) return "Usernames can't contain spaces or null characters";
  const isValid = name !== "" && name.length <= NAME_BYTES_MAX && !/[\u0100-\uffff]/.test(name);
  return isValid ? undefined : `a user name has 1 to ${NAME_BYTES_MAX} bytes`;
}

/** Why a certificate cannot carry this user name; undefined if it can. */
export function certificateNameFault(name: string): string | undefined {
  if (DNS_LABEL.test(name)) return undefined;
  return `"${name}" is not a valid user name for a certificate: ` +
    "use 1 to 63 lowercase letters, digits and dashes, with no dash at either end";
}

/** Builds a request that applies the edits of users atomically. */
export function editing(edits: readonly (Pick<UserEdit, "name"> & Partial<UserEdit>)[]): ChangeUserRequest {
  const whole = edits.map((edit) => ({ rules: [], remove: false, initial: undefined, ...edit }));
  return { name: "", change: { $case: "edits", edits: { edits: whole } } };
}

/** The users after the change, or a string if it is refused. */
export function withUserChange(users: readonly User[], request: ChangeUserRequest): readonly User[] | string {
  const byName = new Map(users.map((user) => [user.name, user]));
  for (const step of request.change?.$case === "edits" ? request.change.edits.edits : [request]) {
    const before = byName.get(step.name);
    const after = nameFault(step.name) ?? ("rules" in step ? edited(before, step) : changed(before, step));
    if (typeof after === "string") return after;
    if (after === undefined) byName.delete(step.name);
    else byName.set(step.name, after);
  }
  return [...byName.values()].sort((a, b) => a.name < b.name ? -1 : 1);
}

function edited(
  user: User | undefined,
  { name, rules, remove, initial }: UserEdit,
): User | string | undefined {
  if (remove) return undefined;
  const tooLong =
    `the rules of ${name} are too long (limit: ${RULE_BYTES_MAX} bytes, ${GRANTS_MAX} prefixes)`;
  if ([...initial?.acl?.rules ?? [], ...rules].join(" ").length > RULE_BYTES_MAX) return tooLong;
  try {
    const acl = new Acl({ ...user ?? initial ?? userWith(name), name }).apply(rules);
    if (acl.rules.join(" ").length > RULE_BYTES_MAX || acl.grants.length > GRANTS_MAX) return tooLong;
    const { serverWide: before, ...edited } = acl.toUser();
    const serverWide = serverWideAfter(before, rules, acl);
    return serverWide === undefined ? edited : { ...edited, serverWide };
  } catch (error) {
    if (error instanceof RuleError) return `a rule for ${name} is refused: ${error.message}`;
    throw error;
  }
}

function changed(user: User | undefined, { name, change }: ChangeUserRequest): User | string | undefined {
  if (change?.$case === "add") {
    if (user !== undefined) return `user ${name} already exists. To issue a new token, remove the user first`;
    return { name, tokenHash: change.add, admin: false, rules: [] };
  }
  if (user === undefined) return `there is no user ${name}: see kv user list`;
  if (change?.$case === "remove") return undefined;
  if (change?.$case === "admin") return withAdmin(user, change.admin);
  return change?.$case === "allow"
    ? withGrant(user, change.allow)
    : "this server does not know this kind of change";
}

function withAdmin(user: User, admin: boolean): User {
  if (user.acl === undefined) return { ...user, admin };
  const rules = admin ? ALL_RIGHTS : ["resetkeys", "resetchannels", "clearselectors", ...ADMIN_DENIALS];
  return { ...new Acl(user).apply(rules).toUser(), rules: user.rules };
}

function withGrant(user: User, grant: Rule): User | string {
  const prefix = readBinary(grant.prefix);
  if (prefix.length > USUAL_KEY_BYTES_MAX) {
    return `the prefix has ${prefix.length} bytes, over the limit of ${USUAL_KEY_BYTES_MAX}`;
  }
  if (prefix === "" && grant.access === KeyAccess.NONE) return { ...withAdmin(user, false), rules: [] };
  if (user.acl !== undefined && isOverridden(user, prefix, grant.access)) {
    return `a key pattern of ${user.name} may allow more for this prefix: change the patterns with kv user set`;
  }
  const others = user.rules.filter((rule) => readBinary(rule.prefix) !== prefix);
  if (others.length >= GRANTS_MAX) {
    return `${user.name} has ${GRANTS_MAX} rules already, and cannot have more`;
  }
  return { ...user, rules: [...others, grant] };
}

/**
 * Whether a key pattern of the user may give more than `access` within the prefix. A grant cannot take away what a
 * pattern gives.
 */
function isOverridden(user: User, prefix: string, access: KeyAccess): boolean {
  const withheld = access === KeyAccess.WRITE ? 0 : access === KeyAccess.READ ? Right.Write : Right.Both;
  return new Acl(user).selectors.flatMap(({ keys }) => [...keys]).some(([pattern, right]) => {
    const start = pattern.split(/[*?[\\]/, 1)[0]!;
    return (right & withheld) !== 0 && (start.startsWith(prefix) || prefix.startsWith(start));
  });
}
