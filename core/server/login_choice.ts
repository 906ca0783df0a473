/** Applies the rule of `directives.ts` to the users and the password in a machine's files. */

import type { Declaration } from "./declarations.ts";
import { isOlder, overridesCluster } from "./directives.ts";
import type { LoginRecord } from "./login_record.ts";
import { defaultUserOf, storedDefault } from "../acl/passwords.ts";
import { Acl, userWith } from "../acl/rules.ts";
import { DIGEST_DIGITS, digestsOf } from "../acl/superseded.ts";
import { DEFAULT_USER } from "../platform/password.ts";
import { historyOf, revocationOf, supersededIn } from "../ring/login_history.ts";
import type { Ring } from "../ring/ring.ts";
import type { PastUser } from "../../proto/gen/kv/v1/ring.ts";

/** What a starting machine knows of the users and the password in its files. */
export interface Start {
  readonly isAlone: boolean;
  /** What the machine's files said at its last start, if it has a record. `now` is what they say at this start. */
  readonly before: LoginRecord | undefined;
  readonly now: LoginRecord;
  /** The users that the files declare now, by name. */
  readonly declared: ReadonlyMap<string, Declaration>;
  readonly passwordHash: string | undefined;
  /** When the file with the `requirepass` was last written. */
  readonly passwordEditedAtMs?: number | undefined;
}

/** Which users, and whether the password, the cluster takes from a starting machine's configuration files. */
export interface LoginChoice {
  /** The users to set or, if their lines were deleted, to remove. */
  readonly taken: ReadonlySet<string>;
  /** The users whose lines are new to this machine, but are not applied, because the cluster's own state prevails. */
  readonly overruled: ReadonlySet<string>;
  readonly takesPassword: boolean;
}

/**
 * Decides which users, and whether the password, the cluster takes from a machine's files. `ring` is the newest that
 * the machine has.
 */
export function chooseLogins(start: Start, ring: Ring): LoginChoice {
  const { isAlone, before, now } = start;
  const history = historyOf(ring);
  const hasRecord = before !== undefined;
  // The first start of a restored server is that of a new machine in an old cluster.
  const isExempt = isAlone && (hasRecord || !history.isRestored);
  const past = new Map(history.users.map((user) => [user.name, user]));
  const superseded = supersededIn(history);
  const present = new Set(ring.users?.map(({ name }) => name));
  const taken = new Set<string>();
  const overruled = new Set<string>();
  for (const name of new Set([...now.users.keys(), ...before?.users.keys() ?? []])) {
    const isEdited = before?.users.get(name) !== now.users.get(name);
    const isSpent = past.get(name)?.line === pastUserOf(name, now).line;
    const isOvertaken = isEdited && isOutdated(start.declared.get(name), past.get(name), superseded);
    const wasEverSet = name === DEFAULT_USER
      ? wasDefaultEverSet(ring, past.has(name))
      : present.has(name) || past.has(name) || history.isPartial;
    const overrides = isExempt
      ? isEdited || !before?.overruled.has(name)
      : overridesCluster({ hasRecord, isEdited, isSpent, isOvertaken, wasEverSet });
    if (overrides) taken.add(name);
    else if (isEdited || isAlone) overruled.add(name);
  }
  return { taken, overruled, takesPassword: takesPassword(start, ring, isExempt) };
}

/**
 * Whether a `user` line in a file would undo a later change of that user. That is so if the file is older than the
 * change. The file may have been saved again since, so it is also so if the line grants what a command has revoked. A
 * deleted line is never outdated: it can only revoke.
 */
function isOutdated(
  line: Declaration | undefined,
  past: PastUser | undefined,
  superseded: ReadonlySet<string>,
): boolean {
  if (line === undefined) return false;
  if (isOlder(line.editedAtMs, past?.changedAtMs)) return true;
  return digestsOf(userWith(line.name, line.rules)).some((digest) => superseded.has(digest));
}

/**
 * Returns the entry for the ring's login history that identifies this user's line in a machine's files: the name, and a
 * digest of the line.
 */
export function pastUserOf(name: string, { users }: LoginRecord): PastUser {
  return { name, line: users.get(name)?.slice(0, DIGEST_DIGITS) ?? "" };
}

/**
 * Whether the cluster has ever set the default user or its passwords. No command removes this user, so the ring shows
 * whether it has changed. Passwords count, since its line would also replace those of `requirepass`, which its stored
 * rules need not name. An open default user counts as unset after a restore, which must never leave it open.
 */
function wasDefaultEverSet(ring: Ring, isInHistory: boolean): boolean {
  const { isRestored, revoked } = historyOf(ring);
  if (isRestored && new Acl(defaultUserOf(ring)).accepts("")) return false;
  // The password of a restored cluster may be the one that this very start has brought.
  const hasHadPassword = revoked.length > 0 || (!isRestored && ring.passwords?.isRequired === true);
  return isInHistory || storedDefault(ring) !== undefined || hasHadPassword;
}

/**
 * Whether the cluster adopts the `requirepass` in a starting machine's file. A file can bring back a password that
 * another edit of a file has replaced, but not one that a command has revoked.
 */
function takesPassword(start: Start, ring: Ring, isExempt: boolean): boolean {
  const { before, now, passwordHash, passwordEditedAtMs } = start;
  const isEdited = before?.password !== now.password;
  if (isExempt) return isEdited;
  const isValid = passwordHash !== undefined && new Acl(defaultUserOf(ring)).passwords.has(passwordHash);
  const precedesRevocation = historyOf(ring).revoked.some(({ atMs }) => isOlder(passwordEditedAtMs, atMs));
  return isEdited && overridesCluster({
    hasRecord: before !== undefined,
    isEdited,
    isSpent: revocationOf(ring, passwordHash)?.isByCommand === true,
    // A machine must move to a valid password in any case, or it would keep its former one valid.
    isOvertaken: precedesRevocation && !isValid,
    // A ring with a partial history may come from a cluster whose password only its servers knew.
    wasEverSet: ring.passwords !== undefined || historyOf(ring).isPartial,
  });
}
