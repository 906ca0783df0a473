/** Carries messages between slots: within this node directly, and to each other node over one stream. */

import type { Address, Outgoing, World } from "../../platform/ports.ts";
import { inMicrotask } from "../../platform/microtask.ts";
import { type NodeRef, ownerAddress, type Ring, sameRef } from "../../ring/ring.ts";
import { methodsOf } from "../../rpc/messages.ts";
import type { Ages } from "../pins.ts";
import {
  DelegationDefinition,
  type ForeignRow,
  type SlotMessage,
  type SlotMessages,
} from "../../../proto/gen/kv/v1/txn.ts";

export const delegation = methodsOf(DelegationDefinition, Infinity);

/** Small messages of one turn share a frame up to this size. A larger one goes alone. */
export const FRAME_BYTES = 256 << 10;
/**
 * The most bytes that are queued for a blocked stream, so that a burst of fetched rows is not dropped and read again.
 */
export const WAITING_BYTES_MAX = 8 << 20;
/**
 * An upper bound on the protobuf encoding of a `SlotMessage` without its lists and strings: its numbers and field tags.
 * `ELEMENT_BYTES` bounds the same overhead for each element of a list.
 */
const FIELDS_BYTES = 224;
const ELEMENT_BYTES = 48;

/**
 * Queued messages are normally sent from a microtask, but once in this many times from a timer. Slots of one node that
 * keep answering each other could otherwise starve the event loop.
 */
const FLUSHES_PER_YIELD = 256;

type Frame = readonly [messages: SlotMessage[], bytes: number];

interface NodeStream {
  readonly stream: Outgoing<SlotMessages>;
  isBlocked: boolean;
  /**
   * The frames that are queued while the stream is blocked. Frames that do not fit are dropped, and their senders
   * repeat them.
   */
  readonly waiting: Frame[];
  waitingBytes: number;
}

/**
 * Sends messages from this node's slots to the owners of other slots. Delivery is best effort, and a message may reach
 * a former owner.
 */
export class SlotChannel {
  readonly #streams = new Map<Address, NodeStream>();
  #queue: SlotMessage[] = [];
  /** The messages to send to each other node at the end of this turn. */
  #remote = new Map<Address, SlotMessage[]>();
  #flushes = 0;
  #isClockDue = false;
  #isClosed = false;

  constructor(
    private readonly world: Pick<World, "clock" | "transport">,
    private readonly self: NodeRef,
    private readonly ring: () => Ring | undefined,
    private readonly ages: Ages,
    private readonly receive: (message: SlotMessage) => void,
  ) {}

