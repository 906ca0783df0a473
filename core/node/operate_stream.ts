/** The front end for `KV.Operate`, the stream that kv's own client uses: batching, flow control and fairness. */

import type { Command, Condition, WriteCommand } from "../keyspace/command.ts";
import { commandOf } from "../keyspace/commands.ts";
import { assert } from "../platform/assert.ts";
import { readBinary } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";
import { type Caller, type Clock, type Incoming, MEMBER, type Replies } from "../platform/ports.ts";
import { asKvError, errorToDetail } from "../rpc/errors.ts";
import type { Executor, Reader, Writer } from "./executor.ts";
import { OperationMetrics } from "./operation_metrics.ts";
import {
  type Condition as WireCondition,
  type ErrorDetail,
  type Operation,
  type OperationBatch,
  Outcome,
  type Reply,
  type ReplyBatch,
} from "../../proto/gen/kv/v1/kv.ts";

const EMPTY = new Uint8Array(0);

/** A reply message is sent when it has reached this many bytes, so that it stays below the transport's limit. */
const REPLY_BYTES = 256 * 1024;
/** A reply takes at most so much besides its value and the text of its error. */
const OVERHEAD_BYTES = 64;
/**
 * At most so many writes of a stream are under way. So many operations begin in one turn of the event loop. A timer ends the
 * turn. It is set early, because it takes up to 2 ms, but not for few operations: it costs as much as several.
 */
const ALONE = { writesMax: 1024, perTurnMax: 1024, untimedMax: 256 };
/** The same while others send too: what they send waits behind it. */
const SHARED = { writesMax: 192, perTurnMax: 128, untimedMax: 64 };
/** The same while disks and copies are quick. Others feel that wait far more then, and fewer writes keep the node busy. */
const SHARED_QUICK = { ...SHARED, writesMax: 48 };
/** Others still count after so long a silence. */
const SHARED_MS = 1000;
/** Disks and copies are quick if they store a put within this time. */
const QUICK_MS = 4;
/** They count as quick for so long after such a put. */
const QUICK_FOR_MS = 10_000;
/** At most so many gets of a stream wait for their values: all could get large ones in the same moment. */
const WAITING_GETS_MAX = 256;
/** While more gets wait, none waits for its slot to be served: gets of other slots would wait behind it. */
const DEFERRED_GETS_MAX = 64;

/** All streams of operations: which of them send at present, and what they were answered. */
export class Senders {
  readonly metrics = new OperationMetrics();
  #last: OperateStream | undefined = undefined;
  #lastAtMs = -Infinity;
  /** The last time that any other stream sent. */
  #otherAtMs = -Infinity;
  #quickAtMs = -Infinity;
  /** The streams whose replies wait. */
  #replying: OperateStream[] = [];

