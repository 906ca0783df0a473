/** How far each copy of a slot is, how it is brought to the owner's log, and which copies count. */

import { assert } from "../platform/assert.ts";
import { Patience } from "../platform/own_time.ts";
import { isAheadOf, type LoneStart, type NodeRef, sameRef, type SlotEntry } from "../ring/ring.ts";
import type { SlotView } from "../storage/engine.ts";
import type { EncodedRecord } from "../storage/log/record.ts";
import type { SlotPosition } from "../../proto/gen/kv/v1/cluster.ts";

/**
 * `starting`: not all members have the log as it stood when the epoch began, or promises stand against the owner.
 * `closed`: another owner or incarnation has the slot, for good.
 */
export type OwnerState = "starting" | "serving" | "closed";

/** A log, as far as it is still known which epoch each record has. */
interface KnownLog {
  readonly lastLsn: number;
  readonly committedLsn: number;
  /** Undefined: the record is too old to be known, or does not exist. */
  epochAt(lsn: number): number | undefined;
}

/** The owner of a slot, as far as the copies of the slot need it. */
export interface Owner extends KnownLog {
  readonly slot: number;
  readonly epoch: number;
  /** See `SlotEntry.lineage`; 0: none. */
  readonly lineage: number;
  /** See `SlotEntry.alone`; that of this epoch too, which the ring may not have yet. */
  readonly alone?: readonly LoneStart[];
  readonly state: OwnerState;
  /** The owner may lack writes: it was started again, and no copy has confirmed its log yet. */
  readonly isUnconfirmed: boolean;
  /** Answers wait until the promises of all copies that count reach beyond this; -1: none has waited yet. */
  readonly awaitedMs: number;
  /** Records through this one are in the owner's log file. A full disk cannot take them back, so they may be sent. */
  readonly writtenLsn: number;
  /** The record that has this LSN, or has skipped it, if it is still in memory. */
  recordAt(lsn: number): EncodedRecord | undefined;
  /** The copy's node answered a heartbeat that was sent at this time. */
  promised(progress: Progress, sentMs: number, sentWallMs: number): void;
  /** The owner of the epoch before answers nothing any more. */
  released(): void;
  /** Answers the writes that `advance` is about to commit. */
  answer(): void;
  /** Looks whether more can be committed. */
  advance(): void;
}

/**
 * - `unknown`: the follower is to be asked where its log ends.
 * - `asked`: it has not answered yet.
 * - `snapshot`: it waits for its turn to get a snapshot, or gets it.
 * - `streaming`: it gets the records of this epoch without gaps.
 * - `unusable`: only a snapshot can help its copy, which still counts. It gets one when it does not count any more.
 * - `ahead`: its copy is more complete than that of the owner, and takes over.
 */
type Phase = "unknown" | "asked" | "snapshot" | "streaming" | "unusable" | "ahead";

/** How to go on with a copy whose position is known. */
type CatchUp =
  | { readonly kind: "log"; readonly afterLsn: number; readonly afterEpoch: number }
  /** `since`: what the copy has of that state need not be sent again. */
  | { readonly kind: "snapshot"; readonly since: number }
  | { readonly kind: "unusable" }
  | { readonly kind: "ahead" };

/** How long a copy may lack something, or its node be silent, before it has to leave the in-sync set. */
export interface Limits {
  /** For an answer to a heartbeat. */
  readonly promiseMs: number;
  /** For what was written so long ago, though it gets more all the time. */
  readonly lagMsMax: number;
}

/** Without an acknowledgement of what it lacks. */
const STALLED_MS = 1000;
/** Without a stream. */
const DOWN_MS = 200;
/** A copy that was refused so often in a row gets no further by the log. People are told, once. */
export const STUCK_REFUSALS = 8;
/** A copy is not proposed again for so long after a refusal. */
const REFUSED_MS = 1000;

