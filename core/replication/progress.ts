/** The owner's view of its followers: how far each is, and how it catches up. */

import { assert } from "../platform/assert.ts";
import { AdaptiveTimeout, AFTER_PAUSE_MS_MAX } from "../platform/own_time.ts";
import { RecentDurations } from "../platform/recent_durations.ts";
import { RESUME_MS, SUCCESSOR_WAIT_MS } from "../platform/timing.ts";
import { isAheadOf, type NodeRef, type UncleanElection } from "../ring/ring.ts";
import type { SlotView } from "../storage/engine.ts";
import type { EncodedRecord } from "../storage/log/record.ts";
import { type History, historyOf } from "../storage/log/terms.ts";
import { asTermMembers, beforeTermsLsn, mayHaveCommitted, sharedLsn } from "./history.ts";
import type { SlotPosition } from "../../proto/gen/kv/v1/cluster.ts";

/**
 * The stage of a slot's owner.
 *
 * - `starting`: an in-sync follower lacks the epoch's first record, or a former owner's lease may hold.
 * - `serving`: the epoch has begun.
 * - `closed`: another owner or incarnation has the slot, for good.
 */
export type OwnerState = "starting" | "serving" | "closed";

/** A log, as far as the epochs of its records are still known. */
interface KnownLog {
  readonly lastLsn: number;
  readonly committedLsn: number;
  /** Returns the log's terms, starting with the one that contains this LSN. */
  historyFrom(lsn: number): History;
  /** Returns the epoch of the record at this LSN, or undefined if it is too old to be known, or does not exist. */
  epochAt(lsn: number): number | undefined;
}

/** An owner's read leases, as far as the link to a follower needs them. See `read_grants.ts`. */
export interface ReadGrantor {
  replied(follower: Progress, number: number, asks: boolean, nowMs: number): void;
  grant(follower: Progress): number;
}

/** The owner of a slot, as far as its followers' state needs it. */
export interface Owner extends KnownLog {
  readonly slot: number;
  readonly epoch: number;
  /** The epoch in which an operator last forced an owner on the slot, or 0 if never. See `SlotEntry.lineage`. */
  readonly lineage: number;
  /** The slot's unclean elections, including that of this epoch, which the ring may not have yet. */
  readonly alone?: readonly UncleanElection[];
  readonly state: OwnerState;
  /** The effective in-sync set, the owner included. */
  readonly members: readonly NodeRef[];
  /** Whether the owner may lack writes: it has restarted, and no follower has confirmed its log yet. */
  readonly isUnconfirmed: boolean;
  /** How many replies to clients have asked for a confirmation so far. A heartbeat that is sent now covers them all. */
  readonly asks: number;
  /** The last LSN in the owner's log file. A full disk cannot take back records up to here, so they may be sent. */
  readonly writtenLsn: number;
  /** The last LSN that the owner has fsynced. */
  readonly durableLsn: number;
  readonly readGrants: ReadGrantor;
  /** The record that has this LSN, or has skipped it, if it is still kept. */
  recordAt(lsn: number): EncodedRecord | undefined;
  /** Renews the follower's lease: it has replied to a heartbeat that was sent at this time. */
  leaseRenewed(progress: Progress, sentMs: number, sentWallMs: number): void;
  /** Notes that the follower has accepted this epoch in a heartbeat that was sent when {@link asks} had this value. */
  confirmedBy(progress: Progress, asks: number): void;
  /**
   * Notes that a follower outside the in-sync set has committed more than this log has. Returns whether the slot now
   * waits.
   */
  outrun(follower: NodeRef, epoch: number, lsn: number): boolean;
  /** Notes that the owner of the previous epoch has given up its lease, and who may hold read leases from it. */
  released(readers: readonly NodeRef[]): void;
  /** Replies to the writes that `advance` is about to commit. */
  answer(): void;
  /** Commits whatever can be committed now. */
  advance(): void;
}

/**
 * The stage of replication to one follower.
 *
 * - `unknown`: the follower must be asked where its log ends.
 * - `asked`: it has not replied yet.
 * - `snapshot`: it waits for a snapshot, or receives one.
 * - `streaming`: it receives the records of this epoch without gaps.
 * - `unusable`: it needs a snapshot, and gets one once it has left the in-sync set.
 * - `ahead`: its replica is more complete than the owner's. If it is in sync, it takes over. If not, an operator
 *   decides.
 */
