/**
 * The cuts of a single-slot cluster, which hold no writes. Its committed LSN is a cut whenever no large command is half
 * applied, and no flush half swept. The owner notes such an LSN, and the watch sends the note when its changes get there.
 */

import { KvError } from "../platform/errors.ts";
import type { Cancel, Clock } from "../platform/ports.ts";
import { CUT_PATIENCE_MS } from "../platform/timing.ts";
import type { Ownership } from "../replication/ownership.ts";
import type { SlotOwner } from "../replication/slot_owner.ts";
import { asKvError, errorToDetail } from "../rpc/errors.ts";
import type { Engine } from "../storage/engine.ts";
import type { Transactions } from "../txn/transactions.ts";
import type { CutNote, SlotCut } from "../../proto/gen/kv/v1/kv.ts";

const POLL_MS = 2;
/** A large command that makes no progress fails the cut after this time. */
const STUCK_MS = 30_000;

export interface CutParts {
  readonly engine: Engine;
  readonly ownership: Pick<Ownership, "clocks">;
  readonly transactions: Transactions;
  readonly clock: Clock;
}

/**
 * Returns the ID of the log term that contains the record at `lsn`, or undefined if the record is older than all terms
 * that the slot remembers.
 */
export function termAt(owner: SlotOwner, lsn: number): string | undefined {
  const [term] = owner.historyFrom(lsn).terms;
  return term !== undefined && term.startLsn <= lsn ? term.id : undefined;
}

/**
 * Describes a slot for a cut at its committed LSN: its term, its number of keys, and the cluster's seal if no write is
 * in flight.
 */
export function slotCutOf({ engine }: Pick<CutParts, "engine">, owner: SlotOwner): SlotCut {
  return {
    term: termAt(owner, owner.committedLsn),
    keys: engine.slot(owner.slot).keys,
    seal: owner.idle ? owner.seal : undefined,
  };
}

/** One request for a cut, at one owner. */
export class StreamCut {
  /** The LSN at which the watch must stop: that of the note, or of one that awaits its confirmation. */
  lsn: number | undefined;
  /** The cut's position and time, once it is found and confirmed. It is set once. */
  note: CutNote | undefined;
  readonly #askedMs: number;
  #cancelPoll: Cancel | undefined;
  #isCancelled = false;
  #hasDeferred = false;

  constructor(
    private readonly parts: CutParts,
    private readonly owner: SlotOwner,
    private readonly id: number,
    private readonly wakeWatch: () => void,
  ) {
    this.#askedMs = parts.clock.monotonicMs();
    this.#tryToNote();
  }

  cancel(): void {
    this.#isCancelled = true;
    this.#cancelPoll?.();
    if (this.#hasDeferred) this.parts.transactions.resumeLargeCommits();
    this.#hasDeferred = false;
  }

  #tryLater(): void {
    if (this.#isCancelled || this.owner.state === "closed") return;
    this.#cancelPoll = this.parts.clock.after(POLL_MS, () => this.#tryToNote());
  }

  #tryToNote(): void {
    if (this.#isCancelled) return;
    try {
      if (this.owner.canServe && this.#isWhole()) this.#setNote();
      else this.#tryLater();
    } catch (error) {
      this.#setNote(asKvError(error));
    }
  }

  /** Whether no large command is half applied. If such commands keep following each other, it makes them pause. */
  #isWhole(): boolean {
    const { clock, engine, transactions } = this.parts;
    const { slot } = this.owner;
    const ofSlot = transactions.of(this.owner);
    const { hasFloors } = engine.slot(slot);
    if (ofSlot?.isDelivered && !hasFloors) return true;
    const waitedMs = clock.monotonicMs() - this.#askedMs;
    if (waitedMs >= STUCK_MS && !ofSlot?.deliversMuch && !hasFloors) {
      throw new KvError("unavailable", `slot ${slot} cannot finish a large command: see kv status`, { slot });
    }
    if (waitedMs >= CUT_PATIENCE_MS) {
      transactions.deferLargeCommits();
      this.#hasDeferred = true;
    }
    return false;
  }

  #setNote(failure?: KvError): void {
    const { clock, ownership } = this.parts;
    const { owner } = this;
    // An archive records the offset, and must find the same one after a restart.
    ownership.clocks.save();
    const note = {
      id: this.id,
      lsn: owner.committedLsn,
      slot: slotCutOf(this.parts, owner),
      offsetMs: ownership.clocks.offsetMs(owner.slot),
      wallMs: clock.wallMs(),
      waitedMs: clock.monotonicMs() - this.#askedMs,
      failure: failure && errorToDetail(failure),
    };
    this.lsn = note.lsn;
    const failed = () => {
      if (this.#isCancelled) return;
      this.lsn = undefined;
      this.#tryLater();
      this.wakeWatch();
    };
    // The owner may have a successor, whose writes the cut would lack although its time is later.
    owner.confirm({ failed }, () => {
      if (this.#isCancelled) return;
      this.note = note;
      this.cancel();
      this.wakeWatch();
    });
  }
}
