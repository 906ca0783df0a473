/** The calls `Hold`, `NoteCut` and `Release`, with which a backup finds one moment in all logs. */

import { slotCutOf } from "./stream_cut.ts";
import { stillSweeping } from "./sweeper.ts";
import { KvError } from "../platform/errors.ts";
import type { Caller, Cancel, Clock, Services } from "../platform/ports.ts";
import type { Ownership } from "../replication/ownership.ts";
import type { SlotOwner } from "../replication/slot_owner.ts";
import { checkSlots, rangeOf } from "../ring/keys.ts";
import { databases } from "../rpc/messages.ts";
import type { Engine } from "../storage/engine.ts";
import type { Transactions } from "../txn/transactions.ts";
import type { HoldRequest, ReleaseReply } from "../../proto/gen/kv/v1/databases.ts";

/** The longest that a backup can hold a node's writes, whatever becomes of its client. */
const HOLD_MS_MAX = 1000;
/**
 * After a backup has held off the node's writes, the next hold must wait for this multiple of that time. So no client
 * can keep writes waiting.
 */
const REST_FACTOR = 3;
const POLL_MS = 1;
/**
 * Before a backup takes its cut, it pauses writes and waits for the keys of earlier flushes to be deleted. If more than
 * this many remain, the pause is refused.
 */
const FEW_FLUSHED = 4096;

const ALL_KEYS = rangeOf(new Uint8Array(0));

interface Hold {
  readonly id: number;
  readonly owners: readonly SlotOwner[];
  readonly sinceMs: number;
  readonly cancelTimeout: Cancel;
  /**
   * Whether the writes that the held slots had accepted have all committed. From then on the slots append only what
   * other slots write back.
   */
  isQuiet: boolean;
  /**
   * The held slots' log positions, once the backup has had them recorded by the call `NoteCut`. If it is defined,
   * `isQuiet` is true.
   */
  noted?: Positions;
}

type Positions = Pick<ReleaseReply, "lsns" | "slots">;

/**
 * Briefly holds the writes of this node's slots, so that a backup can take a cut. See `client/snapshot/cut.ts` for the
 * protocol.
 */
export class Holds {
  #hold: Hold | undefined;
  #restUntilMs = -Infinity;

  constructor(
    private readonly engine: Engine,
    private readonly ownership: Pick<Ownership, "ownerAt" | "clocks">,
    private readonly transactions: Transactions,
    private readonly clock: Clock,
    private readonly msn: number,
  ) {}

  bind(services: Services): void {
    services.unary(databases.hold, async (request, caller) => {
      checkRights(caller);
      await this.#quiet(this.#begin(request));
      return {};
    });
    services.unary(databases.noteCut, async ({ id }, caller) => {
      checkRights(caller);
      const hold = this.#hold;
      if (hold?.id !== id || !hold.isQuiet) throw endedEarly();
      await this.#swept(hold);
      // A late duplicate of the call must not move the noted positions.
      hold.noted ??= this.#positionsOf(hold);
      return {};
    });
    services.unary(databases.release, async ({ id }, caller) => {
      checkRights(caller);
      return await this.#release(id);
    });
  }

  #begin({ id, slots, holdMs, isPatient }: HoldRequest): Hold {
    const { clock, ownership } = this;
    checkSlots(slots, this.msn);
    if (holdMs > HOLD_MS_MAX) throw new KvError("invalid", `a hold lasts ${HOLD_MS_MAX} ms at most`);
    if (this.#hold !== undefined || clock.monotonicMs() < this.#restUntilMs) {
      throw new KvError("unavailable", "a backup has just held this node's writes");
    }
    const owners = slots.map((slot) => ownership.ownerAt(slot));
    for (const owner of owners) owner.checkServing();
    const busy = this.#busyForLong(owners);
    if (busy !== undefined) {
      if (!isPatient) this.transactions.deferLargeCommits();
      throw busy;
    }
    for (const owner of owners) owner.holdForBackup(true);
    const cancelTimeout = clock.after(holdMs, () => this.#end());
    return this.#hold = { id, owners, sinceMs: clock.monotonicMs(), cancelTimeout, isQuiet: false };
  }