type Phase = "unknown" | "asked" | "snapshot" | "streaming" | "unusable" | "ahead";

/** How a follower whose position is known catches up. */
type CatchUp =
  | { readonly kind: "log"; readonly afterLsn: number; readonly afterEpoch: number }
  /** A snapshot, which leaves out the values that the follower has as of the LSN `since`. */
  | { readonly kind: "snapshot"; readonly since: number }
  | { readonly kind: "unusable" }
  | { readonly kind: "ahead" };

/** How long a follower may lag or be silent before it must leave the in-sync set. */
export interface Limits {
  /** How long a follower may take to reply to a heartbeat. */
  readonly promiseMs: number;
  /** The largest replication lag that is allowed to a follower that still makes progress. */
  readonly lagMsMax: number;
}

/** An in-sync follower that lacks records, and acknowledges none for this long, counts as stalled. */
const STALLED_MS = 1000;
/**
 * How long the owner may have no replication stream to a follower whose process was not found at its address, before
 * the follower counts as down.
 */
const DOWN_MS = 200;
/**
 * A member that `minInSync` needs may be silent for this long. When the machines of a cluster stop one after the other,
 * ZooKeeper has lost its majority by then, so the member stays in sync and can lead the next start.
 */
const NEEDED_MEMBER_MS = 3000;
/**
 * When a follower has refused a slot's records this many times in a row, that is a trouble. If it is not in sync, it
 * then gets a snapshot instead of the log.
 */
export const STUCK_REFUSALS = 8;
/**
 * How long the owner makes no proposal to the master for a follower, after the master has refused one, or the follower
 * has refused the slot's records.
 */
const REFUSED_MS = 1000;
/**
 * A member that has fallen behind counts as failing for this long. If its lag hovers around the limit, its replacement
 * would otherwise join and leave again and again.
 */
const DISTRUST_MS = 5000;
/** The longest time for which a hand-over waits for the writes in flight. */
const HAND_OVER_WAIT_MS_MAX = 16 * SUCCESSOR_WAIT_MS;
/**
 * Commits begin to wait for a follower that is catching up, so that it can join the in-sync set, once its lag is below
 * this share of the time that it has spent catching up.
 */
const JOIN_LAG_SHARE = 0.1;
const JOIN_LAG_MS_MIN = 50;
/** The largest such lag while the slot takes writes, since they pause for about twice as long. */
export const JOIN_LAG_MS_MAX = 1000;

/** What the owner knows of one follower of a slot, in the current epoch. */
export class Progress {
  phase: Phase = "unknown";
  /**
   * The number of times that replication to the follower has restarted. Acknowledgements of what an earlier session
   * sent are void.
   */
  session = 0;
  /** The LSN of the next record to send. While streaming, it is above `ackedLsn`. */
  nextLsn = 0;
  /**
   * The LSN through which the follower has fsynced the owner's log. It decreases only if one of the two has lost
   * records.
   */
  ackedLsn = 0;
  /** The monotonic time at which `ackedLsn` last increased. */
  ackedMs: number;
  /** The follower is not asked for its position before this time. */
  #askAtMs = 0;
  /** Whether the follower has reported its position in this epoch, even if it must be asked again. */
  hasReported = false;
  /** Whether the log that the follower last reported was intact, and not empty. */
  hasLog = false;

  /** Whether the newest known ring lists the follower in the slot's in-sync set. */
  inRing = false;
  /**
   * The `isrSeq` at which the owner proposed to add the follower. It counts as in sync from before the proposal is sent
   * until a ring with a higher `isrSeq` is seen.
   */
  proposedSeq: number | undefined;

