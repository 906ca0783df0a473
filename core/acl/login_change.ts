/** A change of the users and passwords at the master, and what the ring remembers of it. */

import { defaultUserOf, isRequirepass, withConfigured, withLogins } from "./passwords.ts";
import { KvError } from "../platform/errors.ts";
import { Acl } from "./rules.ts";
import { digestsOf } from "./superseded.ts";
import { DEFAULT_USER } from "../platform/password.ts";
import {
  historyOf,
  type LoginEvents,
  remembering,
  revocationOf,
  STALE_HISTORY,
  UNKNOWN_HISTORY,
} from "../ring/login_history.ts";
import { membersOf, type Ring } from "../ring/ring.ts";
import type { ChangeUserRequest, ConfiguredPassword } from "../../proto/gen/kv/v1/admin.ts";
import type { SavedLogins, User } from "../../proto/gen/kv/v1/ring.ts";

/**
 * Applies a change of users or passwords, and records it in the login history. Returns the new ring, or a message or an
 * error if the change is refused.
 *
 * @param nowMs the master's Unix time
 */
export function withLoginChange(
  ring: Ring,
  request: ChangeUserRequest,
  nowMs: number,
): Ring | string | KvError {
  const { file, passwords: { configured, restored } = {} } = request;
  const { version } = historyOf(ring);
  if ((file?.historyVersion ?? version) !== version) {
    return new KvError("refused", STALE_HISTORY, { reason: "stale-history" });
  }
  const after = configured !== undefined && restored !== undefined
    ? withRestored(ring, restored, configured)
    : withLogins(ring, request);
  if (typeof after === "string") return after;
  const names = new Set(after.users?.map(({ name }) => name));
  const isByCommand = file === undefined && configured === undefined;
  const former = [...validHashes(ring), ...unrememberedRevocation(after, configured) ?? []];
  const time = isByCommand ? { atMs: Math.floor(nowMs) } : {};
  return remembering(after, {
    ...userEventsOf(ring, after, request, Math.floor(nowMs)),
    removed: (ring.users ?? []).map(({ name }) => name).filter((name) => !names.has(name)),
    revoked: [...new Set(former)].map((hash) => ({ hash, isByCommand, ...time })),
    valid: validHashes(after),
  });
}

type UserEvents = Pick<LoginEvents, "changed" | "superseded" | "granted">;

/**
 * Returns what the login history records of a request: when each user changed, and which logins and rights a command
 * has revoked. That keeps an older `user` line in a file from undoing the change.
 */
function userEventsOf(before: Ring, after: Ring, request: ChangeUserRequest, nowMs: number): UserEvents {
  const { file, passwords } = request;
  // A line that a start brings counts from the time of its edit. ACL LOAD counts from now, as other commands do.
  const isStart = file?.historyVersion !== undefined || passwords?.configured !== undefined;
  const lines = (file?.lines ?? []).map(({ name, line, changedAtMs }) =>
    changedAtMs === undefined ? { name, line } : { name, line, changedAtMs }
  );
  const former = usersNamedBy(request, before);
  const present = usersNamedBy(request, after);
  const names = [...former.keys()].filter((name) =>
    JSON.stringify(former.get(name)) !== JSON.stringify(present.get(name))
  );
  const times = isStart ? [] : names.map((name) => ({ name, changedAtMs: nowMs }));
  // The line that the cluster has last taken is known to be spent, and a later edit may return to it.
  const taken = new Set(historyOf(before).users.map(({ line }) => line));
  const lost = isStart || file !== undefined ? [] : names.flatMap((name) => digestsOf(former.get(name)));
  return {
    changed: [...lines, ...times],
    superseded: lost.filter((digest) => !taken.has(digest)),
    granted: names.flatMap((name) => digestsOf(present.get(name))),
  };
}

/** Users by name. The value is undefined for a user that does not exist. */
type Users = Map<string, User | undefined>;

function usersNamedBy({ name, change }: ChangeUserRequest, ring: Ring): Users {
  const names = change?.$case === "edits" ? change.edits.edits.map(({ name }) => name) : [name];
  const stored = new Map(ring.users?.map((user) => [user.name, user]));
  return new Map(names.map((name) => [name, name === DEFAULT_USER ? defaultUserOf(ring) : stored.get(name)]));
}

/**
 * Returns the hash of a machine's configured password if the cluster no longer accepts it, but the ring has no record
 * of its revocation. That happens if it was revoked before the upgrade at which the ring began to keep such records.
 */
export function unrememberedRevocation(
  ring: Ring,
  configured: ConfiguredPassword | undefined,
): [string] | undefined {
  const hash = configured?.password?.hash;
  if (hash === undefined || !historyOf(ring).isPartial) return undefined;
  return validHashes(ring).has(hash) || revocationOf(ring, hash) !== undefined ? undefined : [hash];
}

/** Returns the hashes of the default user's passwords that open any port. */
function validHashes(ring: Ring): Set<string> {
  const known = ring.passwords?.known.map(({ hash }) => hash) ?? [];
  return new Set([...new Acl(defaultUserOf(ring)).passwords, ...known]);
}

/**
 * Returns the ring of a cluster that starts from an archive. It inherits the archive's login history, and gets the
 * password that its loader is configured with. If the source had revoked that password, the source's passwords take its
 * place.
 */
function withRestored(before: Ring, saved: SavedLogins, configured: ConfiguredPassword): Ring {
  const version = historyOf(before).version + 1;
  const ring = {
    ...before,
    loginHistory: { ...saved.history ?? UNKNOWN_HISTORY, isRestored: true, version },
  };
  if (configured.password === undefined) return ring;
  const members = membersOf(ring).map(({ ref }) => ref.id);
  const known = (saved.passwords?.known ?? []).map((each) => ({
    ...each,
    machines: isRequirepass(each) ? members : [],
  }));
  const inherited = { ...ring, passwords: { isRequired: true, known } };
  const isRevoked = revocationOf(ring, configured.password.hash) !== undefined;
  // Without a successor, refusing the password would leave the cluster open.
  if (isRevoked && !new Acl(defaultUserOf(inherited)).takesAnyPassword) return inherited;
  return withConfigured(ring, { ...configured, isChanged: true });
}
