/**
 * The connection to one node: a queue, and the stream that drains it. While the node is unreachable, operations stay in
 * the queue, until they time out or a ring names another owner.
 */

import { NodeStream, type StreamPorts } from "./node_stream.ts";
import type { Carrier, Operation, WriteIds } from "./operation.ts";
import { SendWindow } from "./send_window.ts";
import type { KvError } from "../platform/errors.ts";
import { inMicrotask } from "../platform/microtask.ts";
import { NumberMap } from "../platform/number_map.ts";
import type { Cancel } from "../platform/ports.ts";
import type { RingNode } from "../ring/ring.ts";
import { kv } from "../rpc/messages.ts";
import type { OperationBatch, Reply, ReplyBatch } from "../../proto/gen/kv/v1/kv.ts";

/** A batch grows up to this size. A larger operation is sent alone. */
const BATCH_BYTES_MAX = 1024 * 1024;
/**
 * The most operations in a batch. Small batches pipeline better: the node works on one while the client reads the
 * replies to the previous one.
 */
const BATCH_OPERATIONS_MAX = 128;
/** How long a few queued operations wait for others to share their batch, while many are already in flight. */
const LINGER_MS = 1;
/**
 * The highest ID that matches a sent operation with its reply. IDs then wrap around, because V8 does not store larger
 * numbers as small integers.
 */
const ATTEMPT_ID_MAX = 2 ** 30 - 1;

const NO_CLIENT_ID = new Uint8Array(0);

export interface ConnectionListener {
  /**
   * Called with the reply to an attempt. `latest` tells whether that is the operation's latest attempt. The operation
   * may be done already.
   */
  replied(operation: Operation, reply: Reply, latest: boolean): void;
  /** Called if the stream broke before the operation's latest attempt was answered. */
  lost(operation: Operation, error: KvError): void;
}

/** The connection to one data node or standby. */
export class Connection implements Carrier {
  readonly #stream: NodeStream<OperationBatch, ReplyBatch>;
  #queue: Operation[] = [];
  /**
   * The queued operations that have little time left, oldest first. They are sent only when no other waits. In strict
   * order, an overloaded node would get each operation just before its deadline, and none would succeed.
   */
  #late: Operation[] = [];
  readonly #window = new SendWindow();
  #flushScheduled = false;
  /** The operations that were sent on this stream and have no reply yet, by the ID that the reply will carry. */
  #inFlight = new NumberMap<Operation>();
  #lastAttemptId = 0;
  #linger: Cancel | undefined = undefined;

