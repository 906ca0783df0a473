/** The stream of one Redis front end and user. Any user may open it, so it trusts no field and bounds all that it keeps. */

import { databaseRefusal } from "../../acl/rights.ts";
import {
  type ArrivalTime,
  DirectPath,
  type DirectResult,
  type ForwardReason,
  type OpenBatch,
} from "../../keyspace/redis/direct_path.ts";
import { UNITS_MAX } from "../../keyspace/redis/unit.ts";
import { bytesFromBinary, readBinary } from "../../platform/bytes.ts";
import { KvError } from "../../platform/errors.ts";
import { CHANNEL_NAME_BYTES_MAX, KEY_BYTES_MAX } from "../../platform/limits.ts";
import { Pacer, SLICE_MS } from "../../platform/pacer.ts";
import type { Caller, Cancel, Clock, Incoming, Replies } from "../../platform/ports.ts";
import { inMicrotask } from "../../platform/microtask.ts";
import { readName } from "../../platform/names.ts";
import { checkDatabase } from "../../platform/spaces.ts";
import { distinct } from "../../platform/text_map.ts";
import { confirmAll } from "../../replication/confirmations.ts";
import { NO_IDENTITY, type WriteIdentity } from "../../replication/write.ts";
import { checkSlots } from "../../ring/keys.ts";
import { asKvError, errorToDetail } from "../../rpc/errors.ts";
import { Outcome } from "../../storage/log/record.ts";
import type { Batch, BatchReply, BatchWaiter, RunnableUnit } from "../../txn/batch.ts";
import type { Transactions } from "../../txn/transactions.ts";
import type { OperationMetrics } from "../operation_metrics.ts";
import type { WriteIdValidator } from "../write_ids.ts";
import { DirectRead, RunnableRedisUnit } from "./runnable_unit.ts";
import { Audience, type Channels } from "./channels.ts";
import type { KeyWaits } from "./key_waits.ts";
import type { MessageHistory } from "./message_history.ts";
import type { NamedClients } from "./named_clients.ts";
import { Placeholders } from "./placeholders.ts";
import type { RunningTimes } from "./running_times.ts";
import { SendBuffer } from "./send_buffer.ts";
import { TrackedKeys, type TrackingParts } from "./tracked_keys.ts";
import type { Surveys } from "./surveys.ts";
import { Uploads, type UploadTotals } from "./uploads.ts";
import {
  BatchKind,
  type Census,
  type Completion,
  type KeyPosition,
  type MessagePlace,
  type PlaceholderRequest,
  type Published,
  type RedisBatch,
  type RedisEvents,
  type RedisRequest,
  type RedisRequests,
  type RedisUnit,
  type Subscription,
  type Subscriptions,
  type Topic,
} from "../../../proto/gen/kv/v1/redis.ts";
import type { CommandResult } from "../../../proto/gen/kv/v1/txn.ts";

/**
 * The most batches that one front end's stream may have in flight at this node. At this limit, or at that on their
 * bytes, its further requests wait.
 */
const BATCHES_MAX = 2048;
const BATCH_BYTES_MAX = 32 << 20;
/**
 * The memory limit for one front end stream's requests to be told when a key changes, which blocking commands make.
 * Each counts its key and {@link WAIT_BYTES}.
 */
const WAIT_BYTES_MAX = 32 << 20;
const WAIT_BYTES = 256;
/**
 * After this much work a stream lets the event loop turn. The timer for that is set at `UNTIMED_MS` already, because it
 * takes up to 2 ms.
 */
const TURN_MS = 10;
const UNTIMED_MS = 3;

const KINDS: ReadonlyMap<BatchKind, Batch["kind"]> = new Map([
  [BatchKind.READ_BATCH, "read"],
  [BatchKind.WRITE_BATCH, "write"],
  [BatchKind.INQUIRY, "inquiry"],
]);
const LATE = new KvError("unavailable", "the command has reached the node too late; nothing was done");
const UNREAD = new KvError("outcome-unknown", "the front end has not read its earlier replies");

