/**
 * The connection to one node: a queue, and the stream that drains it.
 *
 * The node sends its ID first, and the client sends nothing before that. So a write for a node that is down was never
 * sent, and its outcome is known. While the node is unreachable, operations stay in the queue, until they time out or a
 * ring names another owner.
 */

import type { Carrier, Operation, WriteIds } from "./operation.ts";
import { assert } from "../platform/assert.ts";
import { KvError, messageOf, UnreachableError } from "../platform/errors.ts";
import { NumberMap } from "../platform/number_map.ts";
import type { Cancel, Incoming, Outgoing, World } from "../platform/ports.ts";
import { backoffMs } from "../platform/system.ts";
import type { RingNode } from "../ring/ring.ts";
import { kv, routing } from "../rpc/messages.ts";
import type { OperationBatch, Reply, ReplyBatch } from "../../proto/gen/kv/v1/kv.ts";

/** A batch grows up to this size. A larger operation is sent alone. */
const BATCH_BYTES_MAX = 1024 * 1024;
/** Small batches pipeline better: the node works on one while the client reads the replies to the one before. */
const BATCH_OPERATIONS_MAX = 128;
/** The most operations in flight. The others wait in the queue, where a timeout means that nothing was done. */
const IN_FLIGHT_MAX = 1024;
/** A few operations behind many in flight wait this long for others to share their batch. */
const LINGER_MS = 1;
/** A node that owes replies and is silent for this long is pinged. */
const SILENCE_MS = 500;
const PING_TIMEOUT_MS = 1000;
/** Attempt IDs wrap after this one: above it, V8 no longer stores numbers as small integers. */
const ATTEMPT_ID_MAX = 2 ** 30 - 1;

const NO_CLIENT_ID = new Uint8Array(0);

export interface ConnectionListener {
  /** `latest`: the reply is to the operation's latest attempt. The operation may be done already. */
  replied(operation: Operation, reply: Reply, latest: boolean): void;
  /** The stream broke before the operation's latest attempt was answered. */
  lost(operation: Operation, error: KvError): void;
}

export type ConnectionPorts = Pick<World, "clock" | "random" | "transport">;

/** Idle: opens when there is work, or on request. Backoff: after a failure, before the next try. */
type Phase = "idle" | "opening" | "open" | "backoff" | "closed";

/** The connection to one data node or standby. */
export class Connection implements Carrier {
  #phase: Phase = "idle";
  /** Increases whenever a stream is opened or left, so that late callbacks of an earlier one are recognized. */
  #generation = 0;
  #queue: Operation[] = [];
  #flushScheduled = false;
  /** Defined => phase is opening or open. */
  #stream: Outgoing<OperationBatch> | undefined = undefined;
  /** The transport has asked to wait for `drained`. */
  #blocked = false;
  /** The attempts on this stream that have no reply yet, by ID. */
  #inFlight = new NumberMap<Operation>();
  #lastAttemptId = 0;
  #linger: Cancel | undefined = undefined;
  #heard = false;
  #probe: Cancel | undefined = undefined;
  #backoff: Cancel | undefined = undefined;
  #failures = 0;
  #lastError: KvError | undefined = undefined;

  constructor(
    readonly node: RingNode,
    private readonly ports: ConnectionPorts,
    private readonly listener: ConnectionListener,
  ) {}

  /** Why the node cannot be reached at present; undefined while nothing is known to be wrong. */
  get lastError(): KvError | undefined {
    return this.#lastError;
  }