  constructor(
    readonly node: RingNode,
    private readonly ports: StreamPorts,
    private readonly listener: ConnectionListener,
  ) {
    this.#stream = new NodeStream(node, kv.operate, ports, {
      opened: this.#flush,
      received: (batch) => this.#receive(batch),
      drained: this.#flush,
      failed: (error) => this.#failed(error),
      mayOpen: this.#flush,
      awaitsReply: () => this.#inFlight.size > 0,
    });
  }

  /** Why the node cannot be reached at present; undefined while nothing is known to be wrong. */
  get lastError(): KvError | undefined {
    return this.#stream.lastError;
  }

  /** Whether the node has replied recently, and has further operations to answer. */
  get isAnswering(): boolean {
    return this.#inFlight.size > 0 && !this.#stream.isSilent;
  }

  /** Opens the stream to the node ahead of need, before any operation is queued for it. */
  open(): void {
    this.#stream.open();
  }

  /** Sends the operation together with all others that are added in this turn of the event loop. */
  add(operation: Operation): void {
    operation.queueAt(this);
    this.#queue.push(operation);
    if (this.#flushScheduled || !this.#maySend) return;
    this.#flushScheduled = true;
    inMicrotask(this.#flush);
  }

  /** Closes the stream, and forgets its operations without ending them. The caller has rerouted them, or ends them. */
  close(): void {
    this.#stream.close();
    this.#takeInFlight();
    this.#queue = [];
    this.#late = [];
  }

  readonly #flush = (): void => {
    this.#flushScheduled = false;
    if (this.#queue.length + this.#late.length === 0) return;
    this.#stream.open();
    if (!this.#stream.isOpen) return;
    if (2 * this.#queue.length >= this.#inFlight.size) return this.#send();
    this.#linger ??= this.ports.clock.after(LINGER_MS, () => {
      this.#linger = undefined;
      this.#send();
    });
  };

  #send(): void {
    if (!this.#maySend) return;
    if (this.#queue.length > this.#room) this.#setLateAside();
    else if (this.#late.length > 0) this.#takeLateBack(this.#room - this.#queue.length);
    const queue = this.#queue;
    this.#queue = [];
    let next = 0;
    while (next < queue.length && this.#stream.isOpen && this.#maySend) {
      next = this.#sendBatch(queue, next);
    }
    if (next < queue.length) this.#queue = queue.slice(next).concat(this.#queue);
  }

  /** The number of further operations that may be in flight. */
  get #room(): number {
    return this.#window.size - this.#inFlight.size;
  }

  #setLateAside(): void {
    const nowMs = this.ports.clock.monotonicMs();
    const timely = this.#queue.findIndex((each) => !this.#window.isLate(each, nowMs));
    if (timely <= 0) return;
    const late = this.#late.concat(this.#queue.splice(0, timely));
    // The oldest time out first, so the others need no look.
    const oldest = late.findIndex(this.#isQueued);
    this.#late = oldest < 0 ? [] : late.slice(oldest);
  }

  /** Puts up to this many late operations back into the queue: the newest, which have the most time left. */
  #takeLateBack(count: number): void {
    const late = this.#late = this.#late.filter(this.#isQueued);
    this.#queue = late.splice(Math.max(0, late.length - count)).concat(this.#queue);
  }

  readonly #isQueued = (operation: Operation): boolean =>
    operation.state === "queued" && operation.carrier === this;

  get #maySend(): boolean {
    return !this.#stream.isBlocked && this.#inFlight.size < this.#window.size;
  }

  /** Sends one message with operations from `queue[from]` on; returns where the next one begins. */
  #sendBatch(queue: Operation[], from: number): number {
    const operations: OperationBatch["operations"] = [];
    let ids: WriteIds | undefined;
    let bytes = 0;
    let next = from;
    const nowMs = this.ports.clock.monotonicMs();
    for (; next < queue.length; next++) {
      const operation = queue[next]!;
      // Skip an operation that has ended or moved since it was queued, or is queued twice because it moved away and
      // back.
      if (!this.#isQueued(operation)) continue;
      if (operation.deadlineMs <= nowMs) continue;
      if (bytes > 0 && bytes + operation.bytes > BATCH_BYTES_MAX) break;
      if (operations.length === BATCH_OPERATIONS_MAX || this.#room <= 0) break;
      if (operation.ids !== undefined && operation.ids !== (ids ??= operation.ids)) break;
      bytes += operation.bytes;
      const id = this.#takeAttemptId();
      operation.sentBehind = this.#inFlight.size;
      this.#inFlight.set(id, operation);
      operations.push(operation.attempt(id, nowMs));
    }
    if (operations.length === 0) return next;
    const clientId = ids?.clientId ?? NO_CLIENT_ID;
    const lowestUnfinished = ids?.lowestUnfinished ?? 0;
    this.#stream.send({ operations, clientId, lowestUnfinished });
    return next;
  }

  #takeAttemptId(): number {
    do {
      this.#lastAttemptId = this.#lastAttemptId === ATTEMPT_ID_MAX ? 1 : this.#lastAttemptId + 1;
    } while (this.#inFlight.get(this.#lastAttemptId) !== undefined);
    return this.#lastAttemptId;
  }

  #receive({ replies }: ReplyBatch): void {
    const nowMs = this.ports.clock.monotonicMs();
    for (const reply of replies) {
      const operation = this.#inFlight.take(reply.id);
      if (operation === undefined) continue;
      this.#window.replied(operation, nowMs);
      this.listener.replied(operation, reply, this.#isLatest(operation, reply.id));
    }
    this.#flush();
  }

  #isLatest(operation: Operation, attemptId: number): boolean {
    return operation.state === "sent" && operation.carrier === this && operation.attemptId === attemptId;
  }

  #failed(error: KvError): void {
    const inFlight = this.#takeInFlight();
    this.#queue = this.#late.splice(0).concat(this.#queue).filter(this.#isQueued);
    // The queued operations fail too if access is forbidden, since a retry would also be refused.
    const refused = error.code === "forbidden" ? this.#queue.splice(0) : [];
    for (const operation of refused) this.listener.lost(operation, error);
    for (const [id, operation] of inFlight.entries()) {
      if (this.#isLatest(operation, id)) this.listener.lost(operation, error);
    }
  }

  /** Removes and returns the attempts in flight after the stream has ended. They will get no reply. */
  #takeInFlight(): NumberMap<Operation> {
    const inFlight = this.#inFlight;
    this.#inFlight = new NumberMap();
    this.#linger?.();
    this.#linger = undefined;
    return inFlight;
  }
}
