/** One run of a batch: executes its commands on an overlay, and says what became of each. */

import { Abort, type Context, Refusal, REPLY_BYTES_MAX } from "../keyspace/context.ts";
import { groupOf } from "../keyspace/groups.ts";
import { ScriptMissing } from "../keyspace/redis/command.ts";
import type { RowName } from "../keyspace/rows.ts";
import { finished, isSteps, type Steps } from "../keyspace/steps.ts";
import { bytesFromBinary } from "../platform/bytes.ts";
import { KvError, messageOf } from "../platform/errors.ts";
import { KEY_BYTES_MAX } from "../platform/limits.ts";
import { rangeOf } from "../ring/keys.ts";
import { errorToDetail } from "../rpc/errors.ts";
import type { Claim, KeyAccess } from "./access.ts";
import type { Atomic, Batch, Subscribers } from "./batch.ts";
import { NAME_BYTES_MAX } from "./holding.ts";
import { bytesOfMessage, type Message } from "./messages.ts";
import { type Name, partOf, slotOfName } from "./names.ts";
import { type Miss, type RunHooks, RunRows } from "./run_rows.ts";
import type { SlotParts } from "./slot.ts";
import type { MessagePlace } from "../../proto/gen/kv/v1/redis.ts";
import type { CommandResult, NotDone } from "../../proto/gen/kv/v1/txn.ts";

/** The work of one command, in units of about a microsecond. */
const COMMAND_UNITS_MAX = 2_000_000;
/** The work between two points at which a command can pause. It must end well within a lease. */
const STEP_UNITS_MAX = 300_000;
/** A command that needs more is long: it is not done, and comes again alone. */
const SHORT_UNITS_MAX = 20_000;
/** So is a front end's command that needs this many names and misses any: their grants take longer than a batch waits. */
export const MANY_NAMES = 1000;
/** And one whose trial takes this much work: each further attempt would repeat that. */
const TRIAL_UNITS_MAX = 5000;
/** A long command lets the event loop turn after this much work. */
const SLICE_UNITS = 5000;
const UNITS_PER_STEP = 0.125;
/** After this much work the rest of a batch is not done, so that other clients get their turn. */
const BATCH_UNITS = 10_000;
/** What one record may hold, with the reply. So a record fits into a replication batch, and into an exchange. */
export const RECORD_BYTES_MAX = 3 << 20;
export const RECORD_ROWS_MAX = 16_384;
/** What a run's rows may take before its end. It is more than a record holds, since a command may delete what it has written. */
const OVERLAY_BYTES_MAX = 32 << 20;

/** Ends a command that belongs at another slot. */
class Redirect extends Abort {
  constructor(readonly slot: number) {
    super("redirected");
  }
}

/** A command's result, or why it is not done. */
type Attempted = Required<CommandResult> | Partial<NotDone>;

/** One instance of each: they are thrown often, and never shown. */
const MISSED = new Abort("a row is missing");
const TOO_LARGE = new Abort("the run does not fit into a record");
const TOO_LONG = new Abort("the command is long");

/** Whether the batch is one long command, whose runs pause. */
export function isLong({ commands }: Batch): boolean {
  return commands.length === 1 && commands[0]!.isLong === true;
}

