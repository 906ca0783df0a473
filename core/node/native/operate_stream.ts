/** Serves `KV.Operate`, the stream that kv's own client uses: batching, flow control and fairness. */

import { databaseRefusal } from "../../acl/rights.ts";
import type {
  Command,
  SessionCommand,
  TransactionCommand,
  WriteCommand,
} from "../../keyspace/native/command.ts";
import { commandOf, COMMANDS, conditionFrom } from "../../keyspace/native/table.ts";
import { assert } from "../../platform/assert.ts";
import { readBinary } from "../../platform/bytes.ts";
import { KvError, messageOf } from "../../platform/errors.ts";
import { type Caller, type Clock, type Incoming, MEMBER, type Replies } from "../../platform/ports.ts";
import { inMicrotask } from "../../platform/microtask.ts";
import { type Runnable, RunQueue } from "../../overload/run_queue.ts";
import { asKvError, errorToDetail } from "../../rpc/errors.ts";
import { REQUEST_ELEMENTS_MAX } from "../../rpc/messages.ts";
import type { Executor, Reader, Writer } from "./executor.ts";
import { OperationMetrics } from "../operation_metrics.ts";
import {
  type ErrorDetail,
  type Operation,
  type OperationBatch,
  Outcome,
  type Reply,
  type ReplyBatch,
  TxnReply,
  TxnRequest,
} from "../../../proto/gen/kv/v1/kv.ts";
import { Reader as WireReader } from "../../../proto/wire.ts";

const EMPTY = new Uint8Array(0);

/** A reply message is sent at this size, so that it stays below the transport's limit. */
const REPLY_BYTES = 256 * 1024;
/** The most that a reply takes besides its value and its error's text. */
const OVERHEAD_BYTES = 64;
/**
 * The limits of a client's stream while no other stream is active: writes in flight, and operations started per turn. A
 * timer resets the count of started operations. It takes up to 2 ms, so it is set before the limit is reached, but only
 * above `untimedMax` operations, because it costs as much as several.
 */
const ALONE = { writesMax: 1024, perTurnMax: 1024, untimedMax: 256 };
/**
 * The limits of a client's stream, on writes in flight and operations per turn, while other streams are active. They
 * are lower than `ALONE`, because the others' operations queue behind this one's.
 */
const SHARED = { writesMax: 192, perTurnMax: 128, untimedMax: 64 };
/**
 * The limits of a client's stream while other streams are active and puts take less than `QUICK_MS`. Queueing then
 * dominates the others' latency, and fewer writes in flight keep the node busy.
 */
const SHARED_QUICK = { ...SHARED, writesMax: 48 };
/** Another stream counts as active for this long after its last message. */
const SHARED_MS = 1000;
/** Commits are fast if a put takes less than this. */
const QUICK_MS = 4;
/** How long commits count as fast after a put that took less than `QUICK_MS`. */
const QUICK_FOR_MS = 10_000;
/**
 * The most reads that one client's stream may have in flight. It is limited, because all could get large values at
 * once.
 */
const WAITING_GETS_MAX = 256;
/**
 * If a client's stream has more reads in flight than this, a read of a slot that is not being served fails at once
 * instead of waiting. Reads of other slots would queue behind it.
 */
const DEFERRED_GETS_MAX = 64;
/**
 * The unsent bytes above which a read transaction's result is dropped, so that the client retries. A transaction cannot
 * put off its reads as a get does.
 */
const UNSENT_BYTES_MAX = 8 << 20;
/**
 * A stream's backlog has ended if no operation has had to wait for this long. The stream does not read ahead, so it
 * cannot see whether further messages wait in its socket.
 */
const CAUGHT_UP_MS = 100;
const EXPIRED = new KvError(
  "unavailable",
  "the node is overloaded, and the operation's time ran out in its queue",
);

/**
 * The state that all native clients' operation streams at a node share: whether several are active, which have unsent
 * replies, and their metrics.
 */
export class Senders {
  readonly metrics = new OperationMetrics();
  #last: OperateStream | undefined = undefined;
  #lastAtMs = -Infinity;
  /** When a message last came from a stream other than the one that sent the latest message. */
  #otherAtMs = -Infinity;
  #quickAtMs = -Infinity;
  /** The streams with unsent replies. */
  #replying: OperateStream[] = [];

