/** When the steps of a long loop yield. */

import type { Context } from "./context.ts";

/**
 * The approximate fuel that a loop spends between two yields. A yield passes through every generator of a
 * recursion, so one for each value would be too slow.
 */
const STEP_FUEL = 500;

/** Tells a loop when to yield. */
export class Pace {
  #stepStart: number;

  constructor(private readonly context: Pick<Context, "spend" | "spent">) {
    this.#stepStart = context.spent();
  }

  /** Spends the fuel, and returns whether the caller should yield. */
  isDueAfter(fuel: number): boolean {
    this.context.spend(fuel);
    const spent = this.context.spent();
    if (spent - this.#stepStart < STEP_FUEL) return false;
    this.#stepStart = spent;
    return true;
  }
}