  /**
   * Returns the error for slots that could not finish their writes within a backup's brief hold, because of a large
   * command or a long sweep. Returns undefined if they may.
   */
  #busyForLong(owners: readonly SlotOwner[]): KvError | undefined {
    const slot = owners.find((owner) => this.transactions.of(owner)?.deliversMuch)?.slot;
    if (slot !== undefined) {
      return new KvError("overloaded", `slot ${slot} is storing a large command`, { slot });
    }
    const sweeping = owners.map(({ slot }) => this.engine.slot(slot)).filter(({ hasFloors }) => hasFloors);
    const flushed = sweeping.reduce((sum, { flushedKeys }) => sum + flushedKeys, 0);
    return flushed > FEW_FLUSHED ? stillSweeping(sweeping[0]!.slot) : undefined;
  }

  /**
   * Resolves when the slots whose writes a backup has paused are at rest: their earlier writes have committed, here and
   * in other slots, and their flushed keys are deleted.
   */
  async #quiet(hold: Hold): Promise<void> {
    let busy = hold.owners.map((owner) => ({ owner, lsn: owner.appender.pendingLsn }));
    for (;; await this.clock.sleep(POLL_MS)) {
      if (this.#hold !== hold) {
        const { slot } = busy[0]!.owner;
        throw new KvError("unavailable", `slot ${slot} has not finished its writes in time`, { slot });
      }
      busy = busy.filter(({ owner, lsn }) =>
        !(owner.idle || owner.committedLsn >= lsn) || !this.transactions.of(owner)?.isDelivered
      );
      if (busy.length === 0) break;
    }
    await this.#swept(hold);
    hold.isQuiet = true;
  }

  /**
   * Resolves when the slots whose writes a backup has paused have no flushed keys left to delete. A flush that another
   * slot runs still reaches them, and a backup learns of it only by those deletes.
   */
  async #swept(hold: Hold): Promise<void> {
    for (let owner; (owner = this.#sweeping(hold)) !== undefined; await this.clock.sleep(POLL_MS)) {
      if (this.#hold !== hold) throw stillSweeping(owner.slot);
    }
    if (this.#hold !== hold) throw endedEarly();
  }

  async #release(id: number): Promise<ReleaseReply> {
    const hold = this.#hold?.id === id ? this.#hold : undefined;
    if (hold !== undefined) this.#end();
    if (!hold?.isQuiet) throw endedEarly();
    const { owners } = hold;
    this.transactions.resumeLargeCommits();
    for (const owner of owners) owner.checkServing();
    // An archive records the offsets, and must find the same ones after a restart.
    this.ownership.clocks.save();
    const reply = {
      epochs: owners.map(({ epoch }) => epoch),
      ...hold.noted ?? this.#positionsOf(hold),
      offsetsMs: owners.map(({ slot }) => this.ownership.clocks.offsetMs(slot)),
      wallMs: this.clock.wallMs(),
    };
    // A successor would have taken writes during the hold.
    await Promise.all(
      owners.map((owner) => new Promise<void>((done, failed) => owner.confirm({ failed }, done))),
    );
    return reply;
  }

  #positionsOf(hold: Hold): Positions {
    const { owners } = hold;
    const sweeping = this.#sweeping(hold);
    if (sweeping !== undefined) throw stillSweeping(sweeping.slot);
    return {
      lsns: owners.map((owner) => owner.committedLsn),
      slots: owners.map((owner) => slotCutOf({ engine: this.engine }, owner)),
    };
  }

  #sweeping({ owners }: Hold): SlotOwner | undefined {
    return owners.find(({ slot }) => this.engine.slot(slot).hasFloors);
  }

  #end(): void {
    const { owners, sinceMs, cancelTimeout } = this.#hold!;
    const nowMs = this.clock.monotonicMs();
    cancelTimeout();
    this.#hold = undefined;
    this.#restUntilMs = nowMs + REST_FACTOR * Math.min(HOLD_MS_MAX, nowMs - sinceMs);
    for (const owner of owners) owner.holdForBackup(false);
  }
}

function endedEarly(): KvError {
  return new KvError("unavailable", "the hold has ended before all nodes were ready");
}

function checkRights(caller: Caller): void {
  const refusal = caller.refusalOfAll(ALL_KEYS.from, ALL_KEYS.until);
  if (refusal !== undefined) throw refusal;
}
