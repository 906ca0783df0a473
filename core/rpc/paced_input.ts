/** Keeps a fast sender from holding up the event loop. Deno polls no other socket, and fires no timer, while one has input. */

import { afterPolling } from "../platform/polling.ts";
import type { Clock } from "../platform/ports.ts";

/** A source is paused after this many bytes, until the event loop has polled its other sockets. */
const TURN_BYTES = 512 << 10;
/** After this many bytes the count is set to start anew at the next polling, so that a moderate sender is never paused. */
const RENEWAL_BYTES = TURN_BYTES / 4;

/** A socket, or its handle. */
export interface Source {
  pause(): unknown;
  resume(): unknown;
}

/** Decides when a source is read: while it has bytes left for this turn, and its reader does not hold it. */
export class PacedInput {
  /** The bytes since the count last started. */
  #turnBytes = 0;
  #isRenewing = false;
  #isHeld = false;

  constructor(private readonly source: Source, private readonly clock: Clock) {}

  /** Counts bytes that were read. */
  count(bytes: number): void {
    this.#turnBytes += bytes;
    if (this.#turnBytes < RENEWAL_BYTES) return;
    if (this.#isSpent) this.source.pause();
    if (this.#isRenewing) return;
    this.#isRenewing = true;
    afterPolling(this.clock, () => this.#renew());
  }

  /** Stops the input until `release`, as backpressure. */
  hold(): void {
    this.#isHeld = true;
    this.source.pause();
  }

  release(): void {
    this.#isHeld = false;
    if (!this.#isSpent) this.source.resume();
  }

  get #isSpent(): boolean {
    return this.#turnBytes >= TURN_BYTES;
  }

  #renew(): void {
    const wasSpent = this.#isSpent;
    this.#isRenewing = false;
    this.#turnBytes = 0;
    if (wasSpent && !this.#isHeld) this.source.resume();
  }
}
