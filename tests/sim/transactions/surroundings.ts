/** The view that the simulated transactions have of their cluster. */

import type { Address } from "../../../core/platform/ports.ts";
import type { Plan } from "../plan.ts";

export interface Surroundings {
  readonly plan: Plan;
  readonly frontEnds: readonly Address[];
  /** True time. */
  readonly nowMs: () => number;
  /** Whether any slot may have lost acknowledged writes. That can tear transactions in all slots. */
  readonly mayHaveLost: () => boolean;
  readonly count: (what: string) => void;
}
