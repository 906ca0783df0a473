import type { OwnKeys } from "../cluster/key_calls.ts";
import { Answers } from "./answers.ts";
import { assert, known } from "../platform/assert.ts";
import { bytesFromBinary, readBinary } from "../platform/bytes.ts";
import type { Config } from "../platform/config.ts";
import { KvError } from "../platform/errors.ts";
import { KEY_BYTES_MAX, TTL_MS_MAX } from "../platform/limits.ts";
import {
  type Caller,
  type Clock,
  type Incoming,
  MEMBER,
  type Replies,
  type Services,
} from "../platform/ports.ts";
import { timeOfUuidV7 } from "../platform/system.ts";
import type { Ownership } from "../replication/ownership.ts";
import type { Condition, Waiter, WriteRequest } from "../replication/pending.ts";
import type { SlotOwner } from "../replication/slot_owner.ts";
import { fnv1a32 } from "../ring/keys.ts";
import { asKvError, errorToDetail } from "../rpc/errors.ts";
import { kv } from "../rpc/messages.ts";
import type { Engine } from "../storage/engine.ts";
import type { FileLock } from "../storage/entries/data_files.ts";
import {
  type Condition as WireCondition,
  type DeleteRequest,
  type ErrorDetail,
  type GetReply,
  type Operation,
  type OperationBatch,
  OperationKind,
  Outcome,
  type Reply,
  type ReplyBatch,
  type WriteId,
  type WriteReply,
} from "../../proto/gen/kv/v1/kv.ts";

/** A write as it arrives, before its key was looked at. */
export type IncomingWrite = Omit<WriteRequest, "key" | "hash"> & { readonly key: Uint8Array };

/** Nobody waits for ever. */
interface Limited {
  /** By the monotonic clock. What has not begun by then is refused. */
  readonly untilMs: number;
}

/** The caller who waits for the answer of a read. */
export interface Reader extends Limited {
  /** Has a read go on that had to wait, once the caller takes answers: its value would only fill the memory before. */
  resume(read: () => void): void;
  /** `ttlMs`: how long it stays; 0: for ever. */
  found(value: Uint8Array, version: number, ttlMs: number): void;
  notFound(): void;
  failed(error: KvError): void;
}

const EMPTY = new Uint8Array(0);
/** Shared by all who are told so: a busy node has no time to make errors. */
const TOO_LATE = new KvError("unavailable", "the node was too busy to begin in time; nothing was done");
/**
 * The time in a client id may be so far ahead. When a slot has forgotten a client, others need ids above its id. Above
 * the last possible id, nobody could write any more.
 */
const ID_AHEAD_MS_MAX = 10 * 366 * 24 * 3_600_000;
/** A clock that tells less is wrong: many machines begin at 1970 until they have asked for the time. */
const LEAST_WALL_MS = Date.UTC(2026, 0);

/**
 * Operations of clients, one by one or as a stream. Checks each, finds the owner of its slot, and carries it out under
 * the lock of its key's file.
 */
export class Operations {
  /** The last one that was looked at and found right. Most writes of a message have the same. */
  #goodClientId: string | undefined;
  readonly #senders = new Senders();

