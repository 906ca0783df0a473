/** One run of a batch: executes its units on an overlay, and says what became of each. */

import { Abort, type Context, Refusal } from "../keyspace/context.ts";
import { KEY_MISS } from "../keyspace/lookups.ts";
import { groupOf } from "../keyspace/groups.ts";
import { ScriptMissing } from "../keyspace/redis/command.ts";
import type { RowName } from "../keyspace/rows.ts";
import { finished, isSteps, type Steps } from "../keyspace/steps.ts";
import { bytesFromBinary } from "../platform/bytes.ts";
import { KvError, messageOf } from "../platform/errors.ts";
import { rangeOf } from "../ring/keys.ts";
import type { Ring } from "../ring/ring.ts";
import { errorToDetail } from "../rpc/errors.ts";
import { LostValue } from "../storage/entries/corrupt_row.ts";
import type { Claim, KeyAccess } from "./access.ts";
import { AHEAD_BYTES_MAX, allowsLongValues, bytesAhead } from "./ahead.ts";
import type { Batch, Message, RunnableUnit, Subscribers } from "./batch.ts";
import type { KeyClaim } from "./claims.ts";
import { NAME_BYTES_MAX } from "./holding.ts";
import { checkChannel } from "./key_checks.ts";
import { TRIALS } from "./large/reruns.ts";
import { isLargeClaim, isLargeWork } from "./large/thresholds.ts";
import { bytesOfMessage } from "./messages.ts";
import { type Name, partOf, slotOfName } from "./names.ts";
import { CurrentPeeker, type Moment, SHORT_KEYS_MAX } from "./peeks/peeker.ts";
import { limitsOf, RunMemory, SMALL_REPLY_BYTES } from "./run_memory.ts";
import { type Miss, type RunHooks, RunRows } from "./run_rows.ts";
import type { SlotParts } from "./slot.ts";
import type { MessagePlace } from "../../proto/gen/kv/v1/redis.ts";
import type { CommandResult, NotDone } from "../../proto/gen/kv/v1/txn.ts";
import { MEMORY_SHARES } from "../platform/limits.ts";
import { MEMORY_FULL } from "../storage/memory_budget.ts";

/** The work of one unit. A microsecond of it costs about 1 fuel. */
const UNIT_FUEL_MAX = 2_000_000;
/** The work between two points at which a unit can pause. It must end well within a lease. */
const STEP_FUEL_MAX = 300_000;
/** A unit that a worker can take over goes there after a step of this much work, since all clients wait for the step. */
const MOVABLE_STEP_FUEL_MAX = 50_000;
/** A unit that needs more is long: it is not done, and comes again alone. */
const SHORT_FUEL_MAX = 20_000;
/** So is a front end's unit that needs this many names and misses any: their grants take longer than a batch waits. */
export const MANY_NAMES = 1000;
/** And one whose trial takes this much work: each further attempt would repeat that. */
const TRIAL_FUEL_MAX = 5000;
/** A long unit lets the event loop turn after this much work. */
const SLICE_FUEL = 5000;
/** A long unit that touches more keys is large. */
const SLICED_KEYS_MAX = 32_768;
const FUEL_PER_STEP = 0.125;
/** After this much work the rest of a batch is not done, so that other clients get their turn. */
const BATCH_FUEL = 10_000;
/** A read without a batch gives up after this much. */
const READER_FUEL_MAX = 2000;
/** What one record may hold, with the reply. So a record fits into a replication batch, and into an exchange. */
export const RECORD_BYTES_MAX = 3 << 20;
export const RECORD_ROWS_MAX = 16_384;
/** What a run's rows may take before its end. */
const OVERLAY_BYTES_MAX = AHEAD_BYTES_MAX + RECORD_BYTES_MAX;

/** Ends a unit that belongs at another slot. */
class Redirect extends Abort {
  constructor(readonly slot: number) {
    super("redirected");
  }
}

type RunBatch = Pick<Batch, "kind" | "caller" | "units">;

/** A unit's result, or why it is not done. */
type Attempted = Required<CommandResult> | Partial<NotDone>;

/** One instance of each: they are thrown often, and never shown. */
const MISSED = new Abort("a row is missing");
const TOO_LARGE = new Abort("the run does not fit into a record");
const TOO_MANY = new Refusal("too-large", "the command touches too many keys");
const STEP_TOO_LONG = new Refusal("too-large", "the command cannot pause");
const NO_ROOM = new Abort("the memory budget has no room");
const TOO_LONG = new Abort("the command is long");