  /** Opens the stream though nothing is to be sent yet. */
  open(): void {
    if (this.#phase === "idle") this.#open();
  }

  /** Sends the operation together with all others that are added in this turn of the event loop. */
  add(operation: Operation): void {
    operation.queueAt(this);
    this.#queue.push(operation);
    if (this.#flushScheduled || !this.#maySend) return;
    this.#flushScheduled = true;
    queueMicrotask(this.#flush);
  }

  /** Leaves the operations alone: the caller has rerouted them, or ends them. */
  close(): void {
    this.#leaveStream();
    this.#enter("closed");
    this.#queue = [];
  }

  readonly #flush = (): void => {
    this.#flushScheduled = false;
    if (this.#queue.length === 0) return;
    if (this.#phase === "idle") this.#open();
    if (this.#phase !== "open") return;
    if (2 * this.#queue.length >= this.#inFlight.size) return this.#send();
    this.#linger ??= this.ports.clock.after(LINGER_MS, () => {
      this.#linger = undefined;
      this.#send();
    });
  };

  #send(): void {
    const queue = this.#queue;
    this.#queue = [];
    let next = 0;
    while (next < queue.length && this.#stream !== undefined && this.#maySend) {
      next = this.#sendBatch(this.#stream, queue, next);
    }
    if (next < queue.length) this.#queue = queue.slice(next).concat(this.#queue);
  }

  get #maySend(): boolean {
    return !this.#blocked && this.#inFlight.size < IN_FLIGHT_MAX;
  }

  /** Sends one message with operations from `queue[from]` on; returns where the next one begins. */
  #sendBatch(stream: Outgoing<OperationBatch>, queue: Operation[], from: number): number {
    const operations: OperationBatch["operations"] = [];
    let ids: WriteIds | undefined;
    let bytes = 0;
    let next = from;
    const nowMs = this.ports.clock.monotonicMs();
    for (; next < queue.length; next++) {
      const operation = queue[next]!;
      // It has ended or moved since it was queued; or it stands in the queue twice, having moved away and back.
      if (operation.state !== "queued" || operation.carrier !== this) continue;
      if (operation.deadlineMs <= nowMs) continue;
      if (bytes > 0 && bytes + operation.bytes > BATCH_BYTES_MAX) break;
      if (operations.length === BATCH_OPERATIONS_MAX) break;
      if (operation.ids !== undefined && operation.ids !== (ids ??= operation.ids)) break;
      bytes += operation.bytes;
      const id = this.#takeAttemptId();
      this.#inFlight.set(id, operation);
      operations.push(operation.attempt(id, nowMs));
    }
    if (operations.length === 0) return next;
    this.#startProbe();
    const clientId = ids?.clientId ?? NO_CLIENT_ID;
    const lowestUnfinished = ids?.lowestUnfinished ?? 0;
    if (!stream.send({ operations, clientId, lowestUnfinished })) this.#blocked = this.#stream === stream;
    return next;
  }

  #takeAttemptId(): number {
    do {
      this.#lastAttemptId = this.#lastAttemptId === ATTEMPT_ID_MAX ? 1 : this.#lastAttemptId + 1;
    } while (this.#inFlight.get(this.#lastAttemptId) !== undefined);
    return this.#lastAttemptId;
  }

  #open(): void {
    const generation = this.#enter("opening");
    const whileOpen = (act: () => void) => {
      if (generation === this.#generation) act();
    };
    const stream = this.ports.transport.stream(
      this.node.address,
      kv.operate,
      {
        message: (batch) => whileOpen(() => this.#receive(batch)),
        drained: () => whileOpen(() => this.#drained()),
        // Nodes of older releases do not begin with their ID, so a ping checks it.
        fellBack: () =>
          this.#ping().then(
            () => whileOpen(() => this.#phase === "opening" && this.#opened(this.node.ref.id)),
            (error) => whileOpen(() => this.#phase === "opening" && this.#failed(error)),
          ),
        closed: (error) => whileOpen(() => this.#failed(error ?? new Error("it closed the connection"))),
      } satisfies Incoming<ReplyBatch>,
    );
    if (generation !== this.#generation) return stream.cancel();
    this.#stream = stream;
  }

  /** The node has sent its ID, so operations may be sent. */
  #opened(nodeId: string): void {
    const fault = this.#checkId(nodeId);
    if (fault !== undefined) return this.#failed(fault);
    this.#phase = "open";
    this.#lastError = undefined;
    this.#flush();
  }

  /** Another node may have taken over the port. */
  #checkId(nodeId: string): UnreachableError | undefined {
    const { address, ref } = this.node;
    if (nodeId === ref.id) return undefined;
    return new UnreachableError(`${address} does not answer (another node has its address now)`);
  }

  /** Rejects unless the node that is meant answers. */
  async #ping(): Promise<void> {
    const { node } = await this.ports.transport.call(this.node.address, routing.ping, {}, PING_TIMEOUT_MS);
    const fault = node && this.#checkId(node.id);
    if (fault !== undefined) throw fault;
  }

  #receive({ replies, nodeId }: ReplyBatch): void {
    if (this.#phase === "opening") return this.#opened(nodeId);
    this.#heard = true;
    this.#failures = 0;
    this.#lastError = undefined;
    for (const reply of replies) {
      const operation = this.#inFlight.take(reply.id);
      if (operation === undefined) continue;
      this.listener.replied(operation, reply, this.#isLatest(operation, reply.id));
    }
    this.#flush();
  }

  #drained(): void {
    this.#blocked = false;
    this.#flush();
  }

  #isLatest(operation: Operation, attemptId: number): boolean {
    return operation.state === "sent" && operation.carrier === this && operation.attemptId === attemptId;
  }

  /** The stream broke, or could not be opened. Backs off, then tries again if there is work. */
  #failed(cause: unknown): void {
    const { address } = this.node;
    const error = cause instanceof KvError
      ? cause
      : new UnreachableError(`${address} does not answer (${messageOf(cause)})`, { cause });
    this.#lastError = error;
    const inFlight = this.#leaveStream();
    this.#enter("backoff");
    this.#queue = this.#queue.filter((each) => each.state === "queued" && each.carrier === this);
    this.#backoff = this.ports.clock.after(backoffMs(++this.#failures, this.ports.random), () => {
      this.#enter("idle");
      this.#flush();
    });
    // A retry would be refused too.
    const refused = error.code === "forbidden" ? this.#queue.splice(0) : [];
    for (const operation of refused) this.listener.lost(operation, error);
    for (const [id, operation] of inFlight.entries()) {
      if (this.#isLatest(operation, id)) this.listener.lost(operation, error);
    }
  }

