/** The transaction layer of one slot, for as long as one owner serves it. */

import type { RowName } from "../keyspace/rows.ts";
import { readBinary } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";
import type { Caller } from "../platform/ports.ts";
import { inMicrotask } from "../platform/microtask.ts";
import type { SlotOwner } from "../replication/slot_owner.ts";
import { KeyAccess } from "./access.ts";
import type { Batch, BatchWaiter } from "./batch.ts";
import type { BatchParts } from "./pending/parts.ts";
import { PendingBatch } from "./pending_batch.ts";
import { type Delegation, Grantor, isAtLargeUnit, isOverdue } from "./delegation/grantor.ts";
import { Holder } from "./delegation/holder.ts";
import { replyToQuery } from "./staged/answers.ts";
import { StagingHolders } from "./staged/holders.ts";
import { Reruns } from "./execution/reruns.ts";
import { PausedRuns } from "./execution/slices.ts";
import type { KeyRange } from "./delegation/names.ts";
import { OpenSlotBatch } from "./open_batch.ts";
import { ageOf, Pins, priorityOf } from "./pins.ts";
import { Placeholder, type PlaceTerms } from "./placeholder.ts";
import { DirectReader } from "./direct/reader.ts";
import type { Run } from "./execution/run.ts";
import { CONTENDED_MS_MAX, type NodeParts, STUCK_MS } from "./slot.ts";
import { type PollOutcome, Waiters, type Waiting } from "./waiters.ts";
import type { SlotMessage } from "../../proto/gen/kv/v1/txn.ts";
import { hostSlotOf, isLargeHolder } from "./delegation/holder_numbers.ts";

/**
 * The least time between two recalls of a delegated key that is due to be deleted for its TTL. It can be long, since
 * the holder itself expires the keys that it uses.
 */
const EXPIRY_RECALL_MS = 10_000;
/** The interval at which a grantor checks for delegations that their holder may have forgotten. */
const AUDIT_MS = 250;
/** The longest that a listing or scan waits for delegated keys to be returned. */
const SETTLE_MS_MAX = 5000;
/**
 * A slot that borrows from more grantors than this polls its waiters only once per turn. Each grantor's timers and
 * replies wake it, and each poll looks at all missing keys, so a turn would grow with their product until the node
 * loses its leases.
 */
const FEW_GRANTORS = 16;

/** A native operation that waits for its key. Exactly one of `resume` and `failed` is called, once. */
export interface NativeWaiter {
  readonly untilMs: number;
  /** Runs the operation again in this turn. `priority` keeps its place among the waiters. */
  resume(priority: number): void;
  failed(error: KvError): void;
}

/**
 * The transaction layer of one slot, under one owner. Its constructor reads the slot's grants and outbox, and may throw
 * KvError.
 */
export class SlotTransactions {
  readonly #parts: BatchParts;
  /**
   * The batch that still takes units in this turn, if any. It is closed before another batch runs, and before any name
   * is granted or returned.
   */
  #open: OpenSlotBatch | undefined;
  #reader: DirectReader | undefined;
  #isAwake = false;
  #auditedMs = -Infinity;
  /**
   * Whether the slot has lent keys out, but borrows none and has no waiters. Until it is woken, its only work is the
   * periodic check for grants that their holders have forgotten. A busy group leaves all slots in this state.
   */
  #isResting = false;

  /**
   * Loads the slot's grants and outbox.
   *
   * @param activate has {@link tick} called periodically, until that returns false
   */
  constructor(
    node: NodeParts,
    readonly owner: SlotOwner,
    private readonly activate: (slot: SlotTransactions) => void,
  ) {
    const pausedRuns = new PausedRuns(node.turns, owner.appender.pending, node.config);
    const parts = {
      ...node,
      owner,
      pins: new Pins(node.config, pausedRuns),
      reruns: new Reruns(),
      pausedRuns,
      wake: () => this.#wake(),
    };
    const access = new KeyAccess(parts, new Grantor(parts), new Holder(parts));
    this.#parts = {
      ...parts,
      access,
      waiters: new Waiters(parts.pins),
      stagingHolders: new StagingHolders(parts),
    };
    if (!this.#isIdle()) this.#wake();
  }

