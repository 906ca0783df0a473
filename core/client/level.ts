/** Refuses the calls and options that a server of the previous release would ignore or misread. */

import { KvError } from "../platform/errors.ts";
import { hasCoordination } from "../ring/features.ts";
import type { Ring } from "../ring/ring.ts";

/** Throws KvError `refused`, which names the call or option as `what`, unless all servers understand it. */
export function checkLevel(ring: Ring, what: string): void {
  if (hasCoordination(ring)) return;
  throw new KvError(
    "refused",
    `${what} needs kv 0.10 on all servers, and the ring is at level ${ring.level}: finish the upgrade. Nothing was done`,
  );
}
