/** The bound on what all routers of a front end track. */

import type { World } from "../../platform/ports.ts";
import { size } from "../../platform/quantities.ts";

const LOG_PERIOD_MS = 600_000;

/** The share of one router. */
export interface BudgetedTable {
  readonly keys: number;
  /** Pairs of a key and a connection that has read it. */
  readonly items: number;
  readonly bytes: number;
  /** Invalidates its oldest keys. */
  evict(count: number): void;
}

/** The user with the largest table pays, so that no user empties the caches of the others. */
export class TrackingBudget {
  /** Those that are not empty. */
  readonly tables = new Set<BudgetedTable>();
  #loggedMs = -Infinity;

  /** @param keysMax 0: only the bytes count */
  constructor(
    public keysMax: number,
    readonly bytesMax: number,
    private readonly world: Pick<World, "clock" | "log">,
  ) {}

  total(of: "keys" | "items" | "bytes"): number {
    let sum = 0;
    for (const table of this.tables) sum += table[of];
    return sum;
  }

  enforce(): void {
    if (this.total("bytes") > this.bytesMax) this.#logShortage();
    while (this.total("keys") > (this.keysMax || Infinity) || this.total("bytes") > this.bytesMax) {
      const largest = this.tables.values().reduce((a, b) => b.bytes > a.bytes ? b : a);
      // Finding the oldest key of a Map steps over the deleted ones, so many go at once.
      largest.evict(Math.ceil(largest.keys / 1024));
    }
  }

  /** The user has set no such limit, and would otherwise only see caches that miss. */
  #logShortage(): void {
    const nowMs = this.world.clock.monotonicMs();
    if (nowMs - this.#loggedMs < LOG_PERIOD_MS) return;
    this.#loggedMs = nowMs;
    this.world.log(
      "warn",
      `tracked keys fill their ${
        size(this.bytesMax)
      } of memory before tracking-table-max-keys is reached, so the ` +
        "oldest are invalidated. Cache fewer keys, use BCAST, or add memory (memoryBytesMax) or front ends",
      { keys: this.total("keys"), items: this.total("items") },
    );
  }
}
