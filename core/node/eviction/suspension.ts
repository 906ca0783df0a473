/** One node's view of the lease under which a load or an export suspends `maxmemory`. See README.md. */

import type { Cancel, Clock } from "../../platform/ports.ts";
import { SUSPENSION_MS } from "../../ring/maxmemory.ts";

export class Suspension {
  /** The ring's `maxmemorySuspendedAtMs` when it was last seen, or null before the first ring. */
  #renewedAtMs: number | undefined | null = null;
  /** It is defined exactly while the lease runs. */
  #cancelEnd: Cancel | undefined;

  /** @param onEnd is called when the lease runs out */
  constructor(private readonly clock: Clock, private readonly onEnd: () => void) {}

  get isActive(): boolean {
    return this.#cancelEnd !== undefined;
  }

  /**
   * Takes note of a ring. A renewal counts from now, so the clocks of master and node need not agree. Only the one in a
   * node's first ring may be old.
   */
  adopt(renewedAtMs: number | undefined): void {
    if (renewedAtMs === this.#renewedAtMs) return;
    const isFirst = this.#renewedAtMs === null;
    this.#renewedAtMs = renewedAtMs;
    this.#cancelEnd?.();
    this.#cancelEnd = undefined;
    if (renewedAtMs === undefined) return;
    const ageMs = isFirst ? Math.max(0, this.clock.wallMs() - renewedAtMs) : 0;
    if (ageMs >= SUSPENSION_MS) return;
    this.#cancelEnd = this.clock.after(SUSPENSION_MS - ageMs, () => {
      this.#cancelEnd = undefined;
      this.onEnd();
    });
  }
}