/** The dependencies that all streams of a node share. */
export interface ConnectionParts extends TrackingParts {
  readonly nodeId: string;
  readonly clock: Clock;
  readonly transactions: Pick<Transactions, "run" | "open" | "read" | "keepPlace">;
  readonly surveys: Surveys;
  readonly validator: WriteIdValidator;
  readonly metrics: Pick<OperationMetrics, "addRedis">;
  readonly runningTimes: RunningTimes;
  readonly channels: Channels;
  readonly waits: Pick<KeyWaits, "add">;
  readonly uploadTotals: UploadTotals;
  readonly largeRows: number;
  readonly clients: NamedClients;
  readonly history: Pick<MessageHistory, "places" | "after">;
}

/**
 * The node's end of one router's stream. Requests start in order. While the front end does not read its replies, none
 * starts and no message is read.
 */
export class RouterConnection extends DirectPath implements Incoming<RedisRequests> {
  readonly #unsent: SendBuffer;
  readonly #uploads: Uploads;
  readonly #tracked: TrackedKeys;
  readonly #placeholders: Placeholders;
  readonly #audience: Audience;
  /**
   * The front end's messages that still have requests to start, oldest first. `#next` is the index of the next request
   * in the first one.
   */
  #queue: { readonly requests: readonly RedisRequest[]; readonly cameAtMs: number }[] = [];
  #next = 0;
  #batches = 0;
  #batchBytes = 0;
  /** For each pending request to be told when a key changes, the function that cancels it, by request ID. */
  readonly #waits = new Map<number, Cancel>();
  #waitBytes = 0;
  /** How long this stream has worked since it last let the event loop turn. */
  #busyMs = 0;
  #cancelTurn: Cancel | undefined;
  #hasGap = false;
  #isPaused = false;
  #isEnded = false;
  #isClosed = false;