/** Runs are deterministic: budgets count work, not time. */
export class Run implements RunHooks {
  readonly rows: RunRows;
  readonly results: CommandResult[] = [];
  /** To be sent when the run's record has committed. */
  readonly messages: ((subscribers: Subscribers, record: Omit<MessagePlace, "index">) => void)[] = [];
  /** Those of them that are logged. */
  readonly published: Message[] = [];
  /** Of the commands that are not done because of them. */
  readonly misses: Miss[] = [];
  readonly missedClaims: Claim[] = [];
  /** Of the commands that are done. */
  readonly claims: Claim[] = [];
  readonly isReadOnly: boolean;
  readonly reserves: boolean;
  readonly beganMs: number | undefined;
  isFinished = false;
  /** A command is not done, and shares a key with a long one. */
  isBehindLong = false;
  readonly #steps = this.#executeAll();
  #replyBytes = 0;
  #publishedBytes = 0;
  #units = 0;
  /** The units at which the current command, and its current step, began. */
  #commandStart = 0;
  #stepStart = 0;
  #command: Atomic | undefined;
  /** Of the current command: its keys as a set, its place in the batch, and how many random numbers this run has used. */
  #declared: ReadonlySet<RowName> | undefined;
  #index = 0;
  #draws = 0;
  /** A group whose home is here, and which this run has found the caller entitled to. */
  #heated: Name | undefined;
  /** The connections whose first command that is not done waits for a miss, with that command's place. */
  #waiting: Map<number, number> | undefined;
  /** What the run had before the current command. */
  readonly #before = { messages: 0, published: 0, publishedBytes: 0, isEmpty: true };
  readonly #context: Context;

  /**
   * @param ages those of the commands
   * @param drawn by command: the random numbers of its earlier runs in this batch, which this one repeats and extends
   */
  constructor(
    private readonly parts: SlotParts,
    private readonly access: KeyAccess,
    private readonly batch: Batch,
    private readonly ages: readonly number[],
    private readonly drawn: number[][],
    readonly priority: number,
  ) {
    this.isReadOnly = batch.kind === "read" || batch.kind === "reserve";
    this.reserves = batch.kind === "reserve";
    this.beganMs = isLong(batch) ? parts.clock.monotonicMs() : undefined;
    this.rows = new RunRows(parts, access, this);
    this.#context = this.#newContext();
  }

  get caller(): Batch["caller"] {
    return this.batch.caller;
  }

  get hasEffects(): boolean {
    return this.rows.overlay.size > 0 || this.messages.length > 0;
  }

  /** Runs to the end; a long command, for one slice. Throws KvError if the slot's storage cannot be read. */
  execute(): this {
    this.isFinished = this.#steps.next().done === true;
    return this;
  }

  *#executeAll(): Steps<void> {
    /** A command that is not done holds back the later ones of its connection. */
    let heldBack: Set<number> | undefined;
    for (let i = 0; i < this.batch.commands.length; i++) {
      const command = this.batch.commands[i]!;
      const mustWait = heldBack?.has(command.connection) || this.#units > BATCH_UNITS;
      const attempt = mustWait ? {} : this.#attempt(command, i);
      const result = isSteps(attempt) ? yield* attempt : attempt;
      if ("result" in result) this.results.push(result);
      else {
        (heldBack ??= new Set()).add(command.connection);
        const notDone = { age: this.ages[i]!, needsScript: false, ...result };
        this.results.push({ result: { $case: "notDone", notDone } });
      }
    }
    if (this.#waiting !== undefined && this.batch.commands.length > 1) this.#tryHeldBack(this.#waiting);
  }

  /**
   * Finds the misses of the commands that a miss holds back, which would otherwise take a run each. A trial sees the writes
   * of those before it, since it may name its keys after them, as a queue names jobs after a counter.
   */
  #tryHeldBack(waiting: Map<number, number>): void {
    const { rows, batch: { commands } } = this;
    const lastPlaces = new Map(commands.map(({ connection }, i) => [connection, i]));
    const unitsMax = this.#units + BATCH_UNITS, { pendingLsn } = rows;
    this.#savepoint();
    rows.next(false);
    for (const [i, command] of commands.entries()) {
      const first = waiting.get(command.connection) ?? Infinity;
      if (i < first || first === lastPlaces.get(command.connection)) continue;
      if (this.#units > unitsMax || this.missedClaims.length >= MANY_NAMES) break;
      const claims = this.#try(command, i);
      if (claims === undefined) waiting.delete(command.connection);
      else this.#waitFor(i > first ? claims : []);
    }
    this.#rollBack();
    rows.pendingLsn = pendingLsn;
  }

