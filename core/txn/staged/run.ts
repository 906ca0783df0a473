/** A large unit, from its wait for a worker to its commit record. See README.md. */

import { writeLimitsOf } from "../execution/write_limits.ts";
import { encodedEffect } from "../../keyspace/drafts.ts";
import type { Effect } from "../../keyspace/rows.ts";
import type { Steps } from "../../keyspace/steps.ts";
import { assert } from "../../platform/assert.ts";
import { KvError } from "../../platform/errors.ts";
import { SINGLE_SLOT } from "../../platform/limits.ts";
import { countsFrequencies, NO_MAXMEMORY } from "../../ring/maxmemory.ts";
import type { Stamp } from "../../replication/appender.ts";
import { asKvError, errorToDetail } from "../../rpc/errors.ts";
import { splitReply } from "../execution/overflow.ts";
import { OVERTAKEN } from "../execution/undeclared_writes.ts";
import type { KeyAccess } from "../access.ts";
import type { Batch, Message, Pieces } from "../batch.ts";
import { largeMessagesRow } from "../messages.ts";
import { ageOf } from "../pins.ts";
import type { PlaceWatch } from "../place_watch.ts";
import { bytesOf, notDone, type SlotParts, STUCK_MS } from "../slot.ts";
import type { PollOutcome } from "../waiters.ts";
import { effectsOfPart, encodedParts, inParts } from "../worker/parts.ts";
import { countEffective, type Done, type KeyEvent, type Query, type Worker } from "../worker/port.ts";
import { mayLock } from "../worker/prefixes.ts";
import { encodeQuestion } from "../worker/queries.ts";
import type { FinishedRun } from "./finished_run.ts";
import type { StagingHolder } from "./holder.ts";
import type { StagingHolders } from "./holders.ts";
import { PieceRunner } from "./piece_runner.ts";
import type { Queries } from "./queries.ts";
import { DEFERRED_MS } from "./queue.ts";
import { LargeResult } from "./result.ts";
import { checkRoom, stagedBytes, withoutStored } from "./room.ts";
import { PARTS_IN_FLIGHT, partSizeOf } from "../execution/thresholds.ts";
import type { CommandResult } from "../../../proto/gen/kv/v1/txn.ts";

/**
 * How long a large unit keeps its names while it waits for a slot that does not reply, unless another unit wants them.
 */
const KEEPS_NAMES_MS = 2000;
/**
 * A large unit fails after waiting this many times `STUCK_MS` for a slot that does not reply, or for its own slot to be
 * served. A failover takes less.
 */
const STALLED_PERIODS_MAX = 5;
/** The bytes of a finished run's reply that are copied in one turn. */
export const COPIED_PER_TURN_BYTES = 8 << 20;

/**
 * The exception that ends a large unit with an error reply, as when its worker has died or was killed, or a value is
 * lost.
 */
class Refused extends Error {
  constructor(readonly reason: KvError) {
    super(reason.message);
  }
}

/** What a large run needs of its batch. */
export interface LargeBatch {
  readonly batch: Batch;
  readonly priority: number;
  readonly place: PlaceWatch;
  /**
   * Whether the unit may be large only because it needs locks, so that it first tries the event loop instead of a
   * thread.
   */
  readonly mayBeBrief: boolean;
  /**
   * Whether the batch's write ID already has a logged outcome, as after an inquiry, so that the unit must not commit.
   * If so, this call also sends the reply.
   */
  isSettled(): boolean;
  releasePins(): void;
  stamp(results: readonly CommandResult[]): Stamp | undefined;
  replyRow(value: Uint8Array): Effect;
  reply(results: readonly CommandResult[]): void;
  fail(error: KvError): void;
}

/**
 * Drives one large unit through all its stages: it gets a worker, runs, logs its effects in parts, and commits. Each
 * `yield` waits for the next poll, which first checks that the write ID is still unused and that the unit may keep its
 * grants. The caller must close it.
 */
export class StagedRun {
  #steps = this.#attempt();
  #worker: Worker | undefined;
  #taken: { readonly holder: StagingHolder; readonly queries: Queries } | undefined;
  /**
   * The error to report if the unit keeps waiting for an unavailable slot, or undefined if it waits for none. Each poll
   * sets it anew.
   */
  #obstacle: KvError | undefined;
  #stalledSinceMs: number | undefined;

