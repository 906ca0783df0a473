/** `maxmemory` and its policy in CONFIG and INFO. They hold for the whole cluster. */

import { LastUsage } from "../diagnosis/last_usage.ts";
import type { ClientSession } from "../session.ts";
import type { ClusterCounter } from "../diagnosis/stats.ts";
import { KvError } from "../../platform/errors.ts";
import { NO_MAXMEMORY } from "../../ring/maxmemory.ts";
import type { Ring } from "../../ring/ring.ts";
import type { SetMaxmemoryRequest } from "../../../proto/gen/kv/v1/admin.ts";
import type { Maxmemory } from "../../../proto/gen/kv/v1/ring.ts";

/**
 * Call options with a short timeout, for requests to the cluster that must not wait for a failover. INFO uses them,
 * since client libraries send it when they connect.
 */
export const BRIEFLY = { timeoutMs: 250 };
/**
 * The longest that CONFIG SET waits for all owners to learn of a new `maxmemory` or policy. An owner that is later gets
 * it with its next ring.
 */
const SPREAD_MS = 2000;
const POLL_MS = 5;

/** Returns the ring, or undefined if it does not arrive soon or the server is loading. */
export async function briefRing({ account, server }: ClientSession): Promise<Ring | undefined> {
  return server.loading === undefined
    ? await account.client.ring(BRIEFLY).catch(unlessUnavailable)
    : undefined;
}

/** Returns the cluster's `maxmemory` and its policy. While the front end has no ring, it reports no limit. */
export async function maxmemoryOf(session: ClientSession): Promise<Maxmemory> {
  return (await briefRing(session))?.maxmemory ?? NO_MAXMEMORY;
}

/** The memory use and the counters of the whole cluster. */
interface ClusterUsage extends Readonly<Record<ClusterCounter, number>> {
  readonly usedBytes: number;
  /** Returns one slot's part of `usedBytes`. */
  readonly bytesOf: (slot: number) => number;
  readonly isDiskFull: boolean;
}

/**
 * Asks the owners for their memory use and counters, and sums them. An owner that is late counts with its last reply,
 * so that monitoring shows no false drop.
 */
export async function usageOf(
  { account, server }: ClientSession,
  patience = BRIEFLY,
): Promise<ClusterUsage> {
  const last = server.shared(LastUsage);
  const asked = server.loading === undefined
    ? account.client.databases.usage(patience).catch(unlessUnavailable)
    : [];
  const replies = last.update(await asked ?? []);
  return {
    usedBytes: last.values().reduce((sum, { bytes }) => sum + bytes, 0),
    bytesOf: (slot) => last.get(slot)?.bytes ?? 0,
    evictedKeys: replies.reduce((sum, { evictedKeys }) => sum + evictedKeys, 0),
    expiredKeys: replies.reduce((sum, { expiredKeys }) => sum + expiredKeys, 0),
    expiredFields: replies.reduce((sum, { expiredFields = 0 }) => sum + expiredFields, 0),
    isDiskFull: replies.some(({ isDiskFull }) => isDiskFull),
  };
}

/**
 * Sets the cluster's `maxmemory` and its policy, and waits a while for the owners to learn of them. The values must be
 * valid, and an undefined one stays as it is.
 */
export async function setMaxmemory(
  session: ClientSession,
  bytes: number | undefined,
  policy: string | undefined,
): Promise<void> {
  if (bytes === undefined && policy === undefined) return;
  await changeMaxmemory(session, { bytes, policy });
}

/** Sends a change to the master, and waits a while for the owners to learn of it. */
export async function changeMaxmemory(session: ClientSession, change: SetMaxmemoryRequest): Promise<void> {
  const { account: { client }, world: { clock } } = session;
  const { version } = await client.admin.setMaxmemory(change);
  for (
    const untilMs = clock.monotonicMs() + SPREAD_MS;
    clock.monotonicMs() < untilMs;
    await clock.sleep(POLL_MS)
  ) {
    if ((await client.ring()).version < version) continue;
    if ((await client.databases.usage(BRIEFLY)).every(({ ringVersion }) => ringVersion >= version)) return;
  }
}

export function unlessUnavailable(error: unknown): undefined {
  if (!(error instanceof KvError)) throw error;
}
