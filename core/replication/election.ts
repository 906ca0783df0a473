/** Decides whether an owner that has restarted may lead its slot. */

import type { Config } from "../platform/config.ts";
import type { Clock } from "../platform/ports.ts";
import { Silences, type Wait } from "../platform/silences.ts";
import { AUTO_WAIT_FOR_COPIES_MS } from "../platform/timing.ts";
import { isDrained, vanishedCountOf } from "../ring/departures.ts";
import { replicaCountOf, REPLICAS_TO_SPARE_ONE } from "../ring/node_count.ts";
import {
  isAheadOf,
  type NodeRef,
  type Ring,
  type SlotEntry,
  type UncleanElection,
  withUncleanElection,
} from "../ring/ring.ts";
import type { SlotView } from "../storage/engine.ts";
import type { InSyncSet } from "./in_sync_set.ts";
import type { Owner, Progress } from "./progress.ts";

/**
 * How long a restarted owner waits to hear from followers outside the in-sync set, before it takes them for
 * unreachable.
 */
const REACH_MS = 1000;

interface Candidate extends Pick<Owner, "epoch" | "lineage" | "historyFrom" | "isUnconfirmed"> {
  readonly inSync: InSyncSet;
}

interface Circumstances {
  readonly clock: Clock;
  readonly waitForCopiesMs: Config["waitForCopiesMs"];
  /** What the node knows of the others from before this election. Without it, the wait begins with the election. */
  readonly silences?: Pick<Silences, "begin"> | undefined;
  /** Whether the node stopped cleanly, and its replica has not changed since. See `CleanStop`. */
  readonly isVouchedFor: boolean;
}

/**
 * Decides whether a restarted owner may lead its slot. A data directory may come back with less than it had: it may be
 * an old copy, or its log may have lost its end. So the owner first asks all followers that it can reach where their
 * logs end, and the most complete log leads.
 */
export class Election {
  /** The slot's unclean elections that the ring records in `SlotEntry.alone`. */
  #recorded: readonly UncleanElection[] = [];
  /** The newest ring, which says how many replicas the slot has. */
  #ring: Ring | undefined;
  /** The unclean election with which this epoch began, if there was one. */
  #began: UncleanElection | undefined;
  #outrunBy: NodeRef | undefined;
  readonly #clock: Clock;
  /**
   * Whether the restarted owner may lead without a reply from any in-sync follower, because it had stopped cleanly.
   * That does not count as an unclean election.
   */
  readonly #needsNoWitness: boolean;
  /** Whether an unclean election needs most replicas. An operator who sets a time has accepted a lone one. */
  readonly #needsMajority: boolean;
  /** The wait for in-sync followers. It includes the time for which they were silent before the election. */
  readonly #wait: Wait;
  /** The longest that the owner waits for a follower outside the in-sync set. */
  readonly #outsidersUntilMs: number;
  /** Until this time the owner waits for in-sync followers, however long they have been silent, so that it asks them too. */
  readonly #askUntilMs: number;
  readonly #reachUntilMs: number;

  constructor(
    private readonly owner: Candidate,
    private readonly log: SlotView,
    { clock, waitForCopiesMs, silences, isVouchedFor }: Circumstances,
  ) {
    this.#clock = clock;
    this.#needsNoWitness = isVouchedFor && waitForCopiesMs !== "never";
    const nowMs = clock.monotonicMs();
    this.#needsMajority = waitForCopiesMs === "auto";
    const waitMs = copiesWaitMsOf(waitForCopiesMs);
    this.#wait = (silences ?? new Silences({ nowMs: () => clock.monotonicMs() })).begin(waitMs);
    this.#outsidersUntilMs = nowMs + waitMs;
    this.#askUntilMs = nowMs + Math.min(waitMs, REACH_MS);
    this.#reachUntilMs = nowMs + REACH_MS;
  }

  /** Adopts a newer ring of the same epoch. */
  adopt({ alone = [] }: SlotEntry, ring: Ring | undefined): void {
    this.#recorded = alone;
    this.#ring = ring;
  }

