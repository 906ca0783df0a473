/** Decides whether an owner that has restarted may lead its slot. */

import type { Clock } from "../platform/ports.ts";
import { isAheadOf, type NodeRef, type UncleanElection, withUncleanElection } from "../ring/ring.ts";
import type { SlotView } from "../storage/engine.ts";
import type { InSyncSet, Owner, Progress } from "./progress.ts";

/** Followers that the owner does not depend on get this long to show that they can be reached. */
const REACH_MS = 1000;

interface Candidate extends Pick<Owner, "epoch" | "lineage" | "historyFrom" | "isUnconfirmed"> {
  readonly inSync: InSyncSet;
}

interface Circumstances {
  readonly clock: Clock;
  readonly waitForCopiesMs: number | "never";
  /** The node has stopped in order, and its replica has not changed since: see `CleanStop`. */
  readonly isVouchedFor: boolean;
}

/**
 * A data directory may come back with less than it had: it may be an old copy, or its log may have lost its end. So a
 * restarted owner first asks all followers that it can reach where their logs end, and the most complete log leads.
 */
export class Election {
  /** See `SlotEntry.alone`. */
  recorded: readonly UncleanElection[] = [];
  /** Set if the epoch has begun with an unclean election. */
  #began: UncleanElection | undefined;
  #outrunBy: NodeRef | undefined;
  readonly #clock: Clock;
  /** Whether the owner may lead without a reply from any member. That is then no unclean election. */
  readonly #needsNoWitness: boolean;
  readonly #waitUntilMs: number;
  readonly #reachUntilMs: number;

  constructor(
    private readonly owner: Candidate,
    private readonly log: SlotView,
    { clock, waitForCopiesMs, isVouchedFor }: Circumstances,
  ) {
    this.#clock = clock;
    this.#needsNoWitness = isVouchedFor && waitForCopiesMs !== "never";
    const nowMs = clock.monotonicMs();
    this.#waitUntilMs = waitForCopiesMs === "never" ? Infinity : nowMs + waitForCopiesMs;
    this.#reachUntilMs = nowMs + REACH_MS;
  }

  /** While no usable member has replied, the owner waits for `waitForCopiesMs`, and has none of them removed. */
  get waitsForCopies(): boolean {
    return this.owner.isUnconfirmed && this.#lacksWitness && this.#clock.monotonicMs() < this.#waitUntilMs;
  }

  /**
   * A replica outside the in-sync set that has committed more than this one. So this disk has lost acknowledged writes,
   * and the slot waits for a more complete member or for an operator, even if that replica falls silent again.
   */
  get outrunBy(): NodeRef | undefined {
    return this.#outrunBy;
  }

  /** Where the log ended, if the owner may lack writes and no usable member has reported its own end. */
  get unclean(): UncleanElection | undefined {
    const { epoch, isUnconfirmed, inSync } = this.owner;
    if (!isUnconfirmed) return this.#began;
    if (this.#needsNoWitness || inSync.effective.some(isWitness)) return undefined;
    const { lastEpoch, lastLsn } = this.log;
    // Otherwise this process has already started the epoch, and continues it.
    return epoch > 1 && lastEpoch < epoch ? { epoch, lastEpoch, lastLsn } : undefined;
  }

  /** An unclean election is about to happen, and the ring does not record it yet: a restart would forget it. */
  get isUnrecorded(): boolean {
    const { epoch, isUnconfirmed, inSync: { effective, followers } } = this.owner;
    const isAlone = isUnconfirmed && effective.length === 0 && followers.length > 0 && !this.#awaitsOutsider;
    return isAlone && this.unclean !== undefined && !this.recorded.some((each) => each.epoch === epoch);
  }

  /** The recorded unclean elections, and that of this epoch, which the ring may not have yet. */
  get alone(): readonly UncleanElection[] {
    return this.#began === undefined ? this.recorded : withUncleanElection(this.recorded, this.#began);
  }

  /** Why the owner may not start its epoch yet; undefined if it may. */
  get obstacle(): string | undefined {
    const { isUnconfirmed, inSync: { effective } } = this.owner;
    if (!isUnconfirmed) return undefined;
    if (effective.some(({ phase }) => phase === "ahead")) {
      return "another replica is more complete, and takes over";
    }
    if (this.#outrunBy !== undefined) {
      return "a replica outside the in-sync set has committed writes that this node has lost";
    }
    const awaitsMember = effective.some(({ isKnown, downSinceMs }) => !isKnown && downSinceMs === undefined);
    if (!awaitsMember && !this.#lacksWitness && !this.#awaitsOutsider && !this.isUnrecorded) return undefined;
    return "it waits for the other replicas of the slot, to see which is the most complete";
  }

  /** The epoch has begun. `unclean` is what {@link unclean} was before its first record. */
  won(unclean: UncleanElection | undefined): void {
    this.#began = unclean;
  }

  /**
   * A follower outside the in-sync set has committed through this position, beyond the end of the owner's log. Returns
   * whether the slot now waits: a forced owner or a recorded unclean election has given those writes up already.
   */
  outrun(follower: NodeRef, epoch: number, lsn: number): boolean {
    const { owner } = this;
    const lastTerm = owner.historyFrom(this.log.lastLsn).terms.at(-1);
    const isJustForced = owner.epoch === owner.lineage || lastTerm?.members.length === 0;
    if (isJustForced || isAheadOf(this.recorded, epoch, lsn)) return false;
    this.#outrunBy ??= follower;
    return true;
  }

  /** No usable member has reported where its log ends, but one still could. */
  get #lacksWitness(): boolean {
    const { effective } = this.owner.inSync;
    if (this.#needsNoWitness && this.#clock.monotonicMs() >= this.#reachUntilMs) return false;
    return effective.some(({ isKnown }) => !isKnown) && !effective.some(isWitness);
  }

  /** Whether a follower outside the in-sync set can be reached, or may be, and has yet to say where its log ends. */
  get #awaitsOutsider(): boolean {
    const nowMs = this.#clock.monotonicMs();
    const isAwaited = ({ counts, hasReported, refusals, leaseUntilMs }: Progress) =>
      !counts && !hasReported && refusals === 0 && nowMs < Math.max(this.#reachUntilMs, leaseUntilMs);
    return nowMs < this.#waitUntilMs && this.owner.inSync.followers.some(isAwaited);
  }
}

/** Whether the member has said where its log ends, and the owner can go on with it. */
function isWitness({ isKnown, phase }: Progress): boolean {
  return isKnown && phase !== "unusable";
}
