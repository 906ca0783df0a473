/** A client of a run, as far as the programs that it runs need it. */

import type { Answer, Request } from "../../../core/check/history.ts";
import type { Client } from "../../../core/client/api.ts";
import type { Address, World } from "../../../core/platform/ports.ts";
import type { SeededRandom } from "../world/random.ts";

export interface Actor {
  readonly name: string;
  readonly client: Client;
  readonly random: SeededRandom;
  readonly world: World;
  readonly workload: {
    readonly plan: { readonly keys: readonly string[]; readonly strictDeadlines: boolean };
    /** The operations that have not started yet. */
    readonly left: number;
    readonly masters: readonly Address[];
    readonly after: (delayMs: number, act: () => void) => void;
    readonly violated: (what: string) => void;
  };
  operate(key: string, request: Request, timeoutMs: number): Promise<Answer>;
}
