/** How long this node's commits take, so that pins and reservations outlast the round trips that they must bridge. */

/** A key passes from one holder to the next in about this many commit latencies. */
const COMMITS_PER_HANDOVER = 4;
/** A slower commit is a failover or a stall, which says nothing about the next one. */
const COMMIT_MS_MAX = 250;
/** The weight of the latest commit in the moving average. */
const GAIN = 1 / 16;

/**
 * With fixed times, the oldest command would lose its keys between two attempts wherever commits are slow: on a saturated
 * machine, or across regions. Keys would then move back and forth without any command finishing.
 */
export class Pace {
  #commitMs = 0;

  committed(latencyMs: number): void {
    this.#commitMs += GAIN * (Math.min(latencyMs, COMMIT_MS_MAX) - this.#commitMs);
  }

  /** `ms`, or the time of a handover if that is longer; at most a second. */
  stretch(ms: number): number {
    return Math.max(ms, COMMITS_PER_HANDOVER * this.#commitMs);
  }
}
