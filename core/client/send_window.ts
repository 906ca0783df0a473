/** Keeps a client from sending an overloaded node operations whose replies would come too late. */

import type { Operation } from "./operation.ts";

/** The most operations in flight. The others wait in the queue, where a timeout means that nothing was done. */
const SIZE_MAX = 1024;
const SIZE_MIN = 32;
/** The window shrinks while replies take more than this share of their operations' timeouts. */
const SLOW_SHARE = 0.25;
/** An operation needs this many recent round trips to be answered with some certainty. */
const ROUND_TRIPS = 2;
/** The weight of each reply in the average round trip. */
const GAIN = 1 / 16;

type Timed = Pick<Operation, "timeoutMs" | "deadlineMs" | "sentMs">;

/** The number of operations that may be in flight to one node, and the time that they take. */
export class SendWindow {
  /** It halves with each window of slow replies, and grows by an eighth with each window of others. */
  size = SIZE_MAX;
  #roundTripMs = 0;

  replied({ timeoutMs, sentMs }: Timed, nowMs: number): void {
    const tookMs = nowMs - sentMs;
    this.#roundTripMs += GAIN * (tookMs - this.#roundTripMs);
    const isSlow = tookMs > SLOW_SHARE * timeoutMs;
    this.size = isSlow ? Math.max(SIZE_MIN, this.size - 0.5) : Math.min(SIZE_MAX, this.size + 0.125);
  }

  /** Whether the operation has spent most of its time waiting, and would probably time out in flight. */
  isLate({ timeoutMs, deadlineMs }: Timed, nowMs: number): boolean {
    return deadlineMs - nowMs < Math.min(ROUND_TRIPS * this.#roundTripMs, timeoutMs / 2);
  }
}
