/**
 * The way to one node: a queue, and the stream that empties it.
 *
 * A node tells its name first, and the client sends nothing before. So a write for a node that is down was never sent,
 * and its outcome is known. While nobody can reach the node, operations stay in the queue. They leave it when their time
 * limit passes, or when a ring names another owner.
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

/** A message takes more operations only up to this size; a larger operation goes alone. */
const BATCH_BYTES_MAX = 1024 * 1024;
/** Shorter messages overlap better: the node works on one while the client takes the answers of the one before. */
const BATCH_OPERATIONS_MAX = 128;
/**
 * Operations that may be sent and not answered. The others wait here. If the time limit of one passes here, nothing was
 * done.
 */
const UNANSWERED_MAX = 1024;
/** A few operations behind many unanswered ones wait so long for others to share their message. */
const GATHER_MS = 1;
/** A node that owes answers and says nothing for so long is pinged. */
const SILENCE_MS = 500;
const PING_TIMEOUT_MS = 1000;
/** Sending ids start again at 1 after this one: above it V8 no longer keeps numbers as small integers. */
const SENDING_ID_MAX = 2 ** 30 - 1;

const NO_CLIENT_ID = new Uint8Array(0);

export interface ConnectionListener {
  /** `latest`: the reply is to the operation's latest sending. The operation may be done already. */
  replied(operation: Operation, reply: Reply, latest: boolean): void;
  /** The stream broke before the operation's latest sending was answered. */
  lost(operation: Operation, error: KvError): void;
}

export type ConnectionPorts = Pick<World, "clock" | "random" | "transport">;

/** Idle: opens when there is work, or when told to. Resting: after a failure, before the next try. */
type Phase = "idle" | "opening" | "open" | "resting" | "closed";

/** The way to one data node or standby. */
export class Connection implements Carrier {
  #phase: Phase = "idle";
  /** Rises with each stream that is opened or left, so that late callbacks of an earlier one are recognised. */
  #generation = 0;
  #queue: Operation[] = [];
  #flushScheduled = false;
  /** Defined => phase is opening or open. */
  #stream: Outgoing<OperationBatch> | undefined = undefined;
  /** The transport has asked to wait for `drained`. */
  #blocked = false;
  /** Sendings on this stream without an answer, by their ids. */
  #unanswered = new NumberMap<Operation>();
  #lastSendingId = 0;
  #gathering: Cancel | undefined = undefined;
  #heard = false;
  #probe: Cancel | undefined = undefined;
  #rest: Cancel | undefined = undefined;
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

  /** Does nothing to its operations: the caller has given them to others, or ends them. */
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
    if (2 * this.#queue.length >= this.#unanswered.size) return this.#send();
    this.#gathering ??= this.ports.clock.after(GATHER_MS, () => {
      this.#gathering = undefined;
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
    return !this.#blocked && this.#unanswered.size < UNANSWERED_MAX;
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
      const id = this.#takeSendingId();
      this.#unanswered.set(id, operation);
      operations.push(operation.sending(id, nowMs));
    }
    if (operations.length === 0) return next;
    this.#watch();
    const clientId = ids?.clientId ?? NO_CLIENT_ID;
    const lowestUnfinished = ids?.lowestUnfinished ?? 0;
    if (!stream.send({ operations, clientId, lowestUnfinished })) this.#blocked = this.#stream === stream;
    return next;
  }

  #takeSendingId(): number {
    do {
      this.#lastSendingId = this.#lastSendingId === SENDING_ID_MAX ? 1 : this.#lastSendingId + 1;
    } while (this.#unanswered.get(this.#lastSendingId) !== undefined);
    return this.#lastSendingId;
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

  /** The node has told its name: operations may be sent. */
  #opened(nodeId: string): void {
    const fault = this.#faultOf(nodeId);
    if (fault !== undefined) return this.#failed(fault);
    this.#phase = "open";
    this.#lastError = undefined;
    this.#flush();
  }

  /** Another node may have taken over the port. */
  #faultOf(nodeId: string): UnreachableError | undefined {
    const { address, ref } = this.node;
    if (nodeId === ref.id) return undefined;
    return new UnreachableError(`${address} does not answer (another node has its address now)`);
  }

  /** Rejects unless the node that is meant answers. */
  async #ping(): Promise<void> {
    const { node } = await this.ports.transport.call(this.node.address, routing.ping, {}, PING_TIMEOUT_MS);
    const fault = node && this.#faultOf(node.id);
    if (fault !== undefined) throw fault;
  }

  #receive({ replies, nodeId }: ReplyBatch): void {
    if (this.#phase === "opening") return this.#opened(nodeId);
    this.#heard = true;
    this.#failures = 0;
    this.#lastError = undefined;
    for (const reply of replies) {
      const operation = this.#unanswered.take(reply.id);
      if (operation === undefined) continue;
      this.listener.replied(operation, reply, this.#isLatest(operation, reply.id));
    }
    this.#flush();
  }

  #drained(): void {
    this.#blocked = false;
    this.#flush();
  }

  #isLatest(operation: Operation, sendingId: number): boolean {
    return operation.state === "sent" && operation.carrier === this && operation.sendingId === sendingId;
  }

  /** The stream broke, or could not be opened: rests for a moment, then tries again if there is work. */
  #failed(cause: unknown): void {
    const { address } = this.node;
    const error = cause instanceof KvError
      ? cause
      : new UnreachableError(`${address} does not answer (${messageOf(cause)})`, { cause });
    this.#lastError = error;
    const unanswered = this.#leaveStream();
    this.#enter("resting");
    this.#queue = this.#queue.filter((each) => each.state === "queued" && each.carrier === this);
    this.#rest = this.ports.clock.after(backoffMs(++this.#failures, this.ports.random), () => {
      this.#enter("idle");
      this.#flush();
    });
    // Who has no right here will have none a moment later.
    const hopeless = error.code === "forbidden" ? this.#queue.splice(0) : [];
    for (const operation of hopeless) this.listener.lost(operation, error);
    for (const [id, operation] of unanswered.entries()) {
      if (this.#isLatest(operation, id)) this.listener.lost(operation, error);
    }
  }

  /** Cancels what belongs to the present phase; returns the sendings that will not be answered any more. */
  #leaveStream(): NumberMap<Operation> {
    const unanswered = this.#unanswered;
    const stream = this.#stream;
    this.#unanswered = new NumberMap();
    this.#stream = undefined;
    this.#blocked = false;
    this.#generation++;
    this.#gathering?.();
    this.#gathering = undefined;
    this.#probe?.();
    this.#probe = undefined;
    this.#rest?.();
    this.#rest = undefined;
    stream?.cancel();
    return unanswered;
  }

  #enter(phase: Phase): number {
    assert(this.#stream === undefined, "a phase begins without a stream");
    this.#phase = phase;
    return ++this.#generation;
  }

  /** While answers are owed, looks every now and then whether any came, and pings the node if none did. */
  #watch(): void {
    if (this.#probe !== undefined) return;
    this.#heard = false;
    this.#probe = this.ports.clock.after(SILENCE_MS, () => {
      if (this.#heard || this.#unanswered.size === 0) {
        this.#probe = undefined;
        if (this.#unanswered.size > 0) this.#watch();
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
    this.#watch();
  }
}