  /**
   * Whether the restarted owner still waits for a usable in-sync follower to reply, as it does until each has been
   * silent for `waitForCopiesMs`, and while it {@link lacksMajority}. Meanwhile it does not ask the master to remove
   * any follower from the in-sync set.
   */
  get waitsForCopies(): boolean {
    if (this.lacksMajority) return true;
    if (!this.owner.isUnconfirmed || !this.#lacksWitness) return false;
    return this.#clock.monotonicMs() < this.#askUntilMs ||
      this.owner.inSync.effective.some(({ isKnown, ref }) => !isKnown && !this.#wait.isOverFor(ref.id));
  }

  /**
   * Whether the election would be unclean, the slot has three or more replicas, and those that have shown their logs are
   * not more than those that are missing. The owner counts as one. A follower without a usable log shows nothing.
   * If a node has vanished, such a follower may have taken its place, and that replica counts as missing.
   */
  get lacksMajority(): boolean {
    const ring = this.#ring;
    if (!this.#needsMajority || ring === undefined || !this.owner.isUnconfirmed) return false;
    if (this.unclean === undefined) return false;
    const { effective, followers } = this.owner.inSync;
    // An operator has given up the replicas of drained nodes.
    const members = effective.filter(({ ref }) => !isDrained(ring, ref.id));
    const replicas = Math.max(1 + members.length, replicaCountOf(ring));
    if (replicas < REPLICAS_TO_SPARE_ONE) return false;
    const answered = followers.filter(({ hasReported }) => hasReported);
    // The placement moves replicas off silent nodes. Their successors do not stand for members of the in-sync set.
    const silentMembers = members.filter(({ hasReported }) => !hasReported);
    const empty = answered.filter(({ hasLog, counts }) => !hasLog && !counts).length;
    const replaced = empty === 0 ? 0 : Math.min(empty, vanishedCountOf(ring));
    const missing = Math.max(silentMembers.length, replicas - 1 - answered.length + replaced);
    return 1 + answered.filter(({ hasLog }) => hasLog).length <= missing;
  }

  /**
   * A replica outside the in-sync set that has committed more than this one, if any. This disk has then lost
   * acknowledged writes, and the slot waits for a more complete member or for an operator, even if that replica falls
   * silent again.
   */
  get outrunBy(): NodeRef | undefined {
    return this.#outrunBy;
  }

  /**
   * The unclean election that starts this epoch, or undefined if the start is clean. It is unclean if the owner may
   * lack writes, and no usable member has reported where its log ends.
   */
  get unclean(): UncleanElection | undefined {
    const { epoch, isUnconfirmed, inSync } = this.owner;
    if (!isUnconfirmed) return this.#began;
    if (this.#needsNoWitness || inSync.effective.some(isWitness)) return undefined;
    const { lastEpoch, lastLsn } = this.log;
    // Otherwise this process has already started the epoch, and continues it.
    return epoch > 1 && lastEpoch < epoch ? { epoch, lastEpoch, lastLsn } : undefined;
  }

  /** Whether an unclean election is about to happen that the ring does not record yet. A restart would forget it. */
  get isUnrecorded(): boolean {
    const { epoch, isUnconfirmed, inSync: { effective, followers } } = this.owner;
    const isAlone = isUnconfirmed && effective.length === 0 && followers.length > 0 && !this.#awaitsOutsider;
    return isAlone && this.unclean !== undefined && !this.#recorded.some((each) => each.epoch === epoch);
  }

  /** The recorded unclean elections, and that of this epoch, which the ring may not have yet. */
  get alone(): readonly UncleanElection[] {
    return this.#began === undefined ? this.#recorded : withUncleanElection(this.#recorded, this.#began);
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
    if (this.lacksMajority) {
      return "it waits for most replicas of the slot, to see which is the most complete";
    }
    const awaitsMember = effective.some(({ isKnown, downSinceMs }) => !isKnown && downSinceMs === undefined);
    if (!awaitsMember && !this.#lacksWitness && !this.#awaitsOutsider && !this.isUnrecorded) return undefined;
    return "it waits for the other replicas of the slot, to see which is the most complete";
  }

  /** Notes that the epoch has begun. The argument is the value of {@link unclean} before the epoch's first record. */
  won(unclean: UncleanElection | undefined): void {
    this.#began = unclean;
  }

  /**
   * Notes that a follower outside the in-sync set has committed through this position, beyond the end of the owner's
   * log. Returns whether the slot now waits. It does not if a forced owner or a recorded unclean election has already
   * given those writes up.
   */
  outrun(follower: NodeRef, epoch: number, lsn: number): boolean {
    const { owner } = this;
    const lastTerm = owner.historyFrom(this.log.lastLsn).terms.at(-1);
    const isJustForced = owner.epoch === owner.lineage || lastTerm?.members.length === 0;
    if (isJustForced || isAheadOf(this.#recorded, epoch, lsn)) return false;
    this.#outrunBy ??= follower;
    return true;
  }

  /** Whether no usable in-sync follower has reported where its log ends, although one still could. */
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
    return nowMs < this.#outsidersUntilMs && this.owner.inSync.followers.some(isAwaited);
  }
}

/** How long a restarted owner waits for in-sync followers that are silent. */
export function copiesWaitMsOf(setting: Config["waitForCopiesMs"]): number {
  if (setting === "never") return Infinity;
  return setting === "auto" ? AUTO_WAIT_FOR_COPIES_MS : setting;
}

/** Whether the in-sync follower has reported where its log ends, and can continue from there without a snapshot. */
function isWitness({ isKnown, phase }: Progress): boolean {
  return isKnown && phase !== "unusable";
}
