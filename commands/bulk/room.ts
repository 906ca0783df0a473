/** What `maxmemory` does to an import or a restore. */

import type { LoadOptions } from "./options.ts";
import type { Client } from "../../core/client/api.ts";
import { KvError } from "../../core/platform/errors.ts";
import { systemClock } from "../../core/platform/system.ts";
import { limitForMasters, NO_MAXMEMORY } from "../../core/ring/maxmemory.ts";
import { fitMaxmemory, usedBytesOf } from "../../core/router/maxmemory.ts";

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
 * cluster's only keys, `maxmemory` is lifted meanwhile, and afterwards raised as far as they need. Otherwise it applies
 * as to any write, and evictions are reported.
 */
export async function withRoom(
  { io, replaces }: LoadOptions,
  client: Client,
  { isWhole, redisBytes, masterLimits = [] }: Load,
  write: () => Promise<void>,
): Promise<void> {
  const { maxmemory = NO_MAXMEMORY } = await client.ring();
  // An interrupted load leaves the limit lifted.
  const bytes = maxmemory.bytes || maxmemory.raisedFrom;
  if (bytes === undefined) return await write();
  const isStillLifted = maxmemory.bytes === 0;
  const takesAll = isWhole && (isStillLifted || replaces || await isEmpty(client));
  const liftedAt = takesAll ? await lift(client, maxmemory.raisedFrom ?? bytes) : undefined;
  const { setting, warning } = limitForMasters({ ...maxmemory, bytes }, masterLimits, liftedAt !== undefined);
  if (warning !== undefined) io.err(`warning: ${warning}`);
  if (liftedAt !== undefined) {
    io.err("maxmemory is lifted until all keys are loaded");
    await write();
    const ring = await client.ring();
    const isSetAnew = ring.version > liftedAt && ring.maxmemory?.bytes !== 0;
    if (isSetAnew) return;
    const said = await fitMaxmemory({ client, clock: systemClock }, setting, redisBytes?.());
    return io.err(said === undefined ? "maxmemory holds again" : `warning: ${said}`);
  }
  const evictedBefore = await evictedKeys(client);
  await write();
  const evicted = await evictedKeys(client) - evictedBefore;
  if (evicted > 0) {
    io.err(`warning: maxmemory is reached, so at least ${evicted} keys were evicted meanwhile`);
  }
}

/**
 * Lifts `maxmemory`. Resolves with the version of the ring that has no limit, or undefined if the user may not change
 * it.
 */
async function lift(client: Client, raisedFrom: number): Promise<number | undefined> {
  try {
    const { version } = await client.admin.setMaxmemory({ bytes: 0, raisedFrom });
    await usedBytesOf({ client, clock: systemClock }, version);
    return version;
  } catch (error) {
    if (error instanceof KvError && error.code === "forbidden") return undefined;
    throw error;
  }
}

async function isEmpty(client: Client): Promise<boolean> {
  const sizes = await client.databases.sizes({ estimate: false, flush: false });
  return sizes.every(({ keys }) => keys === 0);
}

async function evictedKeys(client: Client): Promise<number> {
  return (await client.databases.usage()).reduce((sum, { evictedKeys }) => sum + evictedKeys, 0);
}
