/** What a node has yet to send to one front end. */

import type { Replies } from "../../platform/ports.ts";
import { RedisEvent, type RedisEvents } from "../../../proto/gen/kv/v1/redis.ts";

/** Events of one turn share a message up to this size. */
const MESSAGE_BYTES = 256 << 10;
/** A larger event is encoded, and sent in parts of this size. */
const PART_BYTES = 1 << 20;
/** What an event adds to a message beside its content, at most. */
const EVENT_BYTES = 48;
const NO_PART = new Uint8Array(0);

type Body = NonNullable<RedisEvent["body"]>;

/** Events leave in order, at the end of their turn, as fast as the front end reads them. */
export class SendBuffer {
  /** The size of what is queued. */
  bytes = 0;
  /** The transport has asked to wait for {@link drained}. */
  isBlocked = false;
  #messages: { readonly message: RedisEvents; bytes: number }[] = [];
  #isScheduled = false;
  #isClosed = false;

  constructor(private readonly outgoing: Pick<Replies<RedisEvents>, "send">) {}

  /** @param contentBytes at least the size of the body */
  add(id: number, body: Body, contentBytes = 0): void {
    if (this.#isClosed) return;
    if (contentBytes <= PART_BYTES) this.#addWhole({ id, body }, contentBytes + EVENT_BYTES);
    else this.#addInParts(RedisEvent.encode({ id, body }).finish());
    if (this.bytes >= MESSAGE_BYTES) return this.flush();
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    queueMicrotask(() => {
      this.#isScheduled = false;
      this.flush();
    });
  }

  flush(): void {
    while (!this.isBlocked && this.#messages.length > 0) {
      const { message, bytes } = this.#messages.shift()!;
      this.bytes -= bytes;
      this.isBlocked = !this.outgoing.send(message);
    }
  }

  drained(): void {
    this.isBlocked = false;
    this.flush();
  }

  close(): void {
    this.#isClosed = true;
    this.#messages = [];
    this.bytes = 0;
  }

  #addWhole(event: RedisEvent, bytes: number): void {
    const last = this.#messages.at(-1);
    this.bytes += bytes;
    if (last !== undefined && last.message.part.length === 0 && last.bytes < MESSAGE_BYTES) {
      last.message.events.push(event);
      last.bytes += bytes;
    } else {this.#messages.push({
        message: { nodeId: "", events: [event], part: NO_PART, isLastPart: false },
        bytes,
      });}
  }

  #addInParts(encoded: Uint8Array): void {
    this.bytes += encoded.length;
    for (let at = 0; at < encoded.length; at += PART_BYTES) {
      const [part, isLastPart] = [encoded.subarray(at, at + PART_BYTES), at + PART_BYTES >= encoded.length];
      this.#messages.push({ message: { nodeId: "", events: [], part, isLastPart }, bytes: part.length });
    }
  }
}
