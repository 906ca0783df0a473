/** A list for the rows of a result, which stays cheap for the garbage collector however long it grows. */

import type { Fuel } from "../words.ts";

/** By default this many items stay objects, so that a usual result is never encoded. */
const HEAD_ITEMS = 256;
/** A chunk ends with the item that makes it this long. */
const CHUNK_BYTES = 4096;
/** Encoding or decoding costs 1 fuel for each item, and 1 for this many bytes. */
const BYTES_PER_FUEL = 128;

/** Successive items of a {@link ChunkedList}. */
export interface Chunk {
  readonly count: number;
  /** The JSON of each item, separated by commas. */
  readonly text: string;
}

/**
 * An append-only list that keeps all but its first items as JSON text. A million rows as objects would make each full
 * garbage collection stall the server for a tenth of a second. Items must survive `JSON.stringify`.
 */
export class ChunkedList<T> implements Iterable<T> {
  length = 0;
  readonly #head: T[] = [];
  readonly #chunks: Chunk[] = [];
  /** The JSON of the items behind the last chunk. `#tailBytes` is the sum of their lengths. */
  #tail: string[] = [];
  #tailBytes = 0;

  /** @param fuel is charged for encoding and decoding. Whoever adds or reads many items must pause by it. */
  constructor(private readonly fuel: Fuel, private readonly headItems = HEAD_ITEMS) {}

  push(item: T): void {
    const fitsHead = this.length === this.#head.length && this.length < this.headItems;
    this.length++;
    if (fitsHead) return void this.#head.push(item);
    const text = JSON.stringify(item);
    this.fuel.spend(1 + text.length / BYTES_PER_FUEL);
    this.#tail.push(text);
    this.#tailBytes += text.length;
    if (this.#tailBytes >= CHUNK_BYTES) this.#closeTail();
  }

  /** Appends one of the {@link chunks} of another chunked list, without decoding it. */
  pushChunk(chunk: Chunk): void {
    this.#closeTail();
    this.#chunks.push(chunk);
    this.length += chunk.count;
  }

  /** All items, in the form in which they travel between servers. */
  *chunks(): Iterable<Chunk> {
    const head = new ChunkedList<T>(this.fuel, 0);
    for (const item of this.#head) {
      head.push(item);
      yield* head.#chunks.splice(0);
    }
    for (const list of [head, this]) {
      list.#closeTail();
      yield* list.#chunks;
    }
  }

  [Symbol.iterator](): IteratorObject<T, undefined> {
    return this.length === this.#head.length ? this.#head.values() : this.#decoded();
  }

  *#decoded(): Generator<T, undefined> {
    yield* this.#head;
    this.#closeTail();
    for (const { count, text } of this.#chunks) {
      this.fuel.spend(count + text.length / BYTES_PER_FUEL);
      yield* JSON.parse(`[${text}]`) as T[];
    }
  }

  #closeTail(): void {
    if (this.#tail.length === 0) return;
    this.#chunks.push({ count: this.#tail.length, text: this.#tail.join(",") });
    this.#tail = [];
    this.#tailBytes = 0;
  }
}
