/** What `maxmemory` does to an import or a restore. */

import type { LoadOptions } from "./options.ts";
import type { Client } from "../../core/client/api.ts";
import { KvError } from "../../core/platform/errors.ts";
import type { Clock } from "../../core/platform/ports.ts";
import { systemClock } from "../../core/platform/system.ts";
import { hasUnfinishedLoad, limitForMasters, NO_MAXMEMORY } from "../../core/ring/maxmemory.ts";
import { fitMaxmemory, LoadLease } from "../../core/router/maxmemory.ts";

export interface Load {
  /** True if the load brings all data of a Redis or of a backup, which fitted the memory limit there. */
  readonly isWhole: boolean;
  /** Returns the memory that the keys took in Redis, if that is known. It is called once they are written. */
  readonly redisBytes?: () => number | undefined;
  /** See `Source.masterLimits`. */
  readonly masterLimits?: readonly number[] | undefined;
}

/**
 * Runs `write`, which imports or restores keys, and makes room for them under `maxmemory`. If they will be the
 * cluster's only keys, `maxmemory` is suspended meanwhile, and afterwards raised as far as they need. Otherwise it applies
 * as to any write, and evictions are reported.
 */
export async function withRoom(
  { io, replaces }: LoadOptions,
  client: Client,
  { isWhole, redisBytes, masterLimits = [] }: Load,
  write: () => Promise<void>,
  clock: Clock = systemClock,
): Promise<void> {
  const ring = await client.ring();
  const { maxmemory = NO_MAXMEMORY } = ring;
  const bytes = maxmemory.bytes || maxmemory.raisedFrom;
  if (bytes === undefined) return await write();
  const parts = { client, clock };
  using lease = new LoadLease(parts);
  const takesAll = isWhole && (hasUnfinishedLoad(ring) || replaces || await isEmpty(client));
  const isSuspended = takesAll && await lease.take();
  const { setting, warning } = limitForMasters({ ...maxmemory, bytes }, masterLimits, isSuspended);
  if (warning !== undefined) io.err(`warning: ${warning}`);
  if (isSuspended) io.err("maxmemory is suspended until all keys are loaded");
  const evictedBefore = await evictedKeys(client);
  await write();
  if (isSuspended && (await client.ring()).maxmemory?.bytes === maxmemory.bytes) {
    const said = await fitMaxmemory(parts, setting, redisBytes?.());
    io.err(said === undefined ? "maxmemory holds again" : `warning: ${said}`);
  }
  const evicted = await evictedKeys(client) - evictedBefore;
  // The count alone proves no lapse: it includes evictions that were in flight, and earlier ones of a new owner.
  if (evicted > 0 && lease.mayHaveLapsed) {
    throw new KvError(
      "unavailable",
      `the suspension of maxmemory could not be renewed in time, so at least ${evicted} keys were evicted`,
    );
  }
  if (evicted > 0) {
    io.err(`warning: maxmemory is reached, so at least ${evicted} keys were evicted meanwhile`);
  }
  if (isSuspended) await lease.release();
}

async function isEmpty(client: Client): Promise<boolean> {
  const sizes = await client.databases.sizes({ estimate: false, flush: false });
  return sizes.every(({ keys }) => keys === 0);
}

async function evictedKeys(client: Client): Promise<number> {
  return (await client.databases.usage()).reduce((sum, { evictedKeys }) => sum + evictedKeys, 0);
}
