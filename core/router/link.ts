/** The stream to one data node or standby: numbers requests, matches replies to them, and reconnects on demand. */

import { KvError, messageOf, UnreachableError } from "../platform/errors.ts";
import { NumberMap } from "../platform/number_map.ts";
import type { Cancel, Outgoing, World } from "../platform/ports.ts";
import { backoffMs } from "../platform/system.ts";
import type { RingNode } from "../ring/ring.ts";
import { errorFromDetail } from "../rpc/errors.ts";
import { routing } from "../rpc/messages.ts";
import { redis } from "../rpc/server_messages.ts";
import {
  type Published,
  RedisEvent,
  type RedisEvents,
  type RedisRequest,
  type RedisRequests,
} from "../../proto/gen/kv/v1/redis.ts";

/** Requests of one turn share a message up to this size. A larger one goes alone. */
const MESSAGE_BYTES = 256 << 10;
/** A node that owes replies and is silent for this long is pinged. */
const SILENCE_MS = 500;
const PING_TIMEOUT_MS = 1000;
/** Request IDs wrap after this one: above it, V8 no longer stores numbers as small integers. */
const ID_MAX = 2 ** 30 - 1;

export type Request = NonNullable<RedisRequest["body"]>;
export type Response = NonNullable<RedisEvent["body"]>;

/** Called once, unless the request is cancelled. After `unreachable` the node may or may not have handled the request. */
export type OnResponse = (response: Response | KvError) => void;

export interface LinkListener {
  opened(link: Link): void;
  /** The stream has ended, after it had been open. */
  broke(link: Link, error: KvError): void;
  /** The link may have become ready, or may be opened again. */
  changed(): void;
  /** Undefined: the node has dropped messages. */
  published(link: Link, message: Published | undefined): void;
}

interface Pending {
  /** The slot whose owner is meant, if any. */
  readonly slot: number | undefined;
  /** A wait has no reply until its key changes, so silence means nothing. */
  readonly isWait: boolean;
  readonly done: OnResponse;
}

/** The node sends its ID first, and nothing is sent before that. So a write for a node that is down has a known outcome. */
export class Link {
  /** Why the node cannot be reached at present; undefined while nothing is known to be wrong. */
  lastError: KvError | undefined;
  #phase: "idle" | "opening" | "open" | "backoff" | "closed" = "idle";
  /** Increases whenever a stream is left, so that its late callbacks are recognized. */
  #generation = 0;
  #stream: Outgoing<RedisRequests> | undefined;
  #isBlocked = false;
  #queue: { readonly request: RedisRequest; readonly bytes: number }[] = [];
  #pending = new NumberMap<Pending>();
  /** The pending requests that are not waits. */
  #owed = 0;
  #lastId = 0;
  /** The beginning of an event that comes in several messages. */
  #parts: Uint8Array[] = [];
  #hasHeard = false;
  #isSilent = false;
  #failures = 0;
  /** The probe while open, and the backoff after a failure. */
  #cancelTimer: Cancel | undefined;

  constructor(
    readonly node: RingNode,
    private readonly ports: Pick<World, "clock" | "random" | "transport">,
    private readonly listener: LinkListener,
  ) {}

  get isOpen(): boolean {
    return this.#phase === "open";
  }

  /** It is open, and the node keeps up with the requests. */
  get isReady(): boolean {
    return this.isOpen && !this.#isBlocked;
  }

  /** The node has owed replies for a while. */
  get isSilent(): boolean {
    return this.#isSilent;
  }