  /**
   * When the lease from this follower ends, by the owner's monotonic clock, or 0 if it has granted none in this epoch.
   */
  leaseUntilMs = 0;
  leaseUntilWallMs = 0;
  /** The owner's `asks` when it sent the latest heartbeat that the follower has accepted. It never falls. */
  confirmedAsks = 0;
  /** The owner's `asks` when it last named this replica in a brief heartbeat. */
  briefAsks = 0;
  /** The follower's standing request for a read lease: the heartbeat that it last replied to, and when that arrived. */
  readRequest: { readonly number: number; readonly arrivedMs: number } | undefined;
  /**
   * When the follower counts as silent, unless it grants another lease. Unlike the lease, this counts from the arrival
   * of its reply, and grows with its recent delays. No guarantee rests on it.
   */
  inTouchUntilMs = 0;
  /** What `inTouchUntilMs` would be without the owner's own pauses. */
  #forgivenUntilMs = 0;
  /** When the oldest unanswered heartbeat was sent, or a later acknowledgement came; undefined: there is none. */
  askedMs: number | undefined;
  /** The adaptive timeout for the follower's replies. All slots that its node follows share it. */
  patience = new AdaptiveTimeout();
  /** How long the follower has lately taken to acknowledge records. All slots that its node follows share it. */
  ackTimes = new RecentDurations();
  /** The address of the follower's node, for messages. It is undefined while the ring has none. */
  address: string | undefined;
  /** Whether the follower's node is about to stop. */
  isStopping = false;
  /** Whether the follower has yet to build the slot's search indexes, if there are any. */
  lacksIndexes = false;
  /** The share of the node's memory budget that is in use; 0 unless it is full. */
  memoryShare = 0;
  /** Why the node's disk counts as full; undefined if it does not. */
  diskShortage: string | undefined;
  /** Since when there has been no stream to its node. */
  downSinceMs: number | undefined;
  /**
   * Whether the follower's process has no address, or was not found there. Otherwise a missing stream only counts as
   * silence.
   */
  isAbsent = true;
  /** The monotonic time of the last refusal: see {@link refused}. */
  #refusedMs = -Infinity;
  /** When the follower was last found to hold up the slot: see {@link isFailing}. */
  #faultMs = -Infinity;
  /** How often the follower has refused the slot since it last acknowledged records. */
  refusals = 0;
  /** True from the start of a snapshot until the follower also has all that was written meanwhile. */
  isSnapshotting = false;
  /** The LSN of the snapshot that the follower is getting, or 0 once it streams. */
  #snapshotLsn = 0;
  /** Whether the owner has stopped keeping records for this follower, because it is absent. */
  #isGivenUp = false;
  /** Since when the follower has streamed without joining the in-sync set. */
  trailsSinceMs = 0;
  /** How long the next hand-over to this follower waits for the writes in flight. */
  handOverWaitMs = SUCCESSOR_WAIT_MS;

  constructor(readonly owner: Owner, readonly ref: NodeRef, nowMs: number) {
    this.ackedMs = this.downSinceMs = nowMs;
  }

  get slot(): number {
    return this.owner.slot;
  }

  /** Whether the follower has reported where its log ends. */
  get isKnown(): boolean {
    return this.phase !== "unknown" && this.phase !== "asked";
  }

  /** Whether the follower is a member of the effective in-sync set. */
  get counts(): boolean {
    return this.inRing || this.proposedSeq !== undefined;
  }

