/** When a node sends the heartbeats that confirm its reads. See "Confirmations" in README.md. */

import type { Cancel, Clock } from "../platform/ports.ts";

/** After this many reads in a row that have each had a heartbeat to themselves, the next one's leaves at once. */
export const LONE_READS = 8;
/** If an answer confirms at least this many reads, their clients are expected to send further ones at once. */
export const CROWD_READS = 8;
/**
 * The next heartbeat is then held until this share of that number waits. It is below 1, so that holds die out if reads
 * arrive at a rate of their own, and not in response to replies.
 */
const CROWD_SHARE = 0.9;
/** The longest hold. */
export const HOLD_MS = 2;
/** The most answers that begin no hold, after holds that were in vain. */
export const BACKOFF_MAX = 128;

/**
 * A heartbeat costs each of its ends as much as several reads. So it normally leaves at the end of the turn, for all
 * reads and slots. It leaves earlier for a lone client, and later for a crowd. No guarantee rests on its timing.
 */
export class ConfirmationTiming {
  /** Whether `#endTurn` is scheduled. */
  #isScheduled = false;
  /** How many reads in a row have had a heartbeat to themselves. */
  #loneReads = 0;
  /** Whether a read has come since the last answer. The next one is then not alone. */
  #awaitsAnswer = false;
  /** While this is positive, the heartbeat is held for so many further reads. */
  #expectedReads = 0;
  /** Set while a reply waits for a heartbeat that is held. */
  #cancelHold: Cancel | undefined;
  /** Whether the hold's time is up. It then ends with the turn, even if an answer in that turn expects more reads. */
  #isHoldOver = false;
  /** Whether no read has come since the hold began, as when the crowd was one client's pipeline. */
  #isHoldInVain = false;
  /** How many of the next answers to a crowd begin no hold. */
  #answersToSkip = 0;
  /** What `#answersToSkip` becomes if a hold is in vain. It doubles then, and falls by 1 with each hold that is not. */
  #backoff = 0;

  /** @param send sends a heartbeat to each follower whose confirmation a reply waits for */
  constructor(
    private readonly clock: Pick<Clock, "after" | "afterTurn">,
    private readonly send: () => void,
  ) {}

  /** Whether a heartbeat is about to leave, so that it may as well ride with records. */
  get isDue(): boolean {
    return this.#isScheduled || this.#cancelHold !== undefined;
  }

  /** Notes that a further reply waits for its confirmation. */
  asked(): void {
    this.#expectedReads--;
    this.#isHoldInVain = false;
    if (this.isDue || this.#awaitsAnswer) this.#loneReads = 0;
    this.#awaitsAnswer = true;
    if (++this.#loneReads > LONE_READS) this.send();
    else this.#schedule();
  }

  /** Notes that a follower has confirmed so many reads, and that so many others still wait for it. */
  answered(confirmedReads: number, waitingReads: number): void {
    this.#awaitsAnswer = false;
    if (confirmedReads >= CROWD_READS) {
      if (this.#answersToSkip > 0) this.#answersToSkip--;
      else this.#expectedReads = CROWD_SHARE * confirmedReads - waitingReads;
    }
    if (waitingReads > 0) this.again();
  }

  /** Has a heartbeat sent for replies that were waiting already. */
  again(): void {
    this.#loneReads = 0;
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.clock.afterTurn(this.#endTurn);
  }

  readonly #endTurn = (): void => {
    this.#isScheduled = false;
    if (this.#isHoldOver) this.#expectedReads = 0;
    if (this.#expectedReads > 0) return this.#hold();
    if (this.#cancelHold !== undefined) this.#endHold();
    this.send();
  };

  #hold(): void {
    if (this.#cancelHold !== undefined) return;
    this.#isHoldInVain = true;
    this.#cancelHold = this.clock.after(HOLD_MS, () => {
      this.#isHoldOver = true;
      this.#schedule();
    });
  }

  #endHold(): void {
    this.#cancelHold?.();
    this.#cancelHold = undefined;
    this.#isHoldOver = false;
    if (this.#isHoldInVain) {
      this.#answersToSkip = this.#backoff;
      this.#backoff = Math.min(BACKOFF_MAX, 2 * this.#backoff + 1);
    } else this.#backoff = Math.max(0, this.#backoff - 1);
  }
}
