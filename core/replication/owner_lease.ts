/** The leases of a slot's owner: those that it holds from its followers, and those that it must wait out. */

import type { Config } from "../platform/config.ts";
import type { Clock, World } from "../platform/ports.ts";
import { LEASE_SHARE } from "../platform/timing.ts";
import type { InSyncSet } from "./in_sync_set.ts";
import type { Progress } from "./progress.ts";

/** A larger jump between the monotonic and the wall clock means a suspend, or a step of the wall clock. */
export const CLOCKS_APART_MS = 50;

/** The leases that this process has granted to former owners: it does not serve a slot before they end. */
export interface GrantedLeases {
  /** How often an operation has waited, or was refused, because this process's own lease had lapsed. */
  lapses: number;
  /** The lease duration. */
  readonly promiseMs: number;
  /** Returns the monotonic time at which the last lease that this process has granted for the slot ends. */
  notBeforeMs(slot: number): number;
  /** Records that this process may serve the slot in this epoch, until it closes the slot. */
  entitle(slot: number, epoch: number): void;
  /**
   * Ends the wait for former owners, because the entitled owner of the previous epoch has given up its lease. No
   * earlier owner has one: theirs had ended when that owner became entitled.
   */
  release(slot: number): void;
  /** Whether this process has had the whole log of the slot at some time: it owned the slot, or followed its owner. */
  isConfirmed(slot: number): boolean;
}

/** The dependencies and settings that the leases of all owners of a node share. */
export interface LeaseParts extends Pick<World, "isOneProcess"> {
  readonly clock: Clock;
  readonly leases: GrantedLeases;
  readonly reads?: Config["reads"];
}

/**
 * Judges the leases that the in-sync followers have granted to one owner. A caller that has read the clocks in this
 * turn may pass its readings.
 */
export class OwnerLease {
  /**
   * Whether a lease may take the place of a confirmation. Within one process that needs no trust in clocks: owner and
   * successor read the same one, and any pause stops both.
   */
  readonly isTrusted: boolean;
  readonly #parts: LeaseParts;

  constructor(parts: LeaseParts, private readonly inSync: InSyncSet) {
    this.#parts = parts;
    this.isTrusted = parts.reads !== "confirmed" || parts.isOneProcess === true;
  }

  /** How long the owner relies on a lease. That is less than the follower has promised, because clocks drift. */
  get durationMs(): number {
    return LEASE_SHARE * this.#parts.leases.promiseMs;
  }

  /** Notes that the follower has just replied to a heartbeat, which was sent at `sentMs` and `sentWallMs`. */
  renew(follower: Progress, sentMs: number, sentWallMs: number, nowMs: number): void {
    follower.inTouchUntilMs = nowMs + follower.patience.ms(this.durationMs, nowMs);
    this.inSync.leaseRenewed(follower, sentMs + this.durationMs, sentWallMs + this.durationMs);
  }

  /** Whether all in-sync followers have replied recently, even if too late for a lease. */
  isInTouch(nowMs?: number): boolean {
    const { inTouchUntilMs } = this.inSync;
    return inTouchUntilMs === Infinity || (nowMs ?? this.#parts.clock.monotonicMs()) < inTouchUntilMs;
  }

  /** Whether the lease is proof enough for a reply, which then needs no confirmation. */
  suffices(nowMs?: number, wallMs?: number): boolean {
    if (this.inSync.leaseUntilMs === Infinity) return true;
    return this.isTrusted && this.holds(nowMs, wallMs);
  }

  /** Whether the owner has a lease from every in-sync follower. */
  holds(knownNowMs?: number, knownWallMs?: number): boolean {
    const { leaseUntilMs, leaseUntilWallMs } = this.inSync;
    if (leaseUntilMs === Infinity) return true;
    const { clock } = this.#parts;
    const nowMs = knownNowMs ?? clock.monotonicMs();
    const wallMs = knownWallMs ?? clock.wallMs();
    return isWithinLease(leaseUntilMs, leaseUntilWallMs, nowMs, wallMs);
  }
}

/** Whether a lease that ends at these times of the monotonic and the wall clock holds at these readings of them. */
export function isWithinLease(
  leaseUntilMs: number,
  leaseUntilWallMs: number,
  nowMs: number,
  wallMs: number,
): boolean {
  // The wall clock counts too, because the monotonic one stands still during a suspend. If the wall clock has
  // been stepped since the lease began, it says nothing about the length of a suspend, so the lease is void.
  const apartMs = (wallMs - nowMs) - (leaseUntilWallMs - leaseUntilMs);
  return nowMs < leaseUntilMs && wallMs < leaseUntilWallMs && Math.abs(apartMs) <= CLOCKS_APART_MS;
}
