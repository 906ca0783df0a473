/** Decides when an owner proposes its changes to the master. */

import type { Clock } from "../platform/ports.ts";
import { PROPOSAL_HOLD_MS } from "../platform/timing.ts";
import type { OwnedChange } from "./changes.ts";
import type { Progress } from "./progress.ts";
import type { SlotOwner } from "./slot_owner.ts";
import { ProposalKind } from "../../proto/gen/kv/v1/cluster.ts";

/**
 * The interval between rounds of proposals that are not urgent. Each new ring costs every process some work, and the
 * coordinator an fsync.
 */
const ROUND_MS = 500;

/**
 * Batches changes that are not urgent, so that many slots cost one write of the ring: hand-overs, removals of
 * superfluous replicas and, while snapshots are in progress, additions.
 */
export class Rounds {
  #nextMs = 0;
  /**
   * Whether the master replied to the last proposals. If not, no batch of hand-overs is begun, since it would hold off
   * writes in vain.
   */
  isAnswered = true;
  /**
   * Since when the current batch of changes waits for the followers that are to take slots over to catch up, or
   * undefined if no batch is waiting.
   */
  #openedMs: number | undefined;
  /** The owners whose writes the waiting batch holds off. */
  readonly #held = new Set<SlotOwner>();

  constructor(private readonly clock: Clock) {}

  /** Whether a batch of changes waits for followers to catch up, and must be checked again soon. */
  get open(): boolean {
    return this.#openedMs !== undefined;
  }

  /**
   * Returns the changes to propose to the master now: the urgent ones, and the others if their batch is due. It holds
   * off writes to the slots that are to be handed over.
   */
  due(changes: readonly OwnedChange[], transferring: boolean): readonly OwnedChange[] {
    const nowMs = this.clock.monotonicMs();
    const urgent = changes.filter(({ kind, reason, owner, follower }) => {
      const isUrgentJoin = kind === ProposalKind.ADD &&
        (!transferring || owner.joinerWait.follower === follower);
      return reason !== undefined || isUrgentJoin;
    });
    const handOvers = changes.filter(({ kind }) => kind === ProposalKind.HAND_OVER);
    this.#endNeedlessHolds(handOvers);
    if (urgent.length === changes.length) this.#close();
    const mayBegin = this.isAnswered && nowMs >= this.#nextMs;
    if (urgent.length === changes.length || !(this.open || mayBegin)) return urgent;
    this.#openedMs ??= nowMs;
    // No slot is held for longer because another one is slow.
    const waitMs = Math.min(...handOvers.map(({ follower }) => follower.handOverWaitMs));
    for (const { owner } of handOvers) {
      if (!owner.held) owner.hold(waitMs + PROPOSAL_HOLD_MS);
      this.#held.add(owner);
    }
    const late = handOvers.filter(({ owner, follower }) => !isComplete(owner, follower));
    if (late.length > 0 && nowMs < this.#openedMs + waitMs) return urgent;
    // The round goes ahead without them, and their writes resume.
    for (const { owner, follower } of late) {
      follower.missedHandOver(nowMs);
      owner.endHold();
    }
    this.#close();
    this.#nextMs = nowMs + ROUND_MS;
    return changes.filter((change) => !late.includes(change));
  }

  /** Lets writes resume in the slots whose hand-overs are no longer due. */
  #endNeedlessHolds(handOvers: readonly OwnedChange[]): void {
    for (const owner of this.#held.difference(new Set(handOvers.map(({ owner }) => owner)))) {
      this.#held.delete(owner);
      owner.endHold();
    }
  }

  #close(): void {
    this.#openedMs = undefined;
    this.#held.clear();
  }
}

/** Whether the successor has the owner's whole log, and no write is in flight. */
function isComplete(owner: SlotOwner, successor: Progress): boolean {
  return owner.idle && successor.ackedLsn === owner.lastLsn;
}
