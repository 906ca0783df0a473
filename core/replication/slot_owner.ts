/** The owner of one slot in one epoch: when it may serve, and when its records commit. */

import type { Effect } from "../keyspace/rows.ts";
import { KvError } from "../platform/errors.ts";
import { Appender, type AppenderParts, type CommitWaiter } from "./appender.ts";
import { WaitQueue } from "./wait_queue.ts";
import type { Waiter, WriteRequest } from "./write.ts";
import { InSyncSet } from "./in_sync_set.ts";
import { DueMarks, type Owner, type OwnerState, type Progress } from "./progress.ts";
import type { CleanStop } from "./clean_stop.ts";
import { Confirmations } from "./confirmations.ts";
import { Election } from "./election.ts";
import { asTermMembers } from "./history.ts";
import { JoinerWait } from "./joiner_wait.ts";
import { OwnerLease } from "./owner_lease.ts";
import { ReadGrants, type ReadGrantsParts } from "./read_grants.ts";
import { Refusals } from "./refusals.ts";
import { Retention } from "./retention.ts";
import type { Config } from "../platform/config.ts";
import { minInSyncOf } from "../ring/node_count.ts";
import { sealedError, type Sealing, sealOf } from "../ring/seal.ts";
import { lsnOfWrite, type NodeRef, type Ring, type SlotEntry, type UncleanElection } from "../ring/ring.ts";
import type { Engine, SlotView } from "../storage/engine.ts";
import type { Entry } from "../storage/entries/entries.ts";
import type { RecentRecords } from "../storage/log/recent.ts";
import { type EncodedRecord } from "../storage/log/record.ts";
import { type History, historyOf, termStart } from "../storage/log/terms.ts";
import { slotScaleOf } from "../platform/limits.ts";
import type { Silences } from "../platform/silences.ts";

/** At most this many operations wait for a slot to be served. */
const DEFERRED_MAX = 128;

/** The dependencies and settings that all slot owners of a node share. */
export interface OwnerParts extends AppenderParts, ReadGrantsParts {
  readonly recent: RecentRecords;
  readonly minInSync: Config["minInSync"];
  readonly waitForCopiesMs: Config["waitForCopiesMs"];
  readonly silences?: Pick<Silences, "begin">;
  readonly cleanStop?: Pick<CleanStop, "vouchesFor">;
  /** Returns the share of `maxmemory` that is in use and cannot be evicted. */
  readonly maxmemoryShare?: () => number;
  /** Called when an owner has begun to serve. */
  readonly began: (owner: SlotOwner) => void;
  /** Called with committed records. Returns whether a watch may ask for them later. */
  readonly committed: (slot: number, records: readonly EncodedRecord[]) => boolean;
  /** Requests heartbeats, because a reply to a client waits for the followers to confirm the ownership. */
  readonly confirm?: (() => void) | undefined;
  /** Returns the error for all writes of clients, once this process takes no more of them. */
  readonly finalRefusal?: () => KvError | undefined;
}

/**
 * The owner of one slot in one epoch. It keeps these rules:
 *
 * - A write is decided on the last _appended_ state, under the write lock of its file. It commits when the whole
 *   effective in-sync set has fsynced it. Replies go out in LSN order.
 * - A read sees the committed state, under the read lock of its file. It needs proof that the slot had no later owner
 *   at some moment after the read arrived: the confirmation of every in-sync follower, or a trusted lease from each.
 * - A reply without a record waits for the record that it was decided on, and needs the same proof.
 * - One (node, incarnation) appends in an epoch. Every record carries the epoch, and the first one starts it.
 */