/** The owner's knowledge of one copy of a slot, in the present epoch. */
export class Progress {
  phase: Phase = "unknown";
  /** Counts the beginnings: acknowledgements of what was sent before the present one do not count. */
  session = 0;
  /** The next record to be sent. ackedLsn < nextLsn while streaming */
  nextLsn = 0;
  /** Everything of the owner's log through here is on stable storage there. Falls only when one of the two lost some. */
  ackedLsn = 0;
  /** When that last rose. */
  ackedMs: number;
  /** The follower is not asked for its position before. */
  #askAtMs = 0;

  /** The newest ring known lists it in the slot's in-sync set. */
  inRing = false;
  /**
   * The isrSeq at which the owner proposed it. It counts from before the master was asked until a ring with a higher
   * isrSeq is seen.
   */
  proposedSeq: number | undefined;

  /** The node has promised not to serve before; by the owner's monotonic and wall clock. 0: no promise in this epoch. */
  promisedUntilMs = 0;
  promisedUntilWallMs = 0;
  /** When the oldest heartbeat was sent that the node has not answered; undefined: there is none. */
  askedMs: number | undefined;
  /** That with the node, which all its copies share. */
  patience = new Patience();
  /** The node is about to stop. */
  isStopping = false;
  /** There is no stream to the node since. */
  downSinceMs: number | undefined;
  /** See {@link refused}. */
  #refusedMs = -Infinity;
  /** By its node, since it last got records. */
  refusals = 0;
  /** True from the start of a whole copy to it until it also has all that was written meanwhile. */
  isCopied = false;

  constructor(readonly owner: Owner, readonly ref: NodeRef, nowMs: number) {
    this.ackedMs = this.downSinceMs = nowMs;
  }

  get slot(): number {
    return this.owner.slot;
  }

  /** Whether the follower has told where its log ends. */
  get isKnown(): boolean {
    return this.phase !== "unknown" && this.phase !== "asked";
  }

  /** Whether it is a member of the effective in-sync set. */
  get counts(): boolean {
    return this.inRing || this.proposedSeq !== undefined;
  }

  /** The stream broke, or the node refused the slot: what was sent so far does not count. */
  restart(askAtMs = 0): void {
    this.session++;
    this.isCopied = false;
    this.#askAtMs = askAtMs;
    if (this.phase !== "unusable" || !this.counts) this.phase = "unknown";
  }

  /** Asks anew for a copy that nothing was sent to, if the reason may be gone. */
  lookAgain(): void {
    // A more complete copy was to take over. If its owner has begun all the same, the copy follows it now.
    const isOvertaken = this.phase === "ahead" && !this.owner.isUnconfirmed;
    if (this.phase === "unusable" || isOvertaken) this.restart();
  }

