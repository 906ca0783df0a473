/** The memory that holds the bytes of all keys. */

import { byteAt, readBinary } from "../../platform/bytes.ts";
import type { PackedKey } from "../packed_key.ts";

const PAGE_BITS = 16;
const PAGE_BYTES = 1 << PAGE_BITS;
/** The longest key that is copied by a loop, which up to this length is faster than creating a view. */
const COPIED_BYTEWISE_MAX = 64;
/** This many empty slabs keep their memory, so that keys which come and go allocate none. */
const SPARE_SLABS = 16;
/** The arena is fragmented if its slabs take this many times the bytes of its keys. */
const FRAGMENTED_FACTOR = 1.5;
/** Keys move out of a slab that they fill to less than this share. With all such slabs gone, it is not fragmented. */
const THIN_SHARE = 0.75;
/**
 * A shared dummy buffer, which stands in for the memory of each empty slab of keys that has freed its own. It is never
 * written. A background sort may still read a deleted key's address, and must not fail.
 */
const NO_MEMORY = new ArrayBuffer(PAGE_BYTES);

/** A page of memory for the bytes of keys, divided into blocks of one size. Each block holds one key. */
interface Slab {
  readonly address: number;
  /** The number of blocks that hold a key. */
  live: number;
  /**
   * The offsets of the slab's blocks whose keys were deleted, for reuse. The blocks from number `live + free.length` on
   * are unused too.
   */
  readonly free: number[];
  /** The slab's index in the list of slabs with room, while it has room. */
  openAt: number;
}

/**
 * A slab allocator for the bytes of keys, which are at most 65,535 bytes long. Strings would take twice the memory, and
 * every full garbage collection would visit them.
 */
export class KeyArena {
  /** The bytes of the blocks that hold a key. liveBytes <= slabBytes */
  liveBytes = 0;
  readonly #pages: Uint8Array[] = [];
  /** A `DataView` of the memory of each slab of keys. */
  readonly #views: DataView[] = [];
  readonly #slabs: Slab[] = [];
  /** The slabs that have both keys and room, by block size. */
  readonly #open = new Map<number, Slab[]>();
  /** The empty slabs, which can take keys of any length. Only the last {@link SPARE_SLABS} may have memory. */
  readonly #empty: Slab[] = [];

