/** What a server tells a caller about users, and which changes of them it takes. */

import { permissionsOf, UserRights } from "./rights.ts";
import { KvError } from "../platform/errors.ts";
import { DEFAULT_USER } from "../platform/password.ts";
import type { Caller } from "../platform/ports.ts";
import type { ChangeUserRequest } from "../../proto/gen/kv/v1/admin.ts";
import type { Identity } from "../../proto/gen/kv/v1/kv.ts";
import type { User } from "../../proto/gen/kv/v1/ring.ts";

const SETTING = ["acl|setuser", "acl|load"];

function mayRunAny(caller: Caller, titles: readonly string[]): boolean {
  return permissionsOf(caller)?.mayRunAny(titles) ?? true;
}

export function withoutHashes({ acl, ...user }: User): User {
  return { ...user, tokenHash: "", acl: acl && { rules: acl.rules.filter((rule) => rule[0] !== "#") } };
}

export function maySeeHashes(caller: Caller): boolean {
  return mayRunAny(caller, [...SETTING, "acl|list", "acl|getuser", "acl|save"]);
}

/**
 * Returns as much of the users as the caller's ACL commands need: everything, all but the password hashes, or nothing.
 */
export function usersShownTo(caller: Caller, users: readonly User[]): User[] {
  if (maySeeHashes(caller)) return [...users];
  return mayRunAny(caller, ["acl|users", "acl|dryrun", "acl|deluser"]) ? users.map(withoutHashes) : [];
}

/** Tells a caller which user it is, and which rights it has. */
export function identify(caller: Caller, ringVersion: number): Identity {
  const { name, isAdmin } = caller;
  const user = caller instanceof UserRights ? caller.user : undefined;
  return { user: name, admin: isAdmin, rights: user && withoutHashes(user), ringVersion };
}

/**
 * Checks that a caller who may at least remove users is also allowed this change.
 *
 * @throws KvError `forbidden` if it is not
 */
export function checkUserChange(caller: Caller, { change, passwords, file }: ChangeUserRequest): void {
  const onlyRemoves = change?.$case === "edits" && passwords === undefined && file === undefined
    ? change.edits.edits.every(({ name, remove }) => remove && name !== DEFAULT_USER)
    : false;
  if (onlyRemoves || mayRunAny(caller, SETTING)) return;
  throw new KvError("forbidden", `the user ${caller.name} may only run ACL DELUSER`);
}