  /** Whether the follower is to be asked now where its log ends; it counts as asked then. */
  ask(nowMs: number): boolean {
    if (this.phase !== "unknown" || nowMs < this.#askAtMs) return false;
    this.phase = "asked";
    return true;
  }

  /** Decides how the copy is brought to the owner's log. What it acknowledged beyond where the two agree is void. */
  catchUp(position: SlotPosition, nowMs: number): CatchUp {
    assert(this.phase === "asked", "a follower says where its log ends when it was asked");
    const way = this.#wayFrom(position);
    const agreedLsn = way.kind === "log" ? way.afterLsn : 0;
    this.ackedLsn = Math.min(this.ackedLsn, agreedLsn);
    this.acked(agreedLsn, nowMs);
    if (way.kind === "log") this.stream(agreedLsn);
    else this.phase = way.kind;
    return way;
  }

  /** From here on records follow without gaps; the copy gets everything through `lsn` in another way, or has it. */
  stream(lsn: number): void {
    assert(this.phase === "asked" || this.phase === "snapshot", "records follow a position or a snapshot");
    this.phase = "streaming";
    this.nextLsn = lsn + 1;
  }

  /** Takes the next record to be sent, if the owner's log cannot lose it any more. */
  next(): EncodedRecord | undefined {
    if (this.phase !== "streaming" || this.nextLsn > this.owner.writtenLsn) return undefined;
    const record = this.owner.recordAt(this.nextLsn);
    if (record !== undefined) this.nextLsn = record.lsn + 1;
    return record;
  }

  /** There are records to send, but they are not in memory any more. */
  get fallenBehind(): boolean {
    return this.phase === "streaming" && this.nextLsn <= this.owner.writtenLsn &&
      this.owner.recordAt(this.nextLsn) === undefined;
  }

  /** All through `lsn` is on stable storage there. */
  acked(lsn: number, nowMs: number): void {
    if (lsn <= this.ackedLsn) return;
    assert(this.phase !== "streaming" || lsn < this.nextLsn, "only what was sent is acknowledged");
    this.ackedLsn = lsn;
    this.ackedMs = nowMs;
    this.refusals = 0;
    if (lsn >= this.owner.committedLsn) this.isCopied = false;
  }

  /** The owner's log has lost its records from `fromLsn` on. If the follower has them, it must cut them off. */
  rejected(fromLsn: number): void {
    if (this.phase === "streaming" && fromLsn < this.nextLsn) this.restart();
    this.ackedLsn = Math.min(this.ackedLsn, fromLsn - 1);
  }

  /**
   * The copy's node refused the slot, for example because its disk is full. Or the master refused a proposal, or the
   * copy was not complete in time.
   */
  refused(nowMs: number): void {
    this.#refusedMs = nowMs;
  }

  /** Whether that was a moment ago. */
  isRefused(nowMs: number): boolean {
    return nowMs - this.#refusedMs < REFUSED_MS;
  }

  /** Whether the copy has all that it needs to be in sync, and its node has promised: reads need that at once. */
  isReady(neededLsn: number, nowMs: number): boolean {
    return this.phase === "streaming" && this.ackedLsn >= neededLsn && this.promisedUntilMs > nowMs &&
      !this.isRefused(nowMs) && !this.isStopping;
  }

  /** Whether there has been no stream to the node for a while. */
  isDown(nowMs: number): boolean {
    return this.downSinceMs !== undefined && nowMs - this.downSinceMs >= DOWN_MS;
  }

  /** Why the owner can wait for the copy no longer; undefined when it can. */
  fault(due: Pick<DueMarks, "through">, { promiseMs, lagMsMax }: Limits, nowMs: number): string | undefined {
    const { phase, askedMs, ackedLsn, ackedMs } = this;
    if (phase === "unusable") return "its copy is of no use";
    if (this.isDown(nowMs)) return "it cannot be reached";
    const isSilent = askedMs !== undefined && nowMs - askedMs >= this.patience.ms(promiseMs, nowMs);
    if (isSilent) return "it answers no heartbeat";
    const stalledMs = this.patience.ms(STALLED_MS, nowMs);
    const isStalled = nowMs - ackedMs >= stalledMs;
    if (isStalled && ackedLsn < due.through(nowMs, stalledMs)) return "it acknowledges nothing";
    if (ackedLsn < due.through(nowMs, lagMsMax)) return "it is too slow";
    return undefined;
  }

  /** The owner was held up for so long: it has not seen what came meanwhile, and blames nobody for that time. */
  forgive(heldUpMs: number, nowMs: number): void {
    const later = (ms: number) => Math.min(nowMs, ms + heldUpMs);
    this.ackedMs = later(this.ackedMs);
    if (this.askedMs !== undefined) this.askedMs = later(this.askedMs);
    if (this.downSinceMs !== undefined) this.downSinceMs = later(this.downSinceMs);
  }

  #wayFrom(position: SlotPosition): CatchUp {
    const { counts, owner } = this;
    if (counts && owner.isUnconfirmed && endsLater(position, owner)) return { kind: "ahead" };
    // What has the same place in a log of another history need not be the same: nothing of it may stay.
    const { damaged, runEpochs, runLsns } = position;
    const isAhead = isAheadOf(owner.alone, runEpochs.at(-1)!, runLsns.at(-1)!);
    if (damaged || isAhead || runEpochs[0]! < owner.lineage) {
      return counts ? { kind: "unusable" } : { kind: "snapshot", since: 0 };
    }
    // Without room for a put, the deletes behind it would never come: the slot is fetched anew.
    const isStuck = !counts && !this.isCopied && this.refusals >= STUCK_REFUSALS;
    const fork = isStuck ? undefined : forkOf(owner, position);
    if (fork === undefined) return counts ? { kind: "unusable" } : { kind: "snapshot", since: 0 };
    const epoch = owner.epochAt(fork);
    if (epoch !== undefined && (fork === owner.lastLsn || owner.recordAt(fork + 1) !== undefined)) {
      return { kind: "log", afterLsn: fork, afterEpoch: epoch };
    }
    return counts ? { kind: "unusable" } : { kind: "snapshot", since: position.committedLsn };
  }
}

