/** What a node has yet to send to one front end. */

import type { Cancel, Clock, Replies } from "../../platform/ports.ts";
import { inMicrotask } from "../../platform/microtask.ts";
import { RedisEvent, type RedisEvents } from "../../../proto/gen/kv/v1/redis.ts";
import { fieldBytes, fieldHead } from "../../../proto/wire.ts";

/**
 * The results and notifications that a node has for a front end in one turn are sent in one message, up to this size.
 */
export const MESSAGE_BYTES = 256 << 10;
/** A result or notification for a front end that is larger than this is sent in parts of this size. */
export const PART_BYTES = 1 << 20;
/**
 * The most bytes that the encoding of one `RedisEvent`, a result or notification for a front end, adds to its content.
 */
const EVENT_BYTES = 48;
/** The event loop turns after this many bytes of parts have been sent, even if the transport never asks to wait. */
export const TURN_BYTES = 8 << 20;
/**
 * The buffer is full when the events that are small enough to be sent whole add up to this size. Larger events are sent
 * in parts, and have their own limit, `PART_BYTES_MAX`.
 */
const WHOLE_BYTES_MAX = 32 << 20;
const PART_BYTES_MAX = 128 << 20;
/** The field numbers of `RedisEvent.results`, `BatchResults.results` and `CommandResult.done`. */
const EVENT_RESULTS = 3;
const BATCH_RESULT = 1;
const RESULT_DONE = 1;
const NO_PART = new Uint8Array(0);

type Body = NonNullable<RedisEvent["body"]>;

/**
 * Queues what a node sends to one front end: results, published messages, invalidations and other `RedisEvent`s. They
 * leave in order, at the end of their turn, as fast as the front end reads them.
 */
export class SendBuffer {
  /** The total bytes that are queued for the front end, and not sent yet. */
  bytes = 0;
  /** Whether the transport has asked to wait for {@link drained}. */
  isBlocked = false;
  #messages: { readonly message: RedisEvents; bytes: number }[] = [];
  /** The queued bytes of the large events that are sent in parts. They are included in {@link bytes}. */
  #partBytes = 0;
  #cancelTurn: Cancel | undefined;
  #isScheduled = false;
  #isClosed = false;

  /** Creates an empty buffer. `resumed` is called when it has sent more in a later turn. */
  constructor(
    private readonly outgoing: Pick<Replies<RedisEvents>, "send" | "isLocal">,
    private readonly clock: Clock,
    private readonly resumed: () => void,
  ) {}

  /** Whether so much is queued that further batches should wait. Their results would otherwise soon be dropped. */
  get isBacklogged(): boolean {
    return this.#partBytes >= PART_BYTES_MAX / 2;
  }

  /**
   * Whether the buffer has no room for a result or published message of this size. That is then dropped: the front end
   * asks for a result again, and reports a lost message by closing the subscriber.
   */
  isFullFor(contentBytes: number): boolean {
    return contentBytes > PART_BYTES
      ? this.#partBytes >= PART_BYTES_MAX
      : this.bytes - this.#partBytes >= WHOLE_BYTES_MAX;
  }

  /**
   * Queues a result or notification for the front end's request `id`. `contentBytes` is at least the size of `body`.
   */
  add(id: number, body: Body, contentBytes = 0): void {
    if (this.#isClosed) return;
    // A front end in this process gets the event whole: it would join the parts, and so hold a copy.
    if (contentBytes <= PART_BYTES || this.outgoing.isLocal) {
      this.#addWhole({ id, body }, contentBytes + EVENT_BYTES);
    } else this.#addInParts(piecesOf(id, body));
    this.#schedule();
  }

  /** Queues the report that messages were dropped: only those for this pattern, if one is given. */
  addGap(costlyPattern?: Uint8Array): void {
    if (this.#isClosed) return;
    const event: RedisEvent = { id: 0, body: { $case: "gap", gap: true }, costlyPattern };
    this.#addWhole(event, (costlyPattern?.length ?? 0) + EVENT_BYTES);
    this.#schedule();
  }

  #schedule(): void {
    if (this.bytes >= MESSAGE_BYTES) return this.flush();
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    inMicrotask(() => {
      this.#isScheduled = false;
      this.flush();
    });
  }

  flush(): void {
    const partBytesBefore = this.#partBytes;
    while (!this.isBlocked && this.#cancelTurn === undefined && this.#messages.length > 0) {
      const { message, bytes } = this.#messages.shift()!;
      this.bytes -= bytes;
      this.isBlocked = !this.#send(message);
      this.#partBytes -= message.part.length;
      if (partBytesBefore - this.#partBytes < TURN_BYTES) continue;
      this.#cancelTurn = this.clock.after(0, () => {
        this.#cancelTurn = undefined;
        this.flush();
        this.resumed();
      });
    }
  }

  /** Sends the stream's first message, which tells the front end this node's ID. It bypasses the queue. */
  greet(nodeId: string): void {
    this.#send({ nodeId, events: [], part: NO_PART, isLastPart: false });
  }

  /**
   * Sends a message with this node's clock, from which the front end derives deadlines. A front end in this process
   * needs none, since its batches cannot be held up on their way.
   */
  #send(message: RedisEvents): boolean {
    if (!this.outgoing.isLocal) message.clockMs = this.clock.recentMs();
    return this.outgoing.send(message);
  }

  drained(): void {
    this.isBlocked = false;
    this.flush();
  }

  close(): void {
    this.#isClosed = true;
    this.#messages = [];
    this.bytes = this.#partBytes = 0;
    this.#cancelTurn?.();
  }

  #addWhole(event: RedisEvent, bytes: number): void {
    const last = this.#messages.at(-1);
    this.bytes += bytes;
    if (last !== undefined && last.message.part.length === 0 && last.bytes < MESSAGE_BYTES) {
      last.message.events.push(event);
      last.bytes += bytes;
    } else {
      this.#messages.push({
        message: { nodeId: "", events: [event], part: NO_PART, isLastPart: false },
        bytes,
      });
    }
  }

  #addInParts(pieces: readonly Uint8Array[]): void {
    const eventBytes = pieces.reduce((sum, { length }) => sum + length, 0);
    this.bytes += eventBytes;
    this.#partBytes += eventBytes;
    for (const piece of pieces) {
      for (let at = 0; at < piece.length; at += PART_BYTES) {
        const part = piece.subarray(at, at + PART_BYTES);
        const isLastPart = piece === pieces.at(-1) && at + PART_BYTES >= piece.length;
        this.#messages.push({
          message: { nodeId: "", events: [], part, isLastPart, eventBytes },
          bytes: part.length,
        });
      }
    }
  }
}

/**
 * Encodes a `RedisEvent` as one or two byte arrays, to be sent in order. If it is the result of a single unit, that
 * becomes the second array without being copied, since it may have a gigabyte.
 */
function piecesOf(id: number, body: Body): Uint8Array[] {
  const results = body.$case === "results" ? body.results.results : [];
  const only = results[0]?.result;
  if (results.length !== 1 || only?.$case !== "done") return [RedisEvent.encode({ id, body }).finish()];
  const head = RedisEvent.encode({ id, body: undefined });
  const { length } = only.done;
  fieldHead(head, EVENT_RESULTS, fieldBytes(fieldBytes(length)));
  fieldHead(head, BATCH_RESULT, fieldBytes(length));
  return [fieldHead(head, RESULT_DONE, length).finish(), only.done];
}
