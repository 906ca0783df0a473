/** Helpers for cancelling work with an `AbortSignal`. */

import { KvError } from "../platform/errors.ts";
import type { Cancel } from "../platform/ports.ts";

/**
 * Returns the error for work that the signal has aborted. Its code implies that the work had no effect, so a write that
 * was already sent must wrap it in an "outcome-unknown" error.
 */
export function abortedError({ reason }: AbortSignal): KvError {
  return reason instanceof KvError && reason.code !== "outcome-unknown"
    ? reason
    : new KvError("unavailable", "the call was aborted");
}

/** Returns the error for work that `Client.close` has ended. */
export function closedError(): KvError {
  return new KvError("unavailable", "the client was closed");
}

/** The abort callbacks of each signal. They share one event listener, because Node reports a leak at the eleventh. */
const subscriptions = new WeakMap<AbortSignal, { callbacks: Set<() => void>; listener: () => void }>();

/** Calls `callback` when the signal aborts, or at once if it already has. */
export function onAbort(signal: AbortSignal | undefined, callback: () => void): Cancel {
  if (signal?.aborted) callback();
  if (signal === undefined || signal.aborted) return () => {};
  let subscription = subscriptions.get(signal);
  if (subscription === undefined) {
    const callbacks = new Set<() => void>();
    subscription = { callbacks, listener: () => callbacks.forEach((each) => each()) };
    subscriptions.set(signal, subscription);
    signal.addEventListener("abort", subscription.listener);
  }
  const { callbacks, listener } = subscription;
  const own = () => callback();
  callbacks.add(own);
  return () => {
    if (!callbacks.delete(own) || callbacks.size > 0) return;
    subscriptions.delete(signal);
    signal.removeEventListener("abort", listener);
  };
}

/** Settles like `work`, unless the signal aborts first: then it rejects with {@link abortedError}. */
export function abortable<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const cancel = onAbort(signal, () => reject(abortedError(signal)));
    work.then(resolve, reject).finally(cancel);
  });
}

/**
 * An abort signal for one call. It aborts when a parent signal, such as the client's, or the caller's own signal does.
 * Its reason is always a `KvError`.
 */
export class Scope {
  readonly #controller = new AbortController();
  readonly signal: AbortSignal = this.#controller.signal;
  readonly #links: readonly Cancel[];

  constructor(parent: AbortSignal, caller?: AbortSignal) {
    this.#links = [
      onAbort(parent, () => this.abort(parent.reason)),
      onAbort(caller, () => this.abort(abortedError(caller!))),
    ];
  }

  abort(reason: KvError): void {
    this.#controller.abort(reason);
  }

  /** Detaches the scope from the parent's and the caller's signals, which may live much longer. */
  close(): void {
    for (const cancel of this.#links) cancel();
  }
}