  /** Runs a command as a trial. Returns its claims; undefined if it will not be done in this batch. */
  #try(command: Atomic, index: number): readonly Claim[] | undefined {
    if (command.keys.length >= MANY_NAMES || this.#betterSlot(command) !== undefined) return undefined;
    this.rows.next(true);
    try {
      const result = this.#begin(command, index);
      if (isSteps(result)) finished(this.#inSlices(result));
    } catch (error) {
      // It may have left a collection half written, which no further trial must see.
      if (error instanceof Refusal || error === TOO_LARGE || error === TOO_LONG) {
        return void this.#waiting?.clear();
      }
      if (error instanceof Redirect || error instanceof ScriptMissing) return undefined;
      // A trial has read wrong values, so it may fail in any other way.
    }
    const nowMs = this.parts.clock.monotonicMs(), { claims, misses } = this.rows;
    if (claims.all.some((claim) => this.access.isStuck(claim, nowMs))) return undefined;
    return misses.length === 0 ? claims.all : [...claims.all, ...this.#prefetch()];
  }

  #prefetch(): Claim[] {
    return this.rows.prefetch(this.#command!.keys.slice(0, RECORD_ROWS_MAX));
  }

  #waitFor(claims: Iterable<Claim>): void {
    for (const miss of this.rows.misses) this.misses.push(miss);
    for (const claim of claims) this.missedClaims.push(claim);
  }

  spend(units: number): void {
    this.#units += units;
    const isOverall = this.#units - this.#commandStart > COMMAND_UNITS_MAX;
    if (!isOverall && this.#units - this.#stepStart <= STEP_UNITS_MAX) return;
    const max = isOverall ? COMMAND_UNITS_MAX : STEP_UNITS_MAX;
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
    const group = groupOf(key);
    if (group === undefined) return key;
    const { keys, stay } = this.#command!;
    if (group === this.#heated && keys[0] !== undefined && groupOf(keys[0]) === group) return group;
    const isDeclared = (this.#declared ??= new Set(keys)).has(key);
    if (isDeclared && this.access.holder.isHot(group)) return group;
    if (keys[0] === undefined || isDeclared || groupOf(keys[0]) !== group) return key;
    const { from, until } = rangeOf(bytesFromBinary(group.slice(1)));
    if (this.caller.refusalOfAll(from, until) !== undefined) return key;
    const home = slotOfName(group, msn);
    // A long command may touch more keys than can be asked for one by one.
    if (home !== owner.slot && (!stay || this.beganMs !== undefined)) throw new Redirect(home);
    if (home !== owner.slot) return key;
    this.access.holder.heat(group, clock.monotonicMs());
    return this.#heated = group;
  }

  /** Runs one command. Unless it is done, it leaves no effect. */
  #attempt(command: Atomic, index: number): Attempted | Steps<Attempted> {
    const slot = this.#betterSlot(command);
    if (slot !== undefined) return { slot };
    this.#savepoint();
    this.rows.next(false);
    let result: Uint8Array | Abort | Steps<Uint8Array>;
    try {
      result = this.#begin(command, index);
    } catch (error) {
      result = this.#abortOf(error);
    }
    return isSteps(result) ? this.#concludeAfter(result) : this.#conclude(result);
  }

  #begin(command: Atomic, index: number): Uint8Array | Steps<Uint8Array> {
    this.#command = command;
    this.#declared = undefined;
    this.#index = index;
    this.#draws = 0;
    this.#commandStart = this.#stepStart = this.#units;
    return command.run(this.#context);
  }

  #savepoint(): void {
    this.rows.overlay.savepoint();
    this.#before.messages = this.messages.length;
    this.#before.published = this.published.length;
    this.#before.publishedBytes = this.#publishedBytes;
    this.#before.isEmpty = this.#replyBytes === 0 && !this.hasEffects;
  }

  #rollBack(): void {
    this.rows.overlay.rollBack();
    this.messages.length = this.#before.messages;
    this.published.length = this.#before.published;
    this.#publishedBytes = this.#before.publishedBytes;
  }

  #abortOf(error: unknown): Abort {
    // The storage has failed, which concerns the whole batch.
    if (error instanceof KvError) throw error;
    // A trial has read wrong values, so it may fail in any way.
    return error instanceof Abort ? error : this.rows.misses.length > 0 ? MISSED : this.#bug(error);
  }

