/** Writes rows outside database 0, for a restore. */

import { abortable } from "./abort.ts";
import type { FilledRow } from "./api.ts";
import { type ListContext, pause } from "./listing.ts";
import { isPermanent } from "./operation.ts";
import { KvError, messageOf } from "../platform/errors.ts";
import { backoffMs } from "../platform/system.ts";
import { fnv1a32, slotOf } from "../ring/keys.ts";
import { addressOf } from "../ring/ring.ts";
import { databases } from "../rpc/messages.ts";

/** An attempt ends after this share of the timeout, so that a frozen owner cannot use it up. */
const ATTEMPT_SHARE = 0.5;

/** See `Client.fill`. */
export async function fill(
  context: ListContext,
  saved: readonly FilledRow[],
): Promise<number> {
  const { clock, random, signal, source, timeoutMs, transport } = context;
  const rows = saved.map(({ space = 0, key, value, ttlMs = 0 }) => ({ space, key, value, ttlMs }));
  if (rows[0] === undefined) return 0;
  const untilMs = clock.monotonicMs() + timeoutMs;
  for (let failures = 1;; failures++) {
    const ring = await abortable(source.wait(timeoutMs), signal);
    const { owner } = ring.slots[slotOf(fnv1a32(rows[0].key), ring.slots.length)]!;
    const address = owner && addressOf(ring, owner);
    try {
      if (address === undefined) throw new Error("its slot has no owner");
      return (await transport.call(address, databases.fill, { rows }, Math.ceil(ATTEMPT_SHARE * timeoutMs)))
        .written;
    } catch (cause) {
      if (isPermanent(cause) || cause instanceof KvError && cause.code === "disk-full") throw cause;
      if (clock.monotonicMs() >= untilMs) {
        throw new KvError("outcome-unknown", messageOf(cause), {}, { cause });
      }
    }
    signal.throwIfAborted();
    await Promise.all([source.ask(), pause(context, backoffMs(failures, random))]);
  }
}
