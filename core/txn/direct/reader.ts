/** Runs short reads as they are parsed, without a batch. See "The direct path" in core/router/README.md. */

import type { Context } from "../../keyspace/context.ts";
import type { ForwardReason } from "../../keyspace/redis/direct_path.ts";
import { isSteps, type Steps } from "../../keyspace/steps.ts";
import { KvError } from "../../platform/errors.ts";
import type { Caller } from "../../platform/ports.ts";
import type { Confirmer } from "../../replication/confirmations.ts";
import type { Ring } from "../../ring/ring.ts";
import { StillLoading } from "../../storage/cold_rows.ts";
import type { RunnableUnit } from "../batch.ts";
import { BATCH_FUEL, FUEL_PER_STEP } from "../execution/run_fuel.ts";
import { limitsOf, RunMemory } from "../execution/run_memory.ts";
import type { NodeParts } from "../slot.ts";
import type { FollowedSlots } from "./followed_slots.ts";
import { DirectRows, giveUp, type OwnedSlot } from "./rows.ts";

/** Stands in for the owner in the limits of a read at a follower. These fields matter only to writes. */
const NO_OWNER = { slot: 0, followerShortage: undefined, memoryShare: 0 };

/** The result of a direct read. */
export interface DirectReply {
  readonly reply: Uint8Array;
  /** The owners that must be confirmed before anybody sees the reply; undefined if leases vouch for all of it. */
  readonly unconfirmed: readonly Confirmer[] | undefined;
}

/**
 * Runs short reads without a batch, for one user under one ring. It keeps no state from one read to the next.
 */
export class DirectReader {
  readonly #ring: Ring | undefined;
  readonly #rows: DirectRows;
  readonly #memory: RunMemory;
  readonly #context: Context & { nowMs: number };
  readonly #replyBytesMax: number;
  /** The fuel (work) that the current unit has spent. */
  #fuel = 0;

  /**
   * Creates a reader.
   *
   * @param home the slot at which its reads arrive; undefined for the reader of all slots that this node follows
   */
  constructor(
    private readonly parts: NodeParts,
    private readonly home: OwnedSlot | undefined,
    private readonly caller: Caller,
  ) {
    this.#ring = parts.ownership.ring;
    const following = this.#ring?.following;
    const limits = limitsOf(home?.parts ?? { ...parts, owner: NO_OWNER });
    const spend = (fuel: number, bytes = 0) => this.#spend(fuel, bytes);
    const notify = (kind: string) => {
      if (parts.subscribers().wants(kind)) giveUp();
    };
    this.#replyBytesMax = limits.replyBytesMax;
    this.#memory = new RunMemory(parts.memoryGuard, limits.replyBytesMax);
    this.#rows = new DirectRows(parts, home, {
      caller,
      isReadOnly: true,
      limits,
      following,
      notify,
      spend,
    });
    this.#context = {
      rows: this.#rows,
      limits,
      following,
      nowMs: 0,
      random: () => parts.random.number(),
      spend,
      spent: () => this.#fuel,
      publish: giveUp,
      notify,
      retryAfter: giveUp,
    };
  }

  /** Whether this reader can be reused for the caller: it has that caller's rights, and the current ring's limits. */
  serves(caller: Caller): boolean {
    return caller === this.caller && this.#ring === this.parts.ownership.ring;
  }

  /**
   * Runs a read, and returns its result. If the read cannot run at once, it does nothing, and returns
   * the reason.
   *
   * @param nowMs by the monotonic clock, read after the unit had arrived
   * @param followed the slots that this node follows, if the unit may read them
   */
  read(
    slot: number,
    unit: RunnableUnit,
    nowMs: number,
    followed: FollowedSlots | undefined,
  ): DirectReply | ForwardReason {
    const { clock, engine } = this.parts;
    const owner = this.home?.parts.owner;
    // Only the owners are sure to hear that a copy becomes partial, before its keys go.
    if (owner === undefined && this.#context.following !== undefined) return "other";
    const wallMs = clock.wallMs();
    if (owner !== undefined && !owner.canServeAt(nowMs)) return "no_lease";
    this.#rows.beginUnit(nowMs, wallMs, unit.onlyInspects?.() !== true, followed);
    const reason = owner === undefined ? this.#rows.whyNotFollowed(slot) : undefined;
    if (reason !== undefined) return reason;
    this.#fuel = 0;
    this.#context.nowMs = Math.floor(wallMs);
    this.#memory.beginUnit(unit);
    engine.victims.tick(nowMs);
    try {
      const result = unit.run(this.#context, this.caller);
      const reply = isSteps(result) ? this.#finish(result) : result;
      const fits = reply.length <= this.#replyBytesMax && this.#memory.admitsReply(reply.length, 0);
      return fits ? { reply, unconfirmed: this.#rows.unconfirmed } : "other";
    } catch (error) {
      // The read goes in a batch instead, where it gets its refusal or the rows that it lacks.
      const isUnreadable = error instanceof StillLoading ||
        (error instanceof KvError && error.code === "damaged");
      return isUnreadable ? "storage" : this.#rows.reason;
    } finally {
      unit.stopwatch?.stop();
    }
  }

  #finish(steps: Steps<Uint8Array>): Uint8Array {
    for (;;) {
      const step = steps.next();
      if (step.done) return step.value;
      this.#spend(FUEL_PER_STEP, 0);
    }
  }

  #spend(fuel: number, bytes: number): void {
    this.#fuel += fuel;
    if (this.#fuel > BATCH_FUEL || !this.#memory.admitsWork(this.#fuel, bytes)) giveUp();
  }
}
