/** A batch at its slot: admits it, and runs it until a run can take effect. `pending/` has the other steps. */

import { assert } from "../platform/assert.ts";
import { KvError } from "../platform/errors.ts";
import type { Caller } from "../platform/ports.ts";
import { UNSERVED_WAIT_MS } from "../platform/timing.ts";
import type { TextSet } from "../platform/text_map.ts";
import { asKvError } from "../rpc/errors.ts";
import { Outcome } from "../storage/log/record.ts";
import { type Batch, type BatchWaiter, isTransaction, type RunnableUnit } from "./batch.ts";
import { BatchPeeker } from "./peeks/batch_peeker.ts";
import { BatchCommit, type CommitLink } from "./pending/commit.ts";
import { LongUnit, type LongUnitLink } from "./pending/long_unit.ts";
import type { BatchParts } from "./pending/parts.ts";
import { Replier } from "./pending/reply.ts";
import { BatchWait } from "./pending/wait.ts";
import { priorityOf } from "./pins.ts";
import { Run } from "./execution/run.ts";
import { isLong } from "./execution/run_mode.ts";
import type { PollOutcome, Waiting } from "./waiters.ts";

/** The greatest age of an earlier run's time that a later run reuses, for units that name keys after the time. */
const KEPT_TIME_MS_MAX = 1000;

/**
 * A batch at its slot, from its arrival to its reply. It has the age of its oldest unit, since units of one batch must
 * not wait for each other through other slots.
 */