  /** Takes notice of a message, and returns the limits of its stream. */
  sent(by: OperateStream, nowMs: number): typeof ALONE {
    if (by !== this.#last) this.#otherAtMs = this.#lastAtMs;
    this.#last = by;
    this.#lastAtMs = nowMs;
    if (nowMs - this.#otherAtMs >= SHARED_MS) return ALONE;
    return nowMs - this.#quickAtMs < QUICK_FOR_MS ? SHARED_QUICK : SHARED;
  }

  /** The stream's replies leave at the end of this turn at the latest. */
  hasReplies(stream: OperateStream): void {
    if (this.#replying.push(stream) === 1) queueMicrotask(this.sendReplies);
  }

  readonly sendReplies = (): void => {
    const streams = this.#replying;
    this.#replying = [];
    for (const stream of streams) stream.sendReplies();
  };

  answered(command: Command | undefined, reply: Reply, cameAtMs: number, nowMs: number): void {
    this.metrics.add(command?.code ?? 0, reply, cameAtMs, nowMs);
    const isStored = reply.outcome === Outcome.CREATED || reply.outcome === Outcome.UPDATED;
    if (isStored && nowMs - cameAtMs < QUICK_MS) this.#quickAtMs = nowMs;
  }
}

/**
 * The stream of a client's operations. Replies that are ready in the same turn leave in one message.
 *
 * A slow client must not fill the memory with replies. Until it takes them, no operation begins and no message is read.
 * Only writes that are under way add replies then, which are small.
 */
export class OperateStream implements Incoming<OperationBatch> {
  /** Batches with operations that have not begun: the first one's from `#next` on. */
  #batches: { readonly batch: OperationBatch; readonly cameAtMs: number }[] = [];
  #next = 0;
  #beginning = false;
  /** That of the last message. A Map finds the very same string far sooner than an equal one. */
  #clientId = "";
  /** In this turn. Up to `untimedMax` may be of earlier ones. */
  #begun = 0;
  #awaitsTurn = false;
  #paused = false;
  #replies: Reply[] = [];
  #replyBytes = 0;
  /** When the first of them was ready. */
  #repliedMs = 0;
  #flushing = false;
  #blocked = false;
  #closed = false;
  #ended = false;
  /** Operations that have begun and are not answered. */
  #underWay = 0;
  #limits = ALONE;
  /** waitingGets <= underWay */
  #waitingGets = 0;
  /** See {@link Reader.resume}. */
  #resumed: (() => void)[] = [];

  constructor(
    private readonly executor: Pick<Executor, "read" | "write">,
    private readonly clock: Clock,
    private readonly outgoing: Replies<ReplyBatch>,
    private readonly senders = new Senders(),
    private readonly caller: Caller = MEMBER,
  ) {}

  message(batch: OperationBatch): void {
    const cameAtMs = this.clock.monotonicMs();
    this.#limits = this.senders.sent(this, cameAtMs);
    this.#batches.push({ batch, cameAtMs });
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
    this.#batches = [];
    this.#replies = [];
    this.#resumed = [];
  }

  /** Has gets that waited go on, as long as the client takes answers. */
  resume(...gets: (() => void)[]): void {
    this.#resumed.push(...gets);
    while (!this.#blocked && this.#resumed.length > 0) this.#resumed.shift()!();
  }

  reply(reply: Reply, command: Command | undefined, cameAtMs: number): void {
    assert(this.#underWay > 0, "each operation is answered once");
    this.#underWay--;
    if (command?.access === "read") this.#waitingGets--;
    if (this.#closed) return;
    if (this.#replies.length === 0) this.#repliedMs = this.clock.monotonicMs();
    this.senders.answered(command, reply, cameAtMs, this.#repliedMs);
    this.#replies.push(reply);
    this.#replyBytes += bytesOf(reply);
    if (this.#replyBytes >= REPLY_BYTES) this.#flush();
    if (!this.#flushing) this.senders.hasReplies(this);
    this.#flushing = true;
  }

  sendReplies(): void {
    this.#flushing = false;
    this.#flush();
    // The replies of other streams leave first, and the writes that were answered are applied.
    if (this.#paused) queueMicrotask(() => this.#begin());
  }

  /** Begins the operations that may begin. While others have to wait, no more messages are read. */
  #begin(): void {
    if (this.#beginning || this.#closed) return;
    this.#beginning = true;
    try {
      while (this.#mayBegin && this.#batches.length > 0) this.#beginNext();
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

  get #mayBegin(): boolean {
    return !this.#blocked && this.#underWay - this.#waitingGets < this.#limits.writesMax &&
      this.#waitingGets < WAITING_GETS_MAX && this.#begun < this.#limits.perTurnMax;
  }

  #awaitTurn(): void {
    this.#awaitsTurn = true;
    this.clock.after(0, () => {
      this.#awaitsTurn = false;
      this.#begun = 0;
      this.#begin();
    });
  }

  /** Begins operations of the first message. */
  #beginNext(): void {
    const { batch, cameAtMs } = this.#batches[0]!;
    const told = readBinary(batch.clientId);
    if (told !== this.#clientId) this.#clientId = told;
    const clientId = this.#clientId;
    const { operations, lowestUnfinished } = batch;
    while (this.#mayBegin && this.#next < operations.length) {
      const operation = operations[this.#next++]!;
      this.#begun++;
      const command = commandOf(operation.kind);
      const untilMs = operation.timeLeftMs === 0 ? Infinity : cameAtMs + operation.timeLeftMs;
      const reply = new PendingReply(this, operation.id, command, cameAtMs, untilMs);
      this.#underWay++;
      if (command === undefined) {
        reply.failed(
          new KvError("invalid", `this server does not know the operation kind ${operation.kind}`),
        );
        continue;
      }
      if (command.access === "read") this.#waitingGets++;
      const refusal = this.caller.refusal(command.access, operation.key);
      if (refusal !== undefined) reply.failed(refusal);
      else if (command.access === "write") this.#write(command, operation, clientId, lowestUnfinished, reply);
      else this.executor.read(command, operation.key, reply, this.#waitingGets <= DEFERRED_GETS_MAX);
    }
    if (this.#next < operations.length) return;
    this.#batches.shift();
    this.#next = 0;
  }

  #write(
    command: WriteCommand,
    operation: Operation,
    batchId: string,
    lowestUnfinished: number,
    reply: PendingReply,
  ): void {
    const { key, value, sequence, retry, ttlMs } = operation;
    try {
      const condition = conditionFrom(operation.condition);
      const clientId = sequence > 0 ? batchId : "";
      this.executor.write({
        command,
        key,
        value,
        condition,
        clientId,
        sequence,
        lowestUnfinished,
        retry,
        ttlMs,
      }, reply);
    } catch (error) {
      reply.failed(asKvError(error));
    }
  }

  #flush(): void {
    while (!this.#closed && !this.#blocked && this.#replies.length > 0) {
      this.#blocked = !this.outgoing.send({ nodeId: "", replies: this.#takeReplies() });
    }
    const rest = this.#underWay + this.#batches.length + this.#replies.length;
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

/** @throws KvError `invalid` for a condition that this server would otherwise ignore or misread */
export function conditionFrom(condition: WireCondition | undefined): Condition {
  if (condition === undefined) return undefined;
  const { kind } = condition;
  if (kind === undefined) {
    throw new KvError("invalid", "the write has a condition that this server does not know");
  }
  if (kind.$case === "version") return { version: kind.version };
  if (kind.absent) return { absent: true };
  throw new KvError(
    "invalid",
    "the condition is absent: false; send absent: true, a version, or no condition",
  );
}

/** Turns the answer of an operation into its reply. */
class PendingReply implements Writer, Reader {
  constructor(
    private readonly stream: OperateStream,
    private readonly id: number,
    private readonly command: Command | undefined,
    private readonly cameAtMs: number,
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

  done(outcome: number, version: number, epoch: number, value = EMPTY): void {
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
      this.cameAtMs,
    );
  }
}