  /** @param finished the unit's run, if that has finished in this turn. It is undefined once it is staged or dropped */
  constructor(
    private readonly parts: SlotParts & { readonly access: KeyAccess },
    private readonly holders: StagingHolders,
    private readonly pending: LargeBatch,
    private finished?: FinishedRun,
  ) {}

  /** Takes the next step. The run is done when its reply is sent, or waits for the log. Throws KvError if nothing was done. */
  poll(nowMs: number): PollOutcome {
    if (this.pending.isSettled()) return "done";
    const failure = this.#taken?.holder.staged.failure;
    if (failure !== undefined) throw notDone(failure);
    const stuck = this.#taken?.queries.stuck(nowMs);
    if (this.#taken?.holder.mustRestart) this.#restart();
    else if (stuck !== undefined && this.#isInTheWay(nowMs)) this.#restart(stuck);
    else if (this.#taken?.queries.isHeldUp(nowMs)) this.#sendBack();
    else if (this.#taken?.queries.awaitsNames && this.pending.place.hasLostPlace) this.#sendBack();
    this.#obstacle = stuck && unanswered(stuck.slot);
    try {
      if (this.#steps.next().done) return "done";
    } catch (error) {
      if (error instanceof Refused) return this.#refuse(error.reason);
      throw error;
    }
    this.#stalledSinceMs = this.#obstacle && (this.#stalledSinceMs ?? nowMs);
    const stalledMs = nowMs - (this.#stalledSinceMs ?? nowMs);
    if (stalledMs < STALLED_PERIODS_MAX * this.parts.latency.scale(STUCK_MS)) return "waiting";
    return this.#refuse(this.#obstacle!);
  }

  #refuse(error: KvError): "done" {
    // After an error of the batch its front end would send it again, and each attempt would move the deadline.
    this.pending.reply([{ result: { $case: "refused", refused: errorToDetail(error) } }]);
    return "done";
  }

  close(): void {
    this.parts.largeQueue.leave(this.pending);
    this.#giveWorkerBack();
    this.#dropFinished();
    this.#taken?.holder.end();
    this.#taken = undefined;
  }

  #dropFinished(): void {
    this.pending.releasePins();
    this.finished?.close();
    this.finished = undefined;
  }

  #giveWorkerBack(): void {
    if (this.#worker !== undefined) this.parts.largeQueue.giveBack(this.#worker);
    this.#worker = undefined;
  }

  /**
   * Whether a unit that waits for a dead slot should give up its names and its worker now. One dead slot must block
   * neither the keys of all others, nor a worker.
   */
  #isInTheWay(nowMs: number): boolean {
    const sinceMs = this.#stalledSinceMs ?? nowMs;
    return (this.#worker ?? this.finished) !== undefined &&
      (this.#taken!.holder.recalledMs >= sinceMs || nowMs - sinceMs >= KEEPS_NAMES_MS);
  }

  #restart(stuck?: Query): void {
    this.close();
    this.#steps = this.#attempt(stuck);
  }

  /**
   * Ends the unit as not done, so that its front end sends it again. A placeholder keeps its pins while its own write
   * waits, and that write may need what this unit occupies: a worker, a holder number, or a writer of the front end.
   */
  #sendBack(): void {
    const notDone = { age: ageOf(this.pending.priority), needsScript: false, isBehindLong: true };
    this.close();
    this.#steps = this.#replyUnlogged([{ result: { $case: "notDone", notDone } }]);
  }

  *#attempt(stuck?: Query): Steps<void> {
    const { config } = this.parts;
    const { caller, units } = this.pending.batch;
    if (stuck !== undefined) yield* this.#probe(stuck);
    if (this.finished !== undefined) {
      if ((yield* this.#stageFinished(this.finished)) === "ended") return;
      this.close();
    }
    // Only in a single slot can ordinary runs read all keys at once.
    const pieces = config.msn === SINGLE_SLOT ? units[0]!.pieces?.(partSizeOf(config).partRows) : undefined;
    if (pieces !== undefined && mayLock(caller, pieces.prefix)) {
      if ((yield* this.#runInPieces(pieces)) === "ended") return;
      this.close();
    }
    yield* this.#runInWorker();
  }

  /** Locks the keys of a finished run, and stages its effects unless one has changed meanwhile. */
  *#stageFinished(finished: FinishedRun): Steps<"ended" | "needs-worker"> {
    const { parts: { clock, owner: { slot } }, holders, pending } = this;
    // The units that have the holder numbers may wait for this one's pins.
    if (holders.free() === undefined) return "needs-worker";
    const isGrounded = finished.isGrounded();
    const { holder, queries } = yield* this.#admit(false);
    yield* this.#settled(queries.ask(finished.lock(pending.batch.caller)));
    pending.releasePins();
    if (!(yield* this.#settled(isGrounded)) || !finished.isCurrent) return "needs-worker";
    const { unlinked, effects, growth, messages } = finished.take();
    const bytes = unlinked.concat(effects).reduce((sum, effect) => sum + bytesOf(effect), 0);
    const slots = new Map(bytes === 0 ? [] : [[slot, { bytes, growth }]]);
    const size = partSizeOf(this.parts.config);
    checkRoom(holder, slots);
    for (const pages of inParts(unlinked, bytesOf, size)) {
      yield* this.#storePages(holder, pages.map(encodedEffect), growsNothing(slots));
      yield* this.#settled(clock.nextSlice());
    }
    for (const part of encodedParts(effects, slot, size)) {
      yield* this.#stage(holder, slot, part, growsNothing(slots));
      yield* this.#settled(clock.nextSlice());
    }
    yield* this.#concludeRuns(holder, slots, finished.reply, messages);
    return "ended";
  }

  /** Stages the effects of each piece as soon as it has run, and commits them together. */
  *#runInPieces(pieces: Pieces): Steps<"ended" | "needs-worker"> {
    const { parts: { config, clock, owner: { slot } }, pending } = this;
    const { holder, queries } = yield* this.#admit(false);
    const lock = { slot, keys: [], prefix: pieces.prefix, body: encodeQuestion({ rows: [] }) };
    yield* this.#settled(queries.ask(lock));
    const runner = new PieceRunner(this.parts, pending.batch, pending.priority, pieces.areDisjoint);
    const slots = new Map<number, { bytes: number; growth: number }>();
    let growth = 0;
    for (const piece of pieces.units) {
      const outcome = yield* runner.run(piece);
      if (outcome.kind === "needs-worker") return outcome.kind;
      if (outcome.kind === "refused") {
        yield* this.#replyUnlogged([{ result: { $case: "refused", refused: outcome.error } }]);
        return "ended";
      }
      growth += outcome.growth;
      for (const part of encodedParts(outcome.effects, slot, partSizeOf(config))) {
        slots.set(slot, { bytes: stagedBytes(slots) + part.length, growth });
        checkRoom(holder, slots);
        yield* this.#stage(holder, slot, part, growsNothing(slots));
      }
      yield* this.#settled(clock.nextSlice());
    }
    yield* this.#concludeRuns(holder, slots, pieces.join(runner.results), runner.events);
    return "ended";
  }

  /** Concludes a unit that has run on the event loop, once all its effects are staged. */
  *#concludeRuns(
    holder: StagingHolder,
    slots: Done["slots"],
    reply: Uint8Array,
    messages: readonly (Message | KeyEvent)[],
  ): Steps<void> {
    const result = new LargeResult(reply.length);
    for (let at = 0; at < reply.length; at += COPIED_PER_TURN_BYTES) {
      if (at > 0) yield* this.#settled(this.parts.clock.nextSlice());
      result.add({ kind: "reply", bytes: reply.subarray(at, at + COPIED_PER_TURN_BYTES) });
    }
    result.add({ kind: "messages", messages });
    const messageCount = countEffective(messages);
    yield* this.#conclude(holder, { slots, replyBytes: reply.length, messageCount }, result);
  }

  *#runInWorker(): Steps<void> {
    const { parts: { config, subscribers }, pending } = this;
    const { caller, kind, units } = pending.batch;
    const { holder, queries } = yield* this.#admit(true);
    const { ring } = this.parts.ownership;
    const unit = {
      request: units[0]!.encoded!(),
      caller,
      isReadOnly: kind === "read",
      following: ring?.following,
      ringLevel: ring?.level,
      mayBeBrief: pending.mayBeBrief,
      countsFrequencies: countsFrequencies((ring?.maxmemory ?? NO_MAXMEMORY).policy),
      config: { ...writeLimitsOf(this.parts), msn: config.msn, hash: config.hash },
      ...partSizeOf(config),
    };
    const source = { query: (query: Query) => queries.ask(query), subscribers: subscribers() };
    const ending = yield* this.#settled(this.#worker!.run(unit, source));
    if (ending.kind === "done") return yield* this.#finish(holder, ending);
    yield* this.#replyUnlogged([{
      result: ending.kind === "refused" ? { $case: "refused", refused: ending.error } : {
        $case: "notDone",
        notDone: { age: ageOf(pending.priority), needsScript: true, needsReply: ending.call },
      },
    }]);
  }

  /**
   * Repeats a request for rows that a slot has left unanswered, and waits until that slot replies. Meanwhile the unit
   * holds no other grants and no worker.
   */
  *#probe(stuck: Query): Steps<void> {
    const { queries } = yield* this.#admit(false);
    const obstacle = unanswered(stuck.slot);
    for (const _ of this.#settled(queries.ask(stuck))) yield void (this.#obstacle = obstacle);
    this.close();
  }

  *#admit(needsWorker: boolean): Steps<{ holder: StagingHolder; queries: Queries }> {
    const { parts: { largeQueue, workers, wake, clock, owner }, holders, pending } = this;
    for (;; yield) {
      const holder = holders.free();
      if (holder === undefined) {
        largeQueue.leave(pending);
        this.#obstacle = holders.isMoving(clock.monotonicMs())
          ? owner.writeRefusal()
          : undelivered(owner.slot);
      } else if (!needsWorker || (this.#worker = largeQueue.take(pending, workers, wake)) !== undefined) {
        return this.#taken = { holder, queries: holder.take(pending.priority) };
      }
    }
  }

  /** Stages what the worker has made, and commits it. */
  *#finish(holder: StagingHolder, done: Done): Steps<void> {
    const result = new LargeResult(done.replyBytes);
    const mayUseReserve = growsNothing(done.slots);
    checkRoom(holder, done.slots);
    for (let output; (output = yield* this.#settled(this.#worker!.next())) !== undefined;) {
      if (output.kind !== "part") result.add(output);
      else if (output.isUnlinked && output.slot === this.parts.owner.slot) {
        yield* this.#storePages(holder, effectsOfPart(output.bytes), mayUseReserve);
      } else yield* this.#stage(holder, output.slot, output.bytes, mayUseReserve);
    }
    assert(result.isComplete, "a worker gives all of the reply");
    this.#giveWorkerBack();
    yield* this.#conclude(holder, done, result);
  }

  *#stage(holder: StagingHolder, slot: number, part: Uint8Array, mayUseReserve: boolean): Steps<void> {
    if (!this.pending.place.admits(slot, part)) throw new Refused(new KvError("unavailable", OVERTAKEN));
    yield* this.#untilStageable(holder);
    holder.staged.stage(slot, part, mayUseReserve);
  }

