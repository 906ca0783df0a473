/** Finds at the target of a move what the source has revoked, by the source's login history. */

import { hasRulesOf, isOn, isOpen, type Listed, passwordsIn } from "./acl_lines.ts";
import { Acl } from "../../core/acl/rules.ts";
import { digestOfLine, digestOfLogin } from "../../core/acl/superseded.ts";
import { DEFAULT_USER } from "../../core/platform/password.ts";
import { historyOf, revocationOf, supersededIn } from "../../core/ring/login_history.ts";
import type { Ring } from "../../core/ring/ring.ts";
import type { User } from "../../proto/gen/kv/v1/ring.ts";

/** What one user of the target has, although the source has taken it away. */
export interface Revoked {
  readonly name: string;
  /** The user's line at the target. */
  readonly line: string;
  /** The user as the source has it now, or undefined if it has been removed. */
  readonly user: User | undefined;
  /** The hashes of the revoked passwords and tokens. */
  readonly passwords: readonly string[];
  /** Whether the line has rules that the source has replaced, `nopass` among them. */
  readonly hasOldRules: boolean;
}

/**
 * Returns the target's users that have something revoked. What the source has never had is not revoked.
 *
 * @param users those of the ring, with its default user
 */
export function revokedIn(there: Listed, ring: Ring, users: readonly User[]): Revoked[] {
  const history = historyOf(ring);
  const superseded = supersededIn(history);
  const past = new Map(history.users.map((user) => [user.name, user]));
  const present = new Map(users.map((user) => [user.name, user]));
  return [...there].flatMap(([name, line]): Revoked[] => {
    const user = present.get(name);
    if (user === undefined) {
      return past.has(name) ? [{ name, line, user, passwords: [], hasOldRules: true }] : [];
    }
    // The history notes no supersession of the line that it has last taken from a file.
    const wasOurs = superseded.has(digestOfLine(line)) || past.get(name)?.line === digestOfLine(line);
    const acl = new Acl(user);
    // A user that is turned off loses its logins, but keeps its passwords.
    const isTakenAway = (login: string) => isOn(line) && superseded.has(digestOfLogin(name, login));
    const passwords = passwordsIn(line).filter((hash) =>
      (name === DEFAULT_USER && revocationOf(ring, hash) !== undefined) ||
      isTakenAway(hash) || (wasOurs && !acl.passwords.has(hash))
    );
    const hasOldRules = (wasOurs && !hasRulesOf(user, line)) || (isOpen(line) && isTakenAway("nopass"));
    return passwords.length > 0 || hasOldRules ? [{ name, line, user, passwords, hasOldRules }] : [];
  });
}

/** Whether the cluster has removed a user, or revoked a password of its default user. */
export function hasRevoked(ring: Ring): boolean {
  const { users, revoked } = historyOf(ring);
  const present = new Set([DEFAULT_USER, ...ring.users?.map(({ name }) => name) ?? []]);
  return revoked.length > 0 || users.some(({ name }) => !present.has(name));
}