export class SlotOwner implements Owner {
  readonly inSync: InSyncSet;
  /** Appends the slot's writes. It may be used only while {@link writeRefusal} returns undefined. */
  readonly appender: Appender;
  readonly election: Election;
  readonly retention: Retention;
  readonly readGrants: ReadGrants;
  readonly joinerWait: JoinerWait;
  /** The version above which new writes are numbered after a restore. See `Ring.versionsAbove`. */
  #versionsAbove = 0;
  #minInSync: number;
  /** The cluster's seal, if it has one. The slot then refuses the writes of clients. See `ring/seal.ts`. */
  seal: number | undefined;
  #sealing: Sealing = {};
  /** Measures the followers' lag. */
  readonly due = new DueMarks();
  readonly #parts: OwnerParts;
  readonly #engine: Engine;
  #state: OwnerState = "starting";
  #why = "the slot has just been given to this node";
  /** LSN of the record that starts the epoch; 0: it could not be appended yet. */
  #startLsn = 0;
  /** LSN of the record that starts the latest term of this epoch; 0: there is none. */
  #termLsn = 0;
  /** Whether the ring calls for a new term: see {@link #startTerm}. */
  #needsTerm = false;
  /** The node IDs of the ring's in-sync set. */
  #inRing: readonly string[] = [];
  /** The monotonic time until which writes are held off, so that the slot can be handed over. */
  #heldUntilMs = 0;
  /** Whether a backup holds the slot's writes off: see {@link holdForBackup}. */
  #isHeldForBackup = false;
  readonly #waiting: WaitQueue;
  readonly #refusals: Refusals;
  readonly #lease: OwnerLease;
  readonly #confirmations: Confirmations;
  /** When this owner was last seen to serve, or else when it got the slot. */
  servedMs: number;

