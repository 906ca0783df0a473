/** A batch at its slot, from its arrival through its trial runs to its record and its reply. */

import { type Effect, RowType, Space } from "../keyspace/rows.ts";
import { assert } from "../platform/assert.ts";
import { KvError } from "../platform/errors.ts";
import { ONE_STEP, Pacer } from "../platform/pacer.ts";
import type { Caller } from "../platform/ports.ts";
import { UNSERVED_WAIT_MS } from "../platform/timing.ts";
import type { TextSet } from "../platform/text_map.ts";
import type { Stamp } from "../replication/appender.ts";
import { confirmAll } from "../replication/confirmations.ts";
import type { Waiter } from "../replication/write.ts";
import { asKvError, errorFromDetail, errorToDetail } from "../rpc/errors.ts";
import { mix } from "../storage/entries/sessions.ts";
import { Outcome } from "../storage/log/record.ts";
import { fnv1a32Binary } from "../ring/keys.ts";
import type { Claim, KeyAccess } from "./access.ts";
import type { Cell } from "./execution/cell.ts";
import { readReply, writeOverflow } from "./execution/overflow.ts";
import type { Batch, BatchWaiter, RunnableUnit } from "./batch.ts";
import type { StagingHolders } from "./staged/holders.ts";
import { FinishedRun } from "./staged/finished_run.ts";
import { StagedRun } from "./staged/run.ts";
import { messagesRow } from "./messages.ts";
import { BatchPeeker } from "./peeks/batch_peeker.ts";
import { ageOf, priorityOf } from "./pins.ts";
import { MultiStart, type Start } from "./execution/precedence.ts";
import { Run } from "./execution/run.ts";
import { MemoryWait, type Shortage } from "./execution/run_memory.ts";
import { MANY_NAMES } from "./execution/run_misses.ts";
import { isLong, mayBeLarge } from "./execution/run_mode.ts";
import type { Miss } from "./execution/run_rows.ts";
import { RECORD_ROWS_MAX } from "./execution/run_size.ts";
import { SlicedRun } from "./execution/sliced_run.ts";
import { bytesOf, CONTENDED_MS_MAX, isFileFree, notDone, type SlotParts, STUCK_MS } from "./slot.ts";
import type { PollOutcome, Waiters, Waiting } from "./waiters.ts";
import { BatchResults, type CommandResult } from "../../proto/gen/kv/v1/txn.ts";

/** After this time without progress, a front end's batch runs without the units that still miss something. */
const WAIT_MS = 20;
/**
 * The extra time that a batch may wait for each key that it lacks, as long as such keys keep arriving. With a fixed
 * timeout, a batch would be run again the more often, the more keys it has.
 */
const WAIT_MS_PER_KEY = 1;
/** How long the pins and asks of units that are not done stay in place, for their next attempt. */
const RESERVED_MS = 100;
/** The keys that a transaction reads after a conflict stay pinned this long, for its commit. */
const READ_RESERVED_MS = 50;
/** A transaction waits this long for a slot that does not reply. Then its client sends it again. */
const TRANSACTION_WAIT_MS = 5000;
/** The most misses that one poll checks. A long unit may miss tens of thousands of rows. */
const MISSES_PER_POLL = 2000;
/**
 * The extra time that a slot gets to reply, for each {@link MANY_NAMES} names that are asked for. Logging many grants
 * keeps the nodes busy.
 */
const GRANTS_MS = 500;
/** A front end can inquire about its last batch for this long. */
const REPLY_TTL_MS = 3_600_000;

/** The interval at which a front end is told of progress, while its batch is a long unit or waits for one. */
const PROGRESS_MS = 250;
/** The greatest age of an earlier run's time that a later run reuses, for units that name keys after the time. */
const KEPT_TIME_MS_MAX = 1000;

const NO_EFFECTS: ReadonlyMap<number, Effect[]> = new Map();

/** What a batch needs of its slot. */
export interface BatchParts extends SlotParts {
  readonly access: KeyAccess;
  readonly waiters: Waiters;
  readonly stagingHolders: StagingHolders;
}

/**
 * A batch at its slot, from its arrival to its reply. It has the age of its oldest unit, since units of one batch must
 * not wait for each other through other slots.
 */
