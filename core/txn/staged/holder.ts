/** One holder number of a slot. It holds the names of one large unit, and delivers what that has committed. */

import { assert } from "../../platform/assert.ts";
import { readBinary } from "../../platform/bytes.ts";
import { KvError } from "../../platform/errors.ts";
import type { SlotParts } from "../slot.ts";
import { StagingHolding } from "./holding.ts";
import { Queries } from "./queries.ts";
import { Staged } from "./parts.ts";
import { PARTS_IN_FLIGHT } from "../execution/thresholds.ts";
import type { SlotMessage } from "../../../proto/gen/kv/v1/txn.ts";

/**
 * The state of a holder number, under which a large unit holds its keys.
 *
 * - `free`: no unit uses the number, and it has no parts in the log.
 * - `taken`: a unit runs, or logs its parts.
 * - `ending`: the grants stay until it is known whether the unit has committed. A new owner begins here.
 * - `delivering`: each grantor gets its parts, if any, and with the last one its names back.
 * - `clearing`: the rows that stored the parts are deleted.
 */
type State = "free" | "taken" | "ending" | "delivering" | "clearing";

/**
 * Holds the grants of one large unit, and after its commit sends its effects to the keys' slots. Once the unit has
 * ended, it relies only on rows stored in the host slot, so a new owner can continue after a failover.
 */
export class StagingHolder {
  readonly staged: Staged;
  /** When another unit last asked for one of the running unit's names. */
  recalledMs = -Infinity;
  /** The number of parts of the unit that is being delivered. */
  partCount = 0;
  #state: State = "ending";
  readonly #holdings = new Map<number, StagingHolding>();
  /**
   * The running unit's outstanding requests to slots' owners for rows, or undefined while no unit has taken this
   * holder.
   */
  #queries: Queries | undefined;
  #isWounded = false;

  constructor(private readonly parts: SlotParts, number: number) {
    this.staged = new Staged(parts, number);
    this.advance(parts.clock.monotonicMs());
  }

  get isFree(): boolean {
    return this.#state === "free";
  }

  get isIdle(): boolean {
    return this.isFree && this.#holdings.size === 0;
  }

  /** Whether the grantors have all parts that the unit may have committed. */
  get isDelivered(): boolean {
    return this.#state !== "ending" && this.#state !== "delivering";
  }

  /**
   * Whether the unit must give up its names and begin again, because an older unit wants one or a grantor has lost
   * data.
   */
  get mustRestart(): boolean {
    return this.#isWounded || this.#holdings.values().some(({ isLost }) => isLost);
  }

  /**
   * Whether this holder can finish delivering its unit's effects, and so become free. It is false while a grantor that
   * still lacks some does not reply.
   */
  isMoving(nowMs: number): boolean {
    return !this.#holdings.values().some((each) => !each.isDelivered && each.isStuck(nowMs));
  }

  /**
   * Takes this free holder for a large unit, and returns the object through which the unit locks keys and requests
   * their rows. The holder must be given back with {@link end}.
   */
  take(priority: number): Queries {
    assert(this.isFree, "a holder number serves one unit at a time");
    this.#state = "taken";
    this.#isWounded = false;
    this.recalledMs = -Infinity;
    this.staged.failure = undefined;
    return this.#queries = new Queries(this.parts, priority, (grantor) => this.of(grantor));
  }

  /** Begins to release the holder's grants, once its unit has appended its commit row or never will. */
  end(): void {
    this.#state = "ending";
    this.#queries = undefined;
    this.staged.releasePages();
    this.parts.wake();
  }

  of(grantor: number): StagingHolding {
    let holding = this.#holdings.get(grantor);
    if (holding === undefined) {
      this.#holdings.set(grantor, holding = new StagingHolding(this.parts, this.staged, grantor));
    }
    return holding;
  }

  receive({ from, body }: SlotMessage, nowMs: number): void {
    switch (body?.$case) {
      case "exchangeReply":
        return this.#holdings.get(from)?.replied(body.exchangeReply, nowMs);
      case "queryReply":
        return this.#queries?.replied(body.queryReply, nowMs);
      case "offer":
        return this.#holdings.get(from)?.offered();
      case "recall":
        return this.#recalled(this.of(from), readBinary(body.recall.name), body.recall.priority, nowMs);
    }
  }

  /**
   * Handles a recall. The unit must restart only if an older one asks while it waits for a name itself. A unit that
   * waits for no name is in no deadlock, so even older ones wait for it.
   */
  #recalled(holding: StagingHolding, name: string, priority: number, nowMs: number): void {
    holding.recalled(name, nowMs);
    if (this.#queries === undefined || !holding.holds(name)) return;
    this.recalledMs = nowMs;
    this.#isWounded ||= priority <= this.#queries.priority &&
      this.#holdings.values().some(({ isRefused }) => isRefused);
  }

  advance(nowMs: number): void {
    try {
      if (this.#state === "ending" && this.staged.pendingRecords === 0) this.#release();
      if (this.#state === "ending") return;
      this.#queries?.flush(nowMs);
      this.#exchange(nowMs);
      const needsParts = (holding: StagingHolding) => !holding.isDelivered || holding.isQuarantining;
      if (this.#state === "delivering" && !this.#holdings.values().some(needsParts)) this.#state = "clearing";
      if (this.#state === "clearing" && this.staged.pendingRecords === 0 && this.staged.clear()) {
        this.#state = "free";
      }
    } catch (error) {
      // The storage reports its own failures, and the next tick tries again.
      if (!(error instanceof KvError)) throw error;
    }
  }

  #release(): void {
    const parts = this.staged.committedParts();
    const byGrantor = Map.groupBy(parts, ({ grantor }) => grantor);
    for (const grantor of byGrantor.keys()) this.of(grantor);
    for (const [grantor, holding] of this.#holdings) holding.release(byGrantor.get(grantor) ?? []);
    this.partCount = parts.length;
    this.#state = "delivering";
  }

  #exchange(nowMs: number): void {
    let weight = this.#holdings.values().reduce((sum, holding) => sum + holding.weightInFlight(nowMs), 0);
    for (const [grantor, holding] of this.#holdings) {
      weight += holding.flush(nowMs, weight < PARTS_IN_FLIGHT);
      if (this.#state !== "taken" && holding.isQuiet && holding.isDelivered) this.#holdings.delete(grantor);
    }
  }
}
