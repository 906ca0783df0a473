/** The direct path for reads that the front end otherwise answers by asking all owners, such as DBSIZE. */

import { type ClientSession, Encoded, type Outcome } from "../session.ts";
import type { RedisUnit } from "../../../proto/gen/kv/v1/redis.ts";

/**
 * Runs the unit at once, if the owner of a single slot is in this process and can do that. Otherwise it returns
 * undefined. If the owner then fails to confirm the result, `askOwners` gives the reply instead.
 */
export function readDirectly(
  { lane, world }: ClientSession,
  unit: RedisUnit,
  askOwners: () => Outcome,
): Outcome | undefined {
  const result = lane.readDirectly?.(unit, { nowMs: world.clock.monotonicMs() });
  if (result === undefined) return undefined;
  const reply = new Encoded(result.value.replies[0]!);
  if (result.confirm === undefined) return reply;
  return new Promise(result.confirm).then((error) => error === undefined ? reply : askOwners());
}
