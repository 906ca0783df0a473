/** How long this node's commits take, so that pins and reservations outlast the round trips that they must bridge. */

import type { Clock } from "../platform/ports.ts";

/** A key passes from one holder to the next in about this many commit latencies. */
const COMMITS_PER_HANDOVER = 4;
/**
 * The cap on a commit latency that enters the average. A slower commit is a failover or a stall, which says nothing
 * about the next one.
 */
const COMMIT_MS_MAX = 250;
/**
 * The commit latency that the fixed limits on waiting for another slot are made for. With slower commits they are
 * scaled up.
 */
const USUAL_COMMIT_MS = 25;
const OVERLOADED_COMMIT_MS = 100;
/**
 * How long commits must stay slow before the node counts as overloaded. Those that a failover has held up all end at
 * once, and so do not count.
 */
const OVERLOADED_FOR_MS = 500;
/**
 * The most that `CommitLatency.scale` lengthens a timeout to when commits are slow. A slot that does not reply is thus still
 * noticed within a client's default timeout.
 */
const SCALED_MS_MAX = 4000;
/** The weight of the latest commit in the moving average. */
const GAIN = 1 / 16;

/**
 * Tracks this node's commit latency, and lengthens waits in proportion to it. With fixed times, the oldest unit would
 * lose its keys between two attempts wherever commits are slow: on a saturated machine, or across regions. Keys would
 * then move back and forth without any unit finishing.
 */
export class CommitLatency {
  #commitMs = 0;
  /** When the last commit ended. */
  #committedMs = 0;
  /** Since when all commits have been slow, or Infinity if the last one was not. */
  #slowSinceMs = Infinity;

  constructor(private readonly clock: Clock) {}

  committed(latencyMs: number): void {
    this.#committedMs = this.clock.recentMs();
    this.#commitMs += GAIN * (Math.min(latencyMs, COMMIT_MS_MAX) - this.#commitMs);
    const isSlow = this.#commitMs >= OVERLOADED_COMMIT_MS && latencyMs > USUAL_COMMIT_MS;
    this.#slowSinceMs = isSlow ? Math.min(this.#slowSinceMs, this.#committedMs) : Infinity;
  }

  /** Whether commits have been very slow for a while, so that any needless retry would make things worse. */
  get isOverloaded(): boolean {
    return this.#committedMs - this.#slowSinceMs >= OVERLOADED_FOR_MS &&
      this.clock.monotonicMs() - this.#committedMs < SCALED_MS_MAX;
  }

  /**
   * Returns the limit on waiting `ms`, lengthened by the factor by which commits are slower than usual. Giving up early
   * only repeats work.
   */
  scale(ms: number): number {
    return Math.max(ms, Math.min(SCALED_MS_MAX, ms * this.#commitMs / USUAL_COMMIT_MS));
  }

  /**
   * Returns `ms`, or the time that a key takes to pass to another holder if that is longer. That time is at most a
   * second.
   */
  stretch(ms: number): number {
    return Math.max(ms, COMMITS_PER_HANDOVER * this.#commitMs);
  }
}
