/** The parameters whose present values are in the ring, or follow from it. */

import { setPassword } from "../acl/set_user.ts";
import { maxmemoryOf, setMaxmemory } from "./maxmemory.ts";
import { isFollowing, sourceIn, sourceOf } from "./replication.ts";
import { databaseCount } from "./select.ts";
import type { Conf, ParameterName } from "../config/parameters.ts";
import type { ClientSession } from "../session.ts";
import { KvError } from "../../platform/errors.ts";
import { NO_MAXMEMORY } from "../../ring/maxmemory.ts";
import type { Ring } from "../../ring/ring.ts";
import type { User } from "../../../proto/gen/kv/v1/ring.ts";

const MASTER_WAIT_MS = 1000;
const RING_WAIT_MS = 5000;
const POLL_MS = 10;

/** Returns a parameter's value for CONFIG GET as a binary string, or undefined if it is not shown. */
type Show = (session: ClientSession) => string | undefined | Promise<string>;

/**
 * How CONFIG GET finds the values of the cluster-wide parameters. Libraries send it when they connect, so none of these
 * waits for a failover.
 */
export const SHOWN_FROM_RING: Partial<Record<ParameterName, Show>> = {
  "databases": async (session) => String(await databaseCount(session)),
  "maxmemory": async (session) => String((await maxmemoryOf(session)).bytes),
  "maxmemory-policy": async (session) => (await maxmemoryOf(session)).policy,
  "notify-keyspace-events": ({ server }) => server.keyspaceEvents.text,
  // kv's own replicas take writes. Some libraries send them none if this says yes.
  "replica-read-only": async (session) => await isFollowing(session) ? "yes" : "no",
  "replicaof": async (session) => (await sourceOf(session))?.join(" ") ?? "",
  "requirepass": ({ server }) => server.accounts.anonymous === undefined ? undefined : "",
};

/** The values that CONFIG REWRITE writes for this ring. */
export function valuesInRing({ server }: ClientSession, ring: Ring): Partial<Conf> {
  const { maxmemory = NO_MAXMEMORY, following } = ring;
  return {
    // If kv has raised or lifted the limit for a load, the file keeps the one that the user has set.
    "maxmemory": maxmemory.raisedFrom ?? maxmemory.bytes,
    "maxmemory-policy": maxmemory.policy,
    "notify-keyspace-events": server.keyspaceEvents.text,
    // The server must not take over from a `kv import --follow` at its next start.
    "replicaof": following?.runner === "server" ? sourceIn(following).map(String) : [],
  };
}

/**
 * Waits until the front end has received this version of the ring, and returns all users. The `ring` argument cannot
 * supply them: it has only the users that the session's user may list.
 *
 * @throws KvError `unavailable` if the ring does not arrive in time
 */
export async function usersAsOf(session: ClientSession, { version }: Ring): Promise<readonly User[]> {
  const { account, server: { accounts }, world: { clock } } = session;
  const untilMs = clock.monotonicMs() + RING_WAIT_MS;
  while (((await accounts.ring())?.version ?? 0) < version) {
    if (clock.monotonicMs() >= untilMs) {
      throw new KvError("unavailable", "this server has not received the latest users. See kv status");
    }
    await clock.sleep(POLL_MS);
  }
  return await accounts.users(account);
}

/**
 * Applies those of the changes that hold for the whole cluster.
 *
 * @param password the new `requirepass` as a binary string, since a password need not be text
 */
export async function changeInRing(
  session: ClientSession,
  changes: Partial<Conf>,
  password: string | undefined,
): Promise<void> {
  const classes = changes["notify-keyspace-events"];
  if (classes !== undefined) await setEvents(session, classes);
  if (password !== undefined) await setPassword(session, password);
  await setMaxmemory(session, changes.maxmemory, changes["maxmemory-policy"]);
}

/**
 * Sets `notify-keyspace-events` for the cluster. Libraries send their value at each start, so one that the ring has
 * already is accepted without a master.
 */
async function setEvents(session: ClientSession, classes: string): Promise<void> {
  const { account, server: { keyspaceEvents }, world: { clock } } = session;
  const wasStored = keyspaceEvents.isStored(classes);
  const storing = keyspaceEvents.store(classes, account.client).then(() => true, (error) => {
    if (!wasStored || !(error instanceof KvError) || error.code === "forbidden") throw error;
    return false;
  });
  const late = Promise.withResolvers<void>();
  const cancel = wasStored ? clock.after(MASTER_WAIT_MS, late.resolve) : undefined;
  const hasReply = await Promise.race([storing, late.promise]).finally(cancel);
  // After a reply or a newer ring, the value is set again only to wait until the owners know it.
  const isCurrent = hasReply || !keyspaceEvents.isStored(classes);
  await keyspaceEvents.set(isCurrent ? keyspaceEvents.text : classes);
}
