/** The runs of a unit that takes more than one turn: in slices, or staged once it has turned out large. */

import { assert, known } from "../../platform/assert.ts";
import type { KvError } from "../../platform/errors.ts";
import { errorToDetail } from "../../rpc/errors.ts";
import { Outcome } from "../../storage/log/record.ts";
import type { Batch } from "../batch.ts";
import { FinishedRun } from "../staged/finished_run.ts";
import { StagedRun } from "../staged/run.ts";
import type { BatchPeeker } from "../peeks/batch_peeker.ts";
import { ageOf, type Pinner } from "../pins.ts";
import { PlaceWatch } from "../place_watch.ts";
import { MultiStart, type Start } from "../execution/precedence.ts";
import type { Run } from "../execution/run.ts";
import { MemoryWait, type Shortage } from "../execution/run_memory.ts";
import { isLong, mayBeLarge } from "../execution/run_mode.ts";
import { SINGLE_SLOT_KEYS_MAX, SLICED_KEYS_MAX } from "../execution/run_misses.ts";
import { RECORD_ROWS_MAX } from "../execution/run_size.ts";
import { SlicedRun } from "../execution/sliced_run.ts";
import type { PollOutcome, Waiting } from "../waiters.ts";
import type { BatchParts } from "./parts.ts";
import type { Replier } from "./reply.ts";
import type { BatchWait } from "./wait.ts";
import type { CommandResult } from "../../../proto/gen/kv/v1/txn.ts";

/** What a {@link LongUnit} needs of its batch, which also holds its pins. */
export interface LongUnitLink extends Pinner, Pick<Waiting, "fail"> {
  newRun(): Run;
  /** Finishes the batch with this run, or waits for what the run has missed. */
  finishOrWait(run: Run, isLast: boolean, nowMs: number): PollOutcome;
}

/** The one unit of a long batch. */
export class LongUnit {
  /** Whether the last poll has found that the unit only waits for its turn to run with precedence. */
  isQueued = false;
  /** The run of a long unit, from its first slice until it is logged or dropped. */
  #sliced: SlicedRun | undefined;
  /** Decides when the long unit's runs begin. It is false unless that unit is a MULTI without scripts. */
  #multiStart: MultiStart | false | undefined;
  /**
   * The staged run of the batch's one unit, once that has turned out large. A sliced run then only keeps its pins.
   */
  #large: StagedRun | undefined;
  #largeSinceMs: number | undefined;
  /** The wait for memory, once a run of the batch's long unit has found no room in the memory budget. */
  #memoryWait: MemoryWait | undefined;
  /** The most slices that a run of its long unit has had. Only further ones are progress, so restarts end in a timeout. */
  #slicesMax = 0;
  /** Whether the batch's long unit declares too many keys for a sliced run, or undefined until that is known. */
  #hasManyKeys: boolean | undefined;
  readonly #place: PlaceWatch;

  constructor(
    private readonly parts: BatchParts,
    private readonly batch: Batch,
    private readonly link: LongUnitLink,
    private readonly wait: BatchWait,
    private readonly replier: Replier,
    private readonly peeker: BatchPeeker | undefined,
  ) {
    this.#place = new PlaceWatch(batch);
  }

  get sliced(): SlicedRun | undefined {
    return this.#sliced;
  }

  get isLarge(): boolean {
    return this.#large !== undefined;
  }

  /** Must begin each poll of the batch, also one in which the unit only waits. */
  beginPoll(): void {
    this.isQueued = false;
    this.#place.follow();
  }

