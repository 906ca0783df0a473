/** Gathers the units of all connections into batches by slot, and sends each unit again until it has run or is out of time. */

import { KvError, reasonOf } from "../platform/errors.ts";
import type { Cancel, World } from "../platform/ports.ts";
import { backoffMs } from "../platform/system.ts";
import { inMicrotask } from "../platform/microtask.ts";
import { errorFromDetail } from "../rpc/errors.ts";
import type { Arrival, LaneListener, Stall } from "./backend.ts";
import { Batch, BATCH_BYTES, type BatchesListener } from "./batch.ts";
import type { Holds } from "./blocking/holds.ts";
import { areBothLocal } from "./carried_reads.ts";
import type { DirectReads } from "./direct_reads.ts";
import { isTransient, refusal, tryAgain, unknown } from "./errors.ts";
import { type Gathering, gatheringOf } from "./gathering.ts";
import type { PendingUnit } from "./pending_unit.ts";
import { LaneQueue } from "./lane_queue.ts";
import type { Upstreams } from "./upstreams.ts";
import { HELD, type Order, type Place, Precedence } from "./order.ts";
import { keylessSlotOf, type Routes } from "./routes.ts";
import type { Settled, SlotWriter } from "./writer.ts";
import { type Traffic, Writers } from "./writers.ts";
import { BatchKind } from "../../proto/gen/kv/v1/redis.ts";
import type { CommandResult, NotDone } from "../../proto/gen/kv/v1/txn.ts";
import { repeatsOf } from "./relay.ts";

/**
 * The most units of one connection that a pass of the dispatcher looks at, so that a long pipeline costs linear time.
 */
const WINDOW = 512;
/**
 * Once this many new units are queued, they are sent without waiting for the end of the turn, while they are still in
 * the CPU's cache.
 */
const EARLY_FLUSH_UNITS = 128;
/** The longest backoff before a unit that was not done is sent again. Its pins at the owner last longer. */
const NOT_DONE_BACKOFF_MS_MAX = 20;
/** The latency from which a gathered batch counts as contended: it has probably had to wait for keys. */
const CONTENDED_MS = 500;
const SWEEP_PERIOD_MS = 100;
const NO_CLIENT_ID = new Uint8Array(0);

/** The reason that a client is given if its unit times out while it waits for a key. */
const KEY_IN_USE = "a key is in use by older commands, or is at a slot that does not reply";
const CROWDED = "the node is busy with other commands";

/** The batches of one turn. */
class Round {
  readonly batches: Batch[] = [];
  /**
   * The read batches that still take further units, by slot. `writes` and `gathered` are the same for write batches and
   * gatherings.
   */
  readonly reads = new Map<number, Batch>();
  readonly writes = new Map<number, Batch>();
  readonly gathered = new Map<number, Batch>();

  constructor(readonly nowMs: number) {}
}

/**
 * Puts the units of all connections into batches, sends those, and retries units that were not done. While a slot has
 * all its write batches in flight, new writes form the next one. Read batches are not limited.
 */
export class Dispatcher implements BatchesListener {
  readonly #writers: Writers;
  /** For each slot, the lanes that wait until another write batch may be sent there, in the order of their arrival. */
  readonly #stalled: (Set<LaneQueue> | undefined)[] = [];
  /** The lanes that have unfinished units, or have had some since the last periodic check for timeouts. */
  readonly #active = new Set<LaneQueue>();
  #awake: LaneQueue[] = [];
  /**
   * The write batches that were opened at an owner in this process (the direct path) since the dispatcher last sent its
   * batches. `#open` has the latest one of each slot.
   */
  #opened: Batch[] = [];
  readonly #open: (Batch | undefined)[] = [];
  #isFlushDue = false;
  /** The number of units that were queued since the dispatcher last sent its batches. */
  #added = 0;
  #lanes = 0;
  /**
   * When an owner last reported contention for a unit that had already waited for half its timeout. That is taken as
   * overload, which lengthens the timeouts for a while.
   */
  #overloadedMs = -Infinity;
  #cancelSweep: Cancel | undefined;
  #isClosed = false;