export class PendingBatch implements Waiting {
  pinned: TextSet | undefined;
  readonly priority: number;
  isQueued = false;
  readonly #ages: number[] = [];
  readonly #drawn: number[][] = [];
  readonly #arrivedMs: number;
  /** When the batch last made progress: it arrived, ran a slice, or got something that it had missed. */
  #activeMs: number;
  /** The run of a long unit, from its first slice until it is logged or dropped. */
  #sliced: SlicedRun | undefined;
  /** Decides when the long unit's runs begin. It is false unless that unit is a MULTI without scripts. */
  #multiStart: MultiStart | false | undefined;
  /**
   * The staged run of the batch's one unit, once that has turned out large. The batch then has no sliced run.
   */
  #large: StagedRun | undefined;
  #largeSinceMs: number | undefined;
  /** The wait for memory, once a run of the batch's long unit has found no room in the memory budget. */
  #memoryWait: MemoryWait | undefined;
  /** When the batch arrived, or last reported progress to its front end. */
  #progressMs: number;
  /** The most slices that a run of its long unit has had. Only further ones are progress, so restarts end in a timeout. */
  #slicesMax = 0;
  /** The Unix time of the batch's last run, if the next run is to see the same time. */
  #keptTimeMs = -Infinity;
  #hasRecord = false;
  /** Whether the batch's long unit declares more keys than a record holds, or undefined until that is known. */
  #hasManyKeys: boolean | undefined;
  readonly #peeker: BatchPeeker | undefined;
  #polledMs = -Infinity;
  /**
   * The fewest of the last run's misses that have been outstanding at any poll so far. A poll that finds fewer counts
   * as progress of the batch.
   */
  #fewestOpenMisses = 0;
  /**
   * The hash that is logged with the write ID. It covers the request and the user, so that nobody else can fetch the
   * reply.
   */
  readonly #hash: number;
  /** The misses of the last run. Calling one repeats its request, and tells whether it is resolved. */
  #misses: readonly Miss[] = [];
  /** The claims on the keys that the last run's misses are about. */
  #missedClaims: readonly Claim[] = [];

  constructor(
    private readonly parts: BatchParts,
    private readonly batch: Batch,
    private readonly waiter: BatchWaiter,
    nowMs: number,
  ) {
    let oldest: number | undefined;
    for (const unit of batch.units) {
      const age = parts.ages.of(unit.age);
      this.#ages.push(age);
      oldest = Math.min(oldest ?? age, age);
    }
    this.priority = priorityOf(oldest ?? 0, batch.slot);
    this.#arrivedMs = this.#progressMs = this.#activeMs = nowMs;
    this.#hash = mix(batch.requestHash, fnv1a32Binary(batch.caller.name)) || 1;
    if (batch.kind === "read" && parts.config.msn > 1) {
      this.#peeker = new BatchPeeker(parts, batch, isLong(batch));
    }
  }

  /** Adds a unit to an open batch, before its first poll. The unit is new, and so the youngest. */
  add(unit: RunnableUnit): void {
    this.batch.units.push(unit);
    this.#ages.push(this.parts.ages.stamp());
  }

  fail(error: Error): void {
    this.#peeker?.close();
    this.#dropSliced();
    this.#large?.close();
    this.waiter.failed(asKvError(error));
  }