  /** The bytes of the slabs that hold a key. */
  get slabBytes(): number {
    return PAGE_BYTES * (this.#slabs.length - this.#empty.length);
  }

  /** The bytes of all slabs that have memory, including the spare ones. Computing it visits every slab. */
  get heldBytes(): number {
    return PAGE_BYTES * this.#pages.filter(({ buffer }) => buffer !== NO_MEMORY).length;
  }

  /** Whether keys should be moved by {@link compact}. Each block size may have one slab that is nearly empty. */
  get isFragmented(): boolean {
    return this.slabBytes > FRAGMENTED_FACTOR * this.liveBytes + PAGE_BYTES * this.#open.size;
  }

  /** Stores the key and returns its address. */
  add(key: PackedKey): number {
    const at = this.#allocate(blockSizeOf(key.text.length));
    key.copyTo(this.#views[at / PAGE_BYTES | 0]!, at & PAGE_BYTES - 1);
    return at;
  }

  /** Moves a key out of a thin slab, into the one that is being filled. Returns the key's address, moved or not. */
  compact(at: number, length: number): number {
    const size = blockSizeOf(length);
    const number = Math.floor(at / PAGE_BYTES);
    const slab = this.#slabs[number]!;
    const isThin = !isFull(slab, size) && slab.live * size < THIN_SHARE * PAGE_BYTES;
    if (!isThin || slab === this.#open.get(size)!.at(-1)) return at;
    const to = this.#allocate(size);
    const start = at & PAGE_BYTES - 1;
    const bytes = this.#pages[number]!.subarray(start, start + length);
    this.#pages[Math.floor(to / PAGE_BYTES)]!.set(bytes, to & PAGE_BYTES - 1);
    this.remove(at, length);
    return to;
  }

  /** Returns the address of a free block of this size. */
  #allocate(size: number): number {
    const open = this.#open.get(size) ?? this.#open.set(size, []).get(size)!;
    if (open.length === 0) enlist(this.#emptySlab(), open);
    const slab = open[open.length - 1]!;
    const offset = slab.free.pop() ?? slab.live * size;
    slab.live++;
    if (isFull(slab, size)) open.pop();
    this.liveBytes += size;
    return slab.address + offset;
  }

  remove(at: number, length: number): void {
    const size = blockSizeOf(length);
    const open = this.#open.get(size)!;
    const slab = this.#slabs[Math.floor(at / PAGE_BYTES)]!;
    if (isFull(slab, size)) enlist(slab, open);
    this.liveBytes -= size;
    slab.free.push(at & PAGE_BYTES - 1);
    if (--slab.live > 0) return;
    const last = open.pop()!;
    if (last !== slab) open[last.openAt = slab.openAt] = last;
    slab.free.length = 0;
    this.#empty.push(slab);
    // The budget counts no empty slab, so its memory would be missing for commands.
    if (this.#empty.length > SPARE_SLABS) this.#setMemory(this.#empty.at(-1 - SPARE_SLABS)!, NO_MEMORY);
  }

  /** Whether the key stored at this address equals `key`. The caller has checked that their lengths are equal. */
  has(at: number, key: PackedKey): boolean {
    return key.isAt(this.#views[at / PAGE_BYTES | 0]!, at & PAGE_BYTES - 1);
  }

  compare(at: number, length: number, key: string): number {
    const page = this.#pages[Math.floor(at / PAGE_BYTES)]!;
    const start = at & PAGE_BYTES - 1;
    for (let i = 0, shared = Math.min(length, key.length); i < shared; i++) {
      const difference = page[start + i]! - byteAt(key, i);
      if (difference !== 0) return difference;
    }
    return length - key.length;
  }

  copy(addresses: Float64Array, into: Uint8Array, starts: Uint32Array | Float64Array): void {
    // The first and last bytes get a loop of their own. It is so short that the CPU overlaps its cache misses.
    for (let i = 0; i < addresses.length; i++) {
      const page = this.#pages[Math.floor(addresses[i]! / PAGE_BYTES)]!;
      const from = addresses[i]! & PAGE_BYTES - 1;
      const last = starts[i + 1]! - starts[i]! - 1;
      if (last < 0) continue;
      into[starts[i]!] = page[from]!;
      into[starts[i]! + last] = page[from + last]!;
    }
    for (let i = 0; i < addresses.length; i++) {
      const page = this.#pages[Math.floor(addresses[i]! / PAGE_BYTES)]!;
      const from = addresses[i]! & PAGE_BYTES - 1;
      const to = starts[i]!;
      const length = starts[i + 1]! - to;
      if (length > COPIED_BYTEWISE_MAX) into.set(page.subarray(from, from + length), to);
      else for (let j = 1; j < length - 1; j++) into[to + j] = page[from + j]!;
    }
  }

  get(at: number, length: number): string {
    const start = at % PAGE_BYTES;
    return readBinary(this.#pages[Math.floor(at / PAGE_BYTES)]!, start, start + length);
  }

  #emptySlab(): Slab {
    const slab = this.#empty.pop() ?? this.#newSlab();
    const memory = this.#pages[slab.address / PAGE_BYTES]?.buffer ?? NO_MEMORY;
    if (memory === NO_MEMORY) this.#setMemory(slab, new ArrayBuffer(PAGE_BYTES));
    return slab;
  }

  #newSlab(): Slab {
    const slab = { address: this.#slabs.length * PAGE_BYTES, live: 0, free: [], openAt: 0 };
    this.#slabs.push(slab);
    return slab;
  }

  #setMemory({ address }: Slab, memory: ArrayBuffer): void {
    this.#pages[address / PAGE_BYTES] = new Uint8Array(memory);
    this.#views[address / PAGE_BYTES] = new DataView(memory);
  }
}

/**
 * Returns the block size for a key: its length rounded up to a multiple of 4, and by at most an eighth from 32 bytes
 * on.
 */
function blockSizeOf(length: number): number {
  const step = 1 << Math.max(2, 28 - Math.clz32(length));
  return Math.max(step, length + step - 1 & -step);
}

function isFull({ live }: Slab, size: number): boolean {
  return (live + 1) * size > PAGE_BYTES;
}

function enlist(slab: Slab, open: Slab[]): void {
  slab.openAt = open.push(slab) - 1;
}
