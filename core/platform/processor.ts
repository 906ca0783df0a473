/** The real CPU. */

import type { Processor } from "./ports.ts";
import { systemClock } from "./system.ts";

/** Measures by keeping the event loop turning, so that the process goes on serving meanwhile. */
export const systemProcessor: Processor = {
  async availableCores(forMs) {
    const startMs = systemClock.monotonicMs();
    const before = globalThis.process.cpuUsage();
    while (systemClock.monotonicMs() - startMs < forMs) {
      await new Promise<void>((resolve) => systemClock.afterTurn(resolve));
    }
    const { user, system } = globalThis.process.cpuUsage(before);
    return Math.min(1, (user + system) / 1000 / (systemClock.monotonicMs() - startMs));
  },
};