  /** Records that a message has arrived, and returns the limits for its stream. */
  sent(by: OperateStream, nowMs: number): typeof ALONE {
    if (by !== this.#last) this.#otherAtMs = this.#lastAtMs;
    this.#last = by;
    this.#lastAtMs = nowMs;
    if (nowMs - this.#otherAtMs >= SHARED_MS) return ALONE;
    return nowMs - this.#quickAtMs < QUICK_FOR_MS ? SHARED_QUICK : SHARED;
  }

  /** Schedules the stream's replies to be sent by the end of this turn. */
  hasReplies(stream: OperateStream): void {
    if (this.#replying.push(stream) === 1) inMicrotask(this.sendReplies);
  }

  readonly sendReplies = (): void => {
    const streams = this.#replying;
    this.#replying = [];
    for (const stream of streams) stream.sendReplies();
  };

  answered(command: Command | undefined, reply: Reply, arrivedMs: number, nowMs: number): void {
    this.metrics.add(command?.code ?? 0, reply, arrivedMs, nowMs);
    const isStored = reply.outcome === Outcome.CREATED || reply.outcome === Outcome.UPDATED;
    if (isStored && nowMs - arrivedMs < QUICK_MS) this.#quickAtMs = nowMs;
  }
}

/**
 * One client's stream of operations. Replies that are ready in the same turn share a message.
 *
 * While the client does not read its replies, no operation starts and no message is read. Only writes in flight add
 * replies then, and those are small.
 */
export class OperateStream implements Incoming<OperationBatch>, Runnable {
  /**
   * The client's messages that still have operations to start, oldest first. `#next` is the index of the next operation
   * in the first one.
   */
  #batches: { readonly batch: OperationBatch; readonly arrivedMs: number }[] = [];
  #next = 0;
  #beginning = false;
  /**
   * The client ID of the last message. It is reused, because a Map finds the identical string much faster than an equal
   * one.
   */
  #clientId = "";
  /**
   * The number of operations that count against the limit per turn. A timer resets it only once it exceeds
   * `untimedMax`, so up to that many may be from earlier turns.
   */
  #begun = 0;
  #awaitsTurn = false;
  #paused = false;
  #replies: Reply[] = [];
  #replyBytes = 0;
  /** When the first of the unsent replies was ready. */
  #repliedMs = 0;
  #flushing = false;
  #blocked = false;
  #closed = false;
  #ended = false;
  /** The number of operations that have started, and have no reply yet. */
  #inFlight = 0;
  #limits = ALONE;
  /** The number of reads among the operations in flight. waitingGets <= inFlight */
  #waitingGets = 0;
  /** The reads that can continue as soon as the client accepts replies. See {@link Reader.resume}. */
  #resumed: (() => void)[] = [];
  readonly #runQueue: RunQueue;
  /** The stream's number among the clients of the process. */
  readonly #client: number;
  /** When the stream's present backlog began. `#waitedMs` is when it last started an operation that had waited. */
  #backlogSinceMs = 0;
  #waitedMs = -Infinity;
  /** Whether the process has hung, so that the queued operations may be stale. */
  #mustWait: ((nowMs: number) => boolean) | undefined = undefined;

  constructor(
    private readonly executor: Pick<Executor, "read" | "write" | "transact" | "session">,
    private readonly clock: Clock,
    private readonly outgoing: Replies<ReplyBatch>,
    private readonly senders = new Senders(),
    private readonly caller: Caller = MEMBER,
  ) {
    this.#runQueue = RunQueue.of(clock);
    this.#client = this.#runQueue.overload.newClient();
  }

  message(batch: OperationBatch): void {
    const arrivedMs = this.clock.monotonicMs();
    this.#limits = this.senders.sent(this, arrivedMs);
    this.#batches.push({ batch, arrivedMs });
    if (arrivedMs - this.#waitedMs > CAUGHT_UP_MS) this.#backlogSinceMs = arrivedMs;
    this.#begin(arrivedMs);
  }

  gated(mustWait: (nowMs: number) => boolean): void {
    this.#mustWait = mustWait;
  }

  proceed(): void {
    this.#begin();
  }

  takeTurn(): void {
    this.#begin();
  }

  drained(): void {
    this.#blocked = false;
    this.#flush();
    this.resume();
    this.#begin();
  }

  ended(): void {
    this.#ended = true;
    this.#flush();
  }

  closed(): void {
    this.#closed = true;
    this.#runQueue.leave(this);
    this.#batches = [];
    this.#replies = [];
    this.#resumed = [];
  }

  /** Continues reads that have waited, as long as the client takes replies. */
  resume(...gets: (() => void)[]): void {
    this.#resumed.push(...gets);
    while (!this.#blocked && this.#resumed.length > 0) this.#resumed.shift()!();
  }

  reply(reply: Reply, command: Command | undefined, arrivedMs: number): void {
    assert(this.#inFlight > 0, "each operation is answered once");
    this.#inFlight--;
    if (command?.access === "read") this.#waitingGets--;
    if (this.#closed) return;
    if (this.#replies.length === 0) this.#repliedMs = this.clock.monotonicMs();
    this.senders.answered(command, reply, arrivedMs, this.#repliedMs);
    this.#replies.push(reply);
    this.#replyBytes += bytesOf(reply);
    if (this.#replyBytes >= REPLY_BYTES) this.#flush();
    if (!this.#flushing) this.senders.hasReplies(this);
    this.#flushing = true;
  }

  sendReplies(): void {
    this.#flushing = false;
    this.#flush();
    // First the other streams' replies are sent, and the acknowledged writes are applied.
    if (this.#paused) inMicrotask(() => this.#begin());
  }

  /** Starts as many operations as the limits allow. While any are left, no further message is read. */
  #begin(nowMs = this.clock.monotonicMs()): void {
    if (this.#beginning || this.#closed) return;
    // The gate checks each message that it delivers, so only operations that have waited need a check here.
    if (this.#paused && this.#mustWait?.(nowMs)) return;
    this.#beginning = true;
    try {
      while (this.#batches.length > 0 && this.#mayBegin(nowMs)) this.#beginNext(nowMs);
    } finally {
      this.#beginning = false;
    }
    if (this.#begun > this.#limits.untimedMax && !this.#awaitsTurn) this.#awaitTurn();
    const rest = this.#batches.length > 0;
    if (rest === this.#paused) return;
    this.#paused = rest;
    if (rest) this.outgoing.pause();
    else this.outgoing.resume();
  }

  #mayBegin(nowMs: number): boolean {
    return !this.#blocked && this.#inFlight - this.#waitingGets < this.#limits.writesMax &&
      this.#waitingGets < WAITING_GETS_MAX && this.#begun < this.#limits.perTurnMax &&
      this.#runQueue.mayStart(this, nowMs);
  }

  #awaitTurn(): void {
    this.#awaitsTurn = true;
    this.clock.after(0, () => {
      this.#awaitsTurn = false;
      this.#begun = 0;
      this.#begin();
    });
  }

  /** Starts operations of the oldest queued message, as far as the stream's limits allow. */
  #beginNext(nowMs: number): void {
    if (this.#paused) {
      this.#waitedMs = nowMs;
      this.#runQueue.overload.served(this.#client, this.#backlogSinceMs, nowMs);
    }
    const { batch, arrivedMs } = this.#batches[0]!;
    const told = readBinary(batch.clientId);
    if (told !== this.#clientId) this.#clientId = told;
    const clientId = this.#clientId;
    const { operations, lowestUnfinished } = batch;
    while (this.#next < operations.length && this.#mayBegin(nowMs)) {
      const operation = operations[this.#next++]!;
      this.#begun++;
      const command = commandOf(operation.kind);
      const untilMs = operation.timeLeftMs === 0 ? Infinity : arrivedMs + operation.timeLeftMs;
      const reply = new PendingOperation(this, operation.id, command, arrivedMs, untilMs);
      this.#inFlight++;
      if (command === undefined) {
        reply.failed(
          new KvError("invalid", `this server does not know the operation kind ${operation.kind}`),
        );
        continue;
      }
      if (command.access === "read") this.#waitingGets++;
      const refusal = this.#refusal(command, operation);
      if (refusal !== undefined) reply.failed(refusal);
      else if (untilMs <= nowMs) reply.failed(EXPIRED);
      else if ("action" in command) this.#session(command, operation, reply);
      else if (command.run === undefined) {
        void this.#transact(command, operation, clientId, lowestUnfinished, reply);
      } else if (command.access === "write") {
        this.#write(command, operation, clientId, lowestUnfinished, reply);
      } else {
        const mayWait = this.#waitingGets <= DEFERRED_GETS_MAX;
        this.executor.read(command, operation.key, reply, mayWait, operation.db);
      }
    }
    if (this.#next < operations.length) return;
    this.#batches.shift();
    this.#next = 0;
  }

  /** Why the caller may not run the operation. A transaction checks the rights to its keys itself. */
  #refusal(command: Command, { key, db = 0 }: Operation): KvError | undefined {
    const { access } = command;
    const isTransaction = command.run === undefined && !("action" in command);
    const ofKey = isTransaction ? undefined : this.caller.refusal(access, key);
    return ofKey ?? databaseRefusal(this.caller, db);
  }

  #write(
    command: WriteCommand,
    operation: Operation,
    batchId: string,
    lowestUnfinished: number,
    reply: PendingOperation,
  ): void {
    const { key, value, sequence, retry, ttlMs } = operation;
    try {
      const condition = conditionFrom(operation.condition);
      const clientId = sequence > 0 ? batchId : "";
      this.executor.write({
        command,
        db: operation.db ?? 0,
        key,
        value,
        condition,
        clientId,
        sequence,
        lowestUnfinished,
        retry,
        ttlMs,
        isLock: isLock(operation),
        session: operation.session && readBinary(operation.session),
      }, reply);
    } catch (error) {
      reply.failed(asKvError(error));
    }
  }

  #session(
    command: SessionCommand,
    { key, session = EMPTY, ttlMs }: Operation,
    reply: PendingOperation,
  ): void {
    this.executor.session(command, key, readBinary(session), ttlMs).then(
      (outcome) => reply.done(outcome, 0, 0),
      (error) => reply.failed(asKvError(error)),
    );
  }

  async #transact(
    command: TransactionCommand,
    operation: Operation,
    batchId: string,
    lowestUnfinished: number,
    reply: PendingOperation,
  ): Promise<void> {
    const { key, sequence, retry } = operation;
    let result: TxnReply;
    try {
      result = await this.executor.transact({
        db: operation.db ?? 0,
        key,
        request: transactionOf(operation, command),
        identity: { clientId: sequence > 0 ? batchId : "", sequence, lowestUnfinished, retry },
        caller: this.caller,
        untilMs: reply.untilMs,
        isAbandoned: () => this.#closed,
      });
    } catch (error) {
      return reply.failed(asKvError(error));
    }
    const value = TxnReply.encode(result).finish();
    if (command.access === "read" && this.#blocked && this.#replyBytes + value.length > UNSENT_BYTES_MAX) {
      return reply.failed(new KvError("unavailable", "the client has not taken its earlier replies"));
    }
    reply.done(result.outcome, 0, 0, value);
  }

  #flush(): void {
    while (!this.#closed && !this.#blocked && this.#replies.length > 0) {
      this.#blocked = !this.outgoing.send({ nodeId: "", replies: this.#takeReplies() });
    }
    const rest = this.#inFlight + this.#batches.length + this.#replies.length;
    if (this.#ended && rest === 0) this.outgoing.end();
  }

  /** The replies of the next message. */
  #takeReplies(): Reply[] {
    let bytes = 0;
    let count = 0;
    while (count < this.#replies.length && bytes < REPLY_BYTES) bytes += bytesOf(this.#replies[count++]!);
    this.#replyBytes -= bytes;
    const taken = this.#replies;
    this.#replies = taken.splice(count);
    return taken;
  }
}

function bytesOf({ value, error }: Reply): number {
  return value.length + (error?.message.length ?? 0) + OVERHEAD_BYTES;
}

/** Decodes the transaction in an operation. Throws KvError `invalid` unless it is a request of the operation's kind. */
function transactionOf(operation: Operation, { access }: TransactionCommand): TxnRequest {
  const { value, condition, ttlMs, session } = operation;
  if (session !== undefined) throw new KvError("invalid", "a transaction cannot attach keys to a session");
  let request: TxnRequest;
  try {
    request = TxnRequest.decode(new WireReader(value, REQUEST_ELEMENTS_MAX));
  } catch (error) {
    throw new KvError("invalid", `the operation's value is not a TxnRequest: ${messageOf(error)}`);
  }
  if ((request.writes.length > 0) !== (access === "write")) {
    throw new KvError(
      "invalid",
      "send a transaction with writes as TRANSACTION, and others as READ_TRANSACTION",
    );
  }
  if (condition === undefined && ttlMs === 0 && request.writeId === undefined) return request;
  throw new KvError(
    "invalid",
    "conditions and TTLs of a transaction belong in its TxnRequest, and its write id in the operation",
  );
}

/** Turns the result of an operation into its reply. */
class PendingOperation implements Writer, Reader {
  constructor(
    private readonly stream: OperateStream,
    private readonly id: number,
    private readonly command: Command | undefined,
    private readonly arrivedMs: number,
    readonly untilMs: number,
  ) {}

  resume(read: () => void): void {
    this.stream.resume(read);
  }

  found(value: Uint8Array, version: number, ttlMs: number): void {
    this.#reply(0, true, value, version, 0, ttlMs);
  }

  notFound(): void {
    this.#reply(0, false, EMPTY, 0, 0);
  }

  done(outcome: number, version: number, epoch: number, value: Uint8Array = EMPTY): void {
    this.#reply(outcome, value !== EMPTY, value, version, epoch);
  }

  failed(error: KvError): void {
    this.#reply(0, false, EMPTY, 0, 0, 0, errorToDetail(error));
  }

  #reply(
    outcome: number,
    found: boolean,
    value: Uint8Array,
    version: number,
    epoch: number,
    ttlMs = 0,
    error?: ErrorDetail,
  ): void {
    const { id } = this;
    this.stream.reply(
      { id, outcome, found, value, version, epoch, error, ttlMs },
      this.command,
      this.arrivedMs,
    );
  }
}

/** Whether the operation takes or renews a lock. Only a conditional put with a TTL can. */
function isLock({ kind, condition, ttlMs, isLock }: Operation): boolean {
  return isLock === true && kind === COMMANDS.put.code && condition !== undefined && ttlMs !== 0;
}
