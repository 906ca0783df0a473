/** Keeps a client from sending an overloaded node operations whose replies would come too late. */

import type { Operation } from "./operation.ts";

/** The most operations in flight. The others wait in the queue, where a timeout means that nothing was done. */
const SIZE_MAX = 1024;
const SIZE_MIN = 32;
/** The window is sized so that a reply takes at most this share of its operation's timeout. */
const TIMEOUT_SHARE = 0.25;
/** A reply may always take this multiple of what it takes in the smallest window, as on a slow link or disk. */
const BASE_FACTOR = 1.5;
/** An operation needs this many recent round trips to be answered with some certainty. */
const ROUND_TRIPS = 2;
/** The weight of each reply in the average round trip. */
const GAIN = 1 / 16;

type Timed = Pick<Operation, "timeoutMs" | "deadlineMs" | "sentMs" | "sentBehind">;

/** The number of operations that may be in flight to one node, and the time that they take. */
export class SendWindow {
  size = SIZE_MAX;
  #roundTripMs = 0;
  /** The shortest round trip since the last operation that had few others ahead of it. */
  #baseMs = 0;

  /** Adapts the size to a reply. A node that is overloaded takes time in proportion to the operations in flight. */
  replied({ timeoutMs, sentMs, sentBehind }: Timed, nowMs: number): void {
    const tookMs = nowMs - sentMs;
    this.#roundTripMs += GAIN * (tookMs - this.#roundTripMs);
    if (sentBehind < SIZE_MIN || tookMs < this.#baseMs) this.#baseMs = tookMs;
    const targetMs = Math.max(TIMEOUT_SHARE * timeoutMs, BASE_FACTOR * this.#baseMs);
    const fitting = Math.floor((sentBehind + 1) * targetMs / tookMs);
    if (tookMs > targetMs) this.size = Math.max(SIZE_MIN, Math.min(this.size, fitting));
    else if (fitting > this.size) this.size = Math.min(SIZE_MAX, fitting);
  }

  /** Whether the operation has spent most of its time waiting, and would probably time out in flight. */
  isLate({ timeoutMs, deadlineMs }: Timed, nowMs: number): boolean {
    return deadlineMs - nowMs < Math.min(ROUND_TRIPS * this.#roundTripMs, timeoutMs / 2);
  }
}
