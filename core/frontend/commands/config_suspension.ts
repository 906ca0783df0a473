/** `CONFIG SET kv-maxmemory-suspended yes|no`, by which an export keeps its target from evicting during the copy. */

import { changeMaxmemory } from "./maxmemory.ts";
import type { ClientSession } from "../session.ts";
import { CommandError, OK, type Reply } from "../../keyspace/protocol/reply.ts";
import { MAXMEMORY_SUSPENDED, withSuspension } from "../../ring/maxmemory.ts";

/** Takes, renews or ends the lease. Like `kv-versions-above`, this is an action, and not a parameter. */
export async function suspendMaxmemory(session: ClientSession, word: string): Promise<Reply> {
  if (!/^(yes|no)$/i.test(word)) throw new CommandError(`ERR ${MAXMEMORY_SUSPENDED} must be yes or no`);
  const isSuspended = word.toLowerCase() === "yes";
  const ring = await session.account.client.admin.latestRing();
  const after = withSuspension(ring, isSuspended, session.world.clock.wallMs());
  if (after !== ring) await changeMaxmemory(session, { isSuspended });
  return OK;
}
