/** The CPU time of servers, with the work that a load leaves them to do in the background. */

import { setTimeout as sleep } from "node:timers/promises";
import { cpuUs } from "./meter/libc.ts";

const QUIET_MS = 60;
const TRIES_MAX = 250;

/** Resolves with the CPU time of the processes so far, in ms, once they use less than `share` of a core for a moment. */
export async function cpuMsWhenIdle(
  processes: readonly { readonly pid: number }[],
  share = 0.04,
): Promise<number> {
  const usedMs = () => processes.reduce((sum, { pid }) => sum + cpuUs(pid) / 1000, 0);
  for (let tries = 1;; tries++) {
    const beforeMs = usedMs();
    await sleep(QUIET_MS);
    const nowMs = usedMs();
    if (nowMs - beforeMs < share * QUIET_MS || tries === TRIES_MAX) return nowMs;
  }
}
