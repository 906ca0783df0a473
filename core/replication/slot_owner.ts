/** The owner of one slot in one epoch: decides writes, appends them, commits them, and answers. */

import { KvError } from "../platform/errors.ts";
import type { Clock } from "../platform/ports.ts";
import { Appender, type AppenderParts, type CommitWaiter } from "./appender.ts";
import { WaitQueue } from "./wait_queue.ts";
import type { Waiter, WriteRequest } from "./write.ts";
import { DueMarks, InSyncSet, type Owner, type OwnerState, type Progress } from "./progress.ts";
import {
  type LoneStart,
  lsnOfWrite,
  type NodeRef,
  type Ring,
  type SlotEntry,
  withLoneStart,
} from "../ring/ring.ts";
import type { Engine, SlotView } from "../storage/engine.ts";
import type { Entry } from "../storage/entries/entries.ts";
import type { RecentRecords } from "../storage/log/recent.ts";
import { bareRecord, type EncodedRecord, RecordKind } from "../storage/log/record.ts";

/** The share of a promise that the owner counts on: clocks may run at rates this far apart. */
const LEASE_SHARE = 0.8;
/** The clocks have parted: the machine was suspended, and its monotonic clock stood still; or the wall clock was set. */
export const CLOCKS_APART_MS = 50;
/** At most so many operations wait for a slot to be served. */
const DEFERRED_MAX = 128;

/** The promises of this process to the owners before it: not to serve a slot before a given time. */
export interface GivenPromises {
  /** How often something was not answered because promises to this process had run out. */
  lapses: number;
  /** How long a promise holds. */
  readonly promiseMs: number;
  /** By the monotonic clock. */
  notBeforeMs(slot: number): number;
  /** This process may answer for the slot in this epoch, until it closes the slot. */
  entitle(slot: number, epoch: number): void;
  /**
   * The entitled owner of the epoch before says that it answers no more. Nobody else can: whoever came before it had
   * ended when it became entitled.
   */
  release(slot: number): void;
  /** Whether this process has had the whole log of the slot at some time: it owned the slot, or followed its owner. */
  isConfirmed(slot: number): boolean;
}

/** Shared by all owners of a node. */
export interface OwnerParts extends AppenderParts {
  readonly self: NodeRef;
  readonly clock: Clock;
  readonly promises: GivenPromises;
  readonly recent: RecentRecords;
  /** The same for slots that are being copied: otherwise writes to others would soon drive out what has to follow. */
  readonly recentOfCopied: RecentRecords;
  readonly minInSync: number;
  readonly waitForCopiesMs: number;
  /** Told when an owner has begun to serve. */
  readonly began: (owner: SlotOwner) => void;
  /** Told of records that were committed. True: somebody may ask for them later. */
  readonly committed: (slot: number, records: readonly EncodedRecord[]) => boolean;
  /** Told when an answer waits for the next heartbeats; undefined: promises are enough. */
  readonly confirm?: (() => void) | undefined;
}

/**
 * - A write is decided against the last _appended_ state (committed plus pending records), under the write
 *   lock of its file. It is committed when the whole effective in-sync set has it on stable storage. Then it
 *   is answered, in LSN order.
 * - A read sees the committed state only, under the read lock of its file. It is answered only while all others of the
 *   effective in-sync set have promised not to serve. It may have to be confirmed by them, too.
 * - An answer that changes nothing waits for the record that it was decided on.
 * - One (node, incarnation) appends in an epoch; every record carries this epoch, the first one starts it.
 */
export class SlotOwner implements Owner {
  readonly inSync: InSyncSet;
  /** To be used only while {@link writeRefusal} has none. */
  readonly appender: Appender;
  /** See `SlotEntry.alone`. */
  #alone: readonly LoneStart[] = [];
  /** That of this epoch, once it has begun. */
  #loneStart: LoneStart | undefined;
  /** See `Ring.versionsAbove`. */
  #versionsAbove = 0;
  #level = 0;
  /** Tells what the members must have by now. */
  readonly due = new DueMarks();
  readonly #parts: OwnerParts;
  readonly #engine: Engine;
  #state: OwnerState = "starting";
  #why = "the slot has just been given to this node";
  /** LSN of the record that starts the epoch; 0: it could not be appended yet. */
  #startLsn = 0;
  /** The members of the in-sync set are waited for until then, see {@link waitsForCopies}. */
  readonly #waitUntilMs: number;
  /** Writes are held off until then, so that the slot can be handed over. */
  #heldUntilMs = 0;
  readonly #waiting: WaitQueue;
  /** The last one is used again: thousands may ask at once, and an error costs more than a write. */
  #refusal: KvError | undefined;
  awaitedMs = -1;

