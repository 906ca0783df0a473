/** Raises a stored ring to the oldest level at which servers run. `upgrade/ring.ts` says when that is stored. */

import { OLDEST_LEVEL } from "./features.ts";
import { UNKNOWN_HISTORY } from "./login_history.ts";
import type { Ring as RingMessage } from "../../proto/gen/kv/v1/ring.ts";

/** Rings from this level on remember removed users and revoked passwords. */
const LOGIN_HISTORY_LEVEL = 6;

/** What an operator does about servers whose ring is below `OLDEST_LEVEL`. */
export const FULL_STOP_ADVICE = "Stop all servers, and start the new ones on the same data";

/**
 * Returns the ring at `OLDEST_LEVEL` or above. Its version and nonce stay, so the rings that nodes have saved are of the
 * same history. What an old ring could not record gets the strictest value:
 *
 * - Any user may have been removed, so an outdated file revives none.
 * - TLS is required. The master clears that stage if no server has TLS.
 */
export function raised(ring: RingMessage): RingMessage {
  if (ring.level >= OLDEST_LEVEL) return ring;
  return {
    ...ring,
    level: OLDEST_LEVEL,
    loginHistory: ring.level < LOGIN_HISTORY_LEVEL ? UNKNOWN_HISTORY : ring.loginHistory,
    tls: { stage: "only" },
  };
}
