/**
 * The stream to one data node or standby, through its failures. The node sends its ID first, and nothing is sent before
 * that. So a write for a node that is down was never sent, and its outcome is known.
 */

import { assert } from "../platform/assert.ts";
import { KvError, messageOf, UnreachableError } from "../platform/errors.ts";
import type { Cancel, Incoming, Method, Outgoing, World } from "../platform/ports.ts";
import { backoffMs } from "../platform/system.ts";
import type { RingNode } from "../ring/ring.ts";
import { routing } from "../rpc/messages.ts";

/** A node that owes replies and is silent for this long is pinged. */
const SILENCE_MS = 500;
const PING_TIMEOUT_MS = 1000;
/** While the node has long work in hand, it may miss this many pings in a row, which takes about 10 s. */
const MISSED_PINGS_MAX = 6;
const OTHER_NODE = "another node has its address now";

export type StreamPorts = Pick<World, "clock" | "random" | "transport">;

/**
 * The callbacks of a node stream's user, which keeps track of its own requests in flight. None is called after `close`.
 */
export interface StreamListener<Reply> {
  /** Called when the stream is open. `greeting` is the message with the node's ID. */
  opened(greeting: Reply): void;
  received(message: Reply): void;
  /** Called when a blocked stream can take messages again. */
  drained(): void;
  /** Called when the stream broke, or could not be opened. What was sent gets no reply, and a backoff has begun. */
  failed(error: KvError, wasOpen: boolean): void;
  /** Called when the backoff after a failure is over, so that the stream may be opened again. */
  mayOpen(): void;
  /** Whether replies are outstanding, so that silence is a reason to ping the node. */
  awaitsReply(): boolean;
  /** Whether the node has reported progress on a request. It would drop that work if the stream ended. */
  awaitsLongWork?(): boolean;
}

/** The stream to one node. It opens on request, pings a silent node, and backs off after a failure. */
export class NodeStream<Request, Reply extends { readonly nodeId: string }> {
  #phase: "idle" | "opening" | "open" | "backoff" | "closed" = "idle";
  /** A counter that increases whenever a stream is abandoned, so that its late callbacks can be ignored. */
  #generation = 0;
  /** The sending end of the transport's stream to the node. It is defined only while the stream is opening or open. */
  #outgoing: Outgoing<Request> | undefined = undefined;
  #isBlocked = false;
  #hasHeard = false;
  #isSilent = false;
  /** The pings in a row that the node has not answered, since it last sent anything. */
  #missedPings = 0;
  #failures = 0;
  #lastError: KvError | undefined = undefined;
  /**
   * Cancels the stream's timer. While the stream is open, the timer checks whether the node has gone silent. After a
   * failure, it ends the backoff.
   */
  #cancelTimer: Cancel | undefined = undefined;

  constructor(
    private readonly node: RingNode,
    private readonly method: Method<Request, Reply>,
    private readonly ports: StreamPorts,
    private readonly listener: StreamListener<Reply>,
  ) {}

  get isOpen(): boolean {
    return this.#phase === "open";
  }

  /** Whether the transport's buffer is full, so that senders should wait for `drained`. */
  get isBlocked(): boolean {
    return this.#isBlocked;
  }

  /** Whether the node owes replies, and has sent nothing for a while. */
  get isSilent(): boolean {
    return this.#isSilent;
  }

  /** Why the node cannot be reached at present; undefined while nothing is known to be wrong. */
  get lastError(): KvError | undefined {
    return this.#lastError;
  }

  /** Whether the stream is open, and the node runs in this process. */
  get isLocal(): boolean {
    return this.isOpen && this.#outgoing!.localReceiver !== undefined;
  }

  /** The receiving end of the stream, if the stream is open and the node runs in this process. */
  get localReceiver(): Incoming<Request> | undefined {
    return this.isOpen ? this.#outgoing!.localReceiver?.() : undefined;
  }

