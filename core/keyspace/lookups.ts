/** Counts how often commands find the keys that they read, for the hit rate. */

/** A command may read a key several times, so only as many reads count as it has keys. */
export class Lookups {
  hits = 0;
  misses = 0;
  /** The reads of the current command that are yet to count. */
  left = 0;

  /** Passes the row on. */
  count<R>(row: R | undefined): R | undefined {
    if (this.left === 0) return row;
    this.left--;
    if (row === undefined) this.misses++;
    else this.hits++;
    return row;
  }

  reset(): void {
    this.hits = this.misses = this.left = 0;
  }
}