  /** Keeps what the current command has done, or rolls it back. */
  #conclude(outcome: Uint8Array | Abort): Attempted {
    const { rows } = this, before = this.#before;
    const overflow = this.#overflow(outcome instanceof Uint8Array ? outcome.length : 0);
    if (outcome instanceof Uint8Array && rows.misses.length === 0 && overflow === undefined) {
      this.#replyBytes += outcome.length + 8;
      for (const claim of rows.claims.all) this.claims.push(claim);
      return { result: { $case: "done", done: outcome } };
    }
    this.#rollBack();
    if (outcome instanceof Redirect) return { slot: outcome.slot };
    if (outcome instanceof ScriptMissing) return { needsScript: true };
    if (outcome === TOO_LONG) return { isLong: true };
    if (rows.misses.length > 0) return this.#missed(outcome);
    if (outcome instanceof Refusal) return refused(outcome.code, outcome.message);
    // It may fit into a record of its own.
    return overflow !== undefined && before.isEmpty ? refused("too-large", overflow) : {};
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
    for (let sliceStart = this.#commandStart;;) {
      const step = steps.next();
      if (step.done) return step.value;
      if (!this.#endsSlice(sliceStart)) continue;
      sliceStart = this.#units;
      yield;
    }
  }

  /** The command has come to the end of a step. Throws if it is long, and must not pause. */
  #endsSlice(sliceStart: number): boolean {
    this.spend(UNITS_PER_STEP);
    this.#stepStart = this.#units;
    if (this.beganMs !== undefined) return this.#units - sliceStart >= SLICE_UNITS;
    if (this.#units - sliceStart > SHORT_UNITS_MAX) throw TOO_LONG;
    return false;
  }

