/** A lock that this client holds: a lease that it renews until the release. */

import type { Lock, WriteResult } from "../api.ts";
import { Lease } from "../lease.ts";
import { contentOf, holderOf } from "./content.ts";
import type { Claim, LockContext } from "./store.ts";
import { messageOf } from "../../platform/errors.ts";

/**
 * A version that no key has. A write with it as `ifVersion` always fails, and its reply reports the key's current
 * version.
 */
export const NO_VERSION = Number.MAX_SAFE_INTEGER;

/** A lock that this client holds. It renews the lock's TTL until the release, and signals `lost` if it cannot. */
export class HeldLock implements Lock {
  readonly token: number;
  readonly lost: AbortSignal;
  readonly #lease: Lease;
  /** The key's version after the last acknowledged renewal. */
  #version: number;
  #releasing: Promise<void> | undefined;

  /**
   * Starts to renew a lock that has just been taken.
   *
   * @param startMs when the put that took the lock was issued: the TTL may have begun then
   * @param dequeued resolves when the holder's ticket has left the queue
   */
  constructor(
    private readonly context: LockContext,
    private readonly claim: Claim,
    version: number,
    startMs: number,
    private readonly dequeued: Promise<void>,
  ) {
    this.token = this.#version = version;
    this.#lease = new Lease(
      context,
      `the lock ${JSON.stringify(claim.name)}`,
      claim.ttlMs,
      () => this.#renew(),
    );
    this.lost = this.#lease.lost;
    this.#lease.extend(startMs);
  }

  release(): Promise<void> {
    this.#lease.end();
    return this.#releasing ??= giveBack(this.context, this.claim, this.#version).then(() => this.dequeued);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }

  async #renew(): Promise<void> {
    const { clock, store } = this.context;
    const { name, ttlMs } = this.claim;
    const lease = this.#lease;
    const startMs = clock.monotonicMs();
    const options = { ifVersion: this.#version, ttlMs, timeoutMs: ttlMs, signal: lease.ended };
    const result = await store.put(name, contentOf(this.claim, this.token), options);
    const isRenewed = result.outcome !== "condition-failed";
    // An earlier renewal may have taken effect without an acknowledgement.
    const version = isRenewed ? result.version : await ownVersion(this.context, this.claim, result);
    if (version === undefined) return lease.lose("its key expired, or another client changed it");
    this.#version = version;
    if (isRenewed) lease.extend(startMs);
    else lease.renewIn(0);
  }
}

/**
 * Releases a lock by deleting its key, if the key still names `claim.holder`. It never rejects: the TTL frees the lock
 * in any case.
 *
 * This holder's put of the key may still be in flight, so `version` is only a guess. The slot's owner decides a
 * conditional delete after that put, which a get would not wait for.
 */
export async function giveBack(context: LockContext, claim: Claim, version: number): Promise<void> {
  const { name, timeoutMs } = claim;
  try {
    for (let ifVersion: number | undefined = version; ifVersion !== undefined;) {
      const result = await context.store.delete(name, { ifVersion, timeoutMs });
      if (result.outcome !== "condition-failed") return;
      ifVersion = await ownVersion(context, claim, result);
    }
  } catch (error) {
    if (context.closing.aborted) return;
    const fields = { lock: name, error: messageOf(error) };
    context.log("warn", "could not release a lock; it may stay taken until its TTL expires", fields);
  }
}

/**
 * Returns the current version of the lock's key after a conditional write of it has failed, or undefined if the key no
 * longer names this holder.
 */
async function ownVersion(
  { store }: LockContext,
  { name, holder, timeoutMs }: Claim,
  { version, present }: WriteResult,
): Promise<number | undefined> {
  if (version === 0) return undefined;
  // The reply to a retry leaves the value out.
  const current = present ?? await store.get(name, { timeoutMs });
  return current !== undefined && holderOf(current.value) === holder ? current.version : undefined;
}
