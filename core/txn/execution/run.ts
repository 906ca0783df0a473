/** One run of a batch: executes its units on an overlay, and says what became of each. */

import { Abort, type Context, Refusal, REPLY_BYTES_MAX, ReplyTooLong } from "../../keyspace/context.ts";
import { ScriptMissing } from "../../keyspace/redis/command.ts";
import type { RowName } from "../../keyspace/rows.ts";
import { asSteps, finished, isSteps, type Steps } from "../../keyspace/steps.ts";
import { assert } from "../../platform/assert.ts";
import { KvError, messageOf } from "../../platform/errors.ts";
import { LostValue } from "../../storage/entries/corrupt_row.ts";
import { MEMORY_FULL } from "../../storage/memory_budget.ts";
import type { Claim, KeyAccess } from "../access.ts";
import type { Batch, KeptPlace, RunnableUnit } from "../batch.ts";
import type { Cell } from "./cell.ts";
import { checkChannel } from "./key_checks.ts";
import { isLargeWork, isStageable } from "./thresholds.ts";
import type { GrantScope } from "../delegation/names.ts";
import { SHORT_KEYS_MAX } from "./peeker.ts";
import { BATCH_FUEL, LONG_COPY, PIPELINE_FUEL, RunFuel, TOO_LONG, UNIT_FUEL_MAX } from "./run_fuel.ts";
import { growsFullIndex, limitsOf, RunMemory, SMALL_REPLY_BYTES } from "./run_memory.ts";
import { RunMessages } from "./run_messages.ts";
import { MANY_NAMES, RunMisses, SLICED_KEYS_MAX } from "./run_misses.ts";
import { mayBeLarge, type RunMode } from "./run_mode.ts";
import { Redirect, RunPlacement } from "./run_placement.ts";
import { type Attempted, refused } from "./run_results.ts";
import { type RunHooks, RunRows } from "./run_rows.ts";
import { isHopeless, RECORD_ROWS_MAX, recordOverflow } from "./run_size.ts";
import type { SlotParts } from "../slot.ts";
import { OVERTAKEN, UndeclaredWrites } from "./undeclared_writes.ts";
import type { CommandResult } from "../../../proto/gen/kv/v1/txn.ts";

/**
 * The exception that ends a unit at a row that is not available yet. Like the other exceptions here it is a shared
 * instance, since it is thrown often and never shown.
 */
const MISSED = new Abort("a row is missing");
const TOO_LARGE = new Abort("the run does not fit into a record");
const TOO_MANY = new Refusal("too-large", "the command touches too many keys");
const HOLDS_TOO_MUCH = new Refusal("too-large", "the command holds too much memory");
const NO_ROOM = new Abort("the memory budget has no room");

/** Runs the units one after another. A unit that is not done is rolled back, and leaves no effect. */
export class Run implements RunHooks {
  readonly rows: RunRows;
  readonly memory: RunMemory;
  readonly misses: RunMisses;
  readonly messages = new RunMessages();
  readonly results: CommandResult[] = [];
  /** The claims on keys of the units that are done. */
  readonly claims: Claim[] = [];
  /**
   * The keys that were peeked at by units that are done or refused. Such claims are neither in `claims` nor in
   * `misses`.
   */
  readonly peeked: Cell[] = [];
  readonly isReadOnly: boolean;
  readonly reserves: boolean;
  readonly following: Context["following"];
  readonly limits: ReturnType<typeof limitsOf>;
  readonly beganMs: number | undefined;
  /** The placeholders whose last writes are done. They hold back no later unit of the run. */
  usedPlaceholders: Set<KeptPlace> | undefined;
  isFinished = false;
  /** Whether a unit was left not done because it is large. */
  isLarge = false;
  /** The result of a sliced unit that is large, if it has run to its end all the same. Its effects are then kept. */
  largeReply: Uint8Array | undefined;
  #undeclared: UndeclaredWrites | undefined;
  readonly #fuel: RunFuel;
  readonly #placement: RunPlacement;
  readonly #context: Context & { nowMs: number };
  /** The paused execution of a sliced run, which each slice resumes. */
  #steps: Steps<void> | undefined;
  /** The connections that have a unit which is not done. Their later units are held back. */
  #heldBack: Set<number> | undefined;
  /** The total size of the replies of the units that are done. */
  #replyBytes = 0;
  /**
   * Whether the batch's replies are so large that a unit found no room in the record or in memory. Further units would
   * only be run in vain.
   */
  #isFull = false;
  /**
   * The current unit. `#index` is its place in the batch, and `#draws` counts the random numbers that it has used in
   * this run.
   */
  #unit: RunnableUnit | undefined;
  #index = 0;
  #draws = 0;
  /** Whether the current unit is a MULTI without scripts, once that has been asked. */
  #isPlainMulti: boolean | undefined;
  /**
   * The value of the run's spent fuel at which `spend` next checks the limits on work and memory. No limit can be
   * reached earlier. V8 inlines `spend` into each caller, so it compares only this one number.
   */
  #checkedAt = 0;
  /**
   * The run's state before the current unit: how many rows it had written, and whether it had no effects and replies
   * yet.
   */
  readonly #before = { rows: 0, isEmpty: true };

