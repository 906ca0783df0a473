/** A load of puts at a fixed rate. */

import type { Client } from "../../../core/client/api.ts";

const TICK_MS = 10;
/** Together they stay below what one client may have in flight. */
const BATCHES_IN_FLIGHT_MAX = 48;

/** Puts go out on time whether or not earlier ones have returned, so the slot never rests. */
export class SteadyWrites implements AsyncDisposable {
  /** Of the values that were acknowledged. */
  bytes = 0;
  slowestMs = 0;
  readonly #inFlight = new Set<Promise<unknown>>();
  readonly #timer: ReturnType<typeof setInterval>;
  #failure: unknown;

  constructor(
    client: Client,
    keyAt: (count: number) => Uint8Array | string,
    valueBytes: number,
    bytesPerSecond: number,
  ) {
    const value = new Uint8Array(valueBytes).fill(0x77);
    const perMs = bytesPerSecond / valueBytes / 1000;
    const startMs = performance.now();
    let count = 0;
    this.#timer = setInterval(() => {
      const sentMs = performance.now();
      const length = Math.ceil(Math.min((sentMs - startMs) * perMs - count, 4 * TICK_MS * perMs));
      if (length <= 0 || this.#inFlight.size >= BATCHES_IN_FLIGHT_MAX) return;
      const batch = Promise.all(Array.from({ length }, () => client.put(keyAt(count++), value))).then(() => {
        this.bytes += length * valueBytes;
        this.slowestMs = Math.max(this.slowestMs, performance.now() - sentMs);
      }, (error) => this.#failure ??= error).finally(() => this.#inFlight.delete(batch));
      this.#inFlight.add(batch);
    }, TICK_MS);
  }

  /** Throws if a put has failed. */
  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#timer);
    await Promise.all(this.#inFlight);
    if (this.#failure !== undefined) throw this.#failure;
  }
}