  /** @param lineage see `SlotEntry.lineage`; 0: none */
  constructor(parts: OwnerParts, readonly slot: number, readonly epoch: number, readonly lineage = 0) {
    this.#parts = parts;
    this.#engine = parts.engine;
    this.appender = new Appender(parts, this);
    this.#waiting = new WaitQueue(parts.clock);
    this.inSync = new InSyncSet(this, parts.self);
    this.#waitUntilMs = parts.clock.monotonicMs() + parts.waitForCopiesMs;
  }

  get state(): OwnerState {
    return this.#state;
  }

  /** Why the slot answers nothing, while it does not serve. */
  get why(): string {
    return this.#why;
  }

  get startLsn(): number {
    return this.#startLsn;
  }

  /**
   * No acknowledged record lies above. A commit mark may be older than an acknowledgement, so the log at the
   * epoch's start counts, too. Infinity while the epoch has not begun.
   */
  get neededLsn(): number {
    return this.#startLsn === 0 ? Infinity : Math.max(this.committedLsn, this.#startLsn);
  }

  get isUnconfirmed(): boolean {
    return this.#startLsn === 0 && !this.#parts.promises.isConfirmed(this.slot);
  }

  /**
   * A folder may come back with less than it had. It may be an older copy, or the log may have lost its end. So an
   * owner that was started again asks the others first. The copy with the most complete log leads. Without any answer
   * the owner waits, but not for ever.
   */
  get waitsForCopies(): boolean {
    const { effective } = this.inSync;
    return this.isUnconfirmed && effective.length > 0 && !effective.some(({ isKnown }) => isKnown) &&
      this.#parts.clock.monotonicMs() < this.#waitUntilMs;
  }

