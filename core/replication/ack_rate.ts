/** Measures how fast a follower takes records, to estimate how long it needs for its backlog. */

/** A sample has lost half of its weight when the follower has worked for this much longer. */
const HALF_LIFE_MS = 5000;

/**
 * The bytes that a follower acknowledges in the time in which it has any to acknowledge. Idle time does not count, so a
 * follower with a backlog shows its full speed.
 */
export class AckRate {
  #bytes = 0;
  #busyMs = 0;

  /** Notes an acknowledgement of this many bytes, for which the owner has waited this long. */
  add(bytes: number, waitedMs: number): void {
    const weight = 0.5 ** (waitedMs / HALF_LIFE_MS);
    this.#bytes = weight * this.#bytes + bytes;
    this.#busyMs = weight * this.#busyMs + waitedMs;
  }

  /**
   * Returns how long the follower would take for this many bytes. `waitingMs` is the time for which the next
   * acknowledgement has been due, so the result grows while a disk hangs. If the follower has acknowledged nothing yet,
   * that time is the only estimate, and without it there is none.
   */
  msFor(bytes: number, waitingMs: number): number | undefined {
    if (bytes === 0) return 0;
    if (this.#bytes > 0) return bytes * (this.#busyMs + waitingMs) / this.#bytes;
    return waitingMs > 0 ? waitingMs : undefined;
  }
}