  *#storePages(holder: StagingHolder, pages: readonly Effect[], mayUseReserve: boolean): Steps<void> {
    yield* this.#untilStageable(holder);
    holder.staged.storePages(pages, mayUseReserve);
  }

  /** Stages the reply and commits the unit, once all its effects are staged. */
  *#conclude(holder: StagingHolder, done: Omit<Done, "kind">, result: LargeResult): Steps<void> {
    const { slots, replyBytes, messageCount } = done;
    const mayUseReserve = growsNothing(slots);
    if (slots.size + messageCount === 0) return yield* this.#replyUnlogged(result.results, result);
    const isLogged = this.pending.batch.kind === "write" && replyBytes > 0;
    const replyRows = isLogged ? yield* this.#stageReply(holder, result, mayUseReserve) : [];
    while (holder.staged.pendingRecords > 0) yield;
    const undelivered = withoutStored(slots, this.parts.owner.slot, holder.staged.storedBytes);
    if (stagedBytes(undelivered) > this.#windowBytes) yield* this.#recheckRoom(holder, undelivered);
    yield* this.#untilCommittable();
    this.#commit(holder, result, replyRows, mayUseReserve);
  }

  /**
   * Logs the parts of a long reply in records of their own. Returns the reply's remaining effects, for the commit
   * record.
   */
  *#stageReply(holder: StagingHolder, { encoded }: LargeResult, mayUseReserve: boolean): Steps<Effect[]> {
    const { owner: { appender }, config } = this.parts;
    const { overflow, rest } = splitReply(
      this.parts,
      this.pending.replyRow(encoded),
      partSizeOf(config).partBytes,
    );
    for (const part of overflow) {
      yield* this.#untilStageable(holder);
      holder.staged.track(appender.appendEffects(() => [part], mayUseReserve), bytesOf(part));
    }
    return rest;
  }

  /**
   * Asks the grantors again whether they have room, since staging has taken time and disk space. Throws KvError
   * `disk-full`.
   */
  *#recheckRoom(holder: StagingHolder, slots: Done["slots"]): Steps<void> {
    const holdings = [...slots.keys()].map((slot) => holder.of(slot));
    for (const holding of holdings) holding.refresh();
    for (const holding of holdings) {
      while (!holding.isQuiet && !holding.isStuck(this.parts.clock.monotonicMs())) yield;
    }
    checkRoom(holder, slots);
  }

  #commit({ staged }: StagingHolder, result: LargeResult, replyRows: Effect[], mayUseReserve: boolean): void {
    const { parts: { owner: { appender, slot, epoch }, subscribers, clock }, pending } = this;
    assert(
      staged.pendingRecords === 0 && staged.failure === undefined,
      "all parts commit before their commit row",
    );
    const effects = [...staged.commitEffects, ...replyRows];
    if (result.published.length > 0) effects.push(largeMessagesRow(this.parts, result.published));
    const lsn = appender.appendEffects(() => effects, mayUseReserve, pending.stamp(result.results));
    staged.track(lsn);
    appender.whenCommitted(lsn, {
      done: () => {
        void result.sendMessages(subscribers(), { slot, epoch, lsn }, clock);
        pending.reply(result.results);
      },
      failed: (error) => pending.fail(pending.batch.kind === "read" ? notDone(error) : error),
    });
  }

  /**
   * Sends the reply of a large unit that needs no log record, once the host slot's owner is confirmed. That proves
   * that no new owner has given up the unit's grants before its last read.
   */
  *#replyUnlogged(results: readonly CommandResult[], keyMisses?: LargeResult): Steps<void> {
    const { parts: { owner, subscribers, clock }, pending } = this;
    while ((this.#obstacle = owner.readRefusal()) !== undefined) yield;
    owner.whenReadable(0, {
      done: () => {
        void keyMisses?.sendMessages(subscribers(), { slot: owner.slot, epoch: 0, lsn: 0 }, clock);
        pending.reply(results);
      },
      failed: (error) => pending.fail(notDone(error)),
    });
  }

  get #windowBytes(): number {
    return PARTS_IN_FLIGHT * partSizeOf(this.parts.config).partBytes;
  }

  *#untilStageable({ staged }: StagingHolder): Steps<void> {
    while (
      (this.#obstacle = this.parts.owner.writeRefusal()) !== undefined ||
      staged.pendingBytes >= this.#windowBytes
    ) yield;
  }

  *#untilCommittable(): Steps<void> {
    const { clock, largeQueue, owner } = this.parts;
    const latestMs = clock.monotonicMs() + DEFERRED_MS;
    while (clock.monotonicMs() < Math.min(latestMs, largeQueue.deferredUntilMs)) yield;
    while ((this.#obstacle = owner.writeRefusal()) !== undefined) yield;
    const sealed = owner.sealRefusal(this.pending.batch.units);
    if (sealed !== undefined) throw new Refused(sealed);
  }

  *#settled<T>(promise: Promise<T>): Steps<T> {
    let outcome = undefined as PromiseSettledResult<T> | undefined;
    void Promise.allSettled([promise]).then(([settled]) => {
      outcome = settled;
      return this.parts.wake();
    });
    while (outcome === undefined) yield;
    if (outcome.status === "rejected") throw new Refused(asKvError(outcome.reason));
    return outcome.value;
  }
}

function growsNothing(slots: Done["slots"]): boolean {
  return slots.values().reduce((sum, { growth }) => sum + growth, 0) <= 0;
}

function unanswered(slot: number): KvError {
  const why = `slot ${slot}, or a slot that uses its keys, does not reply`;
  return new KvError("unavailable", `a large command cannot have its keys: ${why}; nothing was done`, {
    slot,
  });
}

function undelivered(slot: number): KvError {
  const why = "its earlier ones wait for a slot that does not reply";
  return new KvError("unavailable", `slot ${slot} takes no large command now: ${why}; nothing was done`, {
    slot,
  });
}
