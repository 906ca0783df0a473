/** The timing of what a client keeps alive by renewals: a lock, or a session. */

import { onAbort } from "./abort.ts";
import { isPermanent } from "./operation.ts";
import { KvError } from "../platform/errors.ts";
import type { Cancel, Clock } from "../platform/ports.ts";

const RENEWALS_PER_TTL = 3;
/** The holder relies on this share of the TTL only: its clock and the slot's may run at different rates. */
const SAFE_SHARE = 0.9;
const RETRY_MS_MAX = 1000;

interface LeaseContext {
  readonly clock: Clock;
  /** Aborts when the client is closed. */
  readonly closing: AbortSignal;
}

/** Schedules the renewals of a TTL, and signals `lost` before that TTL can run out at the servers. */
export class Lease {
  readonly #lost = new AbortController();
  readonly lost = this.#lost.signal;
  readonly #ended = new AbortController();
  /** Aborts at the end or the loss, and with it a renewal in flight. */
  readonly ended = this.#ended.signal;
  #cancelRenewal: Cancel = () => {};
  #cancelExpiry: Cancel = () => {};
  #unsubscribe: Cancel = () => {};

  /**
   * Creates a lease, whose timers begin with the first {@link extend}.
   *
   * @param what names the lock or session in the reason of `lost`
   * @param renew must call {@link extend}, {@link renewIn} or {@link lose}. If it rejects, it is tried again
   */
  constructor(
    private readonly context: LeaseContext,
    private readonly what: string,
    private readonly ttlMs: number,
    private readonly renew: () => Promise<void>,
  ) {
    this.#unsubscribe = onAbort(context.closing, () => this.lose("the client was closed"));
  }

  /** Restarts the timers of renewal and expiry for a TTL that runs from `startMs`, by the monotonic clock. */
  extend(startMs: number): void {
    if (this.ended.aborted) return;
    const { context: { clock }, ttlMs } = this;
    const elapsedMs = clock.monotonicMs() - startMs;
    const expire = () => this.lose("it could not be renewed within its TTL");
    this.#cancelExpiry();
    this.#cancelExpiry = clock.after(Math.max(0, SAFE_SHARE * ttlMs - elapsedMs), expire);
    this.renewIn(Math.max(0, ttlMs / RENEWALS_PER_TTL - elapsedMs));
  }

  renewIn(delayMs: number): void {
    if (this.ended.aborted) return;
    this.#cancelRenewal();
    this.#cancelRenewal = this.context.clock.after(delayMs, () => void this.#tryRenewal());
  }

  lose(reason: string): void {
    if (this.ended.aborted) return;
    const error = new KvError("refused", `${this.what} is lost: ${reason}`);
    this.end(error);
    this.#lost.abort(error);
  }

  /** Stops the renewals, without signalling `lost`. `reason` becomes that of {@link ended}. */
  end(reason?: KvError): void {
    this.#ended.abort(reason);
    this.#cancelRenewal();
    this.#cancelExpiry();
    this.#unsubscribe();
  }

  async #tryRenewal(): Promise<void> {
    try {
      await this.renew();
    } catch (error) {
      if (isPermanent(error)) this.lose(error.message);
      else this.renewIn(Math.min(this.ttlMs / 10, RETRY_MS_MAX));
    }
  }
}