  constructor(
    private readonly upstreams: Upstreams,
    private readonly routes: Routes,
    private readonly holds: Holds,
    private readonly directReads: DirectReads,
    private readonly ports: Pick<World, "clock" | "random"> & { readonly waitsForReplicas?: boolean },
  ) {
    this.#writers = new Writers(upstreams, ports);
    upstreams.onRing(() => this.#ringChanged());
  }

  /** The units of all lanes that are not over. */
  get unfinished(): IteratorObject<PendingUnit> {
    return this.#active.values().flatMap(({ units }) => units).filter(({ state }) => state !== "over");
  }

  newLaneQueue(order: Order, listener?: LaneListener): LaneQueue {
    const lane: LaneQueue = new LaneQueue(
      this.#lanes = this.#lanes % 0xffff_ffff + 1,
      order,
      () => this.#wake(lane),
      listener,
    );
    return lane;
  }

  /** Returns what the lane's oldest unfinished command waits for, or undefined if it has none. */
  stallOf(lane: LaneQueue): Stall | undefined {
    const oldest = lane.oldestCommand;
    if (oldest === undefined) return undefined;
    const slot = oldest.gatheredAt ?? this.routes.slotFor(oldest);
    return lane.stallOf(oldest, slot !== undefined && this.upstreams.hasFailed(slot));
  }

  /**
   * Queues a unit on its lane, or runs it at once by the direct path.
   *
   * @param arrival without it, the unit never takes the direct path
   */
  add(lane: LaneQueue, unit: PendingUnit, arrival?: Arrival): void {
    if (!this.admit(lane, unit, arrival)) return;
    const isOrderedWrite = lane.order === "strict" && unit.writes && this.upstreams.slotCount !== 1;
    if (isOrderedWrite && unit.routingKeys.length === 0) unit.home = keylessSlotOf(unit);
    if (lane.placeholders !== undefined) {
      if (unit.writes && unit.patience === "limited") lane.placeholders.cover(unit);
      this.#wake(lane);
    } else if (arrival === undefined || !this.#runDirectly(lane, unit, arrival)) this.#wake(lane);
    if (++this.#added === EARLY_FLUSH_UNITS) inMicrotask(this.#flush);
  }

  /**
   * Appends a unit to its lane, where it can time out, but does not send it. If the router has closed, it fails the unit
   * instead, and returns false.
   */
  admit(lane: LaneQueue, unit: PendingUnit, arrival: Arrival | undefined): boolean {
    if (this.#isClosed) {
      unit.finish(tryAgain("the front end is stopping"));
      return false;
    }
    unit.queuedMs = arrival?.nowMs ?? this.ports.clock.recentMs();
    if (lane.units.push(unit) === 1) this.#active.add(lane);
    this.#cancelSweep ??= this.ports.clock.every(SWEEP_PERIOD_MS, this.#sweep);
    return true;
  }

  /**
   * Has a node of this process run the lane's last unit now. Returns false if the unit must be queued instead. It
   * overtakes no queued unit.
   */
  #runDirectly(lane: LaneQueue, unit: PendingUnit, arrival: Arrival): boolean {
    const isFirst = lane.units.length === 1;
    const wouldOpenWithRead = isFirst && !unit.writes;
    if (this.#awake.length > 0 || !unit.mayRunDirectly || wouldOpenWithRead) return false;
    const slot = this.routes.slotFor(unit);
    if (slot === undefined || this.#stalled[slot] !== undefined) return false;
    if (this.upstreams.slotCount > 1 && this.#mayBorrow(lane, unit, slot, isFirst && arrival.isFollowed)) {
      return false;
    }
    const upstream = this.upstreams.ownerOf(slot);
    const known = this.#open[slot];
    // A connection that has begun in the open batch goes on, even if the node has worked enough for this turn.
    const mayRun = isFirst
      ? upstream?.direct !== undefined
      : known !== undefined && known.entries.at(-1)!.unit === lane.units.at(-2);
    if (!mayRun || this.holds.delayOf(lane, unit, arrival.nowMs) > 0) return false;
    if (known?.open?.hasRoomFor(lane.id) && known.hasSpaceFor(unit)) {
      this.#enter(known, lane, unit);
      known.open.add(unit.attempt(lane.id), arrival);
      return true;
    }
    const writer = isFirst ? this.#writers.take(slot, "short", true) : undefined;
    if (upstream === undefined || writer === undefined) return false;
    const batch = this.#open[slot] = new Batch(upstream, slot, "short", writer, this);
    this.#opened.push(batch);
    this.#flushAfterTurn();
    this.#enter(batch, lane, unit);
    batch.open = writer.open(upstream, unit.attempt(lane.id), arrival, batch);
    return true;
  }

  /**
   * Whether the unit, or the pipeline that it begins, may need keys of other slots. It is then better queued: grants are
   * asked for once per turn, and a pipeline over many slots is gathered as a whole.
   */
  #mayBorrow(lane: LaneQueue, unit: PendingUnit, slot: number, beginsPipeline: boolean): boolean {
    const { upstreams } = this;
    if (!upstreams.hasShards) return beginsPipeline || unit.bareKeys.length > 1;
    if (beginsPipeline && !lane.streak.keepsTo(slot)) return true;
    return !upstreams.areAllIn(slot, unit.routingKeys);
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelSweep?.();
    for (const writer of this.#writers.all) writer.close();
    for (const lane of this.#active) {
      lane.timer?.cancel();
      lane.placeholders?.end("lost");
      for (const unit of lane.units) {
        unit.finish((unit.isWriteInFlight ? unknown : tryAgain)("the front end is stopping"));
      }
    }
    this.#active.clear();
  }

  #wake(lane: LaneQueue): void {
    if (lane.isAwake) return;
    lane.isAwake = true;
    this.#awake.push(lane);
    this.#flushAfterTurn();
  }

  #flushAfterTurn(): void {
    if (!this.#isFlushDue) this.ports.clock.afterTurn(this.#flush);
    this.#isFlushDue = true;
  }

  /**
   * Sends the batches of this turn, so that the commands which all connections have sent in it share messages and
   * commits.
   */
  readonly #flush = (): void => {
    const lanes = this.#awake;
    const opened = this.#opened;
    this.#awake = [];
    this.#opened = [];
    this.#added = 0;
    this.#isFlushDue = false;
    for (const batch of opened) {
      batch.open?.close();
      this.#open[batch.slot] = batch.open = undefined;
    }
    if (lanes.length === 0) return;
    for (const lane of lanes) lane.isAwake = false;
    lanes.sort(byClaimToWriters);
    const round = new Round(this.ports.clock.monotonicMs());
    for (const lane of lanes) if (!this.#isClosed) this.#pass(lane, round);
    for (const batch of round.batches) if (!this.#isClosed) this.#send(batch, round.nowMs);
  };

  /** Puts the lane's units that may go now into batches. */
  #pass(lane: LaneQueue, round: Round): void {
    if (lane.listener?.mustWait?.(round.nowMs)) return;
    if (lane.placeholders?.isPending) return;
    this.directReads.tryAgain(lane);
    const units = lane.units = lane.units.filter(({ state }) => state !== "over");
    const gathering = lane.order === "strict" && gatheringOf(units, this.routes, BATCH_BYTES, round.nowMs);
    if (gathering && this.#gather(lane, gathering, round)) return;
    let count = Math.min(units.length, WINDOW);
    // Units in flight matter only to those behind them.
    while (count > 0 && units[count - 1]!.state !== "queued") count--;
    const earlier = count > 1 ? new Precedence<Batch>(lane.order) : undefined;
    for (let i = 0; i < count && !earlier?.holdsAll; i++) {
      const unit = units[i]!;
      const batch = unit.state === "queued"
        ? this.#batchFor(lane, unit, earlier?.of(unit), round)
        : undefined;
      if (unit.state === "over") return this.#wake(lane);
      if (batch !== undefined) {
        unit.gatheredAt = undefined;
        this.#enter(batch, lane, unit);
      }
      earlier?.add(unit, batch ?? HELD);
    }
  }

  /**
   * Puts the gathered units into one batch, or has the lane wait for a writer. Returns false if the slot cannot be
   * reached.
   */
  #gather(lane: LaneQueue, gathering: Gathering, round: Round): boolean {
    const { slot, units } = gathering;
    if (this.#isHeld(lane, units[0]!, round)) return true;
    const upstream = this.upstreams.refusal(slot) === undefined
      ? this.upstreams.ready(slot, lane.wake)
      : undefined;
    if (upstream === undefined) {
      if (this.upstreams.hasFailed(slot)) this.routes.avoid(slot);
      return false;
    }
    let batch = round.gathered.get(slot);
    if (!batch?.hasSpaceForAll(gathering)) {
      const writer = this.#writerFor(lane, slot, "gathered");
      if (writer === undefined) return true;
      round.gathered.set(slot, batch = new Batch(upstream, slot, "gathered", writer, this));
      round.batches.push(batch);
    }
    for (const unit of units) {
      if (unit !== units[0] && this.#isHeld(lane, unit, round)) break;
      unit.gatheredAt = this.routes.anchorOf(unit) === undefined ? slot : undefined;
      this.#enter(batch, lane, unit);
      lane.listener?.gathered?.(unit.bareKeys.length);
    }
    return true;
  }

  #enter(batch: Batch, lane: LaneQueue, unit: PendingUnit): void {
    batch.add(lane, unit);
    this.directReads.sent(lane, unit);
    if (unit.signals || unit.role === "first try") this.holds.entered(lane, unit);
  }

  /** Whether a hold for blocked clients delays the unit. If so, the lane is woken later. */
  #isHeld(lane: LaneQueue, unit: PendingUnit, { nowMs }: Round): boolean {
    const untilMs = this.holds.delayOf(lane, unit, nowMs);
    if (untilMs > 0) this.#wakeAt(lane, untilMs);
    return untilMs > 0;
  }

  /**
   * Takes a writer for a write batch to the slot. If none is free, it returns undefined, and the lane is woken when one
   * is.
   */
  #writerFor(lane: LaneQueue, slot: number, traffic: Traffic, followsFull = false): SlotWriter | undefined {
    const writer = this.#writers.take(slot, traffic, followsFull);
    if (writer === undefined) (this.#stalled[slot] ??= new Set()).add(lane);
    return writer;
  }

  /**
   * Returns the batch that the unit should join. It is undefined if the unit has been refused, or must wait, in which
   * case the lane is woken later.
   */
  #batchFor(lane: LaneQueue, unit: PendingUnit, earlier: Place<Batch>, round: Round): Batch | undefined {
    if (earlier === HELD) return undefined;
    if (unit.notBeforeMs > round.nowMs) return void this.#wakeAt(lane, unit.notBeforeMs);
    if (this.#isHeld(lane, unit, round)) return undefined;
    const slot = this.routes.slotFor(unit);
    const error = this.upstreams.refusal(slot) ?? this.upstreams.sizeFault(unit.bytes);
    if (error !== undefined) return void unit.finish(refusal(error));
    // A read joins a write batch only here, because its reply is then logged.
    if (earlier !== undefined) {
      if ((unit.writes && !earlier.writes) || !earlier.hasSpaceFor(unit)) return undefined;
      if (earlier.slot === slot) return earlier;
      const mayCarry = !earlier.writes && lane.order === "strict" &&
        slot === this.routes.homeOf(unit) && !areBothLocal(earlier.upstream, this.upstreams.ownerOf(slot!));
      return mayCarry && lane.carried.add(unit) ? earlier : undefined;
    }
    lane.carried.begin(unit);
    const upstream = this.upstreams.ready(slot, lane.wake);
    if (upstream === undefined || slot === undefined) return undefined;
    const traffic = unit.isLong ? "long" : "short";
    const open = unit.isLong ? undefined : unit.writes ? round.writes : round.reads;
    const known = open?.get(slot);
    if (known?.hasSpaceFor(unit)) return known;
    const writer = unit.writes ? this.#writerFor(lane, slot, traffic, known !== undefined) : undefined;
    if (unit.writes && writer === undefined) return undefined;
    const batch = new Batch(upstream, slot, traffic, writer, this);
    open?.set(slot, batch);
    round.batches.push(batch);
    return batch;
  }

  #wakeAt(lane: LaneQueue, atMs: number): void {
    if (lane.timer !== undefined && lane.timer.atMs <= atMs) return;
    const { clock } = this.ports;
    lane.timer?.cancel();
    const cancel = clock.after(atMs - clock.monotonicMs(), () => {
      lane.timer = undefined;
      this.#wake(lane);
    });
    lane.timer = { atMs, cancel };
  }

  #send(batch: Batch, nowMs: number): void {
    batch.sentMs = nowMs;
    const { upstream, slot, entries, bytes, writer } = batch;
    const attempts = entries.map(({ unit, lane }) => {
      const attempt = unit.attempt(lane.id);
      lane.placeholders?.mark(attempt, unit, slot);
      return attempt;
    });
    if (writer !== undefined) return writer.send(upstream, attempts, bytes, batch, nowMs);
    const read = {
      slot,
      kind: BatchKind.READ_BATCH,
      units: attempts,
      clientId: NO_CLIENT_ID,
      sequence: 0,
      requestHash: 0,
    };
    upstream.request({ $case: "batch", batch: read }, bytes, slot, (response) => {
      if (response instanceof KvError) {
        this.upstreams.refused(upstream, response);
        return this.settled(batch, response);
      }
      const results = response.$case === "results" ? response.results.results : [];
      const error = "this version does not know the node's reply";
      this.settled(batch, results.length === attempts.length ? results : new KvError("internal", error));
    }, () => batch.progressed());
  }

  /**
   * Records that the owner has reported progress on the batch. That also counts for the lanes that wait for its writer.
   */
  progressed({ entries, slot, traffic }: Batch): void {
    const nowMs = this.ports.clock.monotonicMs();
    for (const { lane } of entries) lane.progressMs = nowMs;
    for (const lane of this.#stalled[slot] ?? []) {
      if (lane.units[0]?.isLong === (traffic === "long")) lane.progressMs = nowMs;
    }
  }

  settled(batch: Batch, settled: Settled): void {
    const nowMs = this.ports.clock.recentMs();
    if (batch.writes && batch.sentMs > 0) batch.upstream.deadlines.settled(nowMs - batch.sentMs);
    if (batch.traffic === "gathered" && nowMs - batch.sentMs >= CONTENDED_MS) this.routes.meet(nowMs);
    if (settled instanceof KvError) this.#failed(batch, settled, nowMs);
    else {
      /**
       * The lanes that have a unit in this batch which the owner has returned without effect. The owner has not run
       * their later units either.
       */
      let heldBack: Set<LaneQueue> | undefined;
      for (let i = 0; i < settled.length; i++) {
        const { result } = settled[i]!;
        const { unit, lane } = batch.entries[i]!;
        if (result?.$case !== "notDone") continue;
        this.#notDone(lane, unit, result.notDone, heldBack?.has(lane) === true, nowMs);
        (heldBack ??= new Set()).add(lane);
        this.#wake(lane);
      }
    }
    if (batch.writer !== undefined) {
      this.#writers.release(batch.writer, batch.traffic);
      const hasWorked = !(settled instanceof KvError) &&
        settled.some(({ result }) => result?.$case === "done");
      for (const lane of this.#stalled[batch.slot] ?? []) {
        if (hasWorked) lane.movedUp(nowMs);
        this.#wake(lane);
      }
      this.#stalled[batch.slot] = undefined;
    }
    for (let i = 0; i < batch.entries.length; i++) {
      const { unit, lane } = batch.entries[i]!;
      if (!(settled instanceof KvError) && unit.state === "sent") {
        this.#finish(lane, unit, settled[i]!, nowMs);
      }
      if (batch.entries[i + 1]?.lane === lane) continue;
      if (lane.units.every(({ state }) => state === "over")) lane.units = [];
      else this.#wake(lane);
    }
    this.holds.review();
  }

  #finish(lane: LaneQueue, unit: PendingUnit, { result }: CommandResult, nowMs: number): void {
    if (lane.units[0] === unit) lane.progressMs = lane.completedMs = nowMs;
    if (unit.isScripted && this.upstreams.slotCount > 1) this.routes.ran(unit);
    if (result?.$case === "done") unit.finish(result.done);
    else if (result?.$case === "refused") {
      const error = errorFromDetail(result.refused);
      if (error.code === "unavailable") lane.fail(unit, tryAgain(error.message));
      else unit.finish(refusal(error));
    } else lane.fail(unit, unknown("this version does not know the node's reply"));
  }