  get grantor(): Grantor {
    return this.#parts.access.grantor;
  }

  /**
   * Whether this slot has lent no key out and has no waiters, so that a native operation may use any key without
   * calling {@link admits}.
   */
  get isOpen(): boolean {
    return this.#parts.access.grantor.isEmpty && this.#parts.waiters.size === 0;
  }

  /** Whether other slots have committed all effects that this slot's records have on their keys. */
  get isDelivered(): boolean {
    return Iterator.from(this.#parts.access.holder.holdings).every(({ isDelivered }) => isDelivered) &&
      this.#parts.stagingHolders.isDelivered;
  }

  /**
   * Whether a large unit is delivering many parts to other slots, so that `isDelivered` will stay false for a while.
   */
  get deliversMuch(): boolean {
    return this.#parts.stagingHolders.deliversMuch;
  }

  /** The bytes of the cached rows that this slot has fetched from other nodes. */
  get cachedBytes(): number {
    return Iterator.from(this.#parts.access.holder.holdings).reduce(
      (sum, { rows }) => sum + rows.cachedBytes,
      0,
    );
  }

  run(batch: Batch, waiter: BatchWaiter): void {
    const { waiters, clock } = this.#parts;
    this.#open?.close();
    if (batch.kind !== "reserve") {
      for (const { age } of batch.units) if (age > 0 && waiters.size > 0) waiters.endReservations(age);
    }
    this.start(new PendingBatch(this.#parts, batch, waiter, clock.recentMs()), undefined);
  }

  open(batch: Batch, waiter: BatchWaiter, nowMs: number): OpenSlotBatch {
    const parts = this.#parts;
    this.#open?.close();
    return this.#open = new OpenSlotBatch(parts, new PendingBatch(parts, batch, waiter, nowMs), this);
  }

  /** Returns the reader that runs this user's short reads at this slot, without a batch. */
  readerFor(caller: Caller): DirectReader {
    const parts = this.#parts;
    if (this.#reader?.serves(caller)) return this.#reader;
    return this.#reader = new DirectReader(parts, { parts, grantor: parts.access.grantor }, caller);
  }

  /**
   * Starts a batch, and queues it if it has to wait.
   *
   * @param run a run of all its units on the slot as it is now, if there is one already
   */
  start(pending: PendingBatch, run: Run | undefined): void {
    const { waiters, clock } = this.#parts;
    this.#open = undefined;
    try {
      if (pending.poll(clock.recentMs(), run) === "waiting") waiters.add(pending);
    } catch (error) {
      pending.fail(error as Error);
    }
    if (!this.#isIdle()) this.#wake();
  }

  /** Begins a placeholder, which is older than all units that come after it. */
  keepPlace(terms: PlaceTerms): Placeholder {
    const parts = this.#parts;
    this.#open?.close();
    const placeholder = new Placeholder(parts, parts.ages.stamp(), terms);
    parts.waiters.add(placeholder);
    this.#wake();
    return placeholder;
  }

  killScripts(caller: Caller): number {
    this.#parts.wake();
    return this.#parts.waiters.killScripts(caller);
  }

  /** Whether a native operation may use the key now. `priority` is Infinity unless it has waited. */
  admits(key: RowName, writes: boolean, priority: number): boolean {
    const { access, pins, owner } = this.#parts;
    return access.grantor.delegationOf(key) === undefined &&
      !(writes && pins.defends(key, owner.slot, priority));
  }

  /** Recalls and pins the key for a native operation that was not admitted. */
  wait(key: RowName, writes: boolean, waiter: NativeWaiter): void {
    const { access, ages, clock, owner: { slot }, pins, waiters } = this.#parts;
    const priority = priorityOf(ages.stamp(), slot);
    const claim = { rowName: key, slot, name: key, writes };
    const sinceMs = clock.monotonicMs();
    const poll = (nowMs: number): PollOutcome => {
      if (access.acquire(claim, priority)) {
        waiter.resume(priority);
        return "done";
      }
      const waitMs = access.isStuck(claim, nowMs) ? STUCK_MS : CONTENDED_MS_MAX;
      if (nowMs < Math.min(waiter.untilMs, sinceMs + waitMs)) return "waiting";
      const holder = access.grantor.delegationOf(key)?.holder;
      const why = holder === undefined ? "older transactions need it" : `${this.#unitAt(holder)} has it`;
      throw new KvError("unavailable", `the key cannot be used now: ${why}; nothing was done`, { slot });
    };
    const waiting: Waiting = {
      priority,
      poll,
      fail: (error) => waiter.failed(error as KvError),
    };
    pins.add(waiting, key, slot);
    waiters.add(waiting);
    this.#wake();
  }

  /**
   * Whether the key may be deleted here for its TTL. It may not while it is delegated, since its holder may have
   * renewed the TTL, nor while a sliced run uses it, which would have to begin again.
   */
  mayExpire(key: RowName): boolean {
    if (this.#parts.pausedRuns.use(key, this.owner.slot)) return false;
    const { grantor } = this.#parts.access;
    const delegation = grantor.delegationOf(key);
    if (delegation !== undefined) grantor.recall(delegation, Infinity, EXPIRY_RECALL_MS);
    return delegation === undefined;
  }

  /**
   * Recalls the delegated keys of the range, and resolves when each has been returned once. Returns undefined if none
   * is delegated. See `Transactions.settle`.
   */
  settle(range: KeyRange, isWanted: () => boolean): Promise<void> | undefined {
    const { access: { grantor }, ages, clock, owner: { slot }, waiters } = this.#parts;
    let away = grantor.delegationsIn(range).filter((each) => !grantor.hasEnded(each));
    if (away.length === 0) return undefined;
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const priority = priorityOf(ages.stamp(), slot);
    let untilMs = clock.monotonicMs() + SETTLE_MS_MAX;
    const poll = (nowMs: number): PollOutcome => {
      away = away.filter((each) => !grantor.hasEnded(each));
      if (away[0] === undefined) {
        resolve();
        return "done";
      }
      const isBehindLarge = isAtLargeUnit(away[0], this.#parts);
      if (isBehindLarge) untilMs = nowMs + SETTLE_MS_MAX;
      if (nowMs >= untilMs || !isWanted()) {
        const message = `keys of slot ${slot} are in ${
          this.#unitAt(away[0].holder)
        }, which has not returned them`;
        throw new KvError(isBehindLarge ? "overloaded" : "unavailable", message, { slot });
      }
      for (const delegation of away) grantor.recall(delegation, priority);
      return "waiting";
    };
    waiters.add({ priority, poll, fail: reject });
    this.#wake();
    return promise;
  }

  #unitAt(holder: number): string {
    const { msn } = this.#parts.config;
    return `${isLargeHolder(holder, msn) ? "a large command" : "a transaction"} at slot ${
      hostSlotOf(holder, msn)
    }`;
  }

  /** The delegations that have been recalled in vain for a while. */
  overdue(nowMs: number): Delegation[] {
    return this.#parts.access.grantor.delegationsIn({}).filter((each) =>
      isOverdue(each, this.#parts) && nowMs - each.recalledMs < 5 * STUCK_MS
    );
  }

  receive(message: SlotMessage): void {
    const { access: { grantor, holder }, clock, waiters, stagingHolders } = this.#parts;
    const { from, to, body } = message;
    this.#open?.close();
    if (to !== this.owner.slot) {
      stagingHolders.of(to).receive(message, clock.monotonicMs());
      return this.#wake();
    }
    switch (body?.$case) {
      case "query":
        return replyToQuery(this.#parts, from, body.query);
      case "keepAlive":
        return grantor.keptAlive(from, clock.monotonicMs());
      case "exchange":
        if (waiters.size > 0) {
          for (const { priority } of body.exchange.asks) waiters.endReservations(ageOf(priority));
        }
        grantor.exchange(from, body.exchange);
        break;
      case "fetch":
        return grantor.fetch(from, body.fetch);
      case "exchangeReply":
        holder.find(from)?.replied(body.exchangeReply, clock.monotonicMs());
        break;
      case "offer":
        holder.of(from).offered();
        break;
      case "recall":
        holder.of(from).recalled(
          readBinary(body.recall.name),
          body.recall.priority,
          body.recall.placeholderAge,
        );
        break;
      case "fetchReply":
        if (holder.find(from)?.has(readBinary(body.fetchReply.key))) {
          holder.of(from).fetched(body.fetchReply, clock.monotonicMs());
        }
    }
    this.#wake();
  }

  /** Discards all state that depends on the records from `fromLsn` on, which the log has lost. */
  rejected(fromLsn: number): void {
    const { grantor, holder } = this.#parts.access;
    this.#parts.pausedRuns.abandonAll();
    this.#open?.abandonRun();
    grantor.rejected(fromLsn);
    for (const holding of holder.holdings) holding.rejected(fromLsn);
    this.#wake();
  }

  /** Drops fetched rows, except those that a waiting unit may need. */
  shedCache(): void {
    for (const { rows } of this.#parts.access.holder.holdings) {
      if (this.#parts.waiters.size === 0) rows.clearCache();
      else rows.sweep();
    }
  }

  /** Fails everything that waits at this slot, because its owner has closed or the node stops. */
  failWaiters(): void {
    const { slot } = this.owner;
    this.#parts.waiters.failAll(
      new KvError("unavailable", `slot ${slot} is no longer served here; nothing was done`, { slot }),
    );
  }

  /** Repeats requests, writes rows back and returns idle names. Returns whether further ticks are needed. */
  tick(nowMs: number): boolean {
    if (this.#isResting && nowMs - this.#auditedMs < AUDIT_MS) return true;
    if (this.owner.state === "closed") return false;
    const { access, waiters } = this.#parts;
    this.#open?.close();
    if (nowMs - this.#auditedMs >= AUDIT_MS) {
      this.#auditedMs = nowMs;
      access.grantor.audit(nowMs);
    }
    access.holder.tick(nowMs);
    this.#advance(nowMs);
    this.#isResting = !access.grantor.isEmpty && waiters.size === 0 && this.#holdsNothing();
    return !this.#isIdle();
  }

  #isIdle(): boolean {
    return this.isOpen && this.#holdsNothing();
  }

  #holdsNothing(): boolean {
    return this.#parts.access.holder.isIdle && this.#parts.stagingHolders.isIdle;
  }

  /**
   * Schedules a poll of the slot's waiters and exchanges. Commits call back in the middle of the owner's bookkeeping,
   * so nothing runs before the next microtask.
   */
  #wake(): void {
    this.#isResting = false;
    if (this.#isAwake) return;
    this.#isAwake = true;
    const advance = () => {
      this.#isAwake = false;
      if (this.owner.state === "closed") return;
      this.#advance(this.#parts.clock.monotonicMs());
      if (!this.#isIdle()) this.activate(this);
    };
    const { access: { holder }, clock, waiters } = this.#parts;
    if (waiters.size > 0 && holder.grantors > FEW_GRANTORS) clock.afterTurn(advance);
    else inMicrotask(advance);
  }

  #advance(nowMs: number): void {
    const { access, waiters } = this.#parts;
    this.#open?.close();
    waiters.poll(nowMs);
    access.grantor.offerFreeNames(nowMs);
    for (const holding of access.holder.holdings) holding.flush(nowMs);
    this.#parts.stagingHolders.advance(nowMs);
  }
}
