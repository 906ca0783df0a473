/** The parameters whose present values are in the ring, or follow from it. */

import { setPassword } from "../acl/set_user.ts";
import { maxmemoryOf, setMaxmemory } from "../commands/maxmemory.ts";
import { sourceIn, sourceOf } from "../commands/replication.ts";
import type { Conf, ParameterName } from "../parameters.ts";
import type { ClientSession } from "../session.ts";
import { KvError } from "../../platform/errors.ts";
import { NO_MAXMEMORY } from "../../ring/maxmemory.ts";

const MASTER_WAIT_MS = 1000;

/** Returns a binary string, or undefined for a value that is not shown. */
type Show = (session: ClientSession) => string | undefined | Promise<string>;

/** For CONFIG GET, which libraries send when they connect. So none of these waits for a failover. */
export const SHOWN_FROM_RING: Partial<Record<ParameterName, Show>> = {
  "maxmemory": async (session) => String((await maxmemoryOf(session)).bytes),
  "maxmemory-policy": async (session) => (await maxmemoryOf(session)).policy,
  "notify-keyspace-events": ({ server }) => server.keyspaceEvents.text,
  "replicaof": async (session) => (await sourceOf(session))?.join(" ") ?? "",
  "requirepass": ({ server }) => server.accounts.anonymous === undefined ? undefined : "",
};

/** For CONFIG REWRITE, which must not write a guess. So it waits for the ring, and rejects without one. */
export async function valuesInRing({ account, server }: ClientSession): Promise<Partial<Conf>> {
  const { maxmemory = NO_MAXMEMORY, following } = await account.client.ring();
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

/** The change holds at this front end even if no master stores it. */
async function setEvents(session: ClientSession, classes: string): Promise<void> {
  const { account, server: { keyspaceEvents }, world: { clock, log } } = session;
  const stored = keyspaceEvents.store(classes, account.client).catch((error) => {
    if (!(error instanceof KvError) || error.code === "forbidden") throw error;
    log("warn", "notify-keyspace-events may have changed only at this front end; set it again", {
      error: error.message,
    });
  });
  const late = Promise.withResolvers<void>();
  const isStored = await Promise.race([stored, late.promise]).finally(
    clock.after(MASTER_WAIT_MS, late.resolve),
  );
  // A stored value is set again only to wait until the owners know it.
  await keyspaceEvents.set(isStored ? keyspaceEvents.text : classes);
}
