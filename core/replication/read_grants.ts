/** The owner's side of read leases: whom it grants one, and what must wait for those that were granted. */

import type { InSyncSet } from "./in_sync_set.ts";
import type { LeaseParts, OwnerLease } from "./owner_lease.ts";
import type { Owner, Progress, ReadGrantor } from "./progress.ts";
import { Readers } from "./readers.ts";
import { type NodeRef, type Ring, sameRef } from "../ring/ring.ts";
import type { GrantedReads } from "../../proto/gen/kv/v1/cluster.ts";

/** The dependencies of one owner's read leases. */
export interface ReadGrantsParts extends LeaseParts {
  readonly self: NodeRef;
  /** The slot's table, which outlives the owner. Without it, the owner starts with an empty one. */
  readonly readers?: Readers;
}

/**
 * The read leases of one slot, as its owner in one epoch sees them. The numbers of rules are those of "Read leases" in
 * the README. An owner that grants nothing still waits for the readers of its predecessor.
 */
export class ReadGrants implements ReadGrantor {
  /** Who gets no further lease for now: a member that is to be removed, or everybody while a follower waits to join. */
  withheld: Progress | "all" | undefined;
  readonly #readers: Readers;
  #hasInherited = false;
  /** Whether a timer will retry the commits that wait for a reader. */
  #willRetry = false;

  constructor(
    private readonly parts: ReadGrantsParts,
    private readonly owner: Pick<Owner, "state" | "advance">,
    private readonly inSync: InSyncSet,
    private readonly lease: OwnerLease,
  ) {
    this.#readers = parts.readers ?? new Readers();
  }

  /** Handles the follower's reply to the heartbeat `number`, which asks for a lease or gives it back (rule 1). */
  replied(follower: Progress, number: number, asks: boolean, nowMs: number): void {
    // Until the follower has answered a query on this stream, it may hold a lease that came by an earlier one.
    if (follower.phase !== "streaming") return;
    follower.readRequest = asks ? { number, arrivedMs: nowMs } : undefined;
    if (!asks && this.#readers.remove(follower.ref)) this.owner.advance();
  }

  /**
   * Grants the lease that the follower has asked for, and lists it as a reader (rules 2 and 5). Returns how long the
   * lease lasts from the request on, or 0 if there is none.
   */
  grant(follower: Progress): number {
    const { readRequest } = follower;
    if (readRequest === undefined) return 0;
    if (this.withheld === "all" || this.withheld === follower) return 0;
    if (this.owner.state !== "serving" || !follower.inRing || !this.lease.holds()) return 0;
    // The follower asked before its request arrived, so its lease ends before the owner's own.
    const durationMs = Math.min(this.lease.durationMs, this.inSync.leaseUntilMs - readRequest.arrivedMs);
    this.#readers.list(follower.ref, readRequest.arrivedMs, durationMs);
    return durationMs;
  }

  /** Lists the readers of the previous owner, whose leases this one does not wait out before it starts (rule 7). */
  inherit(readers: readonly NodeRef[]): void {
    // Each reply repeats them, and the previous owner grants nothing further.
    if (this.#hasInherited) return;
    this.#hasInherited = true;
    const { clock, self } = this.parts;
    for (const ref of readers) {
      if (!sameRef(ref, self)) this.#readers.list(ref, clock.monotonicMs(), this.lease.durationMs);
    }
  }

  /**
   * Whether a listed reader is outside the effective in-sync set, and so would miss a commit (rule 6). If so, the owner
   * is advanced when that lease has ended.
   */
  holdsCommits(): boolean {
    const untilMs = this.#readers.outsiderUntilMs(this.inSync.members);
    if (untilMs === 0) return false;
    const nowMs = this.parts.clock.monotonicMs();
    if (nowMs < untilMs) this.#retryAfter(untilMs - nowMs);
    else this.#readers.expire(nowMs);
    return nowMs < untilMs;
  }

  /** Whether the follower could take over without cutting a read lease short, so that it may join (rule 8). */
  areCoveredBy(follower: Progress, nowMs: number): boolean {
    return this.#readers.endBy(follower.leaseUntilMs, nowMs);
  }

  /** Whether the follower may hold a lease, so that commits would wait if it left the in-sync set now. */
  isReader(follower: Progress, nowMs: number): boolean {
    return this.#readers.at(nowMs).some((ref) => sameRef(ref, follower.ref));
  }

  #retryAfter(delayMs: number): void {
    if (this.#willRetry) return;
    this.#willRetry = true;
    this.parts.clock.after(Math.ceil(delayMs), () => {
      this.#willRetry = false;
      this.owner.advance();
    });
  }
}

/**
 * Grants the leases that one follower has asked for, for a heartbeat that must be sent in this turn. Returns undefined
 * if there are none.
 */
export function grantReads(copies: readonly Progress[], ring: Ring | undefined): GrantedReads | undefined {
  if (ring === undefined) return undefined;
  let granted: GrantedReads | undefined;
  for (const follower of copies) {
    const { readRequest, owner } = follower;
    if (readRequest === undefined) continue;
    const durationMs = owner.readGrants.grant(follower);
    if (durationMs <= 0) continue;
    granted ??= { ringVersion: ring.version, slots: [], requests: [], durationsMs: [] };
    granted.slots.push(owner.slot);
    granted.requests.push(readRequest.number);
    granted.durationsMs.push(durationMs);
  }
  return granted;
}