/** Whether the follower's log goes on where ours has ended, so that we may lack writes that were acknowledged. */
function endsLater({ damaged, runEpochs, runLsns }: SlotPosition, ours: KnownLog): boolean {
  const [epoch, lsn] = [runEpochs.at(-1)!, runLsns.at(-1)!];
  const ownEpoch = ours.epochAt(ours.lastLsn) ?? 0;
  return !damaged && (epoch > ownEpoch || (epoch === ownEpoch && lsn > ours.lastLsn));
}

/**
 * Finds the last LSN through which the follower's log is the same as ours. If two logs have the same epoch at
 * the same LSN, they are the same up to there. See Ongaro and Ousterhout, Raft, section 5.3, and Kafka's
 * KIP-101. Undefined if the follower has committed more than that: then the logs are not of one history.
 */
export function forkOf(ours: KnownLog, theirs: SlotPosition): number | undefined {
  for (let run = theirs.runEpochs.length - 1; run >= 0; run--) {
    const epoch = theirs.runEpochs[run]!;
    const runStart = run === 0 ? theirs.committedLsn : theirs.runLsns[run - 1]! + 1;
    const lsn = endOfEpoch(ours, epoch, runStart, Math.min(theirs.runLsns[run]!, ours.lastLsn));
    if (lsn >= runStart && ours.epochAt(lsn) === epoch) return lsn;
  }
  // What both have committed is the same on both.
  return theirs.committedLsn <= ours.committedLsn ? theirs.committedLsn : undefined;
}

/** The last LSN from `low` to `high` that is of no later epoch. It halves the range: a write may have skipped billions. */
function endOfEpoch(log: KnownLog, epoch: number, low: number, high: number): number {
  while (low <= high) {
    const middle = low + Math.floor((high - low) / 2);
    if ((log.epochAt(middle) ?? 0) > epoch) high = middle - 1;
    else low = middle + 1;
  }
  return high;
}

/** Where the log of a copy ends, by its epochs; `epoch`: in which that is asked, or told. */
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
  return { slot, epoch, committedLsn, damaged: damage !== undefined, runEpochs, runLsns };
}

/**
 * The copies of a slot, and which of them count. The effective in-sync set is that of the newest ring known, and the
 * copies that were proposed since.
 *
 * Only the owner's proposal adds a member, and it counts before the master is asked. A member leaves only when the ring
 * says so. So the in-sync set of whatever ring may be written lies within this one.
 */
export class InSyncSet {
  /** All nodes that copy the slot, or are to copy it. */
  followers: readonly Progress[] = [];
  /** The copies that count, without the owner's. */
  effective: readonly Progress[] = [];
  /** The isrSeq of the newest ring known. */
  isrSeq = 0;
  /** Members of the ring's in-sync set, the owner included. */
  ringMembers = 0;
  /** All others of the effective set have promised not to serve before; Infinity when there are none. */
  leaseUntilMs = 0;
  leaseUntilWallMs = 0;
  /** The effective set, the owner included; another array whenever it changes. */
  members: readonly NodeRef[];