  /**
   * Moves the batch on, in one of four ways. An ordinary batch runs in this turn. A batch that peeks does so too, once it
   * has preloaded its keys. A long unit runs one slice, and a large unit takes one step with its worker.
   *
   * @param begun a run that the direct path has begun, which takes the place of a new one
   */
  poll(nowMs: number, begun?: Run): PollOutcome {
    this.isQueued = false;
    if (this.#large !== undefined) return this.#pollLarge(this.#large, nowMs);
    const admission = this.#admit(nowMs);
    if (admission !== "may-run") return admission;
    if (this.batch.kind === "inquiry") return this.#note(Outcome.NotDone, []);
    if (this.#awaitsExpiry()) return "waiting";
    if (isLong(this.batch) && this.#isKnownLarge()) return this.#enlarge(nowMs);
    const awaitsPreload = this.#peeker?.preload(this.parts.access) === false;
    if (awaitsPreload) return "waiting";
    return isLong(this.batch) ? this.#runSlice(nowMs) : this.#runOrdinary(nowMs, begun);
  }

  /** Checks all that must hold before a run. The batch is done if its write ID has a result already. */
  #admit(nowMs: number): PollOutcome | "may-run" {
    const { batch, parts: { owner } } = this;
    if (this.#hasTimedOut(nowMs)) throw this.#timedOut();
    if (this.#sliced?.hasTurn === false) return "waiting";
    if (this.#pollMisses(nowMs) === "waiting" && !this.#isLastRun(nowMs)) return "waiting";
    const idleMs = nowMs - this.#activeMs;
    const hasId = batch.identity.clientId !== "";
    const refusal = batch.kind === "read" || batch.kind === "reserve"
      ? owner.readRefusal()
      : owner.writeRefusal();
    if (refusal !== undefined) return this.#waitUnless(idleMs >= UNSERVED_WAIT_MS, refusal);
    // An inquiry, or another attempt, may have settled the ID since the last run.
    if (hasId && owner.appender.replyToRetry(batch.identity, this.#hash, this.#replayer())) {
      this.#dropSliced();
      return "done";
    }
    return "may-run";
  }

  /**
   * Whether the batch waits for expired data to free the memory. A transaction or a large unit must do so before it
   * runs, since it cannot come back as not done.
   */
  #awaitsExpiry(): boolean {
    const { batch, parts } = this;
    const mayBeRefused = batch.kind === "transaction" || (batch.kind === "write" && isLong(batch));
    return mayBeRefused && this.#sliced === undefined && parts.awaitsExpiry(parts.owner, this.#ages[0]!);
  }

  #hasTimedOut(nowMs: number): boolean {
    const waitedMs = nowMs - this.#progressMs;
    const waitsForSilentSlot = waitedMs >= TRANSACTION_WAIT_MS && this.#isStuck(this.#missedClaims, nowMs);
    const isPastDeadline = nowMs >= this.batch.untilMs || waitedMs >= CONTENDED_MS_MAX;
    return this.batch.isAbandoned() || isPastDeadline || waitsForSilentSlot;
  }

  /** Runs all units of the batch in this turn. */
  #runOrdinary(nowMs: number, begun: Run | undefined): PollOutcome {
    const run = (begun ?? this.newRun()).execute();
    // The other units of the batch need not wait for a long one.
    const yieldsToLong = run.misses.isBehindLong && !this.#isTransaction();
    const givesUp = run.misses.all.length > 0 && (this.#isLastRun(nowMs) || yieldsToLong);
    return this.#finishOrWait(run, givesUp, nowMs);
  }

  /** Ends the batch if it is a long script that the caller may kill. It has no record yet, so its writes are dropped. */
  killScript({ isAdmin, name }: Caller): PollOutcome {
    const { batch } = this;
    const isLongScript = isLong(batch) && batch.units[0]!.hasScript?.() === true;
    const mayKill = isAdmin || name === batch.caller.name;
    if (!isLongScript || !mayKill) return "waiting";
    return this.#refuse(new KvError("refused", "Script killed by user with SCRIPT KILL; nothing was done"));
  }

  /** Ends the batch of a long unit, with this error as the unit's result. */
  #refuse(error: KvError): "done" {
    this.#dropSliced();
    this.#large?.close();
    this.#peeker?.close();
    this.#reply(Outcome.Replied, [{ result: { $case: "refused", refused: errorToDetail(error) } }]);
    return "done";
  }

  #isTransaction(): boolean {
    return this.batch.kind === "transaction" || this.batch.kind === "reserve";
  }

  #isLastRun(nowMs: number): boolean {
    return !this.#isTransaction() && nowMs >= this.#lastRunMs();
  }

  /**
   * Returns the time at which a front end's batch stops waiting for its misses, and runs without the units that have
   * them.
   */
  #lastRunMs(): number {
    if (isLong(this.batch)) {
      return this.#activeMs + STUCK_MS + graceMs(this.#missedClaims);
    }
    const extraMs = WAIT_MS_PER_KEY * Math.min(this.#missedClaims.length, MANY_NAMES);
    // Giving up costs two more runs, and helps only the batch's other connections.
    const isShared = this.batch.units.some(({ connection }, _, all) => connection !== all[0]!.connection);
    const sinceMs = this.#activeMs + extraMs / (isShared ? 8 : 2);
    // What peeks have fetched would be lost with the batch.
    const peekedMs = (this.#peeker?.activeMs ?? -Infinity) + extraMs;
    return Math.max(Math.min(sinceMs, this.#arrivedMs + extraMs), peekedMs) +
      waitMsOf(this.batch, this.parts);
  }

  newRun(): Run {
    const wallMs = Math.floor(this.parts.clock.wallMs());
    const nowMs = Math.abs(wallMs - this.#keptTimeMs) < KEPT_TIME_MS_MAX ? this.#keptTimeMs : wallMs;
    const run = new Run(
      this.parts,
      this.parts.access,
      isLong(this.batch) ? "sliced" : "batch",
      this.batch,
      this.#ages,
      this.#drawn,
      this.priority,
      nowMs,
    );
    run.rows.peeker = this.#peeker?.next();
    return run;
  }

  /** Repeats the requests for what the last run has missed. Returns "done" when all of it is available. */
  #pollMisses(nowMs: number): PollOutcome {
    if (this.#misses.length === 0) return "done";
    let open: number;
    if (isLong(this.batch)) {
      if (nowMs - this.#polledMs < 1) return "waiting";
      const left = this.#misses.slice(0, MISSES_PER_POLL).filter((isResolved) => !isResolved());
      this.#misses = this.#misses.slice(MISSES_PER_POLL).concat(left);
      this.#polledMs = this.parts.clock.monotonicMs();
      open = this.#misses.length;
    } else open = this.#misses.filter((isResolved) => !isResolved()).length;
    if (open < this.#fewestOpenMisses) {
      this.#fewestOpenMisses = open;
      this.#activeMs = nowMs;
    }
    if (open === 0) return "done";
    if (this.#isStuck(this.#missedClaims, nowMs)) this.parts.pins.release(this);
    return "waiting";
  }

  #isStuck(claims: readonly Claim[], nowMs: number): boolean {
    const atMs = nowMs - graceMs(claims);
    return claims.some((claim) => this.parts.access.isStuck(claim, atMs));
  }

  /** Runs the next slice of a long unit. */
  #runSlice(nowMs: number): PollOutcome {
    if (this.#sliced?.isAbandoned) {
      const needsLocks = this.#sliced.hasScanned || this.#sliced.isProlonged;
      if (needsLocks && mayBeLarge(this.batch.units[0]!)) return this.#enlarge(nowMs);
      this.#sliced.keepPins();
      this.#dropSliced();
    }
    if (this.#memoryWait?.isBlocked) return this.#awaitMemory(this.#memoryWait, nowMs);
    if (this.#sliced === undefined) return this.#beginSliced(nowMs);
    this.#memoryWait?.end();
    const run = this.#sliced.advance();
    this.#activeMs = this.parts.clock.monotonicMs();
    if (this.#sliced.slices > this.#slicesMax) this.#reportProgress(this.#activeMs);
    this.#slicesMax = Math.max(this.#slicesMax, this.#sliced.slices);
    if (run === undefined) return "waiting";
    if (run.isLarge) return this.#enlarge(nowMs, FinishedRun.of(this.parts, run));
    if (run.memory.shortage !== undefined) return this.#foundNoRoom(run.memory.shortage, nowMs);
    if (run.misses.claims.some((claim) => this.parts.access.isBehindLarge(claim, nowMs))) {
      this.#reportProgress(nowMs);
    }
    this.#sliced.endPrecedence();
    if (run.misses.all.length > 0) this.#sliced.keepPins();
    const outcome = this.#finishOrWait(run, false, nowMs);
    // In the remaining case the run only waits for a file lock, and need not begin again.
    if (outcome === "done" || run.misses.all.length > 0) this.#dropSliced();
    return outcome;
  }

  /** Begins a run of the long unit, unless that is a MULTI which must wait for its turn. */
  #beginSliced(nowMs: number): "waiting" {
    const { parts, priority, batch: { units: [unit] } } = this;
    this.#misses = [];
    this.#missedClaims = [];
    this.#multiStart ??= unit!.isPlainMulti?.() === true &&
      new MultiStart(parts, parts.access.grantor, unit!, priority);
    const start: Start = this.#multiStart ? this.#multiStart.poll(nowMs) : "by-age";
    this.isQueued = start === "queued";
    if (this.isQueued && parts.pausedRuns.hasPrecedent) this.#reportProgress(nowMs);
    if (start === "queued" || start === "pinned") this.#activeMs = nowMs;
    else this.#sliced = new SlicedRun(parts, this, () => this.newRun(), start === "with-precedence");
    return "waiting";
  }

  #foundNoRoom(shortage: Shortage, nowMs: number): PollOutcome {
    const wait = this.#memoryWait ??= new MemoryWait(this.parts.memoryGuard);
    const mayFit = wait.begin(shortage, nowMs);
    if (!mayFit && mayBeLarge(this.batch.units[0]!)) return this.#enlarge(nowMs);
    return this.#awaitMemory(wait, nowMs);
  }

  /**
   * Waits for room in the memory budget, or refuses the unit if that takes too long. Meanwhile the unit pins no keys,
   * and its front end does not time it out.
   */
  #awaitMemory(wait: MemoryWait, nowMs: number): PollOutcome {
    const refusal = wait.refusal(nowMs);
    if (refusal !== undefined) return this.#refuse(refusal);
    this.#dropSliced();
    this.parts.pins.release(this);
    this.#activeMs = nowMs;
    this.#reportProgress(nowMs);
    return "waiting";
  }

  #isKnownLarge(): boolean {
    const { batch: { kind, units }, parts } = this;
    const unit = units[0]!;
    // A single slot reads any number of keys without locking them.
    const locksKeys = kind === "write" || parts.config.msn > 1;
    const looksLarge = unit.isLarge === true || (locksKeys && this.#declaresMany());
    return looksLarge && mayBeLarge(unit);
  }

  #declaresMany(): boolean {
    const unit = this.batch.units[0]!;
    return this.#hasManyKeys ??= unit.declaresMoreThan?.(RECORD_ROWS_MAX) ??
      unit.keys.length > RECORD_ROWS_MAX;
  }

  /** Makes the unit large. It runs again in a worker, unless its `finished` run can be staged. */
  #enlarge(nowMs: number, finished?: FinishedRun): PollOutcome {
    const { batch, priority, parts } = this;
    const hasId = batch.identity.clientId !== "";
    const replayer = this.#replayer();
    assert(isLong(batch), "a large unit is alone in its batch");
    const mayBeBrief = this.#sliced?.hasScanned === true && !this.#sliced.isAbandoned;
    // The pins of a finished run defend its keys until it has their grants.
    if (finished === undefined) parts.pins.release(this);
    else this.#sliced!.keepPins();
    this.#dropSliced();
    this.#peeker?.close();
    this.#large = new StagedRun(parts, parts.stagingHolders, {
      batch,
      priority,
      mayBeBrief,
      releasePins: () => parts.pins.release(this),
      isSettled: () => hasId && parts.owner.appender.replyToRetry(batch.identity, this.#hash, replayer),
      stamp: (results) => hasId ? this.#stamp(this.#outcomeOf(results)) : undefined,
      replyRow: (value) => this.#replyRowOf(value),
      reply: (results) => this.#reply(this.#outcomeOf(results), results),
      fail: (error) => this.fail(error),
    }, finished);
    return this.#pollLarge(this.#large, nowMs);
  }

  #pollLarge(large: StagedRun, nowMs: number): PollOutcome {
    if (this.batch.isAbandoned()) throw this.#timedOut();
    this.#largeSinceMs ??= nowMs;
    if (large.poll(nowMs) === "done") {
      large.close();
      this.batch.units[0]!.ranLarge?.(this.parts.clock.monotonicMs() - this.#largeSinceMs);
      return "done";
    }
    this.#reportProgress(nowMs);
    return "waiting";
  }

  #reportProgress(nowMs: number): void {
    if (nowMs - this.#progressMs < PROGRESS_MS) return;
    this.#progressMs = nowMs;
    this.waiter.progress?.();
  }

  #dropSliced(): void {
    this.#sliced?.close();
    this.#sliced = undefined;
  }

  /** Finishes the batch with this run, or waits for what the run has missed. */
  #finishOrWait(run: Run, isLast: boolean, nowMs: number): PollOutcome {
    const { pins } = this.parts;
    const isStuck = this.#isStuck(run.misses.claims, nowMs);
    const waitsInVain = isStuck && !this.#isTransaction();
    if (run.misses.all.length === 0 || isLast || waitsInVain) {
      return this.#finish(run, isStuck, nowMs);
    }
    this.#misses = run.misses.all;
    this.#missedClaims = run.misses.claims;
    this.#fewestOpenMisses = run.misses.all.length;
    if (run.misses.keepsTime) this.#keptTimeMs = run.nowMs;
    // A unit that waits for an unavailable slot must not keep other keys from their users.
    if (isStuck) pins.release(this);
    else for (const { rowName, slot } of [...run.claims, ...run.misses.claims]) pins.add(this, rowName, slot);
    return "waiting";
  }