  /** Runs the next slice of a long unit. */
  runSlice(nowMs: number): PollOutcome {
    if (this.#place.hasLostPlace) {
      return this.#end({ $case: "notDone", notDone: { age: ageOf(this.link.priority), needsScript: false } });
    }
    if (this.#sliced?.isAbandoned) {
      const needsLocks = this.#sliced.hasScanned || this.#sliced.isProlonged;
      if (needsLocks && mayBeLarge(this.batch.units[0]!)) return this.enlarge(nowMs);
      this.#sliced.keepPins();
      this.dropSliced();
    }
    if (this.#memoryWait?.isBlocked) return this.#awaitMemory(this.#memoryWait, nowMs);
    if (this.#sliced === undefined) return this.#beginSliced(nowMs);
    this.#memoryWait?.end();
    const run = this.#sliced.advance();
    this.wait.activeMs = this.parts.clock.monotonicMs();
    if (this.#sliced.slices > this.#slicesMax) this.wait.reportProgress(this.wait.activeMs);
    this.#slicesMax = Math.max(this.#slicesMax, this.#sliced.slices);
    if (run === undefined) return "waiting";
    if (run.isLarge) return this.enlarge(nowMs, FinishedRun.of(this.parts, run));
    if (run.memory.shortage !== undefined) return this.#foundNoRoom(run.memory.shortage, nowMs);
    if (run.misses.claims.some((claim) => this.parts.access.isBehindLarge(claim, nowMs))) {
      this.wait.reportProgress(nowMs);
    }
    this.#sliced.endPrecedence();
    if (run.misses.all.length > 0) this.#sliced.keepPins();
    const outcome = this.link.finishOrWait(run, false, nowMs);
    // In the remaining case the run only waits for a file lock, and need not begin again.
    if (outcome === "done" || run.misses.all.length > 0) this.dropSliced();
    return outcome;
  }

  /** Begins a run of the long unit, unless that is a MULTI which must wait for its turn. */
  #beginSliced(nowMs: number): "waiting" {
    const { parts, link, link: { priority }, batch: { units: [unit] } } = this;
    this.wait.forgetMisses();
    this.#multiStart ??= unit!.isPlainMulti?.() === true &&
      new MultiStart(parts, parts.access.grantor, unit!, priority);
    const start: Start = this.#multiStart ? this.#multiStart.poll(nowMs) : "by-age";
    this.isQueued = start === "queued";
    if (this.isQueued && parts.pausedRuns.hasPrecedent) this.wait.reportProgress(nowMs);
    if (start === "queued" || start === "pinned") this.wait.activeMs = nowMs;
    else this.#sliced = new SlicedRun(parts, link, () => link.newRun(), start === "with-precedence");
    return "waiting";
  }

  #foundNoRoom(shortage: Shortage, nowMs: number): PollOutcome {
    const memory = this.#memoryWait ??= new MemoryWait(this.parts.memoryGuard);
    const mayFit = memory.begin(shortage, nowMs);
    if (!mayFit && mayBeLarge(this.batch.units[0]!)) return this.enlarge(nowMs);
    return this.#awaitMemory(memory, nowMs);
  }

  /**
   * Waits for room in the memory budget, or refuses the unit if that takes too long. Meanwhile the unit pins no keys,
   * and its front end does not time it out.
   */
  #awaitMemory(memory: MemoryWait, nowMs: number): PollOutcome {
    const refusal = memory.refusal(nowMs);
    if (refusal !== undefined) return this.refuse(refusal);
    this.dropSliced();
    this.parts.pins.release(this.link);
    this.wait.activeMs = nowMs;
    this.wait.reportProgress(nowMs);
    return "waiting";
  }

  isKnownLarge(): boolean {
    const unit = this.batch.units[0]!;
    return (unit.isLarge === true || (this.#hasManyKeys ??= this.#declaresMany())) && mayBeLarge(unit);
  }

  #declaresMany(): boolean {
    const { batch: { kind, units }, parts: { config } } = this;
    const unit = units[0]!;
    const exceeds = (keysMax: number) => unit.declaresMoreThan?.(keysMax) ?? unit.keys.length > keysMax;
    if (config.msn > 1) return exceeds(RECORD_ROWS_MAX);
    // Pieces need no worker either, and less memory than a sliced run.
    const piecesFrom = kind === "write" ? RECORD_ROWS_MAX : SLICED_KEYS_MAX;
    return exceeds(unit.pieces?.(piecesFrom) === undefined ? SINGLE_SLOT_KEYS_MAX : piecesFrom);
  }

  /** Makes the unit large. It runs again in a worker, unless its `finished` run can be staged. */
  enlarge(nowMs: number, finished?: FinishedRun): PollOutcome {
    const { batch, parts, replier, link: { priority } } = this;
    assert(isLong(batch), "a large unit is alone in its batch");
    const mayBeBrief = this.#sliced?.hasScanned === true && !this.#sliced.isAbandoned;
    const releasePins = () => {
      parts.pins.release(this.link);
      this.dropSliced();
    };
    // The pins of a finished run defend its keys until it has their grants.
    if (finished === undefined) releasePins();
    else this.#sliced!.rest();
    this.peeker?.close();
    this.#large = new StagedRun(parts, parts.stagingHolders, {
      batch,
      priority,
      place: this.#place,
      mayBeBrief,
      releasePins,
      isSettled: () => replier.replay(),
      stamp: (results) => replier.hasWriteId ? replier.stamp(replier.outcomeOf(results)) : undefined,
      replyRow: (value) => replier.rowOf(value),
      reply: (results) => replier.send(replier.outcomeOf(results), results),
      fail: (error) => this.link.fail(error),
    }, finished);
    return this.pollLarge(nowMs);
  }

  /** Takes one step with the worker of a large unit. */
  pollLarge(nowMs: number): PollOutcome {
    const large = known(this.#large, "the staged run");
    if (this.batch.isAbandoned()) throw this.wait.timedOut();
    this.#largeSinceMs ??= nowMs;
    if (large.poll(nowMs) === "done") {
      large.close();
      this.batch.units[0]!.ranLarge?.(this.parts.clock.monotonicMs() - this.#largeSinceMs);
      return "done";
    }
    this.wait.reportProgress(nowMs);
    return "waiting";
  }

  /** Ends the batch, with this error as the unit's result. */
  refuse(error: KvError): "done" {
    return this.#end({ $case: "refused", refused: errorToDetail(error) });
  }

  /** Ends the batch without an effect. */
  #end(result: CommandResult["result"]): "done" {
    this.close();
    this.peeker?.close();
    this.replier.send(Outcome.Replied, [{ result }]);
    return "done";
  }

  dropSliced(): void {
    this.#sliced?.close();
    this.#sliced = undefined;
  }

  close(): void {
    this.dropSliced();
    this.#large?.close();
  }
}
