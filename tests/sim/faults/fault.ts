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
  | "restore";

/** Ends trouble that lasts. */
export type End = () => void;

/** A kind of trouble. */
export interface Fault {
  readonly name: string;
  readonly group: FaultGroup;
  /** Only runs with this setting have it: kv does not promise to stand it with another one. */
  readonly reads?: Config["reads"];
  /** Mean length, for trouble that lasts. */
  readonly lastsMs?: number;
  /** Returns how to end it, `true` for trouble that needs no end, `undefined` when it could not begin. */
  readonly inject: (cluster: Cluster, random: SeededRandom) => End | true | undefined;
}

/** Restarting takes from no time to longer than a session lives. */
export function downMs(random: SeededRandom): number {
  return random.pick([50, 500, 2000, 6000]) * (0.5 + random.number());
}