  /** Starts to own the slot. `lineage` is that of its ring entry, or 0 if no owner was ever forced. */
  constructor(parts: OwnerParts, readonly slot: number, readonly epoch: number, readonly lineage = 0) {
    this.#parts = parts;
    this.#minInSync = minInSyncOf(undefined, parts.minInSync);
    this.#engine = parts.engine;
    this.servedMs = parts.clock.monotonicMs();
    this.appender = new Appender(parts, this);
    this.#waiting = new WaitQueue(parts.clock);
    this.#confirmations = new Confirmations(parts.clock, () => this.readRefusal());
    this.inSync = new InSyncSet(this, parts.self);
    this.#refusals = new Refusals(slot, this.inSync, parts.minInSync);
    this.joinerWait = new JoinerWait(parts.clock, () => this.advance());
    this.#lease = new OwnerLease(parts, this.inSync);
    this.readGrants = new ReadGrants(parts, this, this.inSync, this.#lease);
    this.retention = new Retention(parts.engine, slot, this.inSync);
    const isVouchedFor = parts.cleanStop?.vouchesFor(slot) ?? false;
    this.election = new Election(this, this.#log(), { ...parts, isVouchedFor });
  }

  get state(): OwnerState {
    return this.#state;
  }

  /** Why the slot is not served. */
  get why(): string {
    return this.#why;
  }

  get startLsn(): number {
    return this.#startLsn;
  }

  get members(): readonly NodeRef[] {
    return this.inSync.members;
  }

  /**
   * The LSN that a follower needs to join the in-sync set, or Infinity while none may join. No acknowledged record lies
   * above it. The commit position that a new owner knows may be older than its predecessor's acknowledgements, so the
   * log up to the epoch's start counts too.
   */
  get neededLsn(): number {
    // A member that lacks the term could take over together with a node that the term leaves out.
    if (this.inSync.ackedLsn() < this.#termLsn && !this.inSync.replacesMember) return Infinity;
    // The follower needs the term too, even before it commits. Otherwise its takeover looks like a forgotten removal.
    return this.#startLsn === 0 ? Infinity : Math.max(this.committedLsn, this.#startLsn, this.#termLsn);
  }

  get isUnconfirmed(): boolean {
    return this.#startLsn === 0 && !this.#parts.leases.isConfirmed(this.slot);
  }

  get alone(): readonly UncleanElection[] {
    return this.election.alone;
  }

  outrun(follower: NodeRef, epoch: number, lsn: number): boolean {
    return this.election.outrun(follower, epoch, lsn);
  }

  get asks(): number {
    return this.#confirmations.asks;
  }

  /**
   * Whether the owner takes operations now: its epoch has begun, and all in-sync followers answer, however late. That
   * does not prove that it still owns the slot. Only a commit or {@link confirm} does.
   */
  get canServe(): boolean {
    return this.#state === "serving" && this.#lease.isInTouch();
  }

  /** Like {@link canServe}, for a caller that has read the monotonic clock in this turn. */
  canServeAt(nowMs: number): boolean {
    return this.#state === "serving" && this.#lease.isInTouch(nowMs);
  }

  /** Whether the owner serves, and holds a lease from every in-sync follower. */
  get hasLease(): boolean {
    return this.#state === "serving" && this.#lease.holds();
  }

  /**
   * Whether a read may be answered without {@link confirm}, at these readings of the monotonic and the wall clock. They
   * must have been taken in this turn, after the read arrived.
   */
  mayReadAt(nowMs: number, wallMs: number): boolean {
    return this.#lease.suffices(nowMs, wallMs) && this.#state === "serving";
  }

  /** Whether no record waits for its commit. */
  get idle(): boolean {
    return this.appender.pending.isEmpty;
  }

  /** Adopts a newer ring of the same epoch. */
  adopt(
    entry: SlotEntry,
    followers: readonly NodeRef[],
    ring?: Ring,
  ): void {
    this.#minInSync = minInSyncOf(ring, this.#parts.minInSync);
    this.#versionsAbove = ring?.versionsAbove ?? 0;
    this.#sealing = { archiving: ring?.archiving, finalExport: ring?.finalExport };
    this.seal = sealOf(this.#sealing);
    this.election.adopt(entry, ring);
    const inRing = entry.isr.map(({ id }) => id);
    const hasShrunk = this.#inRing.some((id) => !inRing.includes(id));
    this.#inRing = inRing;
    this.#needsTerm ||= hasShrunk;
    this.inSync.adopt(entry, followers, this.#parts.clock.monotonicMs());
    this.advance();
    this.#tryDeferred();
  }

  leaseRenewed(follower: Progress, sentMs: number, sentWallMs: number): void {
    const nowMs = this.#parts.clock.monotonicMs();
    this.#lease.renew(follower, sentMs, sentWallMs, nowMs);
    if (this.#state === "starting") this.advance();
    if (this.#state === "serving" && this.#lease.isInTouch(nowMs)) this.servedMs = nowMs;
    this.#tryDeferred();
  }

  confirmedBy(follower: Progress, asks: number): void {
    if (asks <= follower.confirmedAsks) return;
    follower.confirmedAsks = asks;
    this.#releaseConfirmed();
  }

  /** Notes that no former owner has a lease any more, so that the slot may be served at once. Its readers may. */
  released(readers: readonly NodeRef[] = []): void {
    if (this.#state !== "starting") return;
    this.readGrants.inherit(readers);
    this.#parts.leases.release(this.slot);
    this.advance();
  }

  /** Makes new writes wait for `forMs`, so that a follower can catch up for a hand-over. Reads go on. */
  hold(forMs: number): void {
    const { clock } = this.#parts;
    this.#heldUntilMs = clock.monotonicMs() + forMs;
    clock.after(forMs, () => this.#tryDeferred());
  }

  /** Lets held writes go on, because the slot is not handed over now. */
  endHold(): void {
    this.#heldUntilMs = 0;
    this.#tryDeferred();
  }

  get held(): boolean {
    return this.#heldUntilMs > 0 && this.#parts.clock.monotonicMs() < this.#heldUntilMs;
  }

  /**
   * Pauses or resumes the slot's writes for a backup's cut. Messages of other slots that borrow or write back keys are
   * still served. The caller must bound the pause.
   */
  holdForBackup(isHeld: boolean): void {
    this.#isHeldForBackup = isHeld;
    this.#tryDeferred();
  }

  /** Ends this ownership for good. Uncommitted records may or may not survive, so their outcome is unknown. */
  close(why: string): void {
    if (this.#state === "closed") return;
    this.#state = "closed";
    this.#why = why;
    this.retention.clear();
    const message = `the write was in flight in epoch ${this.epoch}: ${why}`;
    if (!this.idle) this.appender.fail(0, new KvError("outcome-unknown", message, { slot: this.slot }));
    this.#waiting.release();
    this.#confirmations.fail(this.#unavailable());
  }

  /**
   * The committed entry, for a read that has passed {@link confirm}. Throws `unavailable` while the slot is not served,
   * and `damaged` if the entry is corrupt.
   */
  read(key: string, db = 0): Entry | undefined {
    if (this.#state !== "serving") throw this.#unavailable();
    return this.#engine.read(this.slot, key, db);
  }

  /** Throws `unavailable` unless the owner {@link canServe}. */
  checkServing(): void {
    if (!this.canServe) throw this.#unavailable();
  }

  /** Whether {@link confirm} would have to wait for a round of heartbeats now. */
  get mustConfirm(): boolean {
    return !this.#lease.suffices();
  }

  /**
   * Calls back once it is certain that the slot had no later owner at the time of this call. All in-sync followers must
   * accept a heartbeat that is sent after the call, which none does that has heard of a later owner. A lease shows the
   * same at once, where it is trusted. The asker fails if the owner closes, or a follower falls silent.
   */
  confirm(asker: Pick<Waiter, "failed">, answer: () => void): void {
    if (!this.mustConfirm) return answer();
    if (this.#lease.isTrusted) this.#parts.leases.lapses++;
    this.#confirmations.add(asker, answer);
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
    const sealed = this.sealRefusal([]);
    if (sealed !== undefined) return waiter.failed(sealed);
    // A write that waited for memory would hold still more of it.
    const shortage = this.#backpressure();
    if (shortage !== undefined) return waiter.failed(shortage);
    this.appender.write(request, waiter);
  }

  /**
   * Returns the error for these units' writes if the cluster is sealed, or this process takes no more writes. Just before
   * it seals the cluster, a final export already refuses blocking pops, whose elements might have to be pushed back.
   */
  sealRefusal(units: readonly { mayNeedPushBack?(): boolean }[]): KvError | undefined {
    if (this.seal !== undefined) return sealedError(this.#sealing);
    const final = this.#parts.finalRefusal?.();
    if (final !== undefined || this.#sealing.finalExport === undefined) return final;
    return units.some((unit) => unit.mayNeedPushBack?.()) ? sealedError(this.#sealing) : undefined;
  }

  /**
   * The highest share of memory in use: of `maxmemory`, of this node's budget, or of a follower's, since a follower
   * cannot refuse a record.
   */
  get memoryShare(): number {
    return Math.max(this.#engine.memory.share, this.inSync.memoryShare, this.#parts.maxmemoryShare?.() ?? 0);
  }

  /** Why the followers' full disks bar writes that grow the data, or undefined if they do not. */
  get followerShortage(): string | undefined {
    return this.inSync.diskShortage(this.#minInSync);
  }

  /** Why nothing may be appended now; undefined: it may. */
  writeRefusal(): KvError | undefined {
    return this.#servingRefusal() ?? this.#backpressure();
  }

  /**
   * Returns why the record of a transaction's exchange may not be appended now, if so. Unlike {@link writeRefusal}, it
   * ignores a backup's hold, because a backup waits for exchanges.
   */
  exchangeRefusal(): KvError | undefined {
    return this.#appendRefusal() ?? this.#backpressure();
  }

  /** Why nothing may be read now; undefined: it may. */
  readRefusal(): KvError | undefined {
    return this.canServe ? undefined : this.#unavailable();
  }

  /** Calls back when what was read in this turn may be returned. It depends on the records through `pendingLsn`. */
  whenReadable(pendingLsn: number, waiter: CommitWaiter): void {
    const done = () => this.confirm(waiter, () => waiter.done());
    this.appender.whenCommitted(pendingLsn, { done, failed: (error) => waiter.failed(error) });
  }

  /** The remaining TTL; Infinity: none; 0: the value has expired, and must be deleted by {@link expire}. */
  ttlMs(expiresAtMs: number): number {
    return expiresAtMs === 0 ? Infinity : this.#parts.clocks.ttlMs(this.slot, expiresAtMs);
  }

  /** The remaining TTL for a message, where 0 means none. An expired value exists until it is deleted. */
  wireTtlMs(expiresAtMs: number): number {
    return expiresAtMs === 0 ? 0 : Math.max(1, Math.round(this.ttlMs(expiresAtMs)));
  }

  /**
   * Deletes the row if it has expired, as {@link Appender.expire} does. The caller holds the write lock of the key's
   * file.
   */
  expire(space: number, key: string, waiter: CommitWaiter): void {
    const refusal = this.#servingRefusal();
    if (refusal !== undefined) waiter.failed(refusal);
    else this.appender.expire(space, key, waiter);
  }

  /** Does what {@link Appender.expireAll} does, or nothing if the slot takes no writes. The rows' files must be free. */
  expireAll(rows: readonly Pick<Effect, "space" | "key">[]): number | undefined {
    return this.#servingRefusal() === undefined ? this.appender.expireAll(rows) : undefined;
  }

  /** Replies to the writes that are in sync. No read would see them yet, so {@link advance} must follow at once. */
  answer(): void {
    if (this.#state !== "serving") return;
    // `advance` would first start the term, and commit nothing until that is in sync.
    if (this.#needsTerm) return;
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

  /** Commits what is in sync, and replies. Called after each fsync, acknowledgement, heartbeat and ring. */
  advance(): void {
    if (this.#state === "closed" || (this.#state === "starting" && !this.#begin())) return;
    if (this.#needsTerm) this.#startTerm();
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

  /** Fails the writes from `fromLsn` on, whose records the log has lost. It is as if they had never been appended. */
  rejected(fromLsn: number, error: KvError): void {
    if (fromLsn <= this.#startLsn) this.#startLsn = 0;
    if (fromLsn <= this.#termLsn) {
      this.#termLsn = 0;
      this.#needsTerm = true;
    }
    for (const follower of this.inSync.followers) follower.rejected(fromLsn);
    this.appender.fail(fromLsn, error);
  }

  // The log, for the followers.

  #log(): SlotView {
    return this.#engine.slot(this.slot);
  }

  get lastLsn(): number {
    return this.#log().lastLsn;
  }

  historyFrom(lsn: number): History {
    return historyOf(this.#log(), lsn);
  }

  /** The LSN that the next write gets. After a restore it skips ahead. */
  get nextWriteLsn(): number {
    return lsnOfWrite(this.lastLsn, this.#versionsAbove);
  }

  get committedLsn(): number {
    return this.#log().committedLsn;
  }

  get writtenLsn(): number {
    return this.#log().writtenLsn;
  }

  get durableLsn(): number {
    return this.#log().durableLsn;
  }

  recordAt(lsn: number): EncodedRecord | undefined {
    const log = this.#log();
    if (lsn > log.committedLsn) return log.recordFrom(lsn);
    return this.#parts.recent.at(this.slot, lsn) ?? this.retention.recordAt(lsn);
  }

  epochAt(lsn: number): number | undefined {
    const { lastLsn, committedLsn, committedEpoch } = this.#log();
    if (this.#startLsn > 0 && lsn >= this.#startLsn && lsn <= lastLsn) return this.epoch;
    return lsn === committedLsn ? committedEpoch : this.recordAt(lsn)?.epoch ?? this.retention.epochAt(lsn);
  }

  // Starting the epoch, commits and refusals.

  /** Begins to serve once all members have the epoch's first record, and no former owner has a lease. */
  #begin(): boolean {
    const { obstacle } = this.election;
    if (obstacle !== undefined) {
      this.#why = obstacle;
      return false;
    }
    if (this.#startLsn === 0 && !this.#startEpoch()) return false;
    const { clock, leases } = this.#parts;
    if (this.#inSyncLsn() < this.#startLsn || !this.#lease.isInTouch()) return false;
    if (clock.monotonicMs() < leases.notBeforeMs(this.slot)) return false;
    if (this.readGrants.holdsCommits()) return false;
    leases.entitle(this.slot, this.epoch);
    this.#state = "serving";
    this.#why = "";
    // Even below minInSync: it may have been acknowledged in an earlier epoch.
    this.#commit(this.#startLsn);
    this.#parts.began(this);
    this.#tryDeferred();
    return true;
  }

  /** Appends the first record of the epoch. The logs of two owners always fork at such a record. */
  #startEpoch(): boolean {
    const lsn = this.lastLsn + 1;
    const { unclean } = this.election;
    try {
      this.#appendTermStart();
      this.#startLsn = lsn;
      this.election.won(unclean);
      return true;
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      this.#why = error.message;
      return false;
    }
  }

  /**
   * Starts another term within the epoch, when a member has left the in-sync set. Nothing commits before the term's
   * first record. So the logs of the remaining members show that they went on alone, even if the coordinator forgets
   * it, and before they have heard of any commit. See `mayHaveCommitted`.
   */
  #startTerm(): void {
    // Below minInSync the term's first record could not commit, and the slot would never be idle.
    if (this.inSync.ringMembers < this.#minInSync) return;
    try {
      const record = this.#appendTermStart();
      this.appender.pending.add(record, record.lsn, undefined, undefined);
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
    }
  }

  #appendTermStart(): EncodedRecord {
    const record = termStart(
      this.#log(),
      this.epoch,
      asTermMembers(this.members),
      this.#engine.options.random,
    );
    this.#engine.append(record);
    this.#termLsn = record.lsn;
    this.#needsTerm = false;
    return record;
  }

  #mayCommitLsn(): number {
    const lsn = this.#inSyncLsn();
    if (lsn < this.#termLsn || this.inSync.ringMembers < this.#minInSync) return 0;
    if (this.readGrants.holdsCommits()) return 0;
    return this.joinerWait.limit(lsn);
  }

  /** The LSN that all members have fsynced. */
  #inSyncLsn(): number {
    return Math.min(this.#log().durableLsn, this.inSync.ackedLsn());
  }

  #commit(throughLsn: number): void {
    const { committedLsn: lsn, committedEpoch: epoch } = this.#log();
    const records = this.#engine.commit(this.slot, throughLsn);
    this.retention.committed(lsn, epoch, records);
    const isWatched = this.#parts.committed(this.slot, records);
    if (isWatched || this.inSync.followers.length > 0) this.#parts.recent.add(this.slot, records);
  }

  #servingRefusal(nowMs?: number): KvError | undefined {
    return this.#appendRefusal(nowMs) ??
      (this.#isHeldForBackup ? this.#refusals.notNow("a backup holds its writes for a moment") : undefined);
  }

  #appendRefusal(nowMs?: number): KvError | undefined {
    if (this.#state !== "serving" || !this.#lease.isInTouch(nowMs)) return this.#unavailable();
    if (this.held) return this.#refusals.notNow("it is being handed over");
    const { ringMembers, stalled } = this.inSync;
    if (stalled !== undefined) return this.#refusals.stalled(stalled, this.#minInSync);
    return ringMembers >= this.#minInSync ? undefined : this.#refusals.tooFewReplicas(this.#minInSync);
  }

  #backpressure(): KvError | undefined {
    const { uncommitted } = this.#parts;
    return uncommitted.mayTake(this.appender.pending.heldBytes)
      ? undefined
      : this.#refusals.notNow(uncommitted.why);
  }

  #unavailable(): KvError {
    if (this.#state !== "serving") return this.#refusals.notNow(this.#why);
    this.#parts.leases.lapses++;
    return this.#refusals.outOfTouch();
  }

  // Operations that wait for the slot to be served.

  /**
   * Retries a refused operation once, when it has a chance. Returns false if there will be none soon. A client that
   * was refused would poll, and learn late that the slot is served.
   */
  defer(again: () => void): boolean {
    if (!this.#mayDefer()) return false;
    this.#waiting.add(again);
    return true;
  }

  #mayDefer(): boolean {
    return this.#state !== "closed" &&
      this.#waiting.length < DEFERRED_MAX * slotScaleOf(this.#engine.options.settings);
  }

  #deferWrite<W>(
    request: WriteRequest,
    waiter: W,
    again: (request: WriteRequest, waiter: W) => void,
  ): boolean {
    const release = this.#mayDefer() ? this.#parts.uncommitted.park(request) : undefined;
    return release !== undefined && this.defer(() => again(release(), waiter));
  }

  #releaseConfirmed(): void {
    if (this.#state === "serving") this.#confirmations.release(this.inSync.confirmedAsks());
  }

  #tryDeferred(): void {
    if (this.#state !== "serving") return;
    this.#releaseConfirmed();
    if (this.#waiting.length === 0 || this.held || this.#isHeldForBackup) return;
    if (this.canServe) this.#waiting.release();
  }
}
