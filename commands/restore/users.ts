/** Adds the saved users that a cluster lacks. */

import { Acl } from "../../core/acl/rules.ts";
import { servedSlots } from "../../core/bulk/served_slots.ts";
import type { Io } from "../framework/io.ts";
import type { Summary } from "../../core/bulk/backup/reader.ts";
import type { SavedData } from "../../core/bulk/backup/saved_data.ts";
import { addUser, isSameUser } from "../../core/bulk/backup/users.ts";
import type { Client } from "../../core/client/api.ts";
import { KvError } from "../../core/platform/errors.ts";
import { countOf } from "../../core/platform/quantities.ts";
import { systemClock } from "../../core/platform/system.ts";
import { historyOf, revocationOf } from "../../core/ring/login_history.ts";
import type { Ring } from "../../core/ring/ring.ts";
import type { User } from "../../proto/gen/kv/v1/ring.ts";

export interface UserOptions {
  readonly io: Io;
  readonly noun: SavedData["noun"];
  /** Whether missing users are added. If it is undefined, they are added unless this cluster has removed them. */
  readonly addsMissing: boolean | undefined;
  readonly hasTls: boolean;
}

/** Returns the users to add, and reports every other difference. */
export async function usersToAdd(
  { io, noun, addsMissing, hasTls }: UserOptions,
  client: Client,
  summary: Summary,
): Promise<User[]> {
  if (summary.users === undefined) {
    if (hasTls) {
      io.err(
        `warning: the ${noun} has no users, because it is old or a non-admin made it. See kv help user`,
      );
    }
    return [];
  }
  const ring = await client.ring();
  const { users = [] } = ring;
  const present = new Map(users.map((user) => [user.name, user]));
  for (const user of summary.users) {
    if (isSameUser(user, present.get(user.name) ?? user)) continue;
    io.err(`the user ${user.name} exists with another token or other rights, and stays as it is`);
  }
  const saved = new Set(summary.users.map(({ name }) => name));
  for (const { name } of users) {
    if (!saved.has(name)) io.err(`the user ${name} is not in the ${noun}, and stays`);
  }
  const missing = summary.users.filter(({ name }) => !present.has(name));
  // An admin has removed the missing users that this cluster has ever had, perhaps for a leaked token.
  const isAdded = (user: User) =>
    addsMissing ?? (ring.clusterId !== summary.clusterId && !hasHad(ring, user));
  const left = missing.filter((user) => !isAdded(user));
  if (left.length > 0) {
    io.err(`not restored: ${namesOf(left)}. --users yes adds missing users, with their old tokens`);
  }
  return missing.filter(isAdded);
}

/** Whether the cluster's history knows the user, or has revoked one of its passwords. */
function hasHad(ring: Ring, user: User): boolean {
  return historyOf(ring).users.some(({ name }) => name === user.name) ||
    new Acl(user).passwords.values().some((hash) => revocationOf(ring, hash) !== undefined);
}

/**
 * Adds the saved users that the cluster lacks. It runs after the keys, so that a restored user does not see half of
 * them.
 */
export async function restoreUsers(options: UserOptions, client: Client, summary: Summary): Promise<void> {
  const missing = await usersToAdd(options, client, summary);
  if (missing.length === 0) return;
  const names = namesOf(missing);
  let ringVersion = 0;
  try {
    for (const user of missing) ringVersion = await addUser(client, user);
    await servedSlots(client, systemClock, ringVersion);
  } catch (cause) {
    if (ringVersion === 0 || !(cause instanceof KvError)) throw cause;
    throw new KvError("outcome-unknown", `only some of ${names} may work: ${cause.message}`, {}, { cause });
  }
  options.io.err(`restored with tokens and rights: ${names}`);
}

function namesOf(users: readonly User[]): string {
  return `${countOf(users.length, "user")} (${users.map(({ name }) => name).join(", ")})`;
}
