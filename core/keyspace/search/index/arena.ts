/** The memory of an index: typed arrays, which the garbage collector need not walk. */

import { assert } from "../../../platform/assert.ts";

const PAGE_BITS = 16;
const PAGE_WORDS = 1 << PAGE_BITS;
/** The size of an arena's first page. Pages begin small and double, since a cluster has an index for each slot. */
const FIRST_PAGE_WORDS = 128;
/** A block of more words than this is a page of its own, which is released when the block is freed. */
const SHARED_WORDS_MAX = 4096;
/** An address has 32 bits, which limits the number of pages. */
const PAGES_MAX = 2 ** (32 - PAGE_BITS);
/** Once this many blocks have their own pages, every block that fits shares one. Short pages waste addresses. */
const OWN_PAGES_MAX = PAGES_MAX / 8;
/** The pages that a full arena still has, so that its user can finish the document that it is adding. */
const SPARE_PAGES = PAGES_MAX / 8;
/** The approximate memory that a typed array takes beyond its elements. */
export const ARRAY_BYTES = 200;
const NO_WORDS = new Uint32Array(0);

/**
 * Returns the index at which the block with this address begins, within the typed array (page) of the arena that holds
 * it.
 */
export function offsetOf(address: number): number {
  return address & (PAGE_WORDS - 1);
}

/**
 * Rounds a block's size up to its size class. There are four for each power of two, so that freed blocks are reused.
 */
function classOf(words: number): number {
  const step = 1 << Math.max(0, 29 - Math.clz32(words));
  return Math.ceil(words / step) * step;
}

/** Allocates blocks of 32-bit words. A block never moves, and no block has the address 0. */
export class Arena {
  /** The memory of the arena's pages, plus whatever its users count here, such as their columns. */
  bytes = 0;
  /** The part of `bytes` that lies in freed blocks. */
  freeBytes = 0;
  readonly #pages: Uint32Array[] = [NO_WORDS];
  readonly #unusedPages: number[] = [];
  /** The pages that consist of one block. */
  readonly #ownPages = new Set<number>();
  /** The first free block of each size class. A free block begins with the address of the next. */
  readonly #free = new Map<number, number>();
  #current = 0;
  #used = 0;

  /** Whether the addresses are running out, which takes at least 6 GiB. Its user must then stop adding. */
  get isFull(): boolean {
    return this.#pages.length - this.#unusedPages.length >= PAGES_MAX - SPARE_PAGES;
  }

  pageOf(address: number): Uint32Array {
    return this.#pages[address >>> PAGE_BITS]!;
  }

  word(address: number, index: number): number {
    return this.pageOf(address)[offsetOf(address) + index]!;
  }

  setWord(address: number, index: number, value: number): void {
    this.pageOf(address)[offsetOf(address) + index] = value;
  }

  view(address: number, from: number, words: number): Uint32Array {
    const start = offsetOf(address) + from;
    return this.pageOf(address).subarray(start, start + words);
  }

