/** What `maxmemory` at a target that is kv does to an export. */

import type { Client } from "../../core/client/api.ts";
import { KvError } from "../../core/platform/errors.ts";
import { size } from "../../core/platform/quantities.ts";
import { addressOf } from "../../core/remote/endpoint.ts";
import type { RedisTarget } from "../../core/remote/redis/target.ts";
import { NO_MAXMEMORY } from "../../core/ring/maxmemory.ts";

/**
 * Rejects if the target's suspended limit will cost keys that this cluster would have kept. A full cache may exceed an
 * equal limit a little, since its data take other pages at the target.
 *
 * @param copiesRaise whether the target will get the limit that kv has raised here, if it has the one before
 */
export async function checkRoom(client: Client, target: RedisTarget, copiesRaise: boolean): Promise<void> {
  const { maxmemory: { bytes, raisedFrom } = NO_MAXMEMORY } = await client.ring();
  const limit = Number(
    (await target.firstServer.redis.optional<string[]>("CONFIG", "GET", "maxmemory"))?.[1] ?? 0,
  );
  if (limit === 0 || (bytes > 0 && limit >= bytes) || (copiesRaise && limit === raisedFrom)) return;
  const usedBytes = await target.usedBytes();
  if (usedBytes <= limit) return;
  const address = addressOf(target.options.endpoint);
  throw new KvError(
    "refused",
    `the data take ${size(usedBytes)} at ${address}, which would evict keys or refuse writes beyond ${
      size(limit)
    }: raise its maxmemory`,
  );
}
