/** The interface that every fault implements. */

import type { Cluster } from "../cluster.ts";
import type { Config } from "../../../core/platform/config.ts";
import type { SeededRandom } from "../world/random.ts";

export type FaultGroup =
  | "network"
  | "process"
  | "coordinator"
  | "disk"
  | "membership"
  | "clock"
  | "operator"
  | "aimed"
  | "busy"
  | "returns"
  | "late"
  | "rollback"
  | "shutdown"
  | "stalls"
  | "restore";

/** Ends a lasting fault. */
export type End = () => void;

/** A kind of fault. */
export interface Fault {
  readonly name: string;
  readonly group: FaultGroup;
  /** Limits the fault to runs with this `reads` setting. With another, it is pointless, or kv need not withstand it. */
  readonly reads?: Config["reads"];
  /** Limits the fault to runs with transactions. */
  readonly needsTransactions?: boolean;
  /**
   * For a fault that few runs can have, or that seldom finds its target: the probability that a run has it, if the profile has its group, and the
   * mean time between two attempts.
   */
  readonly odds?: { readonly chance: number; readonly everyMs: number };
  /** Mean duration of a lasting fault. */
  readonly lastsMs?: number;
  /**
   * Returns the function that ends the fault, `true` if it needs no end, or `undefined` if it was not applicable.
   */
  readonly inject: (cluster: Cluster, random: SeededRandom) => End | true | undefined;
}

/** A downtime between almost nothing and more than a session timeout. */
export function downMs(random: SeededRandom): number {
  return random.pick([50, 500, 2000, 6000]) * (0.5 + random.number());
}