  constructor(private readonly owner: Owner, private readonly self: NodeRef) {
    this.members = [self];
  }

  /** Takes over a newer ring. `wanted`: who is to follow; members of the ring's in-sync set are among them. */
  adopt({ isr, isrSeq }: SlotEntry, wanted: readonly NodeRef[], nowMs: number): void {
    this.isrSeq = isrSeq;
    this.ringMembers = isr.length;
    const isKnown = (ref: NodeRef) => this.followers.some((follower) => sameRef(follower.ref, ref));
    const added = wanted.filter((ref) => !isKnown(ref)).map((ref) => new Progress(this.owner, ref, nowMs));
    const all = [...this.followers, ...added];
    for (const follower of all) {
      follower.inRing = isr.some((ref) => sameRef(ref, follower.ref));
      if (follower.proposedSeq !== undefined && isrSeq > follower.proposedSeq) {
        follower.proposedSeq = undefined;
      }
    }
    this.followers = all.filter(({ counts, ref }) => counts || wanted.some((other) => sameRef(other, ref)));
    this.#changed();
  }

  /** From now on the follower counts. */
  propose(follower: Progress): void {
    follower.proposedSeq = this.isrSeq;
    this.#changed();
  }

  /** Through which LSN all others have everything; Infinity when there are none. */
  ackedLsn(): number {
    let least = Infinity;
    for (const { ackedLsn } of this.effective) if (ackedLsn < least) least = ackedLsn;
    return least;
  }

  /** The follower's promise was renewed. */
  promised(follower: Progress, untilMs: number, untilWallMs: number): void {
    if (untilMs < follower.promisedUntilMs) return;
    follower.promisedUntilMs = untilMs;
    follower.promisedUntilWallMs = untilWallMs;
    this.#lease();
  }

  voidPromises(): void {
    for (const follower of this.followers) follower.promisedUntilMs = follower.promisedUntilWallMs = 0;
    this.#lease();
  }

  #changed(): void {
    this.effective = this.followers.filter((follower) => follower.counts);
    this.members = [this.self, ...this.effective.map(({ ref }) => ref)];
    assert(this.ringMembers <= this.members.length, "the ring's in-sync set lies within the effective one");
    this.#lease();
  }

  #lease(): void {
    this.leaseUntilMs = Infinity;
    this.leaseUntilWallMs = Infinity;
    for (const { promisedUntilMs, promisedUntilWallMs } of this.effective) {
      this.leaseUntilMs = Math.min(this.leaseUntilMs, promisedUntilMs);
      this.leaseUntilWallMs = Math.min(this.leaseUntilWallMs, promisedUntilWallMs);
    }
  }
}

/**
 * Remembers how long the log was at certain times. So the owner can tell which records a copy must have by now. A copy
 * is never called late too early, and at most the distance of two marks too late.
 */
export class DueMarks {
  /** In the order of both. */
  readonly #marks: { readonly lsn: number; atMs: number }[] = [];

  /** To be called now and then, with the last record that was sent or could have been. `keptMs`: see {@link through}. */
  note(lsn: number, nowMs: number, keptMs: number): void {
    const marks = this.#marks;
    if (lsn > (marks.at(-1)?.lsn ?? 0)) marks.push({ lsn, atMs: nowMs });
    while (marks.length > 1 && nowMs - marks[1]!.atMs >= keptMs) marks.shift();
  }

  /** All through this LSN was there `agoMs`, `keptMs` at most, ago; 0: nothing is known of that time. */
  through(nowMs: number, agoMs: number): number {
    return this.#marks.findLast(({ atMs }) => nowMs - atMs >= agoMs)?.lsn ?? 0;
  }

  /** This process was held up for so long, and has not seen what came meanwhile. */
  forgive(heldUpMs: number, nowMs: number): void {
    for (const mark of this.#marks) mark.atMs = Math.min(nowMs, mark.atMs + heldUpMs);
  }
}
