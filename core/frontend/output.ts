/** The replies of one connection: put in the order of its requests, and written as fast as the client reads. */

import { known } from "../platform/assert.ts";
import { joined, lengthOf } from "../platform/bytes.ts";
import { inMicrotask } from "../platform/microtask.ts";
import type { ByteStream } from "../platform/sockets.ts";

/**
 * The size of one write to the socket. Small replies are joined up to it, and large ones are split, so that `drained`
 * shows a client's progress.
 */
export const WRITE_BYTES = 64 * 1024;
/**
 * Replies that wait for a slow client are joined whenever this many have been added. Apart, a short one takes many times
 * its size, which is all that the limits count.
 */
export const LOOSE_REPLIES_MAX = 256;

/** A reply that has not been sent yet. It keeps its command's place in the connection's output. */
export class PendingReply {
  /** The encoded reply, or undefined until the command has completed. */
  bytes: Uint8Array | undefined = undefined;
  /** Further pieces of the reply. Set them before the place is filled. */
  rest: readonly Uint8Array[] | undefined = undefined;
  next: PendingReply | undefined = undefined;

  /** Creates an empty place. `number` orders the places: it never decreases along `next`. */
  constructor(readonly number: number) {}
}

/** Holds replies until their turn has come, and the stream takes them. */
export class Output {
  /** The size of all replies that are not written yet. It is part of `totals.unreadBytes`. */
  heldBytes = 0;
  /**
   * The head of the list of replies that cannot be written yet; `#last` is its tail. The head's command has not
   * completed.
   */
  #first: PendingReply | undefined = undefined;
  #last: PendingReply | undefined = undefined;
  /** The second newest place in the list of replies that cannot be written yet, if there is one. */
  #beforeLast: PendingReply | undefined = undefined;
  /**
   * The waiting reply behind which {@link pushBehindCompleted} inserts: the newest one passed to {@link markCompleted},
   * or a push message already inserted behind it.
   */
  #completed: PendingReply | undefined = undefined;
  /** The replies that may be written, from index `#written` on. */
  #ready: Uint8Array[] = [];
  #written = 0;
  /** The buffers of `#ready` before this index have been joined as far as possible. */
  #packed = 0;
  /**
   * The buffers in the write queue `#ready` that are not the start of a reply, but a further part of the one before.
   */
  #sequels: WeakSet<Uint8Array> | undefined = undefined;
  #isCongested = false;
  #isScheduled = false;
  #isDiscarding = false;

  /** Creates the output of a stream. `flushed` is called after each round of writes, with their size. */
  constructor(
    private readonly stream: ByteStream,
    private readonly totals: { unreadBytes: number },
    private readonly flushed: (bytes: number) => void,
  ) {}

  /** Whether the stream takes no more writes, because the client has not read the earlier ones. */
  get isCongested(): boolean {
    return this.#isCongested;
  }

  /** Whether replies are thrown away, because the connection has closed. */
  get isDiscarding(): boolean {
    return this.#isDiscarding;
  }

