/**
 * The ring's memory of removed users, revoked passwords, and the lines that it has taken from the machines' files.
 * Without it, a user who was deleted would look like one that an old file has newly declared.
 */

import type { Ring } from "./ring.ts";
import type { LoginHistory, PastUser, RevokedPassword, SavedLogins } from "../../proto/gen/kv/v1/ring.ts";

/** The most removed users that the history remembers. It is bounded, because every server gets each ring whole. */
export const REMOVED_USERS_MAX = 1000;
export const REVOKED_PASSWORDS_MAX = 100;
/**
 * The most users for which the ring remembers when they were last changed, among those that no machine's configuration
 * or ACL file has declared.
 */
export const CHANGED_USERS_MAX = 1000;
export const SUPERSEDED_MAX = 1000;

/** The message that refuses a change of the users, because the machine has based it on an outdated login history. */
export const STALE_HISTORY = "the users have changed meanwhile";

const EMPTY: LoginHistory = { users: [], revoked: [], isPartial: false, isRestored: false, version: 0 };
/** The login history of a cluster or an archive from a release that kept none. */
export const UNKNOWN_HISTORY: LoginHistory = { ...EMPTY, isPartial: true };

/** The ring's login history, which is empty until a login changes. */
export function historyOf(ring: Ring): LoginHistory {
  return ring.loginHistory ?? EMPTY;
}

/** What the archive stores beside the users. */
export function savedLoginsOf(ring: Ring): SavedLogins {
  return { history: historyOf(ring), passwords: ring.passwords };
}

/** The record of the default user losing the password with this hash, or undefined if there is none. */
export function revocationOf(ring: Ring, hash: string | undefined): RevokedPassword | undefined {
  return historyOf(ring).revoked.find((each) => each.hash === hash);
}

/** The digests of the passwords and rights that commands have taken away, oldest first. See `acl/superseded.ts`. */
export function supersededIn({ superseded }: LoginHistory): Set<string> {
  return new Set(superseded?.split(" "));
}

/** What a change of the logins adds to the history. */
export interface LoginEvents {
  readonly removed: readonly string[];
  /** The users that have changed, each with the new fields of its record in the history. */
  readonly changed: readonly PastUser[];
  /**
   * The digests of the passwords and rights that a command has taken away from users. `granted` has the digests of
   * those that the changed users have now.
   */
  readonly superseded: readonly string[];
  readonly granted: readonly string[];
  readonly revoked: readonly RevokedPassword[];
  /** The hashes of all passwords that the default user has now. */
  readonly valid: ReadonlySet<string>;
}

/**
 * Records changed or removed users and revoked passwords in the ring's `loginHistory`. The ring must already have the
 * change itself. Returns the same ring if there is nothing to record.
 */
export function remembering(ring: Ring, events: LoginEvents): Ring {
  const before = historyOf(ring);
  const { users, isCut } = pastUsers(ring, before, events);
  const revoked = [...before.revoked, ...events.revoked]
    .filter(({ hash }) => !events.valid.has(hash))
    .slice(-REVOKED_PASSWORDS_MAX);
  const superseded = supersededAfter(before, events);
  const after = { ...before, users, revoked, isPartial: before.isPartial || isCut, superseded };
  if (JSON.stringify(after) === JSON.stringify(before)) return ring;
  return { ...ring, loginHistory: { ...after, version: before.version + 1 } };
}

function supersededAfter(before: LoginHistory, { superseded, granted }: LoginEvents): string | undefined {
  const digests = supersededIn(before);
  for (const digest of superseded) digests.add(digest);
  for (const digest of granted) digests.delete(digest);
  return [...digests].slice(-SUPERSEDED_MAX).join(" ") || undefined;
}

function pastUsers(ring: Ring, before: LoginHistory, { removed, changed }: LoginEvents) {
  const past = new Map(before.users.map((user) => [user.name, user]));
  for (const user of [...removed.map((name) => ({ name })), ...changed]) {
    const known = past.get(user.name);
    past.delete(user.name);
    past.set(user.name, { ...known, ...user });
  }
  const present = new Set(ring.users?.map(({ name }) => name));
  const forgotten = [...past.keys()].filter((name) => !present.has(name)).slice(0, -REMOVED_USERS_MAX);
  const undeclared = [...past.values()].filter(({ name, line }) => line === undefined && present.has(name));
  for (const { name } of undeclared.slice(0, -CHANGED_USERS_MAX)) past.delete(name);
  for (const name of forgotten) past.delete(name);
  return { users: [...past.values()], isCut: forgotten.length > 0 };
}

/**
 * Drops the past users from the history of a ring that has no room for them. Machines then assume that any user may
 * have been removed.
 */
export function withoutPastUsers(ring: Ring): Ring {
  const history = ring.loginHistory;
  if (history === undefined) return ring;
  return { ...ring, loginHistory: { ...history, users: [], superseded: undefined, isPartial: true } };
}