  /** Where the log ended, if the owner may lack writes and no other usable copy has told its own end. */
  get loneStart(): LoneStart | undefined {
    if (this.#startLsn > 0) return this.#loneStart;
    const isOfUse = ({ isKnown, phase }: Progress) => isKnown && phase !== "unusable";
    if (!this.isUnconfirmed || this.inSync.effective.some(isOfUse)) return undefined;
    const { lastEpoch, lastLsn } = this.#log;
    // Otherwise this process has begun the epoch before, and goes on with it.
    return this.epoch > 1 && lastEpoch < this.epoch ? { epoch: this.epoch, lastEpoch, lastLsn } : undefined;
  }

  /** It is about to begin alone, and the ring does not say so yet: after a restart nobody would know. */
  get isUntold(): boolean {
    const { effective, followers } = this.inSync;
    return this.#startLsn === 0 && this.loneStart !== undefined && effective.length === 0 &&
      followers.length > 0 &&
      !this.#alone.some(({ epoch }) => epoch === this.epoch);
  }

  get alone(): readonly LoneStart[] {
    return this.#loneStart === undefined ? this.#alone : withLoneStart(this.#alone, this.#loneStart);
  }

  /** Whether a read would be answered now. */
  get canAnswer(): boolean {
    return this.#state === "serving" && this.#leaseHolds();
  }

  /** Nothing waits for its commit. */
  get idle(): boolean {
    return this.appender.pending.isEmpty;
  }

  /** Takes over what a newer ring of the same epoch says. */
  adopt(entry: SlotEntry, followers: readonly NodeRef[], ring?: Pick<Ring, "versionsAbove" | "level">): void {
    this.#versionsAbove = ring?.versionsAbove ?? 0;
    this.#level = ring?.level ?? 0;
    this.#alone = entry.alone ?? [];
    this.inSync.adopt(entry, followers, this.#parts.clock.monotonicMs());
    this.advance();
    this.#tryDeferred();
  }

  promised(follower: Progress, sentMs: number, sentWallMs: number): void {
    this.inSync.promised(follower, sentMs + this.#leaseMs, sentWallMs + this.#leaseMs);
    if (this.#state === "starting") this.advance();
    this.#tryDeferred();
  }

  /** No promise to anybody stands against this owner any more. */
  released(): void {
    if (this.#state !== "starting") return;
    this.#parts.promises.release(this.slot);
    this.advance();
  }

  /** Holds writes off for a while. Reads go on. */
  hold(forMs: number): void {
    const { clock } = this.#parts;
    this.#heldUntilMs = clock.monotonicMs() + forMs;
    clock.after(forMs, () => this.#tryDeferred());
  }

  /** Writes go on: the slot is not handed over now. */
  endHold(): void {
    this.#heldUntilMs = 0;
    this.#tryDeferred();
  }

  get held(): boolean {
    return this.#heldUntilMs > 0 && this.#parts.clock.monotonicMs() < this.#heldUntilMs;
  }

  /** Ends for good. What was appended and not answered may or may not survive: its outcome is unknown. */
  close(why: string): void {
    if (this.#state === "closed") return;
    this.#state = "closed";
    this.#why = why;
    const message = `the write was under way in epoch ${this.epoch}: ${why}`;
    if (!this.idle) this.appender.fail(0, new KvError("outcome-unknown", message, { slot: this.slot }));
    this.#waiting.release();
  }

  /** The committed value. Throws `unavailable` while the slot does not serve, `damaged` when the value is. */
  read(key: string, hash: number): Entry | undefined {
    const found = this.#state === "serving" ? this.#engine.read(this.slot, key, hash) : undefined;
    // After the value was taken: a promise that holds now held then.
    if (!this.canAnswer) throw this.#unavailable();
    return found;
  }

  /** Throws `unavailable` unless what was read of the committed state in this turn may be told. */
  checkAnswer(): void {
    if (!this.canAnswer) throw this.#unavailable();
  }

  /** Whether a read may be answered only by way of {@link confirm}. */
  get mustConfirm(): boolean {
    return this.#parts.confirm !== undefined && this.inSync.leaseUntilMs < Infinity;
  }

  /**
   * Answers when all copies that count have answered a heartbeat that was sent after this call. None of them had heard of
   * a later owner by then. So the state here has all that was written before this call.
   */
  confirm(asker: Pick<Waiter, "failed">, answer: () => void): void {
    if (!this.mustConfirm) return answer();
    // A promise reaches so far beyond the time at which it was asked for.
    const beyondMs = this.awaitedMs = this.#parts.clock.monotonicMs() + this.#leaseMs;
    const resume = () => this.inSync.leaseUntilMs > beyondMs ? answer() : asker.failed(this.#unavailable());
    this.#waiting.add({ resume, beyondMs });
    this.#parts.confirm?.();
  }

  /**
   * Decides and appends a write, under the caller's write lock of the key's file. If the slot takes no writes now, `again` may
   * be called later instead of the waiter; see {@link defer}.
   */
  write<W extends Waiter>(
    request: WriteRequest,
    waiter: W,
    again?: (request: WriteRequest, waiter: W) => void,
    nowMs?: number,
  ): void {
    const refusal = this.#servingRefusal(nowMs);
    if (refusal !== undefined) {
      if (again === undefined || !this.#deferWrite(request, waiter, again)) waiter.failed(refusal);
      return;
    }
    // A write that waited for memory would hold still more of it.
    const shortage = this.#memoryRefusal();
    if (shortage !== undefined) return waiter.failed(shortage);
    this.appender.write(request, waiter);
  }

  /** Why nothing may be appended now; undefined: it may. */
  writeRefusal(): KvError | undefined {
    return this.#servingRefusal() ?? this.#memoryRefusal();
  }

  /** Why nothing may be read now; undefined: it may. */
  readRefusal(): KvError | undefined {
    return this.canAnswer ? undefined : this.#unavailable();
  }

  /** Calls back when what was read in this turn may be returned. It depends on the records through `pendingLsn`. */
  whenReadable(pendingLsn: number, waiter: CommitWaiter): void {
    const done = () => {
      const refusal = this.readRefusal();
      if (refusal !== undefined) waiter.failed(refusal);
      else this.confirm(waiter, () => waiter.done());
    };
    this.appender.whenCommitted(pendingLsn, { done, failed: (error) => waiter.failed(error) });
  }

  /** How long a value stays; 0: its time is over, and {@link expire} is to be called; Infinity: for ever. */
  ttlMs(dueMs: number): number {
    return dueMs === 0 ? Infinity : Math.max(0, dueMs - this.#parts.clocks.now(this.slot));
  }

  /** In messages 0 is for ever. A value whose time is over is there until it is deleted. */
  ttlToTell(dueMs: number): number {
    return dueMs === 0 ? 0 : Math.max(1, Math.round(this.ttlMs(dueMs)));
  }

  /** See {@link Appender.expire}. To be called under the write lock of the key's file. */
  expire(space: number, key: string, hash: number, waiter: CommitWaiter): void {
    const refusal = this.#servingRefusal();
    if (refusal !== undefined) waiter.failed(refusal);
    else this.appender.expire(space, key, hash, waiter);
  }

  /** Answers the writes that are in sync. No read would see them yet, so {@link advance} must follow at once. */
  answer(): void {
    if (this.#state !== "serving") return;
    const throughLsn = this.#mayCommitLsn();
    for (
      let record = this.appender.pending.oldest;
      record && record.lsn <= throughLsn;
      record = record.next
    ) {
      record.waiter?.done(record.outcome, record.version, this.epoch, record.reply);
      record.waiter = undefined;
    }
  }

  /** Commits what is in sync, and answers it. To be called after each sync, acknowledgement, promise and ring. */
  advance(): void {
    if (this.#state === "closed" || (this.#state === "starting" && !this.#begin())) return;
    const throughLsn = this.#mayCommitLsn();
    if (throughLsn <= this.committedLsn) return;
    this.#commit(throughLsn);
    for (;;) {
      const record = this.appender.pending.takeThrough(throughLsn);
      if (record === undefined) return;
      const { outcome, version, reply, waiter, others } = record;
      waiter?.done(outcome, version, this.epoch, reply);
      if (others === undefined) continue;
      for (const other of others) other.done(outcome, version, this.epoch, reply);
    }
  }

  /** The log could not take the records from `fromLsn` on: they are as if they had never been appended. */
  rejected(fromLsn: number, error: KvError): void {
    if (fromLsn <= this.#startLsn) this.#startLsn = 0;
    for (const follower of this.inSync.followers) follower.rejected(fromLsn);
    this.appender.fail(fromLsn, error);
  }

  // The log, for those who copy it.

  get #log(): SlotView {
    return this.#engine.slot(this.slot);
  }

  get lastLsn(): number {
    return this.#log.lastLsn;
  }

  /** After a restore it skips ahead. */
  get nextWriteLsn(): number {
    return lsnOfWrite(this.lastLsn, this.#versionsAbove, this.#level);
  }

  get committedLsn(): number {
    return this.#log.committedLsn;
  }

  get writtenLsn(): number {
    return this.#log.writtenLsn;
  }

  recordAt(lsn: number): EncodedRecord | undefined {
    const log = this.#log;
    if (lsn > log.committedLsn) return log.recordFrom(lsn);
    const { recent, recentOfCopied } = this.#parts;
    return recent.at(this.slot, lsn) ?? recentOfCopied.at(this.slot, lsn);
  }

  epochAt(lsn: number): number | undefined {
    const { lastLsn, committedLsn, committedEpoch } = this.#log;
    if (this.#startLsn > 0 && lsn >= this.#startLsn && lsn <= lastLsn) return this.epoch;
    return lsn === committedLsn ? committedEpoch : this.recordAt(lsn)?.epoch;
  }

  // The start of the epoch, and what may be answered.

  /** Begins to serve when all members have the log as the epoch found it, and nobody else can answer. */
  #begin(): boolean {
    if (this.isUnconfirmed && !this.#mayLead()) return false;
    if (this.#startLsn === 0 && !this.#startEpoch()) return false;
    const { clock, promises } = this.#parts;
    if (this.#inSyncLsn() < this.#startLsn || !this.#leaseHolds()) return false;
    if (clock.monotonicMs() < promises.notBeforeMs(this.slot)) return false;
    promises.entitle(this.slot, this.epoch);
    this.#state = "serving";
    this.#why = "";
    // Even below minInSync: it may have been acknowledged in an earlier epoch.
    this.#commit(this.#startLsn);
    this.#parts.began(this);
    this.#tryDeferred();
    return true;
  }

  /** Whether no copy is more complete, as far as the others can be asked. */
  #mayLead(): boolean {
    const { effective } = this.inSync;
    const unknown = effective.find(({ isKnown, downSinceMs }) => !isKnown && downSinceMs === undefined);
    const ahead = effective.find(({ phase }) => phase === "ahead");
    if (ahead !== undefined) this.#why = "another copy is more complete, and takes over";
    // Without an answer it begins only when the ring knows that it does: a restart would forget that.
    else if (
      unknown !== undefined || effective.length > 0 && !effective.some(({ isKnown }) => isKnown) ||
      this.isUntold
    ) {
      this.#why = "it waits for the other copies of the slot, to see which is the most complete";
    } else return true;
    return false;
  }

  /** Appends the first record of the epoch: the logs of two owners always part at such a record. */
  #startEpoch(): boolean {
    const lsn = this.lastLsn + 1;
    const { loneStart } = this;
    try {
      this.#engine.append(bareRecord(RecordKind.EpochStart, this.slot, this.epoch, lsn));
      this.#startLsn = lsn;
      this.#loneStart = loneStart;
      return true;
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      this.#why = error.message;
      return false;
    }
  }

  #mayCommitLsn(): number {
    return this.inSync.ringMembers < this.#parts.minInSync ? 0 : this.#inSyncLsn();
  }

  /** Through which LSN everything is on stable storage on all members. */
  #inSyncLsn(): number {
    return Math.min(this.#log.durableLsn, this.inSync.ackedLsn());
  }

  #commit(throughLsn: number): void {
    const records = this.#engine.commit(this.slot, throughLsn);
    const { followers } = this.inSync;
    const { recent, recentOfCopied } = this.#parts;
    const kept = followers.some(({ isCopied }) => isCopied) ? recentOfCopied : recent;
    const isWatched = this.#parts.committed(this.slot, records);
    if (isWatched || followers.length > 0) kept.add(this.slot, records);
  }

  get #leaseMs(): number {
    return LEASE_SHARE * this.#parts.promises.promiseMs;
  }

  #leaseHolds(knownNowMs?: number): boolean {
    const { leaseUntilMs, leaseUntilWallMs } = this.inSync;
    if (leaseUntilMs === Infinity) return true;
    const { clock } = this.#parts;
    const nowMs = knownNowMs ?? clock.monotonicMs();
    const wallMs = clock.wallMs();
    // The wall clock too: a machine that was suspended has a monotonic clock that stood still. And if somebody has set
    // the wall clock since the promises were given, it does not tell for how long.
    const apartMs = (wallMs - nowMs) - (leaseUntilWallMs - leaseUntilMs);
    return nowMs < leaseUntilMs && wallMs < leaseUntilWallMs && Math.abs(apartMs) <= CLOCKS_APART_MS;
  }

  #servingRefusal(nowMs?: number): KvError | undefined {
    if (this.#state !== "serving" || !this.#leaseHolds(nowMs)) return this.#unavailable();
    if (this.held) return this.#notNow("it is being handed over");
    const { ringMembers } = this.inSync;
    const { minInSync } = this.#parts;
    if (ringMembers >= minInSync) return undefined;
    return this.#notNow(`${ringMembers} of its copies are in sync, and minInSync asks for ${minInSync}`);
  }

  #memoryRefusal(): KvError | undefined {
    const { uncommitted } = this.#parts;
    return uncommitted.mayTake(this.appender.pending.heldBytes) ? undefined : this.#notNow(uncommitted.why);
  }

  #unavailable(): KvError {
    if (this.#state !== "serving") return this.#notNow(this.#why);
    const { effective, leaseUntilMs } = this.inSync;
    this.#parts.promises.lapses++;
    const missing = effective.find(({ promisedUntilMs }) => promisedUntilMs === leaseUntilMs);
    return this.#notNow(`it waits for the copy on node ${missing?.ref.id ?? "?"}`);
  }

  #notNow(why: string): KvError {
    const message = `slot ${this.slot} is not served now: ${why}`;
    if (this.#refusal?.message !== message) {
      this.#refusal = new KvError("unavailable", message, { slot: this.slot });
    }
    return this.#refusal;
  }

  // Operations that wait until the slot is served, and answers that wait to be confirmed.

  /**
   * Has a refused operation tried once more when there is a chance for it. Returns false if there will be
   * none soon. After a refusal its client would ask again and again, and hear late that the slot is served.
   */
  defer(again: () => void): boolean {
    if (!this.#mayDefer) return false;
    this.#waiting.add({ resume: again, beyondMs: undefined });
    return true;
  }

  get #mayDefer(): boolean {
    return this.#state !== "closed" && this.#waiting.length < DEFERRED_MAX;
  }

  #deferWrite<W>(
    request: WriteRequest,
    waiter: W,
    again: (request: WriteRequest, waiter: W) => void,
  ): boolean {
    const release = this.#mayDefer ? this.#parts.uncommitted.park(request) : undefined;
    return release !== undefined && this.defer(() => again(release(), waiter));
  }

  #tryDeferred(): void {
    if (this.#waiting.length === 0 || !this.canAnswer) return;
    const { held, inSync: { leaseUntilMs } } = this;
    this.#waiting.release(({ beyondMs }) => beyondMs === undefined ? !held : leaseUntilMs > beyondMs);
  }
}