  /** Logs the run, if it has effects, and replies. If it cannot be logged yet, the batch waits, and runs again. */
  #finish(run: Run, isStuck: boolean, nowMs: number): PollOutcome {
    const { batch, parts: { owner, access, waiters, engine, latency } } = this;
    // Other batches were admitted before their run. To check again would take a long run for silence of the followers.
    const refusal = run.isReadOnly && run.hasEffects ? owner.writeRefusal() : undefined;
    if (refusal !== undefined) return this.#waitUnless(nowMs - this.#arrivedMs >= UNSERVED_WAIT_MS, refusal);
    // The effects of a read only delete what has expired.
    const sealed = run.hasEffects && !run.isReadOnly ? owner.sealRefusal(batch.units) : undefined;
    if (sealed !== undefined) throw sealed;
    this.#assertValid(run);
    const outcome = this.#outcomeOf(run.results);
    if (run.hasEffects) {
      const { own, foreign = NO_EFFECTS } = run.rows.overlay.split(batch.slot);
      if (engine.hasLockedFile && own.some(({ key }) => !isFileFree(engine, key, "write"))) return "waiting";
      if (foreign.size > 0) this.#checkGrantorsDisks(run, foreign);
      this.#log(run, own, foreign, outcome);
    } else if (batch.kind === "transaction" && batch.identity.retry && this.#isRepeatable(run.results)) {
      // An earlier attempt may still arrive, and must find this result.
      this.#note(outcome, run.results);
    } else {
      const reply = () => {
        // These are only `keymiss` notifications, which have no place in the log.
        run.messages.send(this.parts.subscribers(), { slot: batch.slot, epoch: 0, lsn: 0 });
        this.#reply(outcome, run.results);
      };
      this.#whenProven(run, reply);
    }
    this.#peeker?.close();
    run.usedPlaceholders?.forEach((placeholder) => placeholder.end("used"));
    for (const claim of run.claims) access.holder.find(claim.slot)?.used(claim.rowName, nowMs);
    if (batch.kind === "reserve") {
      const writable = run.claims.filter(({ writes }) => writes);
      waiters.reserve(this.priority, writable, nowMs + latency.stretch(READ_RESERVED_MS), () => {});
    }
    if (run.misses.all.length === 0 || isStuck) return "done";
    const oldest = Math.min(
      ...run.results.map(({ result }) => result?.$case === "notDone" ? result.notDone.age : Infinity),
    );
    this.#peeker?.giveUp(oldest);
    const renew = () => run.misses.all.forEach((isResolved) => isResolved());
    waiters.reserve(
      priorityOf(oldest, batch.slot),
      run.misses.claims,
      nowMs + latency.stretch(RESERVED_MS),
      renew,
    );
    return "done";
  }

  /**
   * Replies for a run without a record, once the records that it depends on have committed. The owners whose rows it has
   * read are then confirmed, and its other peeks validated, all at the same time.
   */
  #whenProven(run: Run, reply: () => void): void {
    const { owner, ownership } = this.parts;
    const { peeked, rows: { pendingLsn } } = run;
    const failed = (error: KvError) => this.fail(notDone(error));
    if (peeked.length === 0) return owner.whenReadable(pendingLsn, { done: reply, failed });
    const unproven = this.#unproven(run);
    const current = unproven.length === peeked.length ? [] : peeked.filter(({ peek }) => peek!.isCurrent);
    const owners = [...new Set([owner, ...current.map(({ slot }) => ownership.owners.get(slot)!)])];
    const done = () => {
      if (unproven.length === 0) return confirmAll(owners, { failed }, reply);
      Promise.all([
        new Promise<boolean>((resolve) => this.#peeker!.validate(unproven, resolve)),
        new Promise<void>((resolve, failed) => confirmAll(owners, { failed }, resolve)),
      ]).then(([isValid]) => isValid ? reply() : this.#beginAgain(), failed);
    };
    owner.appender.whenCommitted(pendingLsn, { done, failed });
  }

  /**
   * Returns the run's peeks that must be validated once the records that it depends on have committed. The run takes
   * effect at that moment, or in its own turn if there are none, and each peek must be known to be valid then or later.
   * A run with nothing but peeks may also take effect earlier, at its preload.
   */
  #unproven({ peeked, claims, hasEffects, rows }: Run): readonly Cell[] {
    if (peeked.length === 0) return peeked;
    if (claims.length === 0 && this.#peeker!.heldAtPreload(peeked)) return [];
    const isDelayed = hasEffects || rows.pendingLsn > this.parts.owner.committedLsn;
    return isDelayed ? peeked : peeked.filter(({ peek }) => !peek!.isCurrent);
  }

  /** Wraps `reply` so that these peeks are validated first. */
  #validating(unproven: readonly Cell[], reply: () => void): () => void {
    if (unproven.length === 0) return reply;
    return () => this.#peeker!.validate(unproven, (isValid) => isValid ? reply() : this.#beginAgain());
  }

  /**
   * Makes the batch run again after a failed validation. This is safe only for a read, whose record has nothing but
   * expiries.
   */
  #beginAgain(): void {
    const { owner, waiters, clock, wake } = this.parts;
    if (owner.state === "closed") return this.fail(owner.readRefusal()!);
    this.#misses = [];
    this.#missedClaims = [];
    this.#hasRecord = false;
    this.#activeMs = clock.monotonicMs();
    waiters.add(this);
    wake();
  }

  /** Asserts the invariants that must hold in the turn in which a run takes effect. */
  #assertValid({ results, claims, hasEffects }: Run): void {
    assert(!this.#hasRecord, "a batch makes one record at most");
    assert(results.length === this.batch.units.length, "each unit has one result");
    assert(
      !hasEffects || results.some(({ result }) => result?.$case === "done"),
      "what is not done has no effect",
    );
    assert(
      this.#sliced?.isAbandoned !== true,
      "no key of a sliced run has changed since the run first touched it",
    );
    const { access, owner: { slot } } = this.parts;
    const { isUncontested } = access;
    const holdsAll = claims.every((claim) => (isUncontested && claim.slot === slot) || access.holds(claim));
    assert(holdsAll, "a slot uses only keys that it holds");
  }

  /**
   * Throws KvError `disk-full` if the run would grow the data of a grantor whose disk is full. A grantor cannot refuse
   * a write-back, so its holder refuses the write.
   */
  #checkGrantorsDisks(run: Run, foreign: ReadonlyMap<number, Effect[]>): void {
    const shortageOf = (slot: number) => this.parts.access.holder.find(slot)?.shortage;
    const full = [...foreign.keys()].filter((slot) => shortageOf(slot) !== undefined);
    const [slot] = full;
    if (slot === undefined || !run.rows.overlay.grows(new Set(full))) return;
    const message = `${shortageOf(slot)}; free some space, and writes resume automatically`;
    throw new KvError("disk-full", message, { slot });
  }

  /** Appends one record: the effects on this slot, an outbox row with those on others, and the reply. */
  #log(run: Run, own: Effect[], foreign: ReadonlyMap<number, Effect[]>, outcome: number): void {
    const { batch, parts: { owner, access: { holder }, subscribers, clock, latency } } = this;
    // The run need not be told of its own writes.
    this.#dropSliced();
    const reply = batch.kind === "write" && outcome === Outcome.Replied
      ? this.#replyRow(run.results)
      : undefined;
    const published = run.messages.published.length > 0
      ? messagesRow(this.parts, run.messages.published)
      : undefined;
    own = writeOverflow(this.parts, run.rows.overlay, own, reply, published ? bytesOf(published) : 0);
    if (published !== undefined) own.push(published);
    const all = (number: number) => {
      // Even without foreign effects it deletes delivered rows, which `logged` then forgets.
      const outbox = holder.outboxEffects({ epoch: owner.epoch, number }, foreign);
      return outbox.length === 0 ? own : own.concat(outbox);
    };
    const isRefused = batch.kind === "transaction" && !this.#isRepeatable(run.results);
    const stamp = batch.identity.clientId === "" || isRefused ? undefined : this.#stamp(outcome);
    const lsn = owner.appender.appendEffects(all, !run.rows.overlay.grows(), stamp);
    this.#hasRecord = true;
    this.waiter.logged?.(run.results);
    holder.logged({ epoch: owner.epoch, number: lsn }, foreign);
    const appendedMs = clock.recentMs();
    // The run itself is not kept until the commit.
    const { messages, results, isReadOnly } = run;
    const answer = this.#validating(this.#unproven(run), () => this.#reply(outcome, results));
    const done = () => {
      latency.committed(clock.recentMs() - appendedMs);
      messages.send(subscribers(), { slot: batch.slot, epoch: owner.epoch, lsn });
      answer();
    };
    owner.appender.whenCommitted(lsn, {
      done,
      failed: (error) => this.fail(isReadOnly ? notDone(error) : error),
    });
  }

  /** Logs the outcome of a batch that has no effects under its write ID, and replies once that has committed. */
  #note(outcome: number, results: readonly CommandResult[]): "done" {
    const { appender } = this.parts.owner;
    const done = () => this.#reply(outcome, results);
    appender.whenCommitted(appender.appendNote(this.#stamp(outcome)), {
      done,
      failed: (error) => this.fail(error),
    });
    this.#hasRecord = true;
    return "done";
  }

  #stamp(outcome: number): Stamp {
    const { identity, kind } = this.batch;
    // One reply row per client is enough only because a front end finishes each batch before it sends the next.
    const lowestUnfinished = kind === "transaction" ? identity.lowestUnfinished : identity.sequence;
    const { clientId, sequence, retry } = identity;
    return { identity: { clientId, sequence, lowestUnfinished, retry }, requestHash: this.#hash, outcome };
  }

  #replyRow(results: readonly CommandResult[]): Effect {
    return this.#replyRowOf(BatchResults.encode({ results: [...results] }).finish());
  }

  #replyRowOf(value: Uint8Array): Effect {
    const expiresAtMs = this.parts.ownership.clocks.expiryAfter(this.batch.slot, REPLY_TTL_MS);
    const row = { type: RowType.String, value, expiresAtMs };
    return { space: Space.Replies, key: this.batch.identity.clientId, row, expired: false };
  }

  #outcomeOf(results: readonly CommandResult[]): number {
    const { kind } = this.batch;
    if (kind !== "write" && kind !== "transaction") return Outcome.Replied;
    if (results.every(({ result }) => result?.$case === "done" && result.done.length === 0)) {
      return Outcome.Done;
    }
    return kind === "write" ? Outcome.Replied : Outcome.ConditionFailed;
  }

  /**
   * Whether a native transaction has run to its end, so that its outcome can be logged and replayed to a retry. A
   * refusal is reported as an error, and is not logged.
   */
  #isRepeatable([first]: readonly CommandResult[]): boolean {
    return first?.result?.$case === "done";
  }

  #reply(outcome: number, results: readonly CommandResult[]): void {
    const result = results[0]?.result;
    if (this.#isTransaction() && result?.$case === "refused") {
      this.waiter.failed(errorFromDetail(result.refused));
    } else this.waiter.done({ outcome, results, age: ageOf(this.priority) });
  }

  /** Returns a waiter that replies with the logged result of an earlier attempt. */
  #replayer(): Waiter {
    const done = (outcome: number) => {
      if (outcome !== Outcome.Replied) return this.#reply(outcome, []);
      const { parts, batch: { slot, kind, identity: { clientId } } } = this;
      new Pacer(parts.clock, ONE_STEP).run(readReply(parts, clientId)).then((row) => {
        if (row !== undefined) return this.#reply(outcome, BatchResults.decode(row).results);
        const code = kind === "inquiry" ? "client-forgotten" : "outcome-unknown";
        this.fail(new KvError(code, "the batch has run, but its reply is no longer kept", { slot }));
      }).catch((error) => this.fail(asKvError(error)));
    };
    return { done, failed: (error) => this.fail(error) };
  }

  /**
   * Keeps the batch waiting while the slot's owner refuses to serve it. Throws `refusal` instead if `isOver` says that
   * the time is up, or if the owner has closed.
   */
  #waitUnless(isOver: boolean, refusal: KvError): "waiting" {
    if (isOver || this.parts.owner.state === "closed") throw refusal;
    this.#sliced?.endPrecedence();
    return "waiting";
  }

  #timedOut(): KvError {
    const { slot } = this.batch;
    const why = this.#misses.length > 0
      ? "a key is in use by older commands, or is at a slot that does not reply"
      : "the node was too busy";
    return new KvError(
      "unavailable",
      `slot ${slot} could not run the unit in time: ${why}; nothing was done`,
      { slot },
    );
  }
}

/**
 * Returns how long a batch waits for its misses without progress. A gathered pipeline waits longer, since it needs many
 * grants, and would otherwise lose its age and its keys to a rival after every few units. Under overload all batches
 * wait longer, since no retry would get a grant sooner.
 */
function waitMsOf({ kind, units }: Batch, { latency }: SlotParts): number {
  const isGathered = kind === "write" &&
    units.some(({ stay, connection }, i) => stay && units[i - 1]?.connection === connection);
  return isGathered || latency.isOverloaded ? STUCK_MS : latency.scale(WAIT_MS);
}

function graceMs(claims: readonly Claim[]): number {
  return GRANTS_MS * Math.floor(claims.length / MANY_NAMES);
}