  /**
   * Prepares a run of the batch.
   *
   * @param ages the age of each unit
   * @param drawn for each unit, the random numbers of its earlier runs in this batch, which this run repeats and
   * extends
   */
  constructor(
    private readonly parts: SlotParts,
    private readonly access: KeyAccess,
    readonly mode: RunMode,
    private readonly batch: Pick<Batch, "kind" | "caller" | "units" | "placeholderOf">,
    private readonly ages: readonly number[],
    private readonly drawn: number[][],
    readonly priority: number,
    nowMs: number,
  ) {
    this.isReadOnly = batch.kind === "read" || batch.kind === "reserve";
    this.reserves = batch.kind === "reserve";
    this.following = parts.ownership.ring?.following;
    this.beganMs = mode === "sliced" ? parts.clock.monotonicMs() : undefined;
    this.limits = limitsOf(parts, mode === "sliced" && mayBeLarge(batch.units[0]!));
    this.rows = new RunRows(parts, access, this);
    this.memory = new RunMemory(parts.memoryGuard, this.limits.replyBytesMax);
    this.misses = new RunMisses(parts, access, this.rows, mode);
    this.#fuel = new RunFuel(mode, () => this.#fuelLimit());
    this.#placement = new RunPlacement(parts, access, batch.caller, mode);
    this.#context = this.#newContext(nowMs);
    parts.engine.victims.tick();
  }

  get nowMs(): number {
    return this.#context.nowMs;
  }

  /** Whether the run has fuel and room left for a further unit of this connection. */
  hasFuelFor(connection: number): boolean {
    const { spent } = this.#fuel;
    const hasFuel = spent <= BATCH_FUEL || (spent <= PIPELINE_FUEL && connection === this.#unit!.connection);
    return hasFuel && !this.#isFull;
  }

  /** Whether the long unit has gone on beyond the limits of an ordinary run, so that beginning again is costly. */
  get isProlonged(): boolean {
    const { overlay, claims } = this.rows;
    return this.#fuel.isProlonged || isHopeless(overlay, 0) || claims.length > SLICED_KEYS_MAX;
  }

  /**
   * Whether the current unit may pass the limits of an ordinary run in slices, where a worker would begin again. A trial
   * may not, nor a unit that reads from disk on the event loop.
   */
  #mayGoOn(): boolean {
    const { misses, cold } = this.rows;
    return mayBeLarge(this.#unit!) && misses.length === 0 && cold?.hasBlocked !== true;
  }

  /** Returns the most fuel that the current unit may spend here. It gives way to long units that wait for its place. */
  #fuelLimit(): number {
    const { turns, workers } = this.parts;
    return this.mode === "sliced" && this.#mayGoOn() && !turns.isCrowded ? workers.fuelMax : UNIT_FUEL_MAX;
  }

