/** The typical duration of something that happens again and again, such as an fsync. */

/** A sample counts for this long. */
export const RECENT_MS = 2500;
/** The least time between two samples. So the many events that one stall has held up count as one. */
const SPACING_MS = 100;

/** Samples of the last {@link RECENT_MS}. Their quantiles ignore a single stall, which would dominate a mean. */
export class RecentDurations {
  /** The samples, oldest first. */
  readonly #samples: { readonly tookMs: number; readonly atMs: number }[] = [];
  #nextMs = -Infinity;

  add(tookMs: number, nowMs: number): void {
    if (nowMs < this.#nextMs) return;
    this.#nextMs = nowMs + SPACING_MS;
    this.#forget(nowMs);
    this.#samples.push({ tookMs, atMs: nowMs });
  }

  /** The median; undefined if there is no recent sample. */
  medianMs(nowMs: number): number | undefined {
    return this.quantileMs(0.5, nowMs);
  }

  /** The duration that this share of the samples do not exceed; undefined if there is no recent sample. */
  quantileMs(share: number, nowMs: number): number | undefined {
    this.#forget(nowMs);
    const sorted = this.#samples.map(({ tookMs }) => tookMs).sort((a, b) => a - b);
    return sorted[Math.ceil(share * sorted.length) - 1];
  }

  #forget(nowMs: number): void {
    while (nowMs - (this.#samples[0]?.atMs ?? nowMs) > RECENT_MS) this.#samples.shift();
  }
}