/** Whether the batch is one long unit, whose runs pause. */
export function isLong({ units }: RunBatch): boolean {
  return units.length === 1 && units[0]!.isLong === true;
}

/** Whether the unit becomes large at a limit of ordinary runs. Otherwise it is refused there. */
export function mayBeLarge(parts: SlotParts, unit: RunnableUnit): boolean {
  return unit.encoded !== undefined && allowsLongValues(parts);
}

/** Runs are deterministic: budgets count work, not time. */
export class Run implements RunHooks {
  readonly rows: RunRows;
  readonly memory: RunMemory;
  readonly results: CommandResult[] = [];
  /** To be sent when the run's record has committed. */
  readonly messages: ((subscribers: Subscribers, record: Omit<MessagePlace, "index">) => void)[] = [];
  /** Those of them that are logged. */
  readonly published: Message[] = [];
  /** Of the units that are not done because of them. */
  readonly misses: Miss[] = [];
  readonly missedClaims: Claim[] = [];
  /** Of the units that are done. */
  readonly claims: Claim[] = [];
  /** Of the units that are done or refused. Claims with a peek are in neither of the lists above. */
  readonly peeked: KeyClaim[] = [];
  readonly isReadOnly: boolean;
  readonly reserves: boolean;
  readonly following: Context["following"];
  readonly beganMs: number | undefined;
  isFinished = false;
  /** A unit is not done, and shares a key with a long one. */
  isBehindLong = false;
  /** A unit is not done, because it is large. */
  isLarge = false;
  /** A unit may name its keys after the time, so the next run should have the same `nowMs`. */
  keepsTime = false;
  /** Of a long unit. */
  #steps: Steps<void> | undefined;
  /** A unit that is not done holds back the later ones of its connection. */
  #heldBack: Set<number> | undefined;
  readonly #ring: Ring | undefined;
  /** Of a reader: when its current unit had arrived. */
  #readAt: Moment | undefined;
  #stepFuelMax = STEP_FUEL_MAX;
  #replyBytes = 0;
  #publishedBytes = 0;
  #fuel = 0;
  /** The fuel that was spent when the current unit, and its current step, began. */
  #unitStart = 0;
  #stepStart = 0;
  /** A large reply did not fit, so further units would only be run in vain. */
  #isFull = false;
  #unit: RunnableUnit | undefined;
  /** Of the current unit: its keys as a set, its place in the batch, and how many random numbers this run has used. */
  #declared: ReadonlySet<RowName> | undefined;
  #index = 0;
  #draws = 0;
  /** A group whose home is here, and which this run has found the caller entitled to. */
  #heated: Name | undefined;
  /** The connections whose first unit that is not done waits for a miss, with that unit's place. */
  #waiting: Map<number, number> | undefined;
  /** How many of `messages` are `keymiss` notifications, which need no record. */
  #keyMisses = 0;
  /** What the run had before the current unit. */
  readonly #before = { messages: 0, keyMisses: 0, published: 0, publishedBytes: 0, rows: 0, isEmpty: true };
  readonly #context: Context & { nowMs: number };
  readonly limits: ReturnType<typeof limitsOf>;

  /**
   * @param ages those of the units
   * @param drawn by unit: the random numbers of its earlier runs in this batch, which this one repeats and extends
   */
  constructor(
    private readonly parts: SlotParts,
    private readonly access: KeyAccess,
    private readonly batch: RunBatch,
    private readonly ages: readonly number[],
    private readonly drawn: number[][],
    readonly priority: number,
    nowMs: number,
  ) {
    this.isReadOnly = batch.kind === "read" || batch.kind === "reserve";
    this.#ring = parts.ownership.ring;
    this.following = this.#ring?.following;
    this.reserves = batch.kind === "reserve";
    this.beganMs = isLong(batch) ? parts.clock.monotonicMs() : undefined;
    this.rows = new RunRows(parts, access, this);
    this.limits = limitsOf(parts);
    this.memory = new RunMemory(parts.memoryGuard, this.limits.replyBytesMax);
    this.#context = this.#newContext(nowMs);
    parts.engine.victims.tick();
  }