  /** Reserves the place for the reply to the next request. */
  reserve(): PendingReply {
    const pending = new PendingReply((this.#last?.number ?? 0) + 1);
    if (this.#last === undefined) this.#first = pending;
    else this.#last.next = pending;
    this.#beforeLast = this.#last;
    return this.#last = pending;
  }

  fill(pending: PendingReply, bytes: Uint8Array): void {
    if (this.#isDiscarding) return;
    pending.bytes = bytes;
    this.#hold(bytes.length + (pending.rest === undefined ? 0 : lengthOf(pending.rest)));
    for (; this.#first?.bytes !== undefined; this.#first = this.#first.next) {
      this.#send(this.#first.bytes);
      if (this.#first.rest !== undefined) this.#sendSequels(this.#first.rest);
      if (this.#first === this.#completed) this.#completed = undefined;
    }
    if (this.#first === undefined) this.#last = undefined;
    if (this.#first === this.#last) this.#beforeLast = undefined;
  }

  /** Replaces a reply that is complete, but still waits behind an incomplete one. */
  replace(pending: PendingReply, bytes: Uint8Array): void {
    if (this.#isDiscarding) return;
    this.#hold(bytes.length - known(pending.bytes, "the reply to be replaced").length);
    pending.bytes = bytes;
  }

  /** Sends bytes that answer no request, ahead of the newest reply if that is not ready. */
  pushBeforeLast(bytes: Uint8Array): void {
    this.#insertAfter(this.#beforeLast, bytes);
  }

  /**
   * Notes that the command of this reply has its result, and is about to fill it in. {@link pushBehindCompleted} then
   * inserts its messages behind this reply.
   */
  markCompleted(pending: PendingReply): void {
    if (pending.bytes === undefined && pending.number > (this.#completed?.number ?? 0)) {
      this.#completed = pending;
    }
  }

  /**
   * Sends a push message, such as an invalidation, right behind the newest reply that was passed to {@link
   * markCompleted}, and ahead of the later replies.
   */
  pushBehindCompleted(bytes: Uint8Array): void {
    this.#completed = this.#insertAfter(this.#completed, bytes);
  }

  #insertAfter(before: PendingReply | undefined, bytes: Uint8Array): PendingReply | undefined {
    if (this.#isDiscarding) return undefined;
    this.#hold(bytes.length);
    if (before === undefined) return void this.#send(bytes);
    const pending = this.reserveAfter(before);
    pending.bytes = bytes;
    return pending;
  }

  /** Reserves a further place right behind one that has not been sent. */
  reserveAfter(before: PendingReply): PendingReply {
    const pending = new PendingReply(before.number);
    pending.next = before.next;
    before.next = pending;
    if (before === this.#last) {
      this.#beforeLast = before;
      this.#last = pending;
    } else if (before === this.#beforeLast) this.#beforeLast = pending;
    return pending;
  }

  /** Resumes writing, once the stream takes writes again. */
  drained(): void {
    this.#isCongested = false;
    this.#flush();
  }

  /** Drops all waiting replies, and all future ones. */
  discard(): void {
    this.#hold(-this.heldBytes);
    this.#first = undefined;
    this.#last = undefined;
    this.#ready = [];
    this.#written = 0;
    this.#packed = 0;
    this.#beforeLast = this.#completed = undefined;
    this.#isDiscarding = true;
    this.#isCongested = false;
  }

  /** Writes the rest of a reply that has been begun, and then these bytes. Discards everything else. */
  finishWith(bytes: Uint8Array): void {
    if (this.#isDiscarding) return;
    const begun = this.#ready[this.#written];
    if (begun !== undefined) this.stream.write(begun);
    for (let at = this.#written + 1; this.#sequels?.has(this.#ready[at] ?? NO_BYTES); at++) {
      this.stream.write(this.#ready[at]!);
    }
    this.stream.write(bytes);
    this.discard();
  }

  #hold(bytes: number): void {
    this.heldBytes += bytes;
    this.totals.unreadBytes += bytes;
  }

  /** Queues bytes for writing. The replies of one turn of the event loop share a write. */
  #send(bytes: Uint8Array): void {
    if (bytes.length > 0) this.#ready.push(bytes);
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    inMicrotask(this.#flushScheduled);
  }

  #sendSequels(pieces: readonly Uint8Array[]): void {
    for (const piece of pieces) {
      // Each piece gets a view of its own, since replies such as `+OK` share their bytes.
      const sequel = piece.subarray();
      (this.#sequels ??= new WeakSet()).add(sequel);
      this.#send(sequel);
    }
  }

  readonly #flushScheduled = (): void => {
    this.#isScheduled = false;
    this.#flush();
  };

  #flush(): void {
    let bytes = 0;
    while (!this.#isCongested && this.#written < this.#ready.length) {
      const chunk = this.#takeChunk();
      bytes += chunk.length;
      this.#hold(-chunk.length);
      this.#isCongested = !this.stream.write(chunk);
    }
    if (2 * this.#written >= this.#ready.length) {
      this.#ready = this.#written === this.#ready.length ? [] : this.#ready.slice(this.#written);
      this.#packed = Math.max(0, this.#packed - this.#written);
      this.#written = 0;
    }
    if (this.#isCongested) this.#pack();
    this.flushed(bytes);
  }

  /** Joins waiting replies up to the size of a write. The further pieces of a reply stay apart, to be recognized. */
  #pack(): void {
    const from = Math.max(this.#packed, this.#written);
    if (this.#ready.length - from < LOOSE_REPLIES_MAX) return;
    const loose = this.#ready.splice(from);
    const isSequel = (at: number) => this.#sequels?.has(loose[at]!) === true;
    for (let start = 0; start < loose.length;) {
      let end = start + 1;
      let length = loose[start]!.length;
      for (; end < loose.length && !isSequel(start) && !isSequel(end); end++) {
        length += loose[end]!.length;
        if (length > WRITE_BYTES) break;
      }
      this.#ready.push(end === start + 1 ? loose[start]! : joined(loose.slice(start, end)));
      start = end;
    }
    this.#packed = this.#ready.length;
  }

  #takeChunk(): Uint8Array {
    const ready = this.#ready;
    const from = this.#written;
    const first = ready[from]!;
    if (first.length > WRITE_BYTES) {
      ready[from] = first.subarray(WRITE_BYTES);
      return first.subarray(0, WRITE_BYTES);
    }
    let to = from;
    let length = 0;
    while (to < ready.length && length + ready[to]!.length <= WRITE_BYTES) length += ready[to++]!.length;
    const chunk = to === from + 1 ? first : joined(ready.slice(from, to));
    // `fill` would enter V8's runtime.
    for (let at = from; at < to; at++) ready[at] = NO_BYTES;
    this.#written = to;
    return chunk;
  }
}

/** The reply of a command that has none. */
export const NO_BYTES: Uint8Array = new Uint8Array(0);