  #notDone(
    lane: LaneQueue,
    unit: PendingUnit,
    { age, slot, needsScript, needsReply, isLong, isLarge, isBehindLong, hasMovedUp, isContended }: NotDone,
    isHeldBack: boolean,
    nowMs: number,
  ): void {
    unit.age = age;
    unit.isBehindLong ||= isBehindLong === true;
    const hasProgressed = isBehindLong || hasMovedUp;
    if (hasProgressed) lane.progressMs = nowMs;
    // At first an owner cannot tell a slow slot from a dead one, so only an old unit shows overload.
    if (isContended && nowMs - unit.queuedMs >= this.upstreams.timeoutMs / 2) this.#overloadedMs = nowMs;
    const wasCarried = lane.carried.notDone(unit, isHeldBack);
    if (wasCarried && slot === unit.home) unit.slot = slot;
    else if (slot !== undefined) this.routes.redirect(unit, slot);
    else if (isLong) this.routes.lengthen(unit, isLarge === true);
    else if (needsReply !== undefined && unit.relay !== undefined) {
      lane.progressMs = nowMs;
      unit.notBeforeMs = nowMs + this.upstreams.timeoutMs;
      const repeats = unit.content.multi ? [] : repeatsOf(unit, lane.units);
      void unit.relay.ask(needsReply, repeats).then(() => {
        unit.notBeforeMs = 0;
        return this.#wake(lane);
      });
    } else if (needsScript) {
      if (unit.sendsScripts) {
        return unit.finish(refusal(new KvError("invalid", "the script's text is not known")));
      }
      unit.sendsScripts = true;
    } else if (!isHeldBack && ++unit.failures > 1) {
      unit.notBeforeMs = nowMs + Math.min(2 ** (unit.failures - 2), NOT_DONE_BACKOFF_MS_MAX);
    }
    const reason = hasMovedUp ? CROWDED : KEY_IN_USE;
    // The number of a script's relayed calls is bounded, and each one brings it further.
    if (hasProgressed || needsReply !== undefined) {
      unit.fruitless = undefined;
      lane.requeue(unit, reason);
    } else lane.requeueFruitless(unit, reason, nowMs, this.upstreams.timeoutMs);
  }

  #failed({ entries, writes, slot }: Batch, error: KvError, nowMs: number): void {
    /** The backoff before the retry. It is drawn once for the batch, so that the units stay together. */
    let delayMs: number | undefined;
    for (const { unit, lane } of entries) {
      if (unit.gatheredAt !== undefined && lane.units[0] === unit) {
        unit.failedGatherings++;
        if (!unit.mayBeGathered) this.routes.avoid(slot);
      }
      unit.gatheredAt = undefined;
      // A read that ran again might see the writes behind it.
      if (writes && error.code === "outcome-unknown") {
        lane.fail(unit, (unit.writes ? unknown : tryAgain)(error.message));
      } else if (isTransient(error) && !this.#lacksReplicas(error)) {
        unit.failures++;
        unit.hasMetOutage = true;
        // The upstream has a backoff of its own.
        delayMs ??= error.code === "unreachable" || unit.failures === 1
          ? 0
          : backoffMs(unit.failures - 1, this.ports.random);
        unit.notBeforeMs = nowMs + delayMs;
        lane.requeueFruitless(unit, error.message, nowMs, this.upstreams.timeoutMs);
      } else if (entries.length === 1 && unit.split === undefined) unit.finish(refusal(error));
      else {
        // A full disk still takes deletes, but not in one record with other writes.
        unit.goesAlone = true;
        lane.requeue(unit, error.message);
      }
    }
  }

  #lacksReplicas(error: KvError): boolean {
    return this.ports.waitsForReplicas === false && reasonOf(error) === "too-few-replicas";
  }

  /** Retries at once everything that waits for a backoff, since its reason may be gone with the old ring. */
  #ringChanged(): void {
    for (const writer of this.#writers.all) writer.hurry();
    for (const lane of this.#active) {
      for (const unit of lane.units) {
        if (unit.failures > 0) {
          unit.notBeforeMs = 0;
          unit.failures = 0;
        }
      }
      this.#wake(lane);
    }
  }

  /** Fails the units that have made no progress for too long. */
  readonly #sweep = (): void => {
    for (const lane of this.#active) if (lane.units.length === 0) this.#active.delete(lane);
    if (this.#active.size === 0) {
      this.#cancelSweep?.();
      this.#cancelSweep = undefined;
    }
    const nowMs = this.ports.clock.monotonicMs();
    const slotOf = (unit: PendingUnit) => unit.gatheredAt ?? this.routes.slotFor(unit);
    const troubleOf = (unit: PendingUnit) => {
      // An owner returns a write that cannot get its keys, so one that stays there waits for something else.
      const isOutdated = unit.isWriteInFlight && unit.lastReason === KEY_IN_USE;
      return this.upstreams.trouble(slotOf(unit), isOutdated ? undefined : unit.lastReason);
    };
    const { timeoutMs } = this.upstreams;
    const isOverloaded = nowMs - this.#overloadedMs < timeoutMs;
    for (const lane of this.#active) {
      if (nowMs - lane.progressMs >= SWEEP_PERIOD_MS) lane.listener?.stalled?.();
      if (lane.listener?.mustWait?.(nowMs)) {
        // The front end has hung, which is no fault of the owner.
        lane.progressMs = nowMs;
        continue;
      }
      // Overload elsewhere is no reason to wait longer for a dead owner.
      const slot = isOverloaded && lane.units.length > 0 ? slotOf(lane.units[0]!) : undefined;
      const isOnlySlow = slot !== undefined && !this.upstreams.hasFailed(slot);
      lane.timeOut(nowMs, timeoutMs, isOnlySlow, troubleOf);
    }
  };
}

/**
 * Writers are scarce, so the lanes that have waited longest get them. Lanes with placeholders come first, by age, since
 * the others may be waiting for their pins.
 */
function byClaimToWriters(a: LaneQueue, b: LaneQueue): number {
  const ageOfA = a.placeholders?.age ?? Infinity;
  const ageOfB = b.placeholders?.age ?? Infinity;
  return ageOfA === ageOfB ? a.waitingSinceMs - b.waitingSinceMs : ageOfA - ageOfB;
}