  /** A run for {@link read}. It has no age, so it wins no conflict. */
  static reader(parts: SlotParts, access: KeyAccess, caller: Batch["caller"]): Run {
    const run = new Run(parts, access, { kind: "read", caller, units: [] }, [], [], Infinity, 0);
    run.#stepFuelMax = READER_FUEL_MAX;
    run.rows.peeker = new CurrentPeeker(parts, run.#readAt = { nowMs: Infinity, wallMs: Infinity });
    run.rows.isQuiet = true;
    return run;
  }

  get nowMs(): number {
    return this.#context.nowMs;
  }

  /** Whether a further unit would run. */
  get hasFuel(): boolean {
    return this.#fuel <= BATCH_FUEL && !this.#isFull;
  }

  get age(): number | undefined {
    return this.ages[this.#index];
  }

  get caller(): Batch["caller"] {
    return this.batch.caller;
  }

  get notify(): Context["notify"] {
    return this.#context.notify;
  }

  get hasEffects(): boolean {
    return this.rows.overlay.size > 0 || this.messages.length > this.#keyMisses;
  }

  /** Runs to the end; a long unit, for one slice. Throws KvError if the slot's storage cannot be read. */
  execute(): this {
    if (this.beganMs !== undefined) {
      this.isFinished = (this.#steps ??= this.#executeLong()).next().done === true;
      return this;
    }
    this.proceed();
    if (this.#waiting !== undefined && this.batch.units.length > 1) this.#tryHeldBack(this.#waiting);
    this.isFinished = true;
    return this;
  }

  /** Runs the units that have no result yet. Throws as {@link execute} does. */
  proceed(): void {
    for (let i = this.results.length; i < this.batch.units.length; i++) {
      const unit = this.batch.units[i]!;
      if (this.#heldBack?.has(unit.connection)) this.#addResult(unit, {});
      else this.#addResult(unit, this.hasFuel ? finished(this.#attempt(unit, i)) : this.#crowdedOut());
    }
  }

  /** The next unit may have been sent after the run began, so it needs the present time. */
  renew(wallMs: number): void {
    this.#context.nowMs = Math.floor(wallMs);
    this.rows.renew();
  }

  /** Whether it has this caller's rights, and the present limits. */
  serves(caller: Batch["caller"]): boolean {
    return caller === this.caller && this.#ring === this.parts.ownership.ring;
  }

  /** Runs a unit outside the batch. True if its result may be returned at once. Otherwise the run must be dropped. */
  read(unit: RunnableUnit, nowMs: number, wallMs: number): boolean {
    const { rows } = this;
    this.#fuel = 0;
    this.#readAt!.nowMs = nowMs;
    this.#readAt!.wallMs = wallMs;
    this.drawn.pop();
    this.renew(wallMs);
    try {
      const result = this.#begin(unit, 0);
      const reply = isSteps(result) ? finished(this.#inSlices(result)) : result;
      if (!this.memory.admitsReply(reply.length, 0)) return false;
    } catch {
      // In a batch it will get its refusal, or what it lacks.
      return false;
    }
    if (!rows.isSettled || this.messages.length > 0) return false;
    this.parts.engine.victims.tick(nowMs);
    if (unit.onlyInspects?.() !== true) rows.touch();
    rows.next(false);
    this.#unit = undefined;
    return true;
  }

  *#executeLong(): Steps<void> {
    const unit = this.batch.units[0]!, attempt = this.#attempt(unit, 0);
    this.#addResult(unit, isSteps(attempt) ? yield* attempt : attempt);
  }

  #addResult({ connection }: RunnableUnit, attempted: Attempted): void {
    if ("result" in attempted) return void this.results.push(attempted);
    (this.#heldBack ??= new Set()).add(connection);
    const notDone = { age: this.ages[this.results.length]!, needsScript: false, ...attempted };
    this.results.push({ result: { $case: "notDone", notDone } });
  }

  /**
   * Finds the misses of the units that a miss holds back, which would otherwise take a run each. A trial sees the writes
   * of those before it, since it may name its keys after them, as a queue names jobs after a counter.
   */
  #tryHeldBack(waiting: Map<number, number>): void {
    const { rows, batch: { units } } = this;
    const lastPlaces = new Map(units.map(({ connection }, i) => [connection, i]));
    const fuelMax = this.#fuel + BATCH_FUEL, { pendingLsn } = rows;
    this.#savepoint();
    rows.next(false);
    for (const [i, unit] of units.entries()) {
      const first = waiting.get(unit.connection) ?? Infinity;
      if (i < first || first === lastPlaces.get(unit.connection)) continue;
      if (this.#fuel > fuelMax || this.missedClaims.length >= MANY_NAMES) break;
      const claims = this.#try(unit, i);
      if (claims === undefined) waiting.delete(unit.connection);
      else this.#waitFor(i > first ? claims : []);
    }
    this.#rollBack();
    rows.pendingLsn = pendingLsn;
  }

  /** Runs a unit as a trial. Returns its claims; undefined if it will not be done in this batch. */
  #try(unit: RunnableUnit, index: number): readonly KeyClaim[] | undefined {
    if (unit.keys.length >= MANY_NAMES || this.#betterSlot(unit, index) !== undefined) return undefined;
    this.rows.next(true);
    try {
      const result = this.#begin(unit, index);
      if (isSteps(result)) finished(this.#inSlices(result));
    } catch (error) {
      // It may have left a collection half written, which no further trial must see.
      if (error instanceof Refusal || error === TOO_LARGE || error === TOO_LONG || error === NO_ROOM) {
        return void this.#waiting?.clear();
      }
      if (error instanceof Redirect || error instanceof ScriptMissing) return undefined;
      // A trial has read wrong values, so it may fail in any other way.
    }
    const nowMs = this.parts.clock.monotonicMs(), { claims, misses } = this.rows;
    if (claims.all.some((claim) => this.access.isStuck(claim, nowMs))) return undefined;
    return misses.length === 0 ? claims.all : [...claims.all, ...this.#prefetch()];
  }

  #prefetch(): KeyClaim[] {
    return this.rows.prefetch(this.#unit!.keys.slice(0, RECORD_ROWS_MAX));
  }

  #waitFor(claims: Iterable<KeyClaim>): void {
    for (const miss of this.rows.misses) this.misses.push(miss);
    for (const claim of claims) if (claim.peek === undefined) this.missedClaims.push(claim);
  }

  spend(fuel: number, bytes = 0): void {
    this.#fuel += fuel;
    if (!this.memory.admitsWork(this.#fuel - this.#unitStart, bytes)) throw NO_ROOM;
    const stepFuel = this.#fuel - this.#stepStart;
    if (stepFuel > MOVABLE_STEP_FUEL_MAX && mayBeLarge(this.parts, this.#unit!)) throw STEP_TOO_LONG;
    const isOverall = this.#fuel - this.#unitStart > UNIT_FUEL_MAX;
    if (!isOverall && stepFuel <= this.#stepFuelMax) return;
    const max = isOverall ? UNIT_FUEL_MAX : STEP_FUEL_MAX;
    const limit = `the limit of ${max} units of work (about ${max / 1000} ms)`;
    const where = isOverall ? "" : " in one step, such as one pcall or one command within a script";
    throw new Refusal("too-large", `the command exceeds ${limit}${where}; split it into smaller ones`);
  }

  checkSize(): void {
    const { size, bytes } = this.rows.overlay;
    if (size > RECORD_ROWS_MAX || bytes > OVERLAY_BYTES_MAX || this.#publishedBytes > RECORD_BYTES_MAX) {
      throw TOO_LARGE;
    }
  }

  /** A script that touches an undeclared key of its first key's group runs at the group's home, which asks for all of it. */
  nameFor(key: RowName): Name {
    const { owner, config: { msn }, clock } = this.parts;
    const group = msn === 1 || this.rows.isQuiet ? undefined : groupOf(key);
    if (group === undefined) return key;
    const { keys, stay } = this.#unit!;
    if (group === this.#heated && keys[0] !== undefined && groupOf(keys[0]) === group) return group;
    const isDeclared = (this.#declared ??= new Set(keys)).has(key);
    if (isDeclared && this.access.holder.isHot(group)) return group;
    if (keys[0] === undefined || isDeclared || groupOf(keys[0]) !== group) return key;
    const { from, until } = rangeOf(bytesFromBinary(group.slice(1)));
    if (this.caller.refusalOfAll(from, until) !== undefined) return key;
    const home = slotOfName(group, msn);
    // A long unit may touch more keys than can be asked for one by one.
    if (home !== owner.slot && (!stay || this.beganMs !== undefined)) throw new Redirect(home);
    if (home !== owner.slot) return key;
    this.access.holder.heat(group, clock.monotonicMs());
    return this.#heated = group;
  }

  /** Runs one unit. Unless it is done, it leaves no effect. */
  #attempt(unit: RunnableUnit, index: number): Attempted | Steps<Attempted> {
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
    this.#declared = undefined;
    this.#index = index;
    this.#draws = 0;
    this.#unitStart = this.#stepStart = this.#fuel;
    this.memory.next(unit);
    return unit.run(this.#context, this.caller);
  }

  #savepoint(): void {
    this.rows.overlay.savepoint();
    this.#before.rows = this.rows.overlay.size;
    this.#before.messages = this.messages.length;
    this.#before.keyMisses = this.#keyMisses;
    this.#before.published = this.published.length;
    this.#before.publishedBytes = this.#publishedBytes;
    this.#before.isEmpty = this.#replyBytes === 0 && !this.hasEffects;
  }

  #rollBack(): void {
    this.rows.overlay.rollBack();
    this.messages.length = this.#before.messages;
    this.#keyMisses = this.#before.keyMisses;
    this.published.length = this.#before.published;
    this.#publishedBytes = this.#before.publishedBytes;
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
    const { rows } = this, before = this.#before;
    const overflow = this.#overflow(outcome instanceof Uint8Array ? outcome.length : 0);
    if (this.#isOverLimit(outcome, overflow) && mayBeLarge(this.parts, this.#unit!)) {
      this.#rollBack();
      return this.#large();
    }
    if (outcome instanceof Uint8Array && rows.misses.length === 0 && overflow === undefined) {
      if (this.#lacksMemory()) return this.#rollBack(), refused("disk-full", MEMORY_FULL);
      if (!this.memory.admitsReply(outcome.length, this.#replyBytes)) return this.#withoutRoom();
      this.#replyBytes += outcome.length + 8;
      for (const claim of rows.claims.all) (claim.peek === undefined ? this.claims : this.peeked).push(claim);
      if (this.#unit!.onlyInspects?.() !== true) rows.touch();
      return { result: { $case: "done", done: outcome } };
    }
    if (outcome === NO_ROOM) return this.#withoutRoom();
    this.#rollBack();
    if (outcome instanceof Redirect) return { slot: outcome.slot };
    if (outcome instanceof ScriptMissing) return { needsScript: true, needsReply: outcome.call };
    if (outcome === TOO_LONG) return { isLong: true };
    if (rows.misses.length > 0) return this.#missed(outcome);
    // A refusal may stem from rows that never existed together.
    for (const claim of rows.claims.all) if (claim.peek !== undefined) this.peeked.push(claim);
    if (outcome instanceof Refusal) return refused(outcome.code, outcome.message);
    // It may fit into a record of its own.
    this.#isFull ||= this.#replyBytes > SMALL_REPLY_BYTES;
    return overflow !== undefined && before.isEmpty ? refused("too-large", overflow) : this.#crowdedOut();
  }

  /** A unit waits for memory in a batch of its own, where it holds up no other. */
  #withoutRoom(): Attempted {
    this.#rollBack();
    this.#isFull = this.#replyBytes > SMALL_REPLY_BYTES;
    return this.#isFull ? this.#crowdedOut() : { isLong: true };
  }

  /** The units before it have filled the batch. If any of them is done, it has moved up, which its front end counts as progress. */
  #crowdedOut(): Attempted {
    return this.#replyBytes > 0 ? { hasMovedUp: true } : {};
  }

  /** Whether the current unit by itself is too much for an ordinary run. A limit that is final, its worker finds again. */
  #isOverLimit(outcome: Uint8Array | Abort, overflow: string | undefined): boolean {
    if (outcome instanceof Refusal) return outcome.code === "too-large";
    if (outcome instanceof Redirect || outcome instanceof ScriptMissing) return false;
    return overflow !== undefined && this.#before.isEmpty ||
      isLargeWork(
        this.parts.config,
        this.rows.overlay.size - this.#before.rows,
        this.#fuel - this.#unitStart,
      );
  }

  /** A unit that also removes data gets more room, so that workers can drain a queue whose producers are refused. */
  #lacksMemory(): boolean {
    const { overlay } = this.rows, share = overlay.highestOfSlots((slot) => this.#memoryShareOf(slot));
    if (share < MEMORY_SHARES.full) return false;
    const { added, removed } = overlay.change;
    if (share >= MEMORY_SHARES.overfull) return added > removed;
    return added > 0 && removed === 0 && this.#unit!.runsWhenFull?.() !== true;
  }

  /** Not a field: V8 allocates such a function in the old generation, where it would keep each run alive. */
  #memoryShareOf(slot: number): number {
    const { owner } = this.parts;
    return slot === owner.slot ? owner.memoryShare : this.access.holder.find(slot)?.memoryShare ?? 0;
  }

  /** A batch has one write ID, so a unit that shares it must first come again alone. */
  #large(): Attempted {
    this.isLarge = true;
    return { isLong: true };
  }

  /** Whether so many grants or fetches would cost more than a worker. */
  #missesTooMuch(count: number): boolean {
    return this.parts.config.msn > 1 && isLargeClaim(this.parts.config, count);
  }

  /** Whether a run that pauses should leave the rest to a worker. Each key costs it a claim and a pin. */
  get #touchesTooMuch(): boolean {
    const { claims, misses } = this.rows;
    // A key that is read and written is missed twice.
    return (claims.all.length > SLICED_KEYS_MAX || this.#missesTooMuch(misses.length / 2)) &&
      mayBeLarge(this.parts, this.#unit!);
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

  /** Yields after each slice. */
  *#inSlices(steps: Steps<Uint8Array>): Steps<Uint8Array> {
    for (let sliceStart = this.#unitStart;;) {
      const step = steps.next();
      if (step.done) return step.value;
      if (!this.#endsSlice(sliceStart)) continue;
      if (this.#touchesTooMuch) throw TOO_MANY;
      sliceStart = this.#fuel;
      yield;
    }
  }

  /** The unit has come to the end of a step. Throws if it is long, and must not pause. */
  #endsSlice(sliceStart: number): boolean {
    this.spend(FUEL_PER_STEP);
    this.#stepStart = this.#fuel;
    if (this.beganMs !== undefined) return this.#fuel - sliceStart >= SLICE_FUEL;
    if (this.#fuel - sliceStart > SHORT_FUEL_MAX) throw TOO_LONG;
    return false;
  }

  /** A bug in a unit costs that unit, not its batch or its node. */
  #bug(error: unknown): Refusal {
    this.parts.log("error", "a command has failed, which is a bug in kv", {
      error: (error as Error).stack ?? error,
    });
    return new Refusal("internal", `internal error: ${messageOf(error)}`);
  }

  #missed(outcome: Uint8Array | Abort): Attempted {
    const claims = this.rows.claims.all.filter(needsMessages);
    // The keys of a group need one name per slot, however many they are.
    const names = new Map(claims.map((claim) => [partOf(claim.name, claim.slot), claim]));
    const bytes = new Map<number, number>();
    for (const { slot, name } of names.values()) bytes.set(slot, (bytes.get(slot) ?? 0) + name.length);
    bytes.delete(this.parts.owner.slot);
    const hasLongNames = bytes.values().some((sum) => sum > NAME_BYTES_MAX);
    const isOnlyCold = this.rows.misses.length === this.rows.cold?.misses;
    const isOverLimit = !isOnlyCold && (names.size > RECORD_ROWS_MAX || hasLongNames);
    // The keys of later units change as those before them are done.
    const trials = this.misses.length > 0 || isOnlyCold
      ? 0
      : this.parts.reruns.count(this.ages[this.#index]!, this.rows.claims.all);
    this.keepsTime ||= trials >= TRIALS.keepsTime;
    const isLarge = isOverLimit || trials >= TRIALS.large || this.#missesTooMuch(names.size);
    if (isLarge && mayBeLarge(this.parts, this.#unit!)) {
      return this.#large();
    }
    if (isOverLimit) {
      const limit = `${RECORD_ROWS_MAX} keys, or ${NAME_BYTES_MAX} bytes of key names in one slot`;
      return refused("too-large", `the command touches more than ${limit}`);
    }
    // A trial that has reached a limit would not get to its further keys.
    const ahead = outcome instanceof Refusal || outcome === TOO_LARGE
      ? []
      : this.#prefetch().filter(needsMessages);
    const { connection, isLong } = this.#unit!;
    for (const claim of ahead) names.set(partOf(claim.name, claim.slot), claim);
    const isCostly = names.size >= MANY_NAMES || this.#fuel - this.#unitStart > TRIAL_FUEL_MAX;
    if ((isCostly || trials >= TRIALS.long) && isLong === false) return { isLong: true };
    // A long run has pinned its keys already.
    this.#waitFor(this.beganMs === undefined ? [...claims, ...ahead] : names.values());
    if (this.beganMs !== undefined) this.misses.push(...this.rows.clockMisses());
    const nowMs = this.parts.clock.monotonicMs();
    const isBehindLong = this.beganMs === undefined &&
      claims.some((claim) =>
        claim.peek === undefined &&
        (this.parts.longRuns.use(claim.key, claim.slot) || this.access.isBehindLarge(claim, nowMs))
      );
    this.isBehindLong ||= isBehindLong;
    if (isBehindLong) return { isBehindLong };
    (this.#waiting ??= new Map()).set(connection, this.#index);
    return {};
  }

  /** The limit that the run exceeds with this further reply, if any. */
  #overflow(replyBytes: number): string | undefined {
    const { overlay } = this.rows;
    const replies = this.#replyBytes + replyBytes;
    const { replyBytesMax } = this.limits;
    if (replies > replyBytesMax) return `the reply exceeds the limit of ${replyBytesMax} bytes`;
    if (overlay.size > RECORD_ROWS_MAX) {
      return `the command changes more than ${RECORD_ROWS_MAX} rows (keys and pages)`;
    }
    const loggedReplies = this.batch.kind === "write" && this.hasEffects ? replies : 0;
    const excess = overlay.bytes + this.#publishedBytes + loggedReplies - RECORD_BYTES_MAX;
    if (excess <= 0 || excess <= bytesAhead(this.parts, overlay, loggedReplies)) return undefined;
    return `the command's changes and reply exceed the limit of ${RECORD_BYTES_MAX} bytes`;
  }

  /** Any slot can run any unit. It is cheaper where its keys are. */
  #betterSlot(unit: RunnableUnit, index = 0): number | undefined {
    const { owner: { slot: here }, config: { msn } } = this.parts;
    const { grantor, holder } = this.access;
    if (unit.stay || msn === 1 || unit.keys.length === 0) return undefined;
    const { keys } = unit;
    const group = groupOf(keys[0]!);
    if (group !== undefined && holder.isHot(group)) return undefined;
    let lowest = Infinity, hasAny = false;
    for (const key of keys) {
      const slot = slotOfName(key, msn);
      const delegation = slot === here ? grantor.delegationOf(key) : undefined;
      if (delegation?.endLsn === Infinity && delegation.holder < msn) return delegation.holder;
      hasAny ||= slot === here || holder.find(slot)?.has(key) === true;
      lowest = Math.min(lowest, slot);
    }
    if (hasAny || group !== undefined && slotOfName(group, msn) === here) return undefined;
    const isPipelined = index > 0 && this.batch.units[index - 1]!.connection === unit.connection;
    return isPipelined && this.rows.peeker?.carries(keys) ? undefined : lowest;
  }

  #newContext(nowMs: number): Context {
    const { random, subscribers } = this.parts;
    return {
      rows: this.rows,
      limits: this.limits,
      following: this.following,
      nowMs,
      random: () => (this.drawn[this.#index] ??= [])[this.#draws++] ??= random.number(),
      spend: (fuel, bytes) => this.spend(fuel, bytes),
      spent: () => this.#fuel,
      publish: (channel, message, isSharded) => {
        checkChannel(this, channel);
        this.spend(2 + (message.length >> 8));
        const index = this.published.push({ channel, payload: message, isSharded: isSharded === true }) - 1;
        this.#publishedBytes += bytesOfMessage(this.published[index]!);
        this.checkSize();
        this.messages.push((to, record) => to.publish(channel, message, isSharded, { ...record, index }));
        return subscribers().count(channel, isSharded);
      },
      notify: (kind, event, space, key) => {
        if (!subscribers().wants(kind)) return;
        if (kind === KEY_MISS) this.#keyMisses++;
        this.messages.push((to) => to.notify(kind, event, space, key));
      },
      retryAfter: (ready) => {
        let isReady = false;
        void ready.catch(() => {}).then(() => (isReady = true, this.parts.wake()));
        this.rows.misses.push(() => isReady);
        throw MISSED;
      },
    };
  }
}

/** False for a peek at rows that this node has. */
function needsMessages({ peek }: KeyClaim): boolean {
  return peek === undefined || peek.isFetching;
}

function refused(code: KvError["code"], message: string): Required<CommandResult> {
  return {
    result: { $case: "refused", refused: errorToDetail(new KvError(code, `${message}; nothing was done`)) },
  };
}