  /** Opens the stream if it is idle. During a backoff it does nothing. */
  open(): void {
    if (this.#phase === "idle") this.#open();
  }

  send(message: Request): void {
    assert(this.isOpen, "nothing is sent before the node's ID has come");
    this.probe();
    if (!this.#outgoing!.send(message)) this.#isBlocked = this.isOpen;
  }

  /** While replies are awaited, checks periodically whether any came, and pings the node if none did. */
  probe(): void {
    if (this.#cancelTimer !== undefined || !this.isOpen || !this.listener.awaitsReply()) return;
    this.#hasHeard = false;
    this.#cancelTimer = this.ports.clock.after(SILENCE_MS, () => void this.#checkSilence());
  }

  close(): void {
    this.#leave("closed");
  }

  #open(): void {
    this.#phase = "opening";
    const generation = this.#generation;
    const isCurrent = () => generation === this.#generation;
    const outgoing = this.ports.transport.stream(this.node.address, this.method, {
      message: (message) => void (isCurrent() && this.#receive(message)),
      drained: () => void (isCurrent() && this.#drained()),
      closed: (error) => void (isCurrent() && this.#failed(error ?? new Error("it closed the connection"))),
    });
    if (isCurrent()) this.#outgoing = outgoing;
    else outgoing.cancel();
  }

  #receive(message: Reply): void {
    if (this.#phase === "opening") {
      return message.nodeId === this.node.ref.id
        ? this.#opened(message)
        : this.#failed(new Error(OTHER_NODE));
    }
    this.#hasHeard = true;
    this.#isSilent = false;
    this.#failures = this.#missedPings = 0;
    this.listener.received(message);
  }

  #opened(greeting: Reply): void {
    this.#phase = "open";
    this.#lastError = undefined;
    this.listener.opened(greeting);
  }

  #drained(): void {
    this.#isBlocked = false;
    this.listener.drained();
  }

  #failed(cause: unknown): void {
    const wasOpen = this.isOpen;
    const error = this.#lastError = cause instanceof KvError
      ? cause
      : new UnreachableError(`${this.node.address} does not answer (${messageOf(cause)})`, { cause });
    this.#leave("backoff");
    this.#cancelTimer = this.ports.clock.after(backoffMs(++this.#failures, this.ports.random), () => {
      this.#cancelTimer = undefined;
      this.#phase = "idle";
      this.listener.mayOpen();
    });
    this.listener.failed(error, wasOpen);
  }

  #leave(phase: "backoff" | "closed"): void {
    const outgoing = this.#outgoing;
    this.#generation++;
    this.#phase = phase;
    this.#cancelTimer?.();
    this.#cancelTimer = this.#outgoing = undefined;
    this.#isBlocked = this.#isSilent = false;
    this.#missedPings = 0;
    outgoing?.cancel();
  }

  async #checkSilence(): Promise<void> {
    const generation = this.#generation;
    this.#isSilent = !this.#hasHeard && this.listener.awaitsReply();
    // A node of this process is alive. If the process stalled, the ping would time out, and end its long commands.
    if (this.#isSilent && this.#outgoing?.localReceiver === undefined) {
      const fault = await this.#ping();
      if (generation !== this.#generation) return;
      this.#missedPings = fault === undefined || this.#hasHeard ? 0 : this.#missedPings + 1;
      const allowed = this.listener.awaitsLongWork?.() ? MISSED_PINGS_MAX : 0;
      if (this.#missedPings > allowed) return this.#failed(fault);
    }
    this.#cancelTimer = undefined;
    this.#isSilent &&= this.listener.awaitsReply();
    this.probe();
  }

  /** Pings the node. Resolves with undefined if the expected node answers, and otherwise with the error. */
  #ping(): Promise<unknown> {
    const { address, ref } = this.node;
    return this.ports.transport.call(address, routing.ping, {}, PING_TIMEOUT_MS).then(
      ({ node }) => node === undefined || node.id === ref.id ? undefined : new Error(OTHER_NODE),
      (error: unknown) => error,
    );
  }
}