  send(message: SlotMessage): void {
    if (this.#queue.push(message) > 1) return;
    if (++this.#flushes % FLUSHES_PER_YIELD === 0) this.world.clock.after(0, () => this.#flush());
    else inMicrotask(() => this.#flush());
  }

  /** Sends this node's Lamport clock to all other owners at the end of the turn, also to those that get no message. */
  shareClock(): void {
    if (this.#isClockDue) return;
    this.#isClockDue = true;
    this.world.clock.afterTurn(() => {
      this.#isClockDue = false;
      const ring = this.ring();
      if (ring === undefined) return;
      for (const [slot, { owner }] of ring.slots.entries()) {
        const address = sameRef(owner, this.self) ? undefined : ownerAddress(ring, slot);
        if (address !== undefined && !this.#remote.has(address)) this.#remote.set(address, []);
      }
      this.#sendRemote();
    });
  }

  close(): void {
    this.#isClosed = true;
    for (const { stream } of this.#streams.values()) stream.cancel();
  }

  #flush(): void {
    const queue = this.#queue;
    const ring = this.ring();
    this.#queue = [];
    if (ring === undefined || this.#isClosed) return;
    const remote = this.#remote;
    const wasEmpty = remote.size === 0;
    for (const message of queue) {
      const slot = message.to % ring.slots.length;
      const owner = ring.slots[slot]?.owner;
      const address = ownerAddress(ring, slot);
      if (sameRef(owner, this.self)) this.receive(message);
      else if (address !== undefined) {
        (remote.get(address) ?? remote.set(address, []).get(address)!).push(message);
      }
    }
    if (wasEmpty && remote.size > 0) this.world.clock.afterTurn(() => this.#sendRemote());
  }

  #sendRemote(): void {
    const remote = this.#remote;
    this.#remote = new Map();
    if (this.#isClosed) return;
    for (const [address, messages] of remote) {
      const node = this.#streams.get(address) ?? this.#open(address);
      for (const frame of framesOf(messages)) {
        if (node.waitingBytes >= WAITING_BYTES_MAX) break;
        node.waiting.push(frame);
        node.waitingBytes += frame[1];
        this.#sendWaiting(node);
      }
    }
  }

  #sendWaiting(node: NodeStream): void {
    while (!node.isBlocked && node.waiting.length > 0) {
      const [messages, bytes] = node.waiting.shift()!;
      node.waitingBytes -= bytes;
      node.isBlocked = !node.stream.send({ messages, clock: this.ages.now });
    }
  }

  #open(address: Address): NodeStream {
    const stream = this.world.transport.stream(address, delegation.deliver, {
      message: () => {},
      drained: () => {
        node.isBlocked = false;
        return this.#sendWaiting(node);
      },
      closed: () => void this.#streams.delete(address),
    });
    const node: NodeStream = { stream, isBlocked: false, waiting: [], waitingBytes: 0 };
    this.#streams.set(address, node);
    return node;
  }
}

function* framesOf(messages: readonly SlotMessage[]): Generator<Frame> {
  let frame: SlotMessage[] = [];
  let bytes: number = 0;
  for (const message of messages) {
    const size = sizeOf(message);
    if (frame.length > 0 && bytes + size > FRAME_BYTES) {
      yield [frame, bytes];
      frame = [];
      bytes = 0;
    }
    frame.push(message);
    bytes += size;
  }
  yield [frame, bytes];
}

/** Returns an upper bound on the message's size in bytes once it is encoded. */
function sizeOf({ body }: SlotMessage): number {
  switch (body?.$case) {
    case "exchange": {
      const { records, keep, asks } = body.exchange;
      let bytes = FIELDS_BYTES + sizeOfNames(keep);
      for (const { name } of asks) bytes += name.length + ELEMENT_BYTES;
      for (const { rows } of records) bytes += sizeOfRows(rows) + ELEMENT_BYTES;
      return bytes;
    }
    case "exchangeReply":
      return FIELDS_BYTES + sizeOfNames(body.exchangeReply.grant?.names ?? []) +
        sizeOfNames(body.exchangeReply.kept.map(({ name }) => name)) +
        sizeOfNames(body.exchangeReply.overdue) + 3 * (body.exchangeReply.shortage?.length ?? 0);
    case "fetch":
      return FIELDS_BYTES + body.fetch.key.length + sizeOfNames(body.fetch.rows);
    case "fetchReply":
      return FIELDS_BYTES + body.fetchReply.key.length + sizeOfRows(body.fetchReply.rows);
    case "recall":
      return FIELDS_BYTES + body.recall.name.length;
    case "query":
      return FIELDS_BYTES + body.query.body.length;
    case "queryReply":
      return FIELDS_BYTES + (body.queryReply.answer?.length ?? 0) +
        3 * (body.queryReply.error?.message.length ?? 0);
    case "peekRequest":
      return body.peekRequest.keys.reduce((sum, { name }) => sum + name.length + ELEMENT_BYTES, FIELDS_BYTES);
    case "peekReply":
      return body.peekReply.invalid.length * ELEMENT_BYTES +
        body.peekReply.rows.reduce(
          (sum, { value }) => sum + (value?.length ?? 0) + 2 * ELEMENT_BYTES,
          FIELDS_BYTES,
        );
    case "keepAlive":
    case "offer":
    case undefined:
      return FIELDS_BYTES;
  }
}

function sizeOfNames(names: readonly Uint8Array[]): number {
  return names.reduce((sum, { length }) => sum + length + ELEMENT_BYTES, 0);
}

function sizeOfRows(rows: readonly ForeignRow[]): number {
  return rows.reduce((sum, { name, value }) => sum + name.length + (value?.length ?? 0) + ELEMENT_BYTES, 0);
}