  /** Allocates a block of this many words, and returns its address. Its contents are arbitrary. */
  allocate(words: number): number {
    if (words > SHARED_WORDS_MAX && (words > PAGE_WORDS || this.#ownPages.size < OWN_PAGES_MAX)) {
      const page = this.#addPage(words);
      this.#ownPages.add(page);
      return page * PAGE_WORDS;
    }
    const size = classOf(words);
    const reused = this.#free.get(size) ?? 0;
    if (reused !== 0) {
      this.#free.set(size, this.word(reused, 0));
      this.freeBytes -= 4 * size;
      return reused;
    }
    const { length } = this.#pages[this.#current]!;
    if (this.#used + size > length) {
      this.#current = this.#addPage(Math.min(PAGE_WORDS, Math.max(FIRST_PAGE_WORDS, 2 * length, size)));
      this.#used = 0;
    }
    const address = this.#current * PAGE_WORDS + this.#used;
    this.#used += size;
    return address;
  }

  /** Frees a block. `words` must be the size that was given to {@link allocate}. */
  free(address: number, words: number): void {
    if (words > SHARED_WORDS_MAX && this.#ownPages.delete(address >>> PAGE_BITS)) {
      this.bytes -= 4 * words + ARRAY_BYTES;
      this.#pages[address >>> PAGE_BITS] = NO_WORDS;
      this.#unusedPages.push(address >>> PAGE_BITS);
      return;
    }
    const size = classOf(words);
    this.setWord(address, 0, this.#free.get(size) ?? 0);
    this.#free.set(size, address);
    this.freeBytes += 4 * size;
  }

  #addPage(words: number): number {
    const page = this.#unusedPages.pop() ?? this.#pages.length;
    assert(page < PAGES_MAX, "nothing is added to an arena long after it is full");
    this.#pages[page] = new Uint32Array(words);
    this.bytes += 4 * words + ARRAY_BYTES;
    return page;
  }
}

/**
 * A growing array with one 32-bit word for each document or term. A word is 0 until it is set. It grows a page at a
 * time: all columns of an index grow at the same document, and copying them whole would stall the event loop.
 */
export class Column {
  /** All pages but the last have `PAGE_WORDS`. `#length` is the sum of their lengths. */
  readonly #pages: Uint32Array[] = [];
  #length = 0;
  /** The first page, which has all words of most columns. */
  #first = NO_WORDS;

  /** @param owner the object in whose `bytes` the column's memory is counted */
  constructor(private readonly owner: { bytes: number }) {}

  get(id: number): number {
    if (id < this.#first.length) return this.#first[id]!;
    return id < this.#length ? this.#pages[id >>> PAGE_BITS]![offsetOf(id)]! : 0;
  }

  set(id: number, word: number): void {
    while (id >= this.#length) this.#grow(id + (id >>> 1) + 16);
    this.#pages[id >>> PAGE_BITS]![offsetOf(id)] = word;
  }

  /** Enlarges the last page toward this many words, or adds a page if it is whole. */
  #grow(words: number): void {
    const page = this.#length >>> PAGE_BITS;
    const former = this.#pages[page] ?? NO_WORDS;
    const grown = new Uint32Array(Math.min(PAGE_WORDS, words));
    grown.set(former);
    this.#pages[page] = grown;
    if (page === 0) this.#first = grown;
    this.#length += grown.length - former.length;
    this.owner.bytes += grown.byteLength - former.byteLength;
  }
}

/**
 * Stores a list of 32-bit integers for each document of a search index. Each list is a block of an {@link Arena}, and
 * begins with its length.
 */
export class Lists {
  readonly #addresses: Column;

  constructor(readonly arena: Arena) {
    this.#addresses = new Column(arena);
  }

  /**
   * Returns the arena address of the list for this ID, or 0 if it has none. The list's length is stored there, and its
   * items follow.
   */
  addressOf(id: number): number {
    return this.#addresses.get(id);
  }

  lengthOf(id: number): number {
    const address = this.#addresses.get(id);
    return address === 0 ? 0 : this.arena.word(address, 0);
  }

  view(id: number): Uint32Array {
    return this.arena.view(this.#addresses.get(id), 1, this.lengthOf(id));
  }

  /** Makes a list of this length for an ID, which must have none yet. The caller must set all its items. */
  create(id: number, length: number): void {
    if (length === 0) return;
    const address = this.arena.allocate(1 + length);
    this.arena.setWord(address, 0, length);
    this.#addresses.set(id, address);
  }

  setItem(id: number, index: number, word: number): void {
    this.arena.setWord(this.#addresses.get(id), 1 + index, word);
  }

  delete(id: number): void {
    const address = this.#addresses.get(id);
    if (address === 0) return;
    this.arena.free(address, 1 + this.arena.word(address, 0));
    this.#addresses.set(id, 0);
  }
}
