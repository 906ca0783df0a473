/** A router's connection to one data node or standby: numbers requests, and matches replies to them. */

import { NodeStream, type StreamPorts } from "../client/node_stream.ts";
import { type ArrivalTime, DirectPath, type OpenBatch } from "../keyspace/redis/direct_path.ts";
import { REQUEST_BYTES_MAX } from "../keyspace/redis/unit.ts";
import { known } from "../platform/assert.ts";
import { KvError, UnreachableError } from "../platform/errors.ts";
import { NumberMap } from "../platform/number_map.ts";
import { inMicrotask } from "../platform/microtask.ts";
import { isLoadingRefusal } from "../ring/loading.ts";
import type { RingNode } from "../ring/ring.ts";
import { errorFromDetail } from "../rpc/errors.ts";
import { redis } from "../rpc/server_messages.ts";
import { Deadlines } from "./deadlines.ts";
import { PART_BYTES, type Upload, uploadOf } from "./upload.ts";
import {
  type Invalidation,
  type Published,
  type RedisBatch,
  RedisEvent,
  type RedisEvents,
  type RedisRequest,
  type RedisRequests,
  type RedisUnit,
} from "../../proto/gen/kv/v1/redis.ts";

/** Requests of one turn share a message up to this size. A larger one goes alone. */
const MESSAGE_BYTES = 256 << 10;
/**
 * A node sends a very long response in parts. Once this many bytes of one have arrived, each further part counts as
 * progress for all pending requests, whose replies wait behind it.
 */
const SLOW_EVENT_BYTES = 32 << 20;
/** Request IDs wrap after this one: above it, V8 no longer stores numbers as small integers. */
const ID_MAX = 2 ** 30 - 1;
const NO_BYTES = new Uint8Array(0);

export type Request = NonNullable<RedisRequest["body"]>;
export type Response = NonNullable<RedisEvent["body"]>;

/**
 * The callback for a request's response. It is called once, unless the request is cancelled. After `unreachable` the
 * node may or may not have handled the request.
 */
export type OnResponse = (response: Response | KvError) => void;

export interface UpstreamListener {
  opened(upstream: Upstream): void;
  /** Reports that a stream which had been open has ended. */
  broke(upstream: Upstream, error: KvError): void;
  /** Reports that an upstream may have become ready, or may be opened again. */
  changed(): void;
  invalidated(upstream: Upstream, invalidation: Invalidation): void;
  /** Delivers a published message from the node. */
  published(upstream: Upstream, message: Published): void;
  /** Tells that the node has dropped messages: those for this pattern, or else any. */
  dropped(costlyPattern: Uint8Array | undefined): void;
}

interface Pending {
  /** The slot whose owner the request is for, if any. */
  readonly slot: number | undefined;
  /**
   * Whether the request asks for a key's next change, on behalf of blocked clients. It has no reply until then, so
   * silence is no sign of a failure.
   */
  readonly isWait: boolean;
  readonly done: OnResponse;
  readonly progress: (() => void) | undefined;
  /** Whether the node has reported progress on the request. */
  hasProgressed: boolean;
  /** The remaining parts of a batch that is uploaded in parts, until all are queued. */
  upload: Upload | undefined;
}

/**
 * A router's connection to one node. It takes requests only while it is open, and fails them all when its stream ends.
 */
export class Upstream {
  /**
   * The node's refusal, if it has just said that the cluster is loading. It is kept only for the backoff, since the
   * load may end.
   */
  loadingRefusal: KvError | undefined = undefined;
  readonly deadlines = new Deadlines();
  readonly #stream: NodeStream<RedisRequests, RedisEvents>;
  #queue: { readonly request: RedisRequest; readonly bytes: number }[] = [];
  #pending = new NumberMap<Pending>();
  /** The number of pending requests that are owed a prompt reply: all but the waits. */
  #owed = 0;
  #lastId = 0;
  /**
   * The buffer for a long response that the node sends in several messages. `#eventBytes` is how much of it has
   * arrived.
   */
  #event = NO_BYTES;
  #eventBytes = 0;

