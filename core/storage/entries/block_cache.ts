/** The block cache that all data files share. */

/** Data files are written, read and cached in blocks of this size. */
export const BLOCK_BYTES = 4 << 10;

const NONE = -1;

/** Enough spare blocks for the largest batch that is written, and so evicted, at once. */
const SPARES_MAX = 16;

/**
 * Caches recently read and written blocks, and evicts by the clock algorithm (Corbató, 1968): a block that was used
 * since the hand last passed gets a second chance. Complete blocks never change, so no entry is ever stale. A block's
 * memory is reused, so callers must not keep a view of it.
 *
 * The index is a chained hash table in typed arrays. A Map in LRU order would leave 200 KB of long-lived garbage every
 * few thousand reads.
 */
export class BlockCache {
  /** Each frame holds one block. */
  readonly #frames: Uint8Array[] = [];
  readonly #framesMax: number;
  /** For each frame: the file and number of its block, its reference bit, and the next frame in its chain. */
  readonly #files: Uint32Array;
  readonly #numbers: Uint32Array;
  readonly #used: Uint8Array;
  readonly #next: Int32Array;
  /** The first frame of each chain. The length is a power of two, at least #framesMax. */
  readonly #first: Int32Array;
  /** For each chain, the hash of the block that missed last. */
  readonly #missed: Int32Array;
  /** The clock hand: the frame that was evicted last. */
  #hand = NONE;
  /** The memory of evicted blocks, for reuse. */
  readonly #spares: Uint8Array[] = [];

  constructor(bytesMax: number) {
    this.#framesMax = Math.max(1, Math.floor(bytesMax / BLOCK_BYTES));
    this.#files = new Uint32Array(this.#framesMax);
    this.#numbers = new Uint32Array(this.#framesMax);
    this.#used = new Uint8Array(this.#framesMax);
    this.#next = new Int32Array(this.#framesMax);
    this.#first = new Int32Array(2 ** Math.ceil(Math.log2(this.#framesMax))).fill(NONE);
    this.#missed = new Int32Array(this.#first.length);
  }

  /** Looks up a block by the ID of its `DataFile` and its number in that file, which must be below 2^32. */
  get(file: number, number: number): Uint8Array | undefined {
    for (let frame = this.#first[this.#chain(file, number)]!; frame !== NONE; frame = this.#next[frame]!) {
      if (this.#numbers[frame] !== number || this.#files[frame] !== file) continue;
      this.#used[frame] = 1;
      return this.#frames[frame];
    }
    return undefined;
  }

  /**
   * Whether a read should go through the cache. A full cache takes a block only on its second recent miss. So random reads of
   * much data copy no whole blocks, and evict no hot ones.
   */
  admits(file: number, number: number): boolean {
    if (this.#frames.length < this.#framesMax || this.get(file, number) !== undefined) return true;
    const chain = this.#chain(file, number), earlier = this.#missed[chain];
    return earlier === (this.#missed[chain] = hashOf(file, number));
  }

  /** Adds a block that is not cached yet, and takes ownership of its memory. */
  put(file: number, number: number, bytes: Uint8Array): void {
    const frame = this.#frames.length < this.#framesMax ? this.#frames.length : this.#evict();
    const chain = this.#chain(file, number);
    this.#frames[frame] = bytes;
    this.#files[frame] = file;
    this.#numbers[frame] = number;
    this.#used[frame] = 0;
    this.#next[frame] = this.#first[chain]!;
    this.#first[chain] = frame;
  }

  /** Returns uninitialized memory for a block. */
  take(): Uint8Array {
    return this.#spares.pop() ?? new Uint8Array(BLOCK_BYTES);
  }

  /** Evicts a block and returns its frame. */
  #evict(): number {
    for (;;) {
      this.#hand = (this.#hand + 1) % this.#framesMax;
      if (this.#used[this.#hand] === 0) break;
      this.#used[this.#hand] = 0;
    }
    this.#unlink(this.#hand);
    if (this.#spares.length < SPARES_MAX) this.#spares.push(this.#frames[this.#hand]!);
    return this.#hand;
  }

  #unlink(frame: number): void {
    const chain = this.#chain(this.#files[frame]!, this.#numbers[frame]!);
    const next = this.#next[frame]!;
    if (this.#first[chain] === frame) {
      this.#first[chain] = next;
      return;
    }
    let before = this.#first[chain]!;
    while (this.#next[before] !== frame) before = this.#next[before]!;
    this.#next[before] = next;
  }

  #chain(file: number, number: number): number {
    return hashOf(file, number) & (this.#first.length - 1);
  }
}

function hashOf(file: number, number: number): number {
  const mixed = Math.imul(number ^ Math.imul(file, 0x85ebca6b), 0x9e3779b1);
  return mixed ^ (mixed >>> 15);
}
