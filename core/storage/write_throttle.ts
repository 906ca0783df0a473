/** Slows the log down while compaction and checkpoints are behind, so that the disk usage stays within its bound. */

import type { Clock } from "../platform/ports.ts";
import type { DiskBudget } from "./disk_budget.ts";

/**
 * While writes are throttled, compaction must get through this many bytes for each logged byte. Over a third of what it
 * reads is garbage.
 */
const COMPACTED_PER_LOGGED = 4;
/**
 * Writes are delayed only once the log is at least this many bytes ahead of compaction, so that most small writes keep
 * their latency.
 */
const DEBT_BYTES_MIN = 64 << 10;
/** However slow compaction is, the log takes this many bytes per millisecond. */
const BYTES_PER_MS_MIN = 2 << 10;
/**
 * The longest time for which throttling delays one write to the log. A follower that acknowledges nothing for a second
 * leaves the in-sync set.
 */
const WAIT_MS_MAX = 400;

/**
 * Throttles the log while the disk budget is exceeded. Each logged byte is then a debt that the progress of compaction
 * pays off, and the next group waits for that. The throttle acts on the log, so it covers every kind of write, and a
 * follower slows its owner.
 */
export class WriteThrottle {
  /** The logged bytes that compaction has not made up for yet. 0 <= #debtBytes */
  #debtBytes = 0;
  /** The log position up to which logged bytes have been added to `#debtBytes`. */
  #position: number;
  /**
   * The time at which the log write that is being delayed goes ahead at the latest. It is undefined while none is
   * delayed.
   */
  #untilMs: number | undefined;
  /** Tells whether something else that every commit feeds is behind. Each write to the log then waits for it. */
  isConsumerBehind = (): boolean => false;

  /**
   * `isReclaiming` tells whether a compaction or a checkpoint is in progress. Otherwise throttling would gain nothing.
   */
  constructor(
    private readonly clock: Clock,
    private readonly budget: DiskBudget,
    private readonly isReclaiming: () => boolean,
    position: number,
  ) {
    this.#position = position;
  }

  /** Notes that the log has grown to this position. */
  logged(position: number): void {
    this.#debtBytes = this.budget.isBehind ? this.#debtBytes + position - this.#position : 0;
    this.#position = position;
    this.#untilMs = undefined;
  }

  /** Notes that compaction has got through this many bytes of a file. */
  compacted(bytes: number): void {
    this.#debtBytes = Math.max(0, this.#debtBytes - bytes / COMPACTED_PER_LOGGED);
  }

  /** Whether the next group must wait. The log polls it. */
  mustWait(): boolean {
    if (this.isConsumerBehind()) {
      const nowMs = this.clock.monotonicMs();
      this.#untilMs ??= nowMs + WAIT_MS_MAX;
      if (nowMs < this.#untilMs) return true;
    }
    if (this.#debtBytes < DEBT_BYTES_MIN) return false;
    const nowMs = this.clock.monotonicMs();
    this.#untilMs ??= nowMs + Math.min(WAIT_MS_MAX, this.#debtBytes / BYTES_PER_MS_MIN);
    this.budget.measure();
    if (nowMs < this.#untilMs && this.budget.isBehind && this.isReclaiming()) return true;
    this.#debtBytes = 0;
    return false;
  }
}