  /** A bug in a command costs that command, not its batch or its node. */
  #bug(error: unknown): Refusal {
    this.parts.log("error", "a command has failed, which is a bug in kv", {
      error: (error as Error).stack ?? error,
    });
    return new Refusal("internal", `internal error: ${messageOf(error)}`);
  }

  #missed(outcome: Uint8Array | Abort): Attempted {
    const claims: readonly Claim[] = this.rows.claims.all;
    // The keys of a group need one name per slot, however many they are.
    const names = new Map(claims.map((claim) => [partOf(claim.name, claim.slot), claim]));
    const bytes = new Map<number, number>();
    for (const { slot, name } of names.values()) bytes.set(slot, (bytes.get(slot) ?? 0) + name.length);
    bytes.delete(this.parts.owner.slot);
    if (names.size > RECORD_ROWS_MAX || bytes.values().some((sum) => sum > NAME_BYTES_MAX)) {
      const limit = `${RECORD_ROWS_MAX} keys, or ${NAME_BYTES_MAX} bytes of key names in one slot`;
      return refused("too-large", `the command touches more than ${limit}`);
    }
    // A trial that has reached a limit would not get to its further keys.
    const ahead = outcome instanceof Refusal || outcome === TOO_LARGE ? [] : this.#prefetch();
    const { connection, isLong } = this.#command!;
    for (const claim of ahead) names.set(partOf(claim.name, claim.slot), claim);
    const isCostly = names.size >= MANY_NAMES || this.#units - this.#commandStart > TRIAL_UNITS_MAX;
    if (isCostly && isLong === false) return { isLong: true };
    // A long run has pinned its keys already.
    this.#waitFor(this.beganMs === undefined ? [...claims, ...ahead] : names.values());
    if (this.beganMs !== undefined) this.misses.push(...this.rows.clockMisses());
    const isBehindLong = this.beganMs === undefined &&
      claims.some(({ key, slot }) => this.parts.longRuns.use(key, slot));
    this.isBehindLong ||= isBehindLong;
    if (isBehindLong) return { isBehindLong };
    (this.#waiting ??= new Map()).set(connection, this.#index);
    return {};
  }

  /** The limit that the run exceeds with this further reply, if any. */
  #overflow(replyBytes: number): string | undefined {
    const { overlay } = this.rows;
    const replies = this.#replyBytes + replyBytes;
    if (replies > REPLY_BYTES_MAX) return `the reply exceeds the limit of ${REPLY_BYTES_MAX} bytes`;
    if (overlay.size > RECORD_ROWS_MAX) {
      return `the command changes more than ${RECORD_ROWS_MAX} rows (keys and pages)`;
    }
    const logged = overlay.bytes + this.#publishedBytes +
      (this.batch.kind === "write" && this.hasEffects ? replies : 0);
    if (logged <= RECORD_BYTES_MAX) return undefined;
    return `the command's changes and reply exceed the limit of ${RECORD_BYTES_MAX} bytes`;
  }

  /** Any slot can run any command. It is cheaper where its keys are. */
  #betterSlot({ keys, stay }: Atomic): number | undefined {
    const { owner: { slot: here }, config: { msn } } = this.parts;
    const { grantor, holder } = this.access;
    if (stay || keys.length === 0) return undefined;
    const group = groupOf(keys[0]!);
    if (group !== undefined && holder.isHot(group)) return undefined;
    let lowest = Infinity, hasAny = false;
    for (const key of keys) {
      const slot = slotOfName(key, msn);
      const delegation = slot === here ? grantor.delegationOf(key) : undefined;
      if (delegation?.endLsn === Infinity) return delegation.holder;
      hasAny ||= slot === here || holder.find(slot)?.has(key) === true;
      lowest = Math.min(lowest, slot);
    }
    return hasAny || group !== undefined && slotOfName(group, msn) === here ? undefined : lowest;
  }

  #newContext(): Context {
    const { clock, config, random, subscribers } = this.parts;
    return {
      rows: this.rows,
      limits: config,
      nowMs: Math.floor(clock.wallMs()),
      random: () => (this.drawn[this.#index] ??= [])[this.#draws++] ??= random.number(),
      spend: (units) => this.spend(units),
      spent: () => this.#units,
      publish: (channel, message, isSharded) => {
        if (this.isReadOnly) throw new Refusal("invalid", "the command publishes, but was sent as a read");
        if (channel.length > KEY_BYTES_MAX) {
          throw new Refusal(
            "too-large",
            `the channel has ${channel.length} bytes, over the limit of ${KEY_BYTES_MAX}`,
          );
        }
        const refusal = this.caller.refusal("write", bytesFromBinary(channel));
        if (refusal !== undefined) {
          throw new Refusal("forbidden", `a channel has the rights of a key of its name: ${refusal.message}`);
        }
        this.spend(2 + (message.length >> 8));
        const index = this.published.push({ channel, payload: message, isSharded: isSharded === true }) - 1;
        this.#publishedBytes += bytesOfMessage(this.published[index]!);
        this.checkSize();
        this.messages.push((to, record) => to.publish(channel, message, isSharded, { ...record, index }));
        return subscribers().count(channel, isSharded);
      },
      notify: (kind, event, space, key) => {
        if (subscribers().wants(kind)) this.messages.push((to) => to.notify(kind, event, space, key));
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

function refused(code: Refusal["code"], message: string): Required<CommandResult> {
  return {
    result: { $case: "refused", refused: errorToDetail(new KvError(code, `${message}; nothing was done`)) },
  };
}