  /** Does nothing during a backoff. The listener hears when that is over. */
  open(): void {
    if (this.#phase !== "idle") return;
    this.#phase = "opening";
    const generation = this.#generation;
    const ifCurrent = (act: () => void) => void (generation === this.#generation && act());
    this.#stream = this.ports.transport.stream(this.node.address, redis.run, {
      message: (events) => ifCurrent(() => this.#receive(events)),
      drained: () => ifCurrent(() => this.#drained()),
      closed: (error) => ifCurrent(() => this.#failed(error ?? new Error("it closed the connection"))),
    });
  }

  /** Sends the request with the others of this turn, and returns its ID. The link must be open. */
  request(body: Request, bytes: number, slot: number | undefined, done: OnResponse): number {
    do this.#lastId = this.#lastId % ID_MAX + 1; while (this.#pending.get(this.#lastId) !== undefined);
    const isWait = body.$case === "wait";
    this.#pending.set(this.#lastId, { slot, isWait, done });
    if (!isWait) this.#owed++;
    this.#enqueue({ id: this.#lastId, body }, bytes);
    return this.#lastId;
  }

  /** The request's callback is not called. */
  cancel(id: number): void {
    if (this.#take(id)?.isWait) this.#enqueue({ id, body: { $case: "endWait", endWait: true } }, 16);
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
    this.#leave("closed", error);
  }

  #take(id: number): Pending | undefined {
    const pending = this.#pending.take(id);
    if (pending?.isWait === false) this.#owed--;
    return pending;
  }

  #enqueue(request: RedisRequest, bytes: number): void {
    if (this.#queue.push({ request, bytes }) === 1) queueMicrotask(() => this.#flush());
  }

  #flush(): void {
    while (this.isReady && this.#queue.length > 0) {
      let [count, bytes] = [1, this.#queue[0]!.bytes];
      while (count < this.#queue.length && (bytes += this.#queue[count]!.bytes) <= MESSAGE_BYTES) count++;
      const requests = this.#queue.splice(0, count).map(({ request }) => request);
      if (!this.#stream!.send({ requests })) this.#isBlocked = this.isOpen;
    }
    if (this.isOpen) this.#startProbe();
  }

  #drained(): void {
    this.#isBlocked = false;
    this.#flush();
    this.listener.changed();
  }

  #receive({ nodeId, events, part, isLastPart }: RedisEvents): void {
    if (this.#phase === "opening") return this.#opened(nodeId);
    this.#hasHeard = true;
    this.#isSilent = false;
    this.#failures = 0;
    for (const event of events) this.#dispatch(event);
    if (part.length > 0) this.#parts.push(part);
    if (isLastPart) this.#dispatch(RedisEvent.decode(Buffer.concat(this.#parts.splice(0))));
  }

  #opened(nodeId: string): void {
    if (nodeId !== this.node.ref.id) return this.#failed(new Error("another node has its address now"));
    this.#phase = "open";
    this.lastError = undefined;
    this.listener.opened(this);
    this.listener.changed();
  }

  #dispatch({ id, body }: RedisEvent): void {
    if (body?.$case === "published") return this.listener.published(this, body.published);
    if (body?.$case === "gap") return this.listener.published(this, undefined);
    const response = body?.$case === "error" ? errorFromDetail(body.error) : body;
    this.#take(id)?.done(response ?? new KvError("internal", "this version does not know the node's reply"));
  }

  #failed(cause: unknown): void {
    const error = this.lastError = cause instanceof KvError
      ? cause
      : new UnreachableError(`${this.node.address} does not answer (${messageOf(cause)})`, { cause });
    this.#leave("backoff", error);
    if (this.#phase !== "backoff") return;
    this.#cancelTimer = this.ports.clock.after(backoffMs(++this.#failures, this.ports.random), () => {
      this.#cancelTimer = undefined;
      this.#phase = "idle";
      this.listener.changed();
    });
    if (error.code === "forbidden") this.listener.changed();
  }

  #leave(phase: "backoff" | "closed", error: KvError): void {
    const [wasOpen, pending, stream] = [this.isOpen, this.#pending, this.#stream];
    this.#generation++;
    this.#phase = phase;
    this.#cancelTimer?.();
    this.#cancelTimer = this.#stream = undefined;
    this.#isBlocked = this.#isSilent = false;
    [this.#pending, this.#owed, this.#queue, this.#parts] = [new NumberMap(), 0, [], []];
    stream?.cancel();
    if (wasOpen) this.listener.broke(this, error);
    // Whatever ended the stream, it says nothing about the requests in flight.
    const lost = new UnreachableError(error.message);
    for (const { done } of pending.values()) done(lost);
  }

  /** While replies are owed, checks periodically whether any came, and pings the node if none did. */
  #startProbe(): void {
    if (this.#cancelTimer !== undefined || this.#owed === 0) return;
    this.#hasHeard = false;
    this.#cancelTimer = this.ports.clock.after(SILENCE_MS, () => void this.#probe());
  }

  async #probe(): Promise<void> {
    const generation = this.#generation;
    this.#isSilent = !this.#hasHeard && this.#owed > 0;
    if (this.#isSilent) {
      const ping = this.ports.transport.call(this.node.address, routing.ping, {}, PING_TIMEOUT_MS);
      const error = await ping.then(() => undefined, (error: unknown) => error);
      if (generation !== this.#generation) return;
      if (error !== undefined && !this.#hasHeard) return this.#failed(error);
    }
    this.#cancelTimer = undefined;
    if (this.#owed === 0) this.#isSilent = false;
    this.#startProbe();
  }
}