  constructor(
    private readonly parts: ConnectionParts,
    private readonly outgoing: Replies<RedisEvents>,
    private readonly caller: Caller,
  ) {
    super();
    this.#unsent = new SendBuffer(outgoing, parts.clock, () => this.#advance());
    this.#tracked = new TrackedKeys(parts, caller, this.#unsent);
    this.#uploads = new Uploads(parts);
    this.#placeholders = new Placeholders(parts.transactions, caller);
    this.#audience = new Audience(
      caller,
      (message) => this.#publish(message),
      (pattern) => this.#unsent.addGap(bytesFromBinary(pattern)),
    );
    this.#unsent.greet(parts.nodeId);
  }

  get isFree(): boolean {
    return this.#queue.length === 0 && this.#mayStart();
  }

  read(
    slot: number,
    message: RedisUnit,
    moment: ArrivalTime,
    mayFollow: boolean,
  ): DirectResult<Completion> | ForwardReason {
    const unit = new DirectRead(message, this.parts.runningTimes);
    const result = this.#read(slot, unit, moment, mayFollow);
    return typeof result === "string" ? result : { value: unit.completion!, confirm: result.confirm };
  }

  positions(slot: number, message: RedisUnit, moment: ArrivalTime): DirectResult<Uint8Array> | undefined {
    const result = this.#read(slot, new RunnableRedisUnit(message), moment, false);
    return typeof result === "string" ? undefined : result;
  }

  #read(
    slot: number,
    unit: RunnableRedisUnit,
    moment: ArrivalTime,
    mayFollow: boolean,
  ): DirectResult<Uint8Array> | ForwardReason {
    const { transactions, metrics, clock } = this.parts;
    const startMs = moment.nowMs;
    const result = transactions.read(slot, this.caller, unit, startMs, mayFollow);
    this.#workedSince(moment);
    if (typeof result === "string") return result;
    const { reply: value, unconfirmed } = result;
    if (unconfirmed === undefined) {
      metrics.addRedis("read", undefined, startMs, moment.nowMs, unit.bundled);
      return { value, confirm: undefined };
    }
    const confirm = (done: (error?: KvError) => void) =>
      confirmAll(unconfirmed, { failed: done }, () => {
        metrics.addRedis("read", undefined, startMs, clock.recentMs(), unit.bundled);
        done();
      });
    return { value, confirm };
  }

  open(id: number, request: RedisBatch, moment: ArrivalTime): OpenBatch<RedisUnit> | undefined {
    const { transactions } = this.parts;
    try {
      const batch = this.#validated(id, request);
      const flight = this.#admit(id, request, batch, moment.nowMs);
      const open = transactions.open(batch, flight, moment.nowMs);
      this.#workedSince(moment);
      return open && new OpenRedisBatch(open, (unit, moment) => {
        const bytes = bytesOfUnit(unit);
        flight.bytes += bytes;
        this.#batchBytes += bytes;
        open.add(new RunnableRedisUnit(unit, this.parts.runningTimes), moment);
        this.#workedSince(moment);
      });
    } catch (error) {
      return void this.#fail(id, asKvError(error));
    }
  }

  message({ requests }: RedisRequests): void {
    if (requests.length > 0) this.#queue.push({ requests, cameAtMs: this.parts.clock.recentMs() });
    this.#advance();
  }

  drained(): void {
    this.#unsent.drained();
    this.#advance();
  }

  ended(): void {
    this.#isEnded = true;
    this.#advance();
  }

  closed(): void {
    this.#isClosed = true;
    this.#queue = [];
    this.#cancelTurn?.();
    this.#unsent.close();
    this.#uploads.close();
    this.#tracked.close();
    this.#placeholders.close();
    this.parts.surveys.remove(this);
    for (const end of this.#waits.values()) end();
    this.parts.channels.remove(this.#audience);
    this.parts.clients.remove(this);
  }

  #advance(): void {
    const { clock } = this.parts;
    const startMs = clock.monotonicMs() - this.#busyMs;
    while (this.#queue.length > 0 && this.#mayStart() && !this.#unsent.isBacklogged) {
      const { requests, cameAtMs } = this.#queue[0]!;
      const request = requests[this.#next++]!;
      if (this.#next === requests.length) {
        this.#queue = this.#queue.slice(1);
        this.#next = 0;
      }
      try {
        this.#start(request, cameAtMs);
      } catch (error) {
        this.#uploads.release(request.id);
        this.#fail(request.id, asKvError(error));
      }
      this.#busyMs = clock.monotonicMs() - startMs;
    }
    if (this.#isClosed) return;
    this.#awaitTurn();
    const hasRest = this.#queue.length > 0;
    if (hasRest !== this.#isPaused) this.outgoing[hasRest ? "pause" : "resume"]();
    this.#isPaused = hasRest;
    if (!this.#isEnded || hasRest || this.#batches > 0) return;
    this.#unsent.flush();
    if (this.#unsent.bytes === 0) this.outgoing.end();
  }

  #mayStart(): boolean {
    return !this.#unsent.isBlocked && this.#batches < BATCHES_MAX && this.#batchBytes < BATCH_BYTES_MAX &&
      this.#busyMs < TURN_MS;
  }

  #workedSince(moment: ArrivalTime): void {
    const nowMs = this.parts.clock.monotonicMs();
    this.#busyMs += nowMs - moment.nowMs;
    moment.nowMs = nowMs;
    this.#awaitTurn();
  }

  #awaitTurn(): void {
    if (this.#busyMs >= UNTIMED_MS) this.#cancelTurn ??= this.parts.clock.after(0, this.#nextTurn);
  }

  readonly #nextTurn = (): void => {
    this.#cancelTurn = undefined;
    this.#busyMs = 0;
    this.#advance();
  };

  #start({ id, body }: RedisRequest, cameAtMs: number): void {
    switch (body?.$case) {
      case "batch":
        return this.#run(id, body.batch, cameAtMs);
      case "wait":
        return this.#wait(id, body.wait);
      case "placeholder":
        return this.#keepPlace(id, body.placeholder);
      case "unitPart":
        this.#uploads.add(id, body.unitPart);
        return this.#progress(id);
      case "endWait":
        this.#uploads.release(id);
        return this.#waits.get(id)?.();
      case "subscribe":
        return this.#subscribe(id, body.subscribe);
      case "track":
        return this.#tracked.update(
          body.track,
          (slots) => this.#unsent.add(id, { $case: "served", served: { slots } }, 4 * slots.length),
        );
      case "attendance":
        return this.parts.surveys.attend(
          this,
          this.caller,
          body.attendance,
          (question) => this.#unsent.add(id, { $case: "question", question }, question.length),
        );
      case "survey":
        return void this.parts.surveys.ask(this, this.caller, body.survey).then(([attendances, bytes]) =>
          this.#unsent.isFullFor(bytes)
            ? this.#fail(id, UNREAD)
            : this.#unsent.add(id, { $case: "answers", answers: { attendances } }, bytes)
        );
      case "resume":
        return this.#resume(id, body.resume);
      case "namedClient":
        this.parts.clients.set(this, this.caller, body.namedClient);
        return this.#unsent.add(id, { $case: "clients", clients: { clients: [] } });
      case "listClients": {
        const { clients, bytes } = this.parts.clients.list(this.caller, body.listClients);
        return this.#unsent.add(id, { $case: "clients", clients: { clients } }, bytes);
      }
      case "census":
        return this.#census(id, body.census);
      default:
        throw new KvError("invalid", "this server does not know the request");
    }
  }

  #checkDeadline(request: RedisBatch | PlaceholderRequest): void {
    if (request.deadlineMs !== undefined && this.parts.clock.recentMs() > request.deadlineMs) throw LATE;
  }

  #keepPlace(id: number, request: PlaceholderRequest): void {
    checkSlots([request.slot], this.parts.msn);
    this.#checkDeadline(request);
    this.#unsent.add(id, { $case: "placeholderAge", placeholderAge: this.#placeholders.update(request) });
  }

  #run(id: number, request: RedisBatch, cameAtMs: number): void {
    this.#checkDeadline(request);
    const batch = this.#validated(id, request);
    this.parts.transactions.run(batch, this.#admit(id, request, batch, cameAtMs));
  }

  /** Counts the batch as in flight, until it has its reply. */
  #admit(id: number, request: RedisBatch, batch: Batch, cameAtMs: number): BatchWaiter & { bytes: number } {
    const bytes = request.units.reduce((sum, unit) => sum + bytesOfUnit(unit), 0);
    const endAttribution = this.#tracked.expect(request);
    const { committing } = this.#placeholders;
    const finish = (reply: BatchReply | KvError) => {
      endAttribution?.();
      committing.delete(batch);
      this.#batches--;
      this.#uploads.release(id);
      this.#batchBytes -= flight.bytes;
      this.#count(batch, reply, cameAtMs);
      if (reply instanceof KvError) this.#fail(id, reply);
      else this.#reply(id, reply);
      // Commits call back in the middle of the owner's bookkeeping.
      if (this.#isPaused || this.#isEnded) inMicrotask(() => this.#advance());
    };
    this.#batches++;
    this.#batchBytes += bytes;
    const logged = (results: readonly CommandResult[]) => void committing.set(batch, results);
    const flight = { bytes, done: finish, failed: finish, logged, progress: () => this.#progress(id) };
    return flight;
  }

  #progress(id: number): void {
    this.#unsent.add(0, { $case: "progress", progress: id });
  }

  #validated(
    id: number,
    { slot, kind: wireKind, units, clientId, sequence, requestHash }: RedisBatch,
  ): Batch {
    const kind = KINDS.get(wireKind);
    checkSlots([slot], this.parts.msn);
    if (kind === undefined) {
      throw new KvError("invalid", `this server does not know the batch kind ${wireKind}`);
    }
    if (units.length > UNITS_MAX || (units.length === 0) !== (kind === "inquiry")) {
      throw new KvError("invalid", `a batch has 1 to ${UNITS_MAX} units, and an inquiry has none`);
    }
    let identity: WriteIdentity = NO_IDENTITY;
    if (kind !== "read") {
      // Without the retry flag, a slot that has forgotten the client says so, which an inquiry must tell from other failures.
      identity = { clientId: readName(clientId), sequence, lowestUnfinished: sequence, retry: false };
      if (sequence === 0 || requestHash === 0) {
        throw new KvError("invalid", "a write needs a sequence and a hash");
      }
      const fault = this.parts.validator.fault(identity);
      if (fault !== undefined) throw fault;
    }
    const uploaded = units.length === 1 ? this.#uploads.unitOf(id, units[0]!) : undefined;
    const { caller } = this;
    // `map` would return another kind of array once V8 has optimized it, and all its readers would be compiled again.
    const runnable: RunnableUnit[] = [];
    for (const unit of units) {
      const each: RunnableUnit = uploaded ?? new RunnableRedisUnit(unit, this.parts.runningTimes);
      if (unit.hasPlaceholder) {
        const placeholder = this.#placeholders.find(slot, unit.connection);
        each.place = { placeholder, isLast: unit.endsPlaceholder === true };
      }
      runnable.push(each);
    }
    const isAbandoned = this.#isAbandoned;
    const placeholderOf = (connection: number) => this.#placeholders.find(slot, connection);
    return {
      kind,
      slot,
      caller,
      units: runnable,
      identity,
      requestHash,
      untilMs: Infinity,
      isAbandoned,
      placeholderOf,
    };
  }

  readonly #isAbandoned = (): boolean => this.#isClosed;

  #reply(id: number, { outcome, results }: BatchReply): void {
    if (outcome === Outcome.NotDone) return this.#unsent.add(id, { $case: "neverRuns", neverRuns: true });
    if (outcome === Outcome.Done) return this.#unsent.add(id, { $case: "allEmpty", allEmpty: true });
    const bytes = results.reduce((sum, result) => sum + bytesOfResult(result), 0);
    if (this.#unsent.isFullFor(bytes)) return this.#fail(id, UNREAD);
    this.#unsent.add(id, { $case: "results", results: { results: [...results] } }, bytes);
  }

  #fail(id: number, error: KvError): void {
    this.#unsent.add(id, { $case: "error", error: errorToDetail(error) }, 3 * error.message.length);
  }

  /** Adds the batch's units to the metrics. A unit that is not done is left out, and counted when it runs. */
  #count({ kind, units }: Batch, reply: BatchReply | KvError, cameAtMs: number): void {
    const { metrics, clock } = this.parts;
    const access = kind === "read" ? "read" : "write";
    const nowMs = clock.recentMs();
    if (reply instanceof KvError) {
      const error = errorToDetail(reply);
      return units.forEach(() => metrics.addRedis(access, error, cameAtMs, nowMs));
    }
    if (kind === "inquiry") return;
    reply.results.forEach(({ result }, index) => {
      if (result?.$case === "notDone") return;
      const error = result?.$case === "refused" ? result.refused : undefined;
      metrics.addRedis(access, error, cameAtMs, nowMs, units[index]?.bundled);
    });
  }

  #wait(id: number, { db, key, position }: KeyPosition): void {
    checkDatabase(db);
    const refusal = this.caller.refusal("read", key) ?? databaseRefusal(this.caller, db);
    if (refusal !== undefined) throw refusal;
    this.#waits.get(id)?.();
    // Such a key never exists, so its wait never fires.
    if (key.length > KEY_BYTES_MAX) return;
    const bytes = key.length + WAIT_BYTES;
    if (this.#waitBytes + bytes > WAIT_BYTES_MAX) {
      const limit = `the limit of ${WAIT_BYTES_MAX} bytes; each counts ${WAIT_BYTES} and its name`;
      throw new KvError("too-large", `the keys that this user's clients are blocked on exceed ${limit}`);
    }
    const cancel = this.parts.waits.add(db, readBinary(key), position, (result) => {
      this.#waits.get(id)?.();
      if (result instanceof KvError) this.#fail(id, result);
      else this.#unsent.add(id, { $case: "changed", changed: result });
    });
    if (cancel === undefined) return;
    this.#waitBytes += bytes;
    this.#waits.set(id, () => {
      cancel();
      this.#waits.delete(id);
      this.#waitBytes -= bytes;
    });
  }

  #subscribe(id: number, { subscriptions, keyspaceEvents }: Subscriptions): void {
    if (subscriptions.length > UNITS_MAX) {
      throw new KvError("invalid", `a request has at most ${UNITS_MAX} names`);
    }
    const { channels } = this.parts;
    const refused = subscriptions.flatMap((each) => {
      const error = channels.set(this.#audience, each.topic, readBinary(each.name), each.count);
      return error === undefined ? [] : [{ ...each, error: errorToDetail(error) }];
    });
    channels.setKeyspaceEvents(this.#audience, keyspaceEvents);
    // A place says that all messages before it were sent. The router asks again within a second.
    const places = channels.isBehind ? [] : this.parts.history.places();
    this.#unsent.add(
      id,
      { $case: "refused", refused: { subscriptions: refused, keyspaceEvents: "", places } },
      bytesOfAll(refused) + 32 * places.length,
    );
  }

  #resume(id: number, known: MessagePlace): void {
    checkSlots([known.slot], this.parts.msn);
    const { epoch, messages } = this.parts.history.after(known);
    const resumed = { epoch, isComplete: messages !== undefined };
    this.parts.channels.afterDeliveries(() => this.#unsent.add(id, { $case: "resumed", resumed }));
    for (const { channel, payload, isSharded, place } of messages ?? []) {
      this.parts.channels.publish(channel, payload, isSharded, place, this.#audience);
    }
  }

  #census(id: number, { topic, names, pattern }: Census): void {
    if ((pattern?.length ?? 0) > CHANNEL_NAME_BYTES_MAX) {
      throw new KvError("too-large", `the pattern is over the limit of ${CHANNEL_NAME_BYTES_MAX} bytes`);
    }
    const given = distinct(names.map((name) => readBinary(name)));
    const steps = this.parts.channels.census(this.caller, topic, given, pattern && readBinary(pattern));
    void this.#finishCensus(id, topic, steps);
  }

  /** Replies at once, unless the pattern is costly to match. */
  async #finishCensus(id: number, topic: Topic, steps: ReturnType<Channels["census"]>): Promise<void> {
    const pacer = new Pacer(this.parts.clock, SLICE_MS);
    while (!this.#isClosed) {
      const step = steps.next();
      if (step.done) return this.#sendCensus(id, topic, step.value);
      if (pacer.isDue) await pacer.pause();
    }
  }

  #sendCensus(id: number, topic: Topic, counts: readonly [name: string, count: number][]): void {
    const subscriptions = counts.map(([name, count]) => ({
      topic,
      name: bytesFromBinary(name),
      count,
      error: undefined,
    }));
    this.#unsent.add(
      id,
      { $case: "census", census: { subscriptions, keyspaceEvents: "", places: [] } },
      bytesOfAll(subscriptions),
    );
  }

  #publish(published: Published): void {
    const { name, channel, payload } = published;
    const bytes = name.length + channel.length + payload.length;
    const isFull = this.#unsent.isFullFor(bytes);
    if (!isFull) this.#unsent.add(0, { $case: "published", published }, bytes);
    else if (!this.#hasGap) this.#unsent.addGap();
    this.#hasGap = isFull;
  }
}

class OpenRedisBatch implements OpenBatch<RedisUnit> {
  constructor(
    private readonly batch: Omit<OpenBatch<never>, "add">,
    readonly add: OpenBatch<RedisUnit>["add"],
  ) {}

  hasRoomFor(connection: number): boolean {
    return this.batch.hasRoomFor(connection);
  }

  close(): void {
    this.batch.close();
  }
}

/** About the memory that a decoded unit takes. */
function bytesOfUnit({ calls, watched, scripts }: RedisUnit): number {
  let bytes = 256;
  for (const args of calls) for (const arg of args) bytes += arg.length + 64;
  for (const { key } of watched) bytes += key.length + 64;
  for (const text of scripts) bytes += text.length + 64;
  return bytes + 64 * calls.length;
}

function bytesOfResult({ result }: CommandResult): number {
  if (result?.$case === "done") return result.done.length + 16;
  return 48 + (result?.$case === "refused" ? 3 * result.refused.message.length : 0);
}

function bytesOfAll(subscriptions: readonly Subscription[]): number {
  return subscriptions.reduce(
    (sum, { name, error }) => sum + name.length + 3 * (error?.message.length ?? 0) + 48,
    0,
  );
}