export class PendingBatch implements CommitLink, LongUnitLink, Waiting {
  pinned: TextSet | undefined;
  readonly priority: number;
  readonly #ages: number[] = [];
  readonly #drawn: number[][] = [];
  /** The Unix time of the batch's last run, if the next run is to see the same time. */
  #keptTimeMs = -Infinity;
  readonly #peeker: BatchPeeker | undefined;
  readonly #wait: BatchWait;
  readonly #replier: Replier;
  readonly #commit: BatchCommit;
  /** Only a long batch has it, from its first run on. */
  #long: LongUnit | undefined;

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
    if (batch.kind === "read" && parts.config.msn > 1) {
      this.#peeker = new BatchPeeker(parts, batch, isLong(batch));
    }
    this.#wait = new BatchWait(parts, batch, waiter, this, this.#peeker, nowMs);
    this.#replier = new Replier(parts, batch, waiter, this);
    this.#commit = new BatchCommit(parts, batch, this, this.#replier, this.#peeker);
  }

  get isQueued(): boolean {
    return this.#long?.isQueued === true;
  }

  #longUnit(): LongUnit {
    return this.#long ??= new LongUnit(this.parts, this.batch, this, this.#wait, this.#replier, this.#peeker);
  }

  /** Adds a unit to an open batch, before its first poll. The unit is new, and so the youngest. */
  add(unit: RunnableUnit): void {
    this.batch.units.push(unit);
    this.#ages.push(this.parts.ages.stamp());
  }

  fail(error: Error): void {
    this.#peeker?.close();
    this.#long?.close();
    this.waiter.failed(asKvError(error));
  }

  /**
   * Moves the batch on, in one of four ways. An ordinary batch runs in this turn. A batch that peeks does so too, once it
   * has preloaded its keys. A long unit runs one slice, and a large unit takes one step with its worker.
   *
   * @param begun a run that the direct path has begun, which takes the place of a new one
   */
  poll(nowMs: number, begun?: Run): PollOutcome {
    this.#long?.beginPoll();
    if (this.#long?.isLarge) return this.#long.pollLarge(nowMs);
    const admission = this.#admit(nowMs);
    if (admission !== "may-run") return admission;
    if (this.batch.kind === "inquiry") return this.#commit.note(Outcome.NotDone, []);
    if (this.#awaitsExpiry()) return "waiting";
    const long = isLong(this.batch) ? this.#longUnit() : undefined;
    if (long?.isKnownLarge()) return long.enlarge(nowMs);
    const awaitsPreload = this.#peeker?.preload(this.parts.access) === false;
    if (awaitsPreload) return "waiting";
    return long !== undefined ? long.runSlice(nowMs) : this.#runOrdinary(nowMs, begun);
  }

  /** Checks all that must hold before a run. The batch is done if its write ID has a result already. */
  #admit(nowMs: number): PollOutcome | "may-run" {
    const { batch, parts: { owner } } = this;
    if (this.#wait.hasTimedOut(nowMs)) throw this.#wait.timedOut();
    if (this.#long?.sliced?.hasTurn === false) return "waiting";
    if (this.#wait.pollMisses(nowMs) === "waiting" && !this.#wait.isLastRun(nowMs)) return "waiting";
    const idleMs = nowMs - this.#wait.activeMs;
    const refusal = batch.kind === "read" || batch.kind === "reserve"
      ? owner.readRefusal()
      : owner.writeRefusal();
    if (refusal !== undefined) return this.#waitUnless(idleMs >= UNSERVED_WAIT_MS, refusal);
    // An inquiry, or another attempt, may have settled the ID since the last run.
    if (this.#replier.replay()) {
      this.dropSliced();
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
    return mayBeRefused && this.#long?.sliced === undefined &&
      parts.awaitsExpiry(parts.owner, this.#ages[0]!);
  }

  /** Runs all units of the batch in this turn. */
  #runOrdinary(nowMs: number, begun: Run | undefined): PollOutcome {
    const run = (begun ?? this.newRun()).execute();
    // The other units of the batch need not wait for a long one.
    const yieldsToLong = run.misses.isBehindLong && !isTransaction(this.batch);
    const givesUp = run.misses.all.length > 0 && (this.#wait.isLastRun(nowMs) || yieldsToLong);
    return this.finishOrWait(run, givesUp, nowMs);
  }

  /** Ends the batch if it is a long script that the caller may kill. It has no record yet, so its writes are dropped. */
  killScript({ isAdmin, name }: Caller): PollOutcome {
    const { batch } = this;
    const isLongScript = isLong(batch) && batch.units[0]!.hasScript?.() === true;
    const mayKill = isAdmin || name === batch.caller.name;
    if (!isLongScript || !mayKill) return "waiting";
    return this.#longUnit().refuse(
      new KvError("refused", "Script killed by user with SCRIPT KILL; nothing was done"),
    );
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

  finishOrWait(run: Run, isLast: boolean, nowMs: number): PollOutcome {
    const isStuck = this.#wait.isStuck(run.misses.claims, nowMs);
    const waitsInVain = isStuck && !isTransaction(this.batch);
    if (run.misses.all.length === 0 || isLast || waitsInVain) return this.#finish(run, isStuck, nowMs);
    if (run.misses.keepsTime) this.#keptTimeMs = run.nowMs;
    this.#wait.begin(run, isStuck);
    return "waiting";
  }

  /** Makes the run take effect. If it cannot yet, the batch waits, and runs again. */
  #finish(run: Run, isStuck: boolean, nowMs: number): PollOutcome {
    // Other batches were admitted before their run. To check again would take a long run for silence of the followers.
    const refusal = run.isReadOnly && run.hasEffects ? this.parts.owner.writeRefusal() : undefined;
    if (refusal !== undefined) {
      return this.#waitUnless(nowMs - this.#wait.arrivedMs >= UNSERVED_WAIT_MS, refusal);
    }
    assert(
      this.#long?.sliced?.isAbandoned !== true,
      "no key of a sliced run has changed since the run first touched it",
    );
    if (this.#commit.finish(run, nowMs) === "waiting") return "waiting";
    this.#commit.reserve(run, isStuck, nowMs);
    return "done";
  }

  dropSliced(): void {
    this.#long?.dropSliced();
  }

  /**
   * Makes the batch run again after a failed validation. This is safe only for a read, whose record has nothing but
   * expiries.
   */
  beginAgain(): void {
    const { owner, waiters, clock, wake } = this.parts;
    if (owner.state === "closed") return this.fail(owner.readRefusal()!);
    this.#wait.forgetMisses();
    this.#wait.activeMs = clock.monotonicMs();
    waiters.add(this);
    wake();
  }

  /**
   * Keeps the batch waiting while the slot's owner refuses to serve it. Throws `refusal` instead if `isOver` says that
   * the time is up, or if the owner has closed.
   */
  #waitUnless(isOver: boolean, refusal: KvError): "waiting" {
    if (isOver || this.parts.owner.state === "closed") throw refusal;
    this.#long?.sliced?.endPrecedence();
    return "waiting";
  }
}
