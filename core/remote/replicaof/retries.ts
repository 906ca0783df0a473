/** Keeps a following going through broken links and outages of kv. */

import type { PsyncPorts } from "./ports.ts";
import type { Status } from "./status.ts";
import { RedisError } from "../redis/error.ts";
import { messageOf } from "../../platform/errors.ts";
import { isRefusal } from "../../platform/ports.ts";
import { Fenced, isOutage, type Replayer } from "../../router/replay.ts";

const RETRY_MS = 1000;
/** The delay before a retry when the local disk is full or busy. Each attempt costs the source a snapshot. */
const RETRY_WITHOUT_SPACE_MS = 10_000;

export interface FollowerParts {
  readonly ports: PsyncPorts;
  readonly replayer: Replayer;
  readonly status: Status;
  readonly signal: AbortSignal;
}

/** Whether a retry may get past the error. A wrong password may be mended at either end, and a full $TMPDIR here. */
export function mayPass(error: unknown): boolean {
  return isOutage(error) || isRefusal(error) || error instanceof RedisError;
}

export function retryMsAfter(error: unknown): number {
  return isRefusal(error) ? RETRY_WITHOUT_SPACE_MS : RETRY_MS;
}

/**
 * Repeats `follow` until this writer is fenced off or aborted. Rejects at a fault that a retry would meet again.
 * `follow` must leave no write in flight.
 */
export async function keepFollowing(
  { ports, replayer, status, signal }: FollowerParts,
  follow: (onConnected: () => void) => Promise<never>,
): Promise<void> {
  let retryMs = RETRY_MS;
  for (let problem: string | undefined; !signal.aborted;) {
    try {
      if (!replayer.isSettled) await replayer.takeOver();
      await replayer.commit({ state: "connect", error: problem });
      if (problem !== undefined) await ports.clock.sleep(retryMs);
      await follow(() => problem = undefined);
    } catch (error) {
      if (signal.aborted || replayer.isReplaced) return;
      if (error instanceof Fenced) continue;
      retryMs = retryMsAfter(error);
      if (!mayPass(error)) {
        await replayer.commit({ state: "stopped", error: messageOf(error) }).catch(() => {});
        throw error;
      }
      if (problem !== messageOf(error)) status.warn(`${problem = messageOf(error)}; trying again`);
    }
  }
}
