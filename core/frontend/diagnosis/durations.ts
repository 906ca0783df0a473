/** A histogram of microseconds that is fine enough for percentiles. */

/** The histogram's precision: each power of two has 2^FINE_BITS buckets, so a percentile is at most 3 % too high. */
const FINE_BITS = 5;
const FINE = 1 << FINE_BITS;
const MICROSECONDS_MAX = 2 ** 30;

function bucketOf(microseconds: number): number {
  const below = Math.max(0, microseconds - 1);
  const shift = Math.max(0, 31 - FINE_BITS - Math.clz32(below));
  return shift * FINE + (below >> shift);
}

/** The longest duration in the bucket. */
function boundOf(bucket: number): number {
  const shift = Math.max(0, (bucket >> FINE_BITS) - 1);
  return bucket - shift * FINE + 1 << shift;
}

/** A histogram of the durations of one command's calls. */
export class Durations {
  count = 0;
  readonly #counts = new Float64Array(bucketOf(MICROSECONDS_MAX) + 1);

  add(ms: number, times = 1): void {
    this.count += times;
    this.#counts[bucketOf(Math.min(MICROSECONDS_MAX, Math.ceil(ms * 1000)))]! += times;
  }

  merge(other: Durations): void {
    this.count += other.count;
    for (let i = 0; i < this.#counts.length; i++) this.#counts[i]! += other.#counts[i]!;
  }

  /** Returns a percentile in microseconds. The histogram must not be empty. */
  percentile(percent: number): number {
    let left = Math.max(1, Math.ceil(this.count * percent / 100));
    return boundOf(this.#counts.findIndex((count) => (left -= count) <= 0));
  }

  /**
   * Returns the cumulative histogram: for each power of two at which the count rises, how many calls took at most that
   * many microseconds.
   */
  cumulative(): Map<number, number> {
    const totals = new Map<number, number>();
    let total = 0;
    for (const [bucket, count] of this.#counts.entries()) {
      if (count > 0) totals.set(2 ** (32 - Math.clz32(boundOf(bucket) - 1)), total += count);
    }
    return totals;
  }
}
