/** Recognizes running servers of a release from which there is no rolling upgrade. */

import type { Address, Transport, World } from "../platform/ports.ts";
import { KvError, messageOf } from "../platform/errors.ts";
import { RING_REQUEST } from "../ring/document.ts";
import { OLDEST_LEVEL } from "../ring/features.ts";
import { FULL_STOP_ADVICE } from "../ring/old_levels.ts";
import { routing } from "../rpc/messages.ts";

const RING_TIMEOUT_MS = 1000;
const RETRY_MS = 300;

/** The refusal to start beside these servers, whose ring is below `OLDEST_LEVEL`. */
export function olderServersError(addresses: readonly Address[]): KvError {
  return new KvError(
    "unavailable",
    `servers of a cluster older than kv 0.9 still run (${
      addresses.join(", ")
    }), and this release cannot join them. ` +
      FULL_STOP_ADVICE,
  );
}

/** Throws {@link olderServersError} if some of these servers have a ring, and all of those rings are too old. */
export async function refuseOlderServers(transport: Transport, addresses: readonly Address[]): Promise<void> {
  const answers = await Promise.all(
    addresses.map((address) =>
      transport.call(address, routing.getRing, RING_REQUEST, RING_TIMEOUT_MS)
        .then(({ level }) => [{ address, level }], () => [])
    ),
  );
  const running = answers.flat();
  if (running.length === 0 || running.some(({ level }) => level >= OLDEST_LEVEL)) return;
  throw olderServersError(running.map(({ address }) => address));
}

/** Repeats a step of a migration until it succeeds, and logs each new reason why it does not. */
export async function untilPossible<T>(
  { clock, log }: Pick<World, "clock" | "log">,
  attempt: () => Promise<T>,
): Promise<T> {
  for (let logged = "";; await clock.sleep(RETRY_MS)) {
    try {
      return await attempt();
    } catch (error) {
      const reason = messageOf(error);
      if (reason !== logged) log("warn", "the migration is waiting", { reason });
      logged = reason;
    }
  }
}