  constructor(
    private readonly engine: Engine,
    private readonly ownership: Ownership,
    private readonly limits: Pick<Config, "keyBytesMax" | "valueBytesMax">,
    private readonly clock: Clock,
  ) {
    ownership.onAnswered(this.#senders.sendReplies);
  }

  /** See {@link OwnKeys}. */
  readonly ownKeys: OwnKeys = {
    get: ({ key }) => this.#counted(OperationKind.GET, this.#getOne(key)),
    put: (request) => this.#counted(OperationKind.PUT, this.#writeOne("put", request, request.value)),
    delete: (request) => this.#counted(OperationKind.DELETE, this.#writeOne("delete", request, EMPTY)),
    add: async ({ by, ...request }) => {
      const byText = bytesFromBinary(String(by));
      const written = this.#writeOne("add", { ...request, condition: undefined }, byText);
      const { value, version } = await this.#counted(OperationKind.ADD_NUMBER, written);
      return { sum: Number(readBinary(known(value, "the sum"))), version };
    },
  };

  /** Counts the operations of clients. */
  get answers(): Answers {
    return this.#senders.answers;
  }

  bind(services: Services, nodeId: string): void {
    services.stream(kv.operate, (replies, caller) => {
      replies.send({ replies: [], nodeId });
      return new OperateStream(this, this.clock, replies, this.#senders, caller);
    });
  }

  async #counted<A extends Partial<Pick<Reply, "outcome" | "found">>>(
    kind: OperationKind,
    answer: Promise<A>,
  ): Promise<A> {
    const cameAtMs = this.clock.monotonicMs();
    const count = (reply: Partial<Pick<Reply, "error" | "outcome" | "found">>) =>
      this.answers.add(
        kind,
        { error: undefined, outcome: 0, found: false, ...reply },
        cameAtMs,
        this.clock.monotonicMs(),
      );
    try {
      const reply = await answer;
      count(reply);
      return reply;
    } catch (error) {
      count({ error: errorToDetail(asKvError(error)) });
      throw error;
    }
  }

  /** `mayWait`: for the slot to be served again, a little. */
  get(bytes: Uint8Array, reader: Reader, mayWait = true): void {
    const fault = keyFault(bytes, KEY_BYTES_MAX);
    if (fault !== undefined) return reader.failed(fault);
    const key = readBinary(bytes);
    const hash = fnv1a32(bytes);
    const fetched = this.engine.prefetch(key, hash);
    if (fetched === undefined) this.#get(key, hash, reader, mayWait);
    else void fetched.then(() => reader.resume(() => this.#get(key, hash, reader, mayWait)));
  }

  /** `isConfirmed`: see {@link SlotOwner.confirm}. */
  #get(key: string, hash: number, reader: Reader, mayWait: boolean, isConfirmed = false): void {
    const lock = this.engine.lockOf(hash);
    if (lock.tryRead()) this.#read(key, hash, reader, mayWait, isConfirmed);
    else lock.read(() => this.#read(key, hash, reader, mayWait, isConfirmed));
  }

  /** `mayWait`: for the slot to be served again, a little. */
  write(write: IncomingWrite, waiter: Waiter & Limited, mayWait = true): void {
    // Keys from before the limit was lowered can still be read and deleted.
    const keyBytesMax = write.kind === "delete" ? KEY_BYTES_MAX : this.limits.keyBytesMax;
    const fault = keyFault(write.key, keyBytesMax) ?? this.#valueFault(write.value) ??
      ttlFault(write.ttlMs) ?? this.#idFault(write);
    if (fault !== undefined) return waiter.failed(fault);
    const hash = fnv1a32(write.key);
    const lock = this.engine.lockOf(hash);
    if (lock.tryWrite()) this.#write(write, hash, lock, waiter, mayWait);
    else lock.write(() => this.#write(write, hash, lock, waiter, mayWait));
  }

  /** Under the lock, which it releases. */
  #read(key: string, hash: number, reader: Reader, mayWait: boolean, isConfirmed: boolean): void {
    let owner: SlotOwner | undefined;
    try {
      this.#checkTime(reader);
      owner = this.ownership.ownerOf(hash);
      if (owner.mustConfirm && !isConfirmed) {
        owner.checkAnswer();
        return owner.confirm(reader, () => reader.resume(() => this.#get(key, hash, reader, false, true)));
      }
      const found = owner.read(key, hash);
      if (found === undefined) return reader.notFound();
      const { value, version, dueMs } = found;
      if (owner.ttlMs(dueMs) > 0) return reader.found(value, version, owner.ttlToTell(dueMs));
      const again = () => reader.resume(() => this.#get(key, hash, reader, false));
      this.expire(key, hash, { done: again, failed: (error) => reader.failed(error) });
    } catch (cause) {
      const error = asKvError(cause);
      const waits = mayWait && error.code === "unavailable" &&
        owner?.defer(() => reader.resume(() => this.#get(key, hash, reader, false)));
      if (!waits) reader.failed(error);
    } finally {
      this.engine.lockOf(hash).releaseRead();
    }
  }

  /** Under the lock, which it releases. */
  #write(
    write: IncomingWrite,
    hash: number,
    lock: FileLock,
    waiter: Waiter & Limited,
    mayWait: boolean,
  ): void {
    try {
      const nowMs = this.#checkTime(waiter);
      const { kind, value, condition, clientId, sequence, lowestUnfinished, retry, ttlMs } = write;
      const key = readBinary(write.key);
      // Written out: to spread objects into others costs more than the rest.
      const request = {
        kind,
        key,
        hash,
        value,
        condition,
        clientId,
        sequence,
        lowestUnfinished,
        retry,
        ttlMs,
      };
      const again = mayWait ? () => this.write(write, waiter, false) : undefined;
      this.ownership.ownerOf(hash).write(request, waiter, again, nowMs);
    } catch (error) {
      waiter.failed(asKvError(error));
    } finally {
      lock.releaseWrite();
    }
  }

  /** Deletes the key's value if its time is over; the waiter is told when that has committed. */
  expire(key: string, hash: number, waiter: Waiter): void {
    const lock = this.engine.lockOf(hash);
    lock.write(() => {
      try {
        this.ownership.ownerOf(hash).expire(key, hash, waiter);
      } catch (error) {
        waiter.failed(asKvError(error));
      } finally {
        lock.releaseWrite();
      }
    });
  }

  /** Returns the time. */
  #checkTime({ untilMs }: Limited): number {
    const nowMs = this.clock.monotonicMs();
    if (nowMs >= untilMs) throw TOO_LATE;
    return nowMs;
  }

  #valueFault(value: Uint8Array): KvError | undefined {
    const { valueBytesMax } = this.limits;
    if (value.length <= valueBytesMax) return undefined;
    const what = `the value has ${value.length} bytes, over the limit of ${valueBytesMax}`;
    return new KvError("too-large", what);
  }

  #idFault({ clientId, sequence }: IncomingWrite): KvError | undefined {
    if (clientId === "" && sequence === 0) return undefined;
    if (clientId !== this.#goodClientId) {
      const fault = clientIdFault(bytesFromBinary(clientId), this.clock.wallMs());
      if (fault !== undefined) return new KvError("invalid", fault);
      this.#goodClientId = clientId;
    }
    if (Number.isSafeInteger(sequence) && sequence >= 1) return undefined;
    return new KvError("invalid", `the sequence is ${sequence}; it counts a client's writes from 1`);
  }

  #getOne(key: Uint8Array): Promise<GetReply> {
    return new Promise((resolve, reject) =>
      this.get(key, {
        found: (value, version, ttlMs) => resolve({ found: true, value, version, ttlMs }),
        notFound: () => resolve({ found: false, value: EMPTY, version: 0, ttlMs: 0 }),
        failed: reject,
        resume: (read) => read(),
        untilMs: Infinity,
      })
    );
  }

  #writeOne(
    kind: IncomingWrite["kind"],
    { key, condition, writeId, ttlMs = 0 }: DeleteRequest & { readonly ttlMs?: number },
    value: Uint8Array,
  ): Promise<WriteReply> {
    const write = { kind, key, value, ttlMs, condition: conditionFrom(condition), ...idFrom(writeId) };
    return new Promise((resolve, reject) =>
      this.write(write, {
        done: (outcome, version, epoch, value) => resolve({ outcome, version, epoch, value }),
        failed: reject,
        untilMs: Infinity,
      })
    );
  }
}

function keyFault(key: Uint8Array, bytesMax: number): KvError | undefined {
  if (key.length === 0) return new KvError("invalid", "the key is empty; it must have at least 1 byte");
  if (key.length <= bytesMax) return undefined;
  return new KvError("too-large", `the key has ${key.length} bytes, over the limit of ${bytesMax}`);
}

function ttlFault(ttlMs: number): KvError | undefined {
  if (ttlMs <= TTL_MS_MAX) return undefined;
  return new KvError("invalid", `the TTL is ${ttlMs} ms, over the limit of ${TTL_MS_MAX} ms (100 years)`);
}

function clientIdFault(id: Uint8Array, wallMs: number): string | undefined {
  if (id.length !== 16) return `the client id has ${id.length} bytes; a UUID has 16`;
  if (id[6]! >> 4 !== 7 || id[8]! >> 6 !== 2) {
    return "the client id is no UUID version 7 (RFC 9562); a client draws one whenever it starts";
  }
  const madeMs = timeOfUuidV7(id);
  if (madeMs <= Math.max(wallMs, LEAST_WALL_MS) + ID_AHEAD_MS_MAX) return undefined;
  const [made, now] = [madeMs, wallMs].map((ms) => new Date(ms).toISOString().slice(0, -14));
  return `the client id was made on ${made}, says the time in it, and here it is ${now}; ` +
    "set the clock of the client's machine, and start the client again";
}

function conditionFrom(condition: WireCondition | undefined): Condition {
  if (condition === undefined) return undefined;
  const { kind } = condition;
  if (kind === undefined) throw new KvError("invalid", "the write has a condition that is not known here");
  if (kind.$case === "version") return { version: kind.version };
  if (kind.absent) return { absent: true };
  throw new KvError(
    "invalid",
    "the condition is absent: false; send absent: true, a version, or no condition",
  );
}

function idFrom(
  id: WriteId | undefined,
): Pick<IncomingWrite, "clientId" | "sequence" | "lowestUnfinished" | "retry"> {
  if (id === undefined) return { clientId: "", sequence: 0, lowestUnfinished: 0, retry: false };
  const { clientId, sequence, lowestUnfinished, retry } = id;
  return { clientId: readBinary(clientId), sequence, lowestUnfinished, retry };
}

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
  readonly answers = new Answers();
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

  answered(kind: OperationKind, reply: Reply, cameAtMs: number, nowMs: number): void {
    this.answers.add(kind, reply, cameAtMs, nowMs);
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
    private readonly operations: Pick<Operations, "get" | "write">,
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

  reply(reply: Reply, kind: OperationKind, cameAtMs: number): void {
    assert(this.#underWay > 0, "each operation is answered once");
    this.#underWay--;
    if (kind === OperationKind.GET) this.#waitingGets--;
    if (this.#closed) return;
    if (this.#replies.length === 0) this.#repliedMs = this.clock.monotonicMs();
    this.senders.answered(kind, reply, cameAtMs, this.#repliedMs);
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
      const isGet = operation.kind === OperationKind.GET;
      const untilMs = operation.timeLeftMs === 0 ? Infinity : cameAtMs + operation.timeLeftMs;
      const answer = new PendingReply(this, operation.id, operation.kind, cameAtMs, untilMs);
      this.#underWay++;
      if (isGet) this.#waitingGets++;
      const refusal = this.caller.refusal(isGet ? "read" : "write", operation.key);
      if (refusal !== undefined) answer.failed(refusal);
      else if (isGet) this.operations.get(operation.key, answer, this.#waitingGets <= DEFERRED_GETS_MAX);
      else this.#write(operation, clientId, lowestUnfinished, answer);
    }
    if (this.#next < operations.length) return;
    this.#batches.shift();
    this.#next = 0;
  }

  #write(operation: Operation, clientId: string, lowestUnfinished: number, answer: PendingReply): void {
    const { key, value, sequence, retry, ttlMs } = operation;
    const kind = WRITES[operation.kind];
    if (kind === undefined) {
      const what = `the kind of the operation, ${operation.kind}, is not known here`;
      return answer.failed(new KvError("invalid", what));
    }
    try {
      const condition = conditionFrom(operation.condition);
      const id = sequence > 0 ? clientId : "";
      this.operations.write(
        { kind, key, value, condition, clientId: id, sequence, lowestUnfinished, retry, ttlMs },
        answer,
      );
    } catch (error) {
      answer.failed(asKvError(error));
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

/** By the number of the wire's `OperationKind`. */
const WRITES: readonly (IncomingWrite["kind"] | undefined)[] = [undefined, undefined, "put", "delete", "add"];

/** Turns the answer of an operation into its reply. */
class PendingReply implements Waiter, Reader {
  constructor(
    private readonly stream: OperateStream,
    private readonly id: number,
    private readonly kind: OperationKind,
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

  done(outcome: number, version: number, epoch: number, told = EMPTY): void {
    this.#reply(outcome, told !== EMPTY, told, version, epoch);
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
    this.stream.reply({ id, outcome, found, value, version, epoch, error, ttlMs }, this.kind, this.cameAtMs);
  }
}
