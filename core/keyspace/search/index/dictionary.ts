/** Binary strings in an arena, and a hash table that numbers them. */

import { byteAt } from "../../../platform/bytes.ts";
import { type Arena, Column, offsetOf } from "./arena.ts";
import { PackedText, unpackBytes, unpackedText } from "./packed_text.ts";

const scratch = new PackedText();

function packed(text: string | PackedText): PackedText {
  return typeof text === "string" ? scratch.set(text) : text;
}

function blockWords(bytes: number): number {
  return 1 + (bytes + 3 >>> 2);
}

/** An optional binary string for each ID, stored as a block that begins with its length. */
export class Texts {
  readonly #addresses: Column;

  constructor(private readonly arena: Arena) {
    this.#addresses = new Column(arena);
  }

  has(id: number): boolean {
    return this.#addresses.get(id) !== 0;
  }

  /** Returns the text of an ID, which must have one. */
  get(id: number): string {
    const address = this.#addresses.get(id);
    const page = this.arena.pageOf(address);
    const start = offsetOf(address);
    return unpackedText(page, start + 1, page[start]!);
  }

  /** Writes the bytes of an ID's text to `into`, from `offset` on. */
  copy(id: number, into: Uint8Array, offset: number): void {
    const address = this.#addresses.get(id);
    const page = this.arena.pageOf(address);
    const start = offsetOf(address);
    unpackBytes(page, start + 1, page[start]!, into, offset);
  }

  /** Stores the text of an ID, which must have none yet. */
  set(id: number, text: string | PackedText): void {
    const { words, length } = packed(text);
    const address = this.arena.allocate(blockWords(length));
    const page = this.arena.pageOf(address);
    let at = offsetOf(address);
    page[at++] = length;
    for (let i = 0; 4 * i < length; i++) page[at++] = words[i]!;
    this.#addresses.set(id, address);
  }

  delete(id: number): void {
    if (!this.has(id)) return;
    this.arena.free(this.#addresses.get(id), blockWords(this.lengthOf(id)));
    this.#addresses.set(id, 0);
  }

  lengthOf(id: number): number {
    return this.arena.word(this.#addresses.get(id), 0);
  }

  equals(id: number, { words, length }: PackedText): boolean {
    const address = this.#addresses.get(id);
    const page = this.arena.pageOf(address);
    const start = offsetOf(address);
    if (page[start] !== length) return false;
    for (let i = 0; 4 * i < length; i++) if (page[start + 1 + i] !== words[i]) return false;
    return true;
  }

  startsWith(id: number, prefix: string): boolean {
    const address = this.#addresses.get(id);
    const page = this.arena.pageOf(address);
    const start = offsetOf(address);
    if (page[start]! < prefix.length) return false;
    for (let i = 0, { length } = prefix; i < length; i++) {
      if ((page[start + 1 + (i >>> 2)]! >>> 24 - 8 * (i & 3) & 0xff) !== byteAt(prefix, i)) return false;
    }
    return true;
  }

  /** Compares two texts by their bytes. */
  compare(a: number, b: number): number {
    const { arena } = this;
    const first = this.#addresses.get(a);
    const second = this.#addresses.get(b);
    const words = blockWords(Math.min(arena.word(first, 0), arena.word(second, 0)));
    for (let i = 1; i < words; i++) {
      const difference = arena.word(first, i) - arena.word(second, i);
      if (difference !== 0) return difference;
    }
    return arena.word(first, 0) - arena.word(second, 0);
  }
}

/**
 * Gives each text an ID from 1 on, and uses the IDs of deleted texts again. It grows by linear hashing, one bucket at
 * a time, so that no insertion pays for rehashing millions of texts.
 */
export class Dictionary {
  readonly texts: Texts;
  size = 0;
  /** An exclusive upper bound on the IDs in use. */
  end = 1;
  readonly #hashes: Column;
  /** For each ID, the next ID in the same bucket, or in the free list. */
  readonly #next: Column;
  readonly #buckets: Column;
  #firstFree = 0;
  /**
   * The number of hash buckets when the table last finished doubling. It grows by splitting one bucket at a time: those
   * below `#split` have been split, so there are `#round + #split`.
   */
  #round = 1;
  #split = 0;

  constructor(arena: Arena) {
    this.texts = new Texts(arena);
    this.#hashes = new Column(arena);
    this.#next = new Column(arena);
    this.#buckets = new Column(arena);
  }

  /** Returns the text's ID, or 0 if it has none. Of several IDs, it returns one that is `among` the given ones. */
  find(text: string | PackedText, among?: { has(id: number): boolean }): number {
    const sought = packed(text);
    const hash = sought.hash();
    for (let id = this.#buckets.get(this.#bucketOf(hash)); id !== 0; id = this.#next.get(id)) {
      if (this.#hashes.get(id) === hash && this.texts.equals(id, sought) && among?.has(id) !== false) {
        return id;
      }
    }
    return 0;
  }

  /** Returns the text's ID, after giving it one if it had none. */
  intern(text: string | PackedText): number {
    const sought = packed(text);
    return this.find(sought) || this.add(sought);
  }

  /** Gives the text a new ID, even if it has one already. */
  add(text: string | PackedText): number {
    const added = packed(text);
    const id = this.#firstFree || this.end++;
    this.#firstFree = this.#next.get(id);
    this.texts.set(id, added);
    this.#hashes.set(id, added.hash());
    this.#link(id);
    if (++this.size > this.#round + this.#split) this.#splitBucket();
    return id;
  }

  delete(id: number): void {
    const bucket = this.#bucketOf(this.#hashes.get(id));
    let previous = this.#buckets.get(bucket);
    if (previous === id) this.#buckets.set(bucket, this.#next.get(id));
    else {
      while (this.#next.get(previous) !== id) previous = this.#next.get(previous);
      this.#next.set(previous, this.#next.get(id));
    }
    this.texts.delete(id);
    this.#next.set(id, this.#firstFree);
    this.#firstFree = id;
    this.size--;
  }

  #bucketOf(hash: number): number {
    const bucket = hash & (this.#round - 1);
    return bucket < this.#split ? hash & (2 * this.#round - 1) : bucket;
  }

  #link(id: number): void {
    const bucket = this.#bucketOf(this.#hashes.get(id));
    this.#next.set(id, this.#buckets.get(bucket));
    this.#buckets.set(bucket, id);
  }

  #splitBucket(): void {
    let id = this.#buckets.get(this.#split);
    this.#buckets.set(this.#split, 0);
    if (++this.#split === this.#round) {
      this.#round *= 2;
      this.#split = 0;
    }
    while (id !== 0) {
      const next = this.#next.get(id);
      this.#link(id);
      id = next;
    }
  }
}
