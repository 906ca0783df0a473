/** Saves a replica in `aside/` before it is replaced or deleted, if it may have committed writes that its owner lacks. */

import { messageOf } from "../platform/errors.ts";
import type { Log } from "../platform/ports.ts";
import { isAheadOf, type SlotEntry } from "../ring/ring.ts";
import type { Engine, SlotView } from "../storage/engine.ts";
import { type History, historyOf, TERMS_MAX } from "../storage/log/terms.ts";
import { beforeTermsLsn, hasWrites, mayHaveCommitted, sharedLsn } from "./history.ts";
import type { SlotClocks } from "./slot_clocks.ts";
import { Trouble } from "../platform/troubles.ts";

/**
 * The fields of a slot's ring entry that record where writes may have been lost: its last forced owner, and its unclean
 * elections.
 */
export type Recorded = Pick<SlotEntry, "lineage" | "alone">;

/** The finding that a replica may have committed writes that the owner lacks. */
export interface Surplus {
  /** The LSN through which the two logs are equal. It is undefined if only the ring says where they fork. */
  readonly sharedLsn?: number;
}

/**
 * Compares a replica with its owner, and returns undefined if deleting it would lose nothing. `owner` is undefined if
 * the owner has not been asked.
 */
export function surplusOf(log: SlotView, recorded: Recorded, owner?: History): Surplus | undefined {
  const own = historyOf(log);
  const byRing = isAheadByRing(log, recorded) ? {} : undefined;
  if (owner === undefined || isForgotten(log, owner)) return byRing;
  if (log.damage !== undefined) {
    return byRing ?? (contradicts(log, own, owner) ? { sharedLsn: 0 } : undefined);
  }
  const commonLsn = sharedLsn(owner, own);
  if (commonLsn === undefined && byRing !== undefined) return byRing;
  const forkLsn = commonLsn ?? beforeTermsLsn(owner, own);
  const isTailInDoubt = isAheadOf(recorded.alone, log.lastEpoch, log.lastLsn) ||
    log.committedEpoch < (recorded.lineage ?? 0) || mayHaveCommitted(own, forkLsn, owner.terms);
  const throughLsn = isTailInDoubt ? log.lastLsn : log.committedLsn;
  return hasWrites(own, forkLsn, throughLsn) ? { sharedLsn: forkLsn } : undefined;
}

/** Whether the ring records an unclean election or a forced owner that may have left writes of this replica behind. */
function isAheadByRing(
  { committedEpoch, committedLsn, keys, tail, lastEpoch, lastLsn }: SlotView,
  { lineage = 0, alone }: Recorded,
): boolean {
  // Even without keys: its last writes may be deletes.
  if (isAheadOf(alone, lastEpoch, lastLsn)) return true;
  const hasCommittedKeys = committedLsn > 0 && keys > 0;
  return committedEpoch < lineage && (hasCommittedKeys || tail.length > 0);
}

/** Whether the replica ends before all terms that the owner still remembers. */
function isForgotten({ lastEpoch, lastLsn }: SlotView, { terms }: History): boolean {
  return terms.length === TERMS_MAX && lastLsn < terms[0]!.startLsn && lastEpoch <= terms[0]!.epoch;
}

/**
 * Whether the log of a corrupt replica has diverged from the owner's. `own` and `owner` list the terms of the two logs.
 * The corruption may have destroyed some of the replica's list, so only the terms that it still has are compared.
 */
function contradicts({ committedEpoch, committedLsn }: SlotView, own: History, owner: History): boolean {
  const ownTerm = own.terms.findLast(({ startLsn }) => startLsn <= committedLsn);
  const ownersTerm = owner.terms.findLast(({ startLsn }) => startLsn <= committedLsn);
  if (committedLsn > owner.lastLsn || (ownersTerm?.epoch ?? 0) > committedEpoch) return true;
  return ownTerm !== undefined && !owner.terms.some(({ id }) => id === ownTerm.id);
}

/** Quarantines replicas one at a time, because together they could fill the disk. */
export class Quarantine {
  readonly #waiting = new Set<number>();
  readonly #trouble: Trouble;
  #last = Promise.resolve();

  constructor(
    private readonly engine: Engine,
    private readonly clocks: SlotClocks,
    private readonly log: Log,
  ) {
    this.#trouble = new Trouble(engine.options, "quarantine");
  }

  /**
   * Starts to save the slot's replica in `aside/`, unless an up-to-date copy is there already. Returns true while the
   * replica is not saved, and so must not be deleted or replaced.
   */
  keep(slot: number, surplus: Surplus): boolean {
    if (this.engine.rescue.isQuarantined(slot)) return false;
    if (this.#waiting.has(slot)) return true;
    this.#waiting.add(slot);
    this.#last = this.#last.then(() => this.#save(slot, surplus));
    return true;
  }

  async #save(slot: number, { sharedLsn }: Surplus): Promise<void> {
    const { engine, clocks, log } = this;
    const { lastEpoch, lastLsn, keys } = engine.slot(slot);
    try {
      await engine.rescue.quarantine(slot, (slotMs, of) => clocks.toWallMs(of, slotMs), sharedLsn);
      const why = "it may have acknowledged writes that the owner of the slot lacks";
      log("error", "a replica was quarantined in aside/", { slot, lastEpoch, lastLsn, keys, why });
      this.#trouble.resolve();
    } catch (error) {
      this.#trouble.report(`slot ${slot}: ${messageOf(error)}`);
    }
    this.#waiting.delete(slot);
  }
}
