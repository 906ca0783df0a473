/** The store's clock, against which the times of cuts are checked. One wrong time would spoil all later ones. */

import type { Store } from "../store/store.ts";
import type { Clock } from "../../platform/ports.ts";

/** A clock that is further than this from the store's is wrong. */
const TOLERANCE_MS = 60_000;
/** If this machine's two clocks have moved apart by this much, the monotonic one may have stood still. */
const STEP_MS = 5000;

/** Between two readings of the store's clock, it goes by the monotonic clock. */
export class StoreClock {
  #reading: { readonly storeMs: number; readonly monotonicMs: number; readonly wallMs: number } | undefined;

  constructor(private readonly clock: Clock, private readonly store: Store) {}

  async read(): Promise<void> {
    const storeMs = await this.store.nowMs();
    this.#reading = { storeMs, monotonicMs: this.clock.monotonicMs(), wallMs: this.clock.wallMs() };
  }

  /** Whether it should be read again. */
  get isDoubtful(): boolean {
    const { monotonicMs = 0, wallMs = 0 } = this.#reading ?? {};
    return Math.abs(this.clock.wallMs() - wallMs - (this.clock.monotonicMs() - monotonicMs)) > STEP_MS;
  }

  /** Before the first reading, it is this machine's time. */
  nowMs(): number {
    if (this.#reading === undefined) return this.clock.wallMs();
    return this.#reading.storeMs + this.clock.monotonicMs() - this.#reading.monotonicMs;
  }

  /** How far a clock that shows `nowMs` is ahead of the store's; 0 if it is close enough. */
  errorMs(nowMs: number): number {
    const aheadMs = Math.round(nowMs - this.nowMs());
    return Math.abs(aheadMs) > TOLERANCE_MS ? aheadMs : 0;
  }
}