  /** Whether the current unit could run in slices to this size, and then be staged as a `FinishedRun`. */
  #mayBeStaged(rows: number, bytes: number): boolean {
    const { usesOtherSlots, scanned } = this.rows;
    return this.batch.kind === "write" && this.#mayGoOn() && !usesOtherSlots && scanned === undefined &&
      isStageable(this.parts.config, rows, bytes + this.messages.publishedBytes);
  }

  get age(): number {
    return this.ages[this.#index]!;
  }

  get caller(): Batch["caller"] {
    return this.batch.caller;
  }

  get notify(): Context["notify"] {
    return this.#context.notify;
  }

  get hasEffects(): boolean {
    return this.rows.overlay.size > 0 || this.messages.needRecord;
  }

  /** Runs all units to their end, or a long unit for one slice. Throws KvError if the slot's storage cannot be read. */
  execute(): this {
    if (this.mode === "sliced") {
      this.isFinished = (this.#steps ??= this.#executeSliced()).next().done === true;
      return this;
    }
    this.proceed();
    const { waiting } = this.misses;
    if (waiting !== undefined && this.batch.units.length > 1) this.#tryHeldBack(waiting);
    this.isFinished = true;
    return this;
  }

  /** Runs the units that have no result yet. Throws as {@link execute} does. */
  proceed(): void {
    for (let i = this.results.length; i < this.batch.units.length; i++) {
      const unit = this.batch.units[i]!;
      if (this.#heldBack?.has(unit.connection)) this.#addResult(unit, {});
      else if (this.hasFuelFor(unit.connection)) this.#addResult(unit, finished(this.#attempt(unit, i)));
      else this.#addResult(unit, this.#crowdedOut());
    }
  }

  /** Updates the run's time before a further unit, which may have been sent after the run began. */
  renew(wallMs: number): void {
    this.#context.nowMs = Math.floor(wallMs);
    this.rows.renew();
  }

  *#executeSliced(): Steps<void> {
    const unit = this.batch.units[0]!;
    this.#addResult(unit, yield* asSteps(this.#attempt(unit, 0)));
  }

  #addResult({ connection, bundled }: RunnableUnit, attempted: Attempted): void {
    // A bundle is never refused as a whole: the front end sends its commands again, one by one.
    if (bundled !== undefined && "result" in attempted && attempted.result?.$case === "refused") {
      attempted = {};
    }
    if ("result" in attempted) return void this.results.push(attempted);
    (this.#heldBack ??= new Set()).add(connection);
    const notDone = { age: this.ages[this.results.length]!, needsScript: false, ...attempted };
    this.results.push({ result: { $case: "notDone", notDone } });
  }

  /**
   * Runs the units that wait behind a unit with a miss as trials, to find their misses now instead of in one run each.
   * A trial sees the writes of those before it, since it may name its keys after them, as a queue names jobs after a
   * counter.
   */
  #tryHeldBack(waiting: Map<number, number>): void {
    const { rows, batch: { units } } = this;
    const lastPlaces = new Map(units.map(({ connection }, i) => [connection, i]));
    const fuelMax = this.#fuel.spent + BATCH_FUEL;
    const { pendingLsn } = rows;
    this.#savepoint();
    rows.next(false);
    for (const [i, unit] of units.entries()) {
      const first = waiting.get(unit.connection) ?? Infinity;
      if (i < first || first === lastPlaces.get(unit.connection)) continue;
      if (this.#fuel.spent > fuelMax || this.misses.claims.length >= MANY_NAMES) break;
      const claims = this.#try(unit, i);
      if (claims === undefined) waiting.delete(unit.connection);
      else this.misses.waitFor(i > first ? claims : []);
    }
    this.#rollBack();
    rows.pendingLsn = pendingLsn;
  }

  /**
   * Runs a unit as a trial, only to find its misses. Returns its claims, or undefined if it will not be done in this
   * batch.
   */
  #try(unit: RunnableUnit, index: number): readonly Cell[] | undefined {
    if (unit.keys.length >= MANY_NAMES || this.#betterSlot(unit, index) !== undefined) return undefined;
    this.rows.next(true);
    try {
      const result = this.#begin(unit, index);
      if (isSteps(result)) finished(this.#inSlices(result));
    } catch (error) {
      // The trial may have left a collection half written, which no further trial must see.
      if (error instanceof Refusal || error === TOO_LARGE || error === TOO_LONG || error === NO_ROOM) {
        return void this.misses.waiting?.clear();
      }
      if (error instanceof Redirect || error instanceof ScriptMissing) return undefined;
      // A trial has read wrong values, so it may fail in any other way.
    } finally {
      unit.stopwatch?.stop();
    }
    const nowMs = this.parts.clock.monotonicMs();
    const { claims, misses } = this.rows;
    if (claims.some((claim) => this.access.isStuck(claim, nowMs))) return undefined;
    return misses.length === 0 ? claims : [...claims, ...this.misses.prefetch(unit)];
  }

  spend(fuel: number, bytes = 0): void {
    if ((this.#fuel.spent += fuel) >= this.#checkedAt || bytes > SMALL_REPLY_BYTES) this.#checkWork(bytes);
  }

  #checkWork(bytes: number): void {
    if (bytes >= LONG_COPY.bytes) {
      // The copy is still to come, so a unit that must run in slices loses no work if it ends here.
      this.#expect(0);
      this.#fuel.allowLongCopy();
    }
    this.#fuel.check();
    if (!this.memory.admitsWork(this.#fuel.ofUnit, bytes)) throw NO_ROOM;
    if (this.memory.holdsTooMuch(this.#fuel.ofUnit)) throw HOLDS_TOO_MUCH;
    this.#planCheck();
  }

  #planCheck(): void {
    const { spent, left, ofUnit } = this.#fuel;
    this.#checkedAt = Math.floor(spent + Math.min(left, this.memory.nextCheckFuel - ofUnit));
  }

  /** Ends the current unit now if it is going to be large or long. This implements `Context.expect`. */
  #expect(fuel: number, rows = 0, stepFuel = 0): void {
    const unit = this.#unit!;
    const outgrowsRecord = rows > RECORD_ROWS_MAX;
    const isTooMuch = (outgrowsRecord && !this.#mayBeStaged(rows, 0)) ||
      this.#fuel.wouldExceed(fuel, stepFuel);
    if (isTooMuch && mayBeLarge(unit)) throw TOO_MANY;
    if (outgrowsRecord && unit.isLong === false) throw TOO_LONG;
    // A MULTI goes on after this command, and loses nothing if it is taken for long in vain. A pipeline would be cut.
    if (unit.isLong === false) this.#fuel.expect(unit.isPlainMulti?.() ? 2 * fuel : fuel);
  }

  checkSize(): void {
    const { overlay } = this.rows;
    if (!isHopeless(overlay, this.messages.publishedBytes)) return;
    if (!this.#mayBeStaged(overlay.size, overlay.bytes)) throw TOO_LARGE;
    // Behind other units, it may only have been the last to fill the record.
    if (this.mode !== "sliced") throw this.#before.isEmpty ? TOO_LONG : TOO_LARGE;
  }

  nameFor(key: RowName): GrantScope {
    return this.#placement.nameFor(key, this.#unit!);
  }

  /** Runs one unit. Unless it is done, it leaves no effect. */
  #attempt(unit: RunnableUnit, index: number): Attempted | Steps<Attempted> {
    if (unit.place !== undefined && unit.place.placeholder?.isLost !== false) return {};
    const slot = this.#betterSlot(unit, index);
    if (slot !== undefined) return { slot };
    if (this.rows.peeker && unit.isLong === false && unit.keys.length > SHORT_KEYS_MAX) {
      return { isLong: true };
    }
    this.#savepoint();
    this.rows.next(false);
    let result: Uint8Array | Abort | Steps<Uint8Array>;
    try {
      result = this.#begin(unit, index);
    } catch (error) {
      result = this.#abortOf(error);
    }
    return isSteps(result) ? this.#concludeAfter(result) : this.#conclude(result);
  }

  #begin(unit: RunnableUnit, index: number): Uint8Array | Steps<Uint8Array> {
    this.#unit = unit;
    this.#index = index;
    this.#draws = 0;
    this.#isPlainMulti = undefined;
    this.#fuel.beginUnit(mayBeLarge(unit));
    this.#placement.beginUnit();
    this.memory.beginUnit(unit);
    this.#planCheck();
    return unit.run(this.#context, this.caller);
  }

  #savepoint(): void {
    this.rows.overlay.savepoint();
    this.#before.rows = this.rows.overlay.size;
    this.messages.savepoint();
    this.#before.isEmpty = this.#replyBytes === 0 && !this.hasEffects;
  }

  #rollBack(): void {
    this.rows.overlay.rollBack();
    this.messages.rollBack();
  }

  #abortOf(error: unknown): Abort {
    if (error instanceof LostValue) return new Refusal("damaged", error.message);
    // The storage has failed, which concerns the whole batch.
    if (error instanceof KvError) throw error;
    // A trial has read wrong values, so it may fail in any way.
    return error instanceof Abort ? error : this.rows.misses.length > 0 ? MISSED : this.#bug(error);
  }

  /** Keeps what the current unit has done, or rolls it back. */
  #conclude(outcome: Uint8Array | Abort): Attempted {
    this.#unit!.stopwatch?.stop();
    const { rows } = this;
    const overflow = this.#overflow(outcome instanceof Uint8Array ? outcome.length : 0);
    if (this.#isOverLimit(outcome, overflow) && mayBeLarge(this.#unit!)) {
      const hasFinished = this.mode === "sliced" && outcome instanceof Uint8Array && rows.misses.length === 0;
      if (hasFinished) this.largeReply = outcome;
      else this.#rollBack();
      // It would reach the same limit when it comes alone, and hold up all clients once more. Only its reply may be longer.
      // One that has looked at a database may only need locks, which its run alone shows: see `LargeUnit.mayBeBrief`.
      const hasReachedLimit = outcome instanceof Refusal
        ? !(outcome instanceof ReplyTooLong)
        : outcome === TOO_LARGE;
      return hasReachedLimit && rows.scanned === undefined
        ? { ...this.#large(), isLarge: true }
        : this.#large();
    }
    if (outcome instanceof Uint8Array && rows.misses.length === 0 && overflow === undefined) {
      return this.#keep(outcome);
    }
    if (outcome === NO_ROOM) return this.#withoutRoom();
    this.#rollBack();
    if (outcome instanceof Redirect) return { slot: outcome.slot };
    if (outcome instanceof ScriptMissing) return { needsScript: true, needsReply: outcome.call };
    if (outcome === TOO_LONG) return { isLong: true };
    if (rows.misses.length > 0) return this.#missed(outcome);
    // A refusal may stem from rows that never existed together.
    for (const claim of rows.claims) if (claim.peek !== undefined) this.peeked.push(claim);
    if (outcome instanceof Refusal) return refused(outcome.code, outcome.message, outcome.reason);
    if (overflow === undefined) {
      // Another attempt would end in the same way.
      const { code, message } = this.#bug(outcome);
      return refused(code, message);
    }
    if (this.#before.isEmpty) return refused("too-large", overflow);
    // It may fit into a record of its own.
    this.#isFull ||= this.#replyBytes > SMALL_REPLY_BYTES;
    return this.#crowdedOut();
  }

  /**
   * Keeps the result of the current unit, which has run to its end and fits into the record. If memory is short, or a
   * closed connection's write comes first, the unit is rolled back instead.
   */
  #keep(reply: Uint8Array): Attempted {
    const { rows, parts: { pins } } = this;
    const { place } = this.#unit!;
    if (this.mode === "batch" && this.access.overtakes(rows.claims, this.age, this.usedPlaceholders)) {
      this.#rollBack();
      return { isBehindLong: true };
    }
    if (!pins.isEmpty || this.#unit!.isLeftBehind) {
      this.#undeclared ??= new UndeclaredWrites(this.batch);
      if (!this.#undeclared.admits(this.#unit!, rows.claims)) {
        this.#rollBack();
        return refused("unavailable", OVERTAKEN);
      }
    }
    if (growsFullIndex(this.parts, this.access, rows.overlay, this.#unit!)) {
      this.#rollBack();
      return this.#whenFull();
    }
    if (!this.memory.admitsReply(reply.length, this.#replyBytes)) {
      if (reply.length <= REPLY_BYTES_MAX) return this.#withoutRoom();
      // A worker makes fewer copies, so it may find room where waiting would not.
      this.#rollBack();
      return this.#large();
    }
    this.#replyBytes += reply.length + 8;
    if (place?.isLast) (this.usedPlaceholders ??= new Set()).add(place.placeholder!);
    for (const claim of rows.claims) (claim.peek === undefined ? this.claims : this.peeked).push(claim);
    if (this.#unit!.onlyInspects?.() !== true) rows.touch();
    return { result: { $case: "done", done: reply } };
  }

  /**
   * Returns the result of a unit that would add data while memory is full: an out-of-memory refusal, or not done. It is
   * not done, and so retried, if deletes may have made room that is not measured yet: those of earlier units of its
   * connection in this run, those of expired data, or those at other owners.
   */
  #whenFull(): Attempted {
    const { parts, batch: { kind, units } } = this;
    const isBehindOwn =
      units.findIndex(({ connection }) => connection === this.#unit!.connection) < this.#index;
    if (isBehindOwn && this.#before.rows > 0) return this.#crowdedOut();
    const mayFindRoom = kind === "write" &&
      (parts.awaitsExpiry(parts.owner, this.age) || parts.awaitsRecount(this.age, parts.ages));
    return mayFindRoom ? {} : refused("disk-full", MEMORY_FULL, "out-of-memory");
  }

  /**
   * Rolls back a unit that found no room in memory. It comes again in a batch of its own, where its wait holds up no
   * other unit.
   */
  #withoutRoom(): Attempted {
    this.#rollBack();
    this.#isFull = this.#replyBytes > SMALL_REPLY_BYTES;
    return this.#isFull ? this.#crowdedOut() : { isLong: true };
  }

  /**
   * Returns the not-done result of a unit whose predecessors have filled the batch. If any of them is done, the unit
   * has moved up, which its front end counts as progress.
   */
  #crowdedOut(): Attempted {
    assert(this.results.length > 0, "a unit that is alone or first in its batch is never crowded out");
    return this.#replyBytes > 0 ? { hasMovedUp: true } : {};
  }

  /**
   * Whether the current unit alone is too large or too much work for a run on the event loop, and so should become
   * large. If it has broken a limit that holds for large units too, its worker will refuse it.
   */
  #isOverLimit(outcome: Uint8Array | Abort, overflow: string | undefined): boolean {
    if (outcome instanceof Refusal) {
      return outcome.code === "too-large" && outcome.reason !== "out-of-memory" && !this.#fuel.isExhausted;
    }
    if (outcome instanceof Redirect || outcome instanceof ScriptMissing) return false;
    if (overflow !== undefined && this.#before.isEmpty) return true;
    const { overlay, misses } = this.rows;
    const hasGoneOnToEnd = this.#fuel.isProlonged && outcome instanceof Uint8Array && misses.length === 0;
    const fuel = hasGoneOnToEnd ? 0 : this.#fuel.ofUnit;
    return isLargeWork(this.parts.config, overlay.size - this.#before.rows, fuel);
  }

  /**
   * Marks the current unit as large, and returns its not-done result. A batch has one write ID, so a unit that shares
   * the batch must first come again alone.
   */
  #large(): { isLong: true } {
    this.isLarge = true;
    return { isLong: true };
  }

  *#concludeAfter(steps: Steps<Uint8Array>): Steps<Attempted> {
    let outcome: Uint8Array | Abort;
    try {
      outcome = yield* this.#inSlices(steps);
    } catch (error) {
      outcome = this.#abortOf(error);
    }
    return this.#conclude(outcome);
  }

  /** Runs a unit's steps to their end, and yields after each slice of work. */
  *#inSlices(steps: Steps<Uint8Array>): Steps<Uint8Array> {
    for (;;) {
      const step = steps.next();
      if (step.done) return step.value;
      if (this.rows.hasMetPin && this.#stopsAtPin()) throw MISSED;
      if (!this.#fuel.endStep()) continue;
      if (this.misses.touchesTooMuch && mayBeLarge(this.#unit!)) throw TOO_MANY;
      this.#unit!.stopwatch?.stop();
      yield;
      this.#unit!.stopwatch?.resume();
    }
  }

  /** Whether the current unit ends at a pin. The rest of a MULTI's trial would find nothing that must be asked for. */
  #stopsAtPin(): boolean {
    return this.#isPlainMulti ??= this.#unit!.isPlainMulti?.() === true;
  }

  /**
   * Logs an unexpected exception, and turns it into a refusal. A bug in a unit thus fails that unit, not its batch or
   * its node.
   */
  #bug(error: unknown): Refusal {
    this.parts.log("error", "a command has failed, which is a bug in kv", {
      error: (error as Error).stack ?? error,
    });
    return new Refusal("internal", `internal error: ${messageOf(error)}`);
  }

  #missed(outcome: Uint8Array | Abort): Attempted {
    const verdict = this.misses.judge({
      unit: this.#unit!,
      index: this.#index,
      age: this.ages[this.#index]!,
      fuel: this.#fuel.ofUnit,
      hasReachedLimit: outcome instanceof Refusal || outcome === TOO_LARGE,
      hasStoppedAtPin: this.rows.hasMetPin && this.#stopsAtPin(),
    });
    return verdict === "large" ? this.#large() : verdict;
  }

  /**
   * Returns a message that names the limit which the run would exceed with this further reply, or undefined if it fits.
   */
  #overflow(replyBytes: number): string | undefined {
    const replies = this.#replyBytes + replyBytes;
    const { replyBytesMax } = this.limits;
    if (replies > replyBytesMax) return `the reply exceeds the limit of ${replyBytesMax} bytes`;
    const loggedBytes = this.batch.kind === "write" && this.hasEffects ? replies : 0;
    return recordOverflow(this.parts, this.rows.overlay, this.messages.publishedBytes, loggedBytes);
  }

  #betterSlot(unit: RunnableUnit, index: number): number | undefined {
    const isPipelined = index > 0 && this.batch.units[index - 1]!.connection === unit.connection;
    return this.#placement.betterSlot(unit, isPipelined ? this.rows.peeker : undefined);
  }

  #newContext(nowMs: number): Context {
    const { random, subscribers } = this.parts;
    return {
      rows: this.rows,
      limits: this.limits,
      following: this.following,
      ringLevel: this.parts.ownership.ring?.level,
      nowMs,
      nowUs: () => this.parts.microseconds.of(this.#unit!, this.#context.nowMs),
      random: () => (this.drawn[this.#index] ??= [])[this.#draws++] ??= random.number(),
      spend: (fuel, bytes) => this.spend(fuel, bytes),
      expect: (fuel, rows, stepFuel) => this.#expect(fuel, rows, stepFuel),
      spent: () => this.#fuel.spent,
      publish: (channel, message, isSharded) => {
        checkChannel(this, channel);
        this.spend(2 + (message.length >> 8), message.length);
        this.messages.publish({ channel, payload: message, isSharded: isSharded === true });
        this.checkSize();
        return subscribers().count(channel, isSharded === true, (fuel) => this.spend(fuel));
      },
      notify: (kind, event, space, key, expiredFields) => {
        if (expiredFields !== undefined) this.messages.count(this.parts.expired, expiredFields);
        if (subscribers().wants(kind)) this.messages.notify(kind, event, space, key);
      },
      retryAfter: (ready) => {
        let isReady = false;
        const rerun = () => {
          isReady = true;
          this.parts.wake();
        };
        // Loading a library has taken enough of its turn.
        void ready.catch(() => {}).then(() => this.parts.clock.inSlice(rerun));
        this.rows.misses.push(() => isReady);
        throw MISSED;
      },
    };
  }
}