  constructor(
    readonly node: RingNode,
    private readonly ports: StreamPorts,
    private readonly listener: UpstreamListener,
  ) {
    this.#stream = new NodeStream(node, redis.run, ports, {
      opened: (greeting) => {
        this.deadlines.heard(greeting?.clockMs, ports.clock.recentMs());
        listener.opened(this);
        listener.changed();
      },
      received: (events) => this.#receive(events),
      drained: () => {
        this.#flush();
        listener.changed();
      },
      failed: (error, wasOpen) => {
        this.#ended(error, wasOpen);
        if (isLoadingRefusal(error)) this.loadingRefusal = error;
        if (error.code === "forbidden" || this.loadingRefusal !== undefined) listener.changed();
      },
      mayOpen: () => {
        this.loadingRefusal = undefined;
        listener.changed();
      },
      awaitsReply: () => this.#owed > 0,
      awaitsLongWork: () => this.#pending.values().some(({ hasProgressed }) => hasProgressed),
    });
  }

  /** Why the connection to the node has last failed, as in `NodeStream.lastError`. */
  get lastError(): KvError | undefined {
    return this.#stream.lastError;
  }

  get isOpen(): boolean {
    return this.#stream.isOpen;
  }

  /** Whether the stream is open, and the node keeps up with the requests. */
  get isReady(): boolean {
    return this.isOpen && !this.#stream.isBlocked;
  }

  /** Whether the stream is open, and has shown that the node is in this process. */
  get isLocal(): boolean {
    return this.#stream.isLocal;
  }

  /** The node's direct path, if the node is in this process and no request is queued for it. */
  get direct(): DirectPath | undefined {
    const node = this.#queue.length === 0 ? this.#stream.localReceiver : undefined;
    return node instanceof DirectPath && node.isFree ? node : undefined;
  }

  /** Whether the node has owed replies for a while. */
  get isSilent(): boolean {
    return this.#stream.isSilent;
  }

  /** Opens the stream to the node. During a backoff it does nothing, and the listener hears when that is over. */
  open(): void {
    this.#stream.open();
  }

  /** Sends the request with the others of this turn, and returns its ID. The upstream must be open. */
  request(
    body: Request,
    bytes: number,
    slot: number | undefined,
    done: OnResponse,
    progress?: () => void,
  ): number {
    const isWait = body.$case === "wait" || body.$case === "attendance";
    const upload = body.$case === "batch" && bytes > REQUEST_BYTES_MAX
      ? uploadOf(body.batch, bytes)
      : undefined;
    const id = this.#expect({ slot, isWait, done, progress, hasProgressed: false, upload });
    if (upload === undefined) this.#enqueue({ id, body }, bytes);
    else this.#continueUpload(id);
    return id;
  }

  /**
   * Opens a write batch at a node in this process, by the {@link direct} path. Its response arrives as for {@link
   * request}.
   */
  openBatch(
    batch: RedisBatch,
    moment: ArrivalTime,
    done: OnResponse,
    progress: () => void,
  ): OpenBatch<RedisUnit> | undefined {
    const id = this.#expect({
      slot: batch.slot,
      isWait: false,
      done,
      progress,
      hasProgressed: false,
      upload: undefined,
    });
    this.#stream.probe();
    return known(this.direct, "the direct path").open(id, batch, moment);
  }

  /** Cancels the request with this ID, so that its callback is never called. */
  cancel(id: number): void {
    const pending = this.#take(id);
    if (pending?.isWait || pending?.upload) {
      this.#enqueue({ id, body: { $case: "endWait", endWait: true } }, 16);
    }
  }

  /** Fails the requests for slots that have moved to another node. */
  abandon(hasMoved: (slot: number) => boolean): void {
    for (const [id, pending] of this.#pending.entries()) {
      if (pending.slot === undefined || !hasMoved(pending.slot) || this.#pending.get(id) !== pending) {
        continue;
      }
      this.cancel(id);
      pending.done(new UnreachableError(`slot ${pending.slot} has a new owner`));
    }
  }

  close(error: KvError): void {
    const wasOpen = this.isOpen;
    this.#stream.close();
    this.#ended(error, wasOpen);
  }

  #expect(pending: Pending): number {
    do this.#lastId = this.#lastId % ID_MAX + 1; while (this.#pending.get(this.#lastId) !== undefined);
    this.#pending.set(this.#lastId, pending);
    if (!pending.isWait) this.#owed++;
    return this.#lastId;
  }

  #take(id: number): Pending | undefined {
    const pending = this.#pending.take(id);
    if (pending?.isWait === false) this.#owed--;
    return pending;
  }

  /** Queues the next part of an upload. One part goes per turn and round trip, so other requests pass between them. */
  #continueUpload(id: number): void {
    const pending = this.#pending.get(id);
    if (pending?.upload === undefined) return;
    this.ports.clock.after(0, () => {
      const body = this.#pending.get(id)?.upload?.next().value;
      if (body?.$case === "batch") pending.upload = undefined;
      if (body !== undefined) this.#enqueue({ id, body }, PART_BYTES);
    });
  }

  #enqueue(request: RedisRequest, bytes: number): void {
    if (this.#queue.push({ request, bytes }) === 1) inMicrotask(() => this.#flush());
  }

  #flush(): void {
    while (this.isReady && this.#queue.length > 0) {
      let count = 1;
      let bytes = this.#queue[0]!.bytes;
      while (count < this.#queue.length && (bytes += this.#queue[count]!.bytes) <= MESSAGE_BYTES) count++;
      const requests = this.#queue.splice(0, count).map(({ request }) => request);
      this.#stream.send({ requests });
    }
    // Requests that wait behind a blocked stream are owed too.
    this.#stream.probe();
  }

  #receive({ events, part, isLastPart, eventBytes = 0, clockMs }: RedisEvents): void {
    if (clockMs !== undefined) this.deadlines.heard(clockMs, this.ports.clock.recentMs());
    for (const event of events) this.#dispatch(event);
    if (part.length > 0) this.#append(part, eventBytes);
    if (!isLastPart) return;
    const event = this.#event.subarray(0, this.#eventBytes);
    this.#event = NO_BYTES;
    this.#eventBytes = 0;
    this.#dispatch(RedisEvent.decode(event));
  }

  /**
   * Appends one part of a long response from the node to the buffer that collects it. Parts are copied as they come,
   * since joining them at the end would block the event loop.
   */
  #append(part: Uint8Array, eventBytes: number): void {
    const at = this.#eventBytes;
    if (at === 0) this.#event = new Uint8Array(eventBytes);
    this.#event.set(part, at);
    this.#eventBytes += part.length;
    if (at > SLOW_EVENT_BYTES) this.#pending.values().forEach(noteProgress);
  }

  #dispatch({ id, body, costlyPattern }: RedisEvent): void {
    if (body?.$case === "published") return this.listener.published(this, body.published);
    if (body?.$case === "invalidation") return this.listener.invalidated(this, body.invalidation);
    if (body?.$case === "gap") return this.listener.dropped(costlyPattern);
    if (body?.$case === "progress") {
      noteProgress(this.#pending.get(body.progress));
      return this.#continueUpload(body.progress);
    }
    const response = body?.$case === "error" ? errorFromDetail(body.error) : body;
    this.#take(id)?.done(response ?? new KvError("internal", "this version does not know the node's reply"));
  }

  #ended(error: KvError, wasOpen: boolean): void {
    const pending = this.#pending;
    this.#pending = new NumberMap();
    this.#owed = 0;
    this.#queue = [];
    this.#event = NO_BYTES;
    this.#eventBytes = 0;
    if (wasOpen) this.listener.broke(this, error);
    // Whatever ended the stream, it says nothing about the requests in flight.
    const lost = new UnreachableError(error.message);
    for (const { done } of pending.values()) done(lost);
  }
}

function noteProgress(pending: Pending | undefined): void {
  if (pending === undefined) return;
  pending.hasProgressed = true;
  pending.progress?.();
}