  /** Cancels the stream and timers of the current phase. Returns the attempts that will get no reply. */
  #leaveStream(): NumberMap<Operation> {
    const inFlight = this.#inFlight;
    const stream = this.#stream;
    this.#inFlight = new NumberMap();
    this.#stream = undefined;
    this.#blocked = false;
    this.#generation++;
    this.#linger?.();
    this.#linger = undefined;
    this.#probe?.();
    this.#probe = undefined;
    this.#backoff?.();
    this.#backoff = undefined;
    stream?.cancel();
    return inFlight;
  }

  #enter(phase: Phase): number {
    assert(this.#stream === undefined, "a phase begins without a stream");
    this.#phase = phase;
    return ++this.#generation;
  }

  /** While replies are owed, checks periodically whether any came, and pings the node if none did. */
  #startProbe(): void {
    if (this.#probe !== undefined) return;
    this.#heard = false;
    this.#probe = this.ports.clock.after(SILENCE_MS, () => {
      if (this.#heard || this.#inFlight.size === 0) {
        this.#probe = undefined;
        if (this.#inFlight.size > 0) this.#startProbe();
        return;
      }
      void this.#probeNode();
    });
  }

  async #probeNode(): Promise<void> {
    const generation = this.#generation;
    try {
      await this.#ping();
    } catch (error) {
      if (generation === this.#generation && !this.#heard) return this.#failed(error);
    }
    if (generation !== this.#generation) return;
    this.#probe = undefined;
    this.#startProbe();
  }
}