  /** The LSN after which the owner keeps committed records for the follower, or Infinity if it keeps none. */
  get retainedLsn(): number {
    if (this.counts || this.#isGivenUp) return Infinity;
    if (this.isSnapshotting) return Math.max(this.#snapshotLsn, this.ackedLsn);
    return this.phase === "snapshot" ? Infinity : this.ackedLsn;
  }

  /** Keeps no more records for a follower that takes none, until it reports its position. */
  giveUpIfAbsent(nowMs: number): void {
    const silentMs = nowMs - (this.downSinceMs ?? this.askedMs ?? nowMs);
    if (silentMs >= RESUME_MS || (!this.isKnown && !this.isSnapshotting)) this.#isGivenUp = true;
  }

  /** Notes that a snapshot of the state at `lsn` begins or resumes. */
  snapshotAt(lsn: number): void {
    this.isSnapshotting = true;
    this.#snapshotLsn = lsn;
  }

  /**
   * Whether the log position that the follower has reported shows that it has installed the snapshot which was sent to
   * it.
   */
  hasInstalled({ committedLsn }: SlotPosition): boolean {
    return this.isSnapshotting && committedLsn >= this.#snapshotLsn;
  }

  /** Handles a broken stream. It works like {@link restart}, but a snapshot may resume, or be installed meanwhile. */
  interrupt(): void {
    const { isSnapshotting } = this;
    this.restart();
    this.isSnapshotting = isSnapshotting;
  }

  /**
   * Voids what was sent so far, because the follower refused the slot, or cannot go on from where it is. It is asked
   * for its position again at `askAtMs`.
   */
  restart(askAtMs = 0): void {
    this.session++;
    this.readRequest = undefined;
    this.isSnapshotting = false;
    this.#askAtMs = askAtMs;
    if (this.phase !== "unusable" || !this.counts) this.phase = "unknown";
  }

  /**
   * Asks the follower again where its log ends, if it gets no records because its replica was unusable, or ahead of the
   * owner's, and that may no longer hold.
   */
  recheck(): void {
    // A more complete replica was to take over. If the owner has started all the same, it follows now.
    const isOvertaken = this.phase === "ahead" && !this.owner.isUnconfirmed;
    if (this.phase === "unusable" || isOvertaken) this.restart();
  }

  /** Whether to ask the follower for its position now. If so, it counts as asked. */
  ask(nowMs: number): boolean {
    if (this.phase !== "unknown" || nowMs < this.#askAtMs) return false;
    this.phase = "asked";
    return true;
  }

  /** Decides how the follower catches up. What it has acknowledged beyond the fork of the two logs is void. */
  catchUp(position: SlotPosition, nowMs: number): CatchUp {
    assert(this.phase === "asked", "a follower says where its log ends when it was asked");
    this.hasLog = !position.damaged && position.runLsns.at(-1)! > 0;
    const way = this.#wayFrom(position);
    this.hasReported = true;
    this.#isGivenUp = false;
    this.trailsSinceMs = nowMs;
    if (way.kind !== "log") this.isSnapshotting = false;
    const agreedLsn = way.kind === "log" ? way.afterLsn : 0;
    this.ackedLsn = Math.min(this.ackedLsn, agreedLsn);
    this.acked(agreedLsn, nowMs);
    if (way.kind === "log") this.stream(agreedLsn);
    else this.phase = way.kind;
    return way;
  }

  /** Starts to stream the records after `lsn`. The follower has the earlier ones, or gets them by a snapshot. */
  stream(lsn: number): void {
    assert(this.phase === "asked" || this.phase === "snapshot", "records follow a position or a snapshot");
    this.phase = "streaming";
    this.nextLsn = lsn + 1;
    this.#snapshotLsn = 0;
  }

  /** Takes the next record to send, once the owner's log file has it. */
  next(): EncodedRecord | undefined {
    if (this.phase !== "streaming" || this.nextLsn > this.owner.writtenLsn) return undefined;
    const record = this.owner.recordAt(this.nextLsn);
    if (record !== undefined) this.nextLsn = record.lsn + 1;
    return record;
  }

  /** Whether the follower needs records that the owner no longer keeps. */
  get fallenBehind(): boolean {
    return this.phase === "streaming" && this.nextLsn <= this.owner.writtenLsn &&
      this.owner.recordAt(this.nextLsn) === undefined;
  }

  /** Notes that the follower has fsynced everything through `lsn`. */
  acked(lsn: number, nowMs: number): void {
    if (lsn <= this.ackedLsn) return;
    assert(this.phase !== "streaming" || lsn < this.nextLsn, "only what was sent is acknowledged");
    this.ackedLsn = lsn;
    this.ackedMs = nowMs;
    this.refusals = 0;
    this.#isGivenUp = false;
    if (this.counts) this.trailsSinceMs = nowMs;
    if (lsn >= this.owner.committedLsn) this.isSnapshotting = false;
  }

  /** Notes that the owner's log has lost its records from `fromLsn` on. A follower that has them must truncate them. */
  rejected(fromLsn: number): void {
    if (this.phase === "streaming" && fromLsn < this.nextLsn) this.restart();
    this.ackedLsn = Math.min(this.ackedLsn, fromLsn - 1);
  }

  /**
   * Notes a refusal, which bars the follower from proposals for a while. Either it refused the slot, for example
   * because its disk is full, or the master refused a proposal, or it did not catch up in time for a hand-over.
   */
  refused(nowMs: number): void {
    this.#refusedMs = nowMs;
  }

  /** Notes that the writes in flight took too long for a hand-over. Any in-sync replica may be the slow one. */
  missedHandOver(nowMs: number): void {
    this.refused(nowMs);
    this.handOverWaitMs = Math.min(2 * this.handOverWaitMs, HAND_OVER_WAIT_MS_MAX);
  }

  /** Whether there was a refusal concerning this follower within the last {@link REFUSED_MS}. */
  isRefused(nowMs: number): boolean {
    return nowMs - this.#refusedMs < REFUSED_MS;
  }

  /**
   * Whether this member holds up the slot, or is about to stop. Its replacement is called in before the patience of
   * {@link fault} with the last member has ended, since a needless call costs only a few slow writes.
   */
  isFailing(due: Pick<DueMarks, "through">, limits: Limits, nowMs: number): boolean {
    const isSilent = Math.max(this.inTouchUntilMs, this.#forgivenUntilMs) <= nowMs;
    if (this.fault(due, limits, [], nowMs) !== undefined) this.#faultMs = nowMs;
    return isSilent || this.isStopping || nowMs - this.#faultMs < DISTRUST_MS;
  }

  /** Whether the follower lacks a record that the owner wrote more than a moment ago. */
  isBehind(due: Pick<DueMarks, "through">, nowMs: number): boolean {
    return this.ackedLsn < due.through(nowMs, STALLED_MS);
  }

  /** Whether the follower answers, and is so little behind that it could join before a member {@link blocksReads}. */
  isNear(due: Pick<DueMarks, "through">, nowMs: number): boolean {
    return this.phase === "streaming" && this.inTouchUntilMs > nowMs && !this.isStopping &&
      this.ackedLsn >= due.through(nowMs, NEEDED_MEMBER_MS);
  }

  /**
   * Whether the follower may join the in-sync set. One whose leases arrive expired would slow all reads, so it joins
   * only with `mayBeLate`.
   */
  isReady(neededLsn: number, mayBeLate: boolean, nowMs: number): boolean {
    const answers = this.leaseUntilMs > nowMs || (mayBeLate && this.inTouchUntilMs > nowMs);
    return this.phase === "streaming" && this.ackedLsn >= neededLsn && answers &&
      !this.isRefused(nowMs) && !this.isStopping;
  }

  /**
   * Returns an upper bound on the follower's lag if that is small enough for commits to wait until it joins the in-sync
   * set, and otherwise undefined. The accepted lag grows with time up to `lagMsMax`, because a follower behind a slow
   * network never gets closer.
   */
  joinLagMs(
    due: Pick<DueMarks, "through">,
    lagMsMax: number,
    mayBeLate: boolean,
    nowMs: number,
  ): number | undefined {
    const lagMs = Math.min(lagMsMax, JOIN_LAG_SHARE * (nowMs - this.trailsSinceMs));
    if (lagMs < JOIN_LAG_MS_MIN) return undefined;
    return this.isReady(due.through(nowMs, lagMs), mayBeLate, nowMs) ? lagMs : undefined;
  }

  /** Whether the owner has had no replication stream to the follower's node for at least `DOWN_MS`. */
  isDown(nowMs: number): boolean {
    return this.downSinceMs !== undefined && nowMs - this.downSinceMs >= DOWN_MS;
  }

  /** Why the owner can no longer wait for the follower; undefined if it can. `followers` are all of the slot. */
  fault(
    due: Pick<DueMarks, "through">,
    { promiseMs, lagMsMax }: Limits,
    followers: readonly Progress[],
    nowMs: number,
  ): string | undefined {
    const { phase, ackedLsn, ackedMs } = this;
    if (phase === "unusable") return "its replica is unusable";
    if (this.isAbsent && this.isDown(nowMs)) return "it cannot be reached";
    const silentMs = nowMs - (this.downSinceMs ?? this.askedMs ?? nowMs);
    if (silentMs >= this.#allowedMs(promiseMs, followers, nowMs)) return "it replies to no heartbeat";
    // Nothing would commit sooner without a follower that has all that the owner has fsynced.
    if (ackedLsn >= this.owner.durableLsn) return undefined;
    const stalledMs = this.#allowedMs(STALLED_MS, followers, nowMs);
    const isStalled = nowMs - ackedMs >= stalledMs;
    if (isStalled && ackedLsn < due.through(nowMs, stalledMs)) return "it acknowledges nothing";
    const lagMs = this.#isLastOf(followers) ? this.patience.extendedMs(lagMsMax, nowMs) : lagMsMax;
    return ackedLsn < due.through(nowMs, lagMs) ? "it is too slow" : undefined;
  }

  /**
   * Whether the follower has kept the owner from serving reads for a while. Only that is a reason to remove a member
   * that `minInSync` needs: no write would commit without it, so it would stay complete, but could not take over.
   */
  blocksReads(nowMs: number): boolean {
    if (this.phase === "unusable") return true;
    const sinceMs = this.owner.state === "serving" ? this.downSinceMs ?? this.askedMs : this.ackedMs;
    return sinceMs !== undefined && nowMs - sinceMs >= NEEDED_MEMBER_MS;
  }

  /**
   * Returns how long the follower may be silent: `leastMs`, or longer if it has been busy. The extension is short if
   * another in-sync follower is not busy, since the slot would be fast and safe without this one.
   */
  #allowedMs(leastMs: number, followers: readonly Progress[], nowMs: number): number {
    if (this.#isLastOf(followers)) return this.patience.extendedMs(leastMs, nowMs);
    const allowedMs = this.patience.ms(leastMs, nowMs);
    const isStraggler = followers.some((other) =>
      other !== this && other.inRing && !other.patience.isBusy(nowMs)
    );
    return isStraggler ? Math.min(allowedMs, Math.max(leastMs, AFTER_PAUSE_MS_MAX)) : allowedMs;
  }

  /**
   * Whether this is the only one of the slot's several followers that is still in sync. Load is then more likely than
   * one more failure.
   */
  #isLastOf(followers: readonly Progress[]): boolean {
    return followers.length > 1 && followers.every((each) => each.inRing === (each === this));
  }

  /** Discounts a pause of the owner itself, so that the time does not count against the follower. */
  forgive(heldUpMs: number, nowMs: number): void {
    const later = (ms: number) => Math.min(nowMs, ms + heldUpMs);
    this.ackedMs = later(this.ackedMs);
    this.#forgivenUntilMs = Math.max(this.inTouchUntilMs, this.#forgivenUntilMs) + heldUpMs;
    if (this.askedMs !== undefined) this.askedMs = later(this.askedMs);
    if (this.downSinceMs !== undefined) this.downSinceMs = later(this.downSinceMs);
  }

  #wayFrom(position: SlotPosition): CatchUp {
    const { counts, owner } = this;
    if (owner.isUnconfirmed && this.#isMoreComplete(position)) return { kind: "ahead" };
    // In a log of another history the same position may hold another record, so nothing of it may stay.
    const { damaged, runEpochs, runLsns } = position;
    const isAhead = isAheadOf(owner.alone, runEpochs.at(-1)!, runLsns.at(-1)!);
    if (damaged || isAhead || runEpochs[0]! < owner.lineage) {
      return counts ? { kind: "unusable" } : { kind: "snapshot", since: 0 };
    }
    // Without disk space for a put, the deletes after it would never arrive. A snapshot replaces the slot.
    const isStuck = !counts && !this.isSnapshotting && this.refusals >= STUCK_REFUSALS;
    const fork = isStuck ? undefined : forkOf(owner, position);
    // Before a snapshot replaces a replica, its node quarantines what the owner lacks. A truncation would not.
    if (fork === undefined || !mayTruncate(owner, position, fork)) {
      return counts ? { kind: "unusable" } : { kind: "snapshot", since: 0 };
    }
    const epoch = owner.epochAt(fork);
    if (epoch !== undefined && (fork === owner.lastLsn || owner.recordAt(fork + 1) !== undefined)) {
      return { kind: "log", afterLsn: fork, afterEpoch: epoch };
    }
    return counts ? { kind: "unusable" } : { kind: "snapshot", since: position.committedLsn };
  }

  /** Whether the owner may lack acknowledged writes that this follower has. Outside the in-sync set, only commits count. */
  #isMoreComplete({ damaged, committedLsn, runEpochs, runLsns }: SlotPosition): boolean {
    const { owner } = this;
    if (damaged) return false;
    if (this.counts) return isBeyond(owner, runEpochs.at(-1)!, runLsns.at(-1)!);
    return isBeyond(owner, runEpochs[0]!, committedLsn) &&
      owner.outrun(this.ref, runEpochs[0]!, committedLsn);
  }
}

/** Whether the position lies after the end of the log. */
function isBeyond(log: KnownLog, epoch: number, lsn: number): boolean {
  const lastEpoch = log.epochAt(log.lastLsn) ?? 0;
  return epoch > lastEpoch || (epoch === lastEpoch && lsn > log.lastLsn);
}

/** Whether the follower's records after the fork are known not to have been committed. */
function mayTruncate(owner: Owner, { history }: SlotPosition, forkLsn: number): boolean {
  if (history === undefined || history.lastLsn <= forkLsn) return true;
  // The owner may not have started its term yet.
  const next = { epoch: owner.epoch, members: asTermMembers(owner.members) };
  return !mayHaveCommitted(history, forkLsn, [...owner.historyFrom(forkLsn).terms, next]);
}

/**
 * Finds the last LSN through which the follower's log is the same as ours. Undefined if the follower has committed
 * more than that: then the logs are not of one history.
 */
export function forkOf(ours: KnownLog, theirs: SlotPosition): number | undefined {
  const history = ours.historyFrom(theirs.committedLsn);
  const theirHistory = theirs.history ?? { terms: [], lastLsn: theirs.runLsns.at(-1)! };
  const shared = sharedLsn(history, theirHistory);
  const atMostLsn = shared ?? beforeTermsLsn(history, theirHistory);
  if (atMostLsn < theirs.committedLsn) return undefined;
  return shared ?? forkByEpochs(ours, theirs, atMostLsn);
}

/**
 * For stored records without a term. If two logs have the same epoch at the same LSN, they are the same up to
 * there, unless the coordinator was rolled back. See Ongaro and Ousterhout, Raft, section 5.3, and Kafka's KIP-101.
 */
function forkByEpochs(ours: KnownLog, theirs: SlotPosition, atMostLsn: number): number | undefined {
  for (let run = theirs.runEpochs.length - 1; run >= 0; run--) {
    const epoch = theirs.runEpochs[run]!;
    const runStart = run === 0 ? theirs.committedLsn : theirs.runLsns[run - 1]! + 1;
    const lsn = endOfEpoch(ours, epoch, runStart, Math.min(theirs.runLsns[run]!, atMostLsn));
    if (lsn >= runStart && ours.epochAt(lsn) === epoch) return lsn;
  }
  // What both have committed is the same on both.
  return theirs.committedLsn <= ours.committedLsn ? theirs.committedLsn : undefined;
}

/**
 * Returns the last LSN from `low` to `high` whose record is of `epoch` or an earlier one. It is a binary search,
 * because a restore may have skipped billions of LSNs.
 */
function endOfEpoch(log: KnownLog, epoch: number, low: number, high: number): number {
  while (low <= high) {
    const middle = low + Math.floor((high - low) / 2);
    if ((log.epochAt(middle) ?? 0) > epoch) high = middle - 1;
    else low = middle + 1;
  }
  return high;
}

/**
 * Describes a replica's log for the slot's owner: its committed LSN, and the last LSN of each epoch from there on.
 * `epoch` is that of the owner that asks.
 */
export function positionOf(log: SlotView, epoch: number): SlotPosition {
  const { slot, committedLsn, committedEpoch, damage, tail } = log;
  const runEpochs = [committedEpoch];
  const runLsns = [committedLsn];
  for (const record of tail) {
    if (record.epoch !== runEpochs[runEpochs.length - 1]) {
      runEpochs.push(record.epoch);
      runLsns.push(record.lsn);
    } else runLsns[runLsns.length - 1] = record.lsn;
  }
  const history = historyOf(log, committedLsn);
  return { slot, epoch, committedLsn, damaged: damage !== undefined, runEpochs, runLsns, history };
}

/**
 * Samples the length of the log over time, so that the owner can measure a follower's lag. The lag is never
 * overstated, and understated by one sampling interval at most.
 */
export class DueMarks {
  /** The samples, in ascending order of both LSN and time. */
  readonly #marks: { readonly lsn: number; atMs: number }[] = [];

  /** Takes a periodic sample of the last LSN that could have been sent. Samples are kept for `keptMs`. */
  note(lsn: number, nowMs: number, keptMs: number): void {
    const marks = this.#marks;
    if (lsn > (marks.at(-1)?.lsn ?? 0)) marks.push({ lsn, atMs: nowMs });
    while (marks.length > 1 && nowMs - marks[1]!.atMs >= keptMs) marks.shift();
  }

  /** Returns the LSN that the log had `agoMs` ago, or 0 if that is unknown. `agoMs` must not exceed `keptMs`. */
  through(nowMs: number, agoMs: number): number {
    return this.#marks.findLast(({ atMs }) => nowMs - atMs >= agoMs)?.lsn ?? 0;
  }

  /** Discounts a pause of this process, so that the samples do not age during it. */
  forgive(heldUpMs: number, nowMs: number): void {
    for (const mark of this.#marks) mark.atMs = Math.min(nowMs, mark.atMs + heldUpMs);
  }
}
