/** The bound on what all routers of a front end track. */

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

  /** @param keysMax 0: only the bytes count */
  constructor(public keysMax: number, readonly bytesMax: number) {}

  total(of: "keys" | "items" | "bytes"): number {
    let sum = 0;
    for (const table of this.tables) sum += table[of];
    return sum;
  }

  enforce(): void {
    while (this.total("keys") > (this.keysMax || Infinity) || this.total("bytes") > this.bytesMax) {
      const largest = this.tables.values().reduce((a, b) => b.bytes > a.bytes ? b : a);
      // Finding the oldest key of a Map steps over the deleted ones, so many go at once.
      largest.evict(Math.ceil(largest.keys / 1024));
    }
  }
}
