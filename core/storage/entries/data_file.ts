import { assert, known } from "../../platform/assert.ts";
import { copyOf, newBytes } from "../../platform/bytes.ts";
import { type Disk, DiskError, type DiskFile, isRefusal } from "../../platform/ports.ts";

/** Data files are written, read and cached in blocks of this size. */
export const BLOCK_BYTES = 4 << 10;

/** This many complete blocks are written together: a system call costs more than copying them side by side. */
const TOGETHER_BLOCKS = 4;

/** A longer value would push many others out of the cache. */
const CACHED_BYTES_MAX = 4 * BLOCK_BYTES;

const together = new Uint8Array(16 * BLOCK_BYTES);

/** The parts of a {@link DataFile}. */
interface DataFileParts {
  /** Unique among the files of this process. */
  readonly id: number;
  /** Which of the prime-sharded files this is, and which rewriting of it. */
  readonly index: number;
  readonly generation: number;
  readonly path: string;
  readonly seed: number;
  readonly disk: Disk;
  readonly cache: BlockCache;
}

/**
 * An append-only file of records. Blocks are written when a few are complete; the last ones stay in memory and are
 * written by {@link flush}. Blocks that the disk had no room for stay in memory too, and are tried again.
 */
export class DataFile {
  readonly id: number;
  readonly index: number;
  readonly generation: number;
  readonly path: string;
  readonly seed: number;
  /** Bytes of the records that the index points to. 0 <= liveBytes <= size */
  #liveBytes = 0;
  /** Part of it is broken: it is kept as it is while a slot is damaged, and then rewritten. */
  damaged = false;
  /** It is new and its folder has not been synced since. */
  created = false;
  /** How much of the file was not there when it was opened. */
  #missing = 0;
  /** Length with all appends, written or not. */
  #size: number;
  #file: DiskFile | undefined;
  /** The blocks not written yet. The last one is incomplete unless size is a multiple of BLOCK_BYTES. */
  readonly #dirty: Uint8Array[] = [];
  /** Number of the first of them. BLOCK_BYTES * (#dirtyFrom + #dirty.length) >= size */
  #dirtyFrom = 0;
  /** How much of it a sync has brought to stable storage, or was there when it was opened. #syncedSize <= #size */
  #syncedSize: number;
  /** The last sync that was asked for. One at a time: of an error the system tells but one of them. */
  #syncing: Promise<void> = Promise.resolve();

  /** Opens the file with the first `size` bytes of what is there. */
  constructor(readonly parts: DataFileParts, size: number) {
    this.id = parts.id;
    this.index = parts.index;
    this.generation = parts.generation;
    this.path = parts.path;
    this.seed = parts.seed;
    this.#size = size;
    if (size > 0) this.#openAt(size);
    this.#syncedSize = this.#size;
  }

  get size(): number {
    return this.#size;
  }

  /** How much of `size` was really there when the file was opened, and all that was appended since. */
  get storedBytes(): number {
    return this.#size - this.#missing;
  }

  get liveBytes(): number {
    return this.#liveBytes;
  }

  get garbageBytes(): number {
    return this.#size - this.#liveBytes;
  }

  /** The index points to a record of so many bytes more, or less. */
  addLive(bytes: number): void {
    this.#liveBytes += bytes;
    assert(this.#liveBytes >= 0 && this.#liveBytes <= this.#size, "0 <= liveBytes <= size");
  }

  /** Appended since the last sync that went well began. */
  get unsyncedBytes(): number {
    return this.#size - this.#syncedSize;
  }

  /** Puts the record behind the last; returns its offset. A full disk is no error, see the class; DiskError `io` is. */
  append(record: Uint8Array): number {
    const offset = this.#size;
    let done = 0;
    let completed = false;
    while (done < record.length) {
      const number = Math.floor(this.#size / BLOCK_BYTES);
      const at = this.#size % BLOCK_BYTES;
      const part = Math.min(record.length - done, BLOCK_BYTES - at);
      this.#dirtyBlock(number).set(part === record.length ? record : record.subarray(done, done + part), at);
      done += part;
      this.#size += part;
      completed ||= at + part === BLOCK_BYTES;
    }
    if (completed) this.#writeComplete();
    return offset;
  }

  /**
   * Copies the bytes from `offset` on, which must be within the file. They are zeros where the file is shorter on the
   * disk. It returns no view, because the block's memory is soon used for another block.
   */
  read(offset: number, length: number): Uint8Array {
    const at = offset % BLOCK_BYTES;
    if (at + length <= BLOCK_BYTES) return copyOf(this.peek(offset, length));
    if (length > CACHED_BYTES_MAX) return this.readAside(offset, length);
    const bytes = new Uint8Array(length);
    let done = 0;
    while (done < length) {
      const from = (offset + done) % BLOCK_BYTES;
      const part = Math.min(length - done, BLOCK_BYTES - from);
      bytes.set(this.#block((offset + done - from) / BLOCK_BYTES).subarray(from, from + part), done);
      done += part;
    }
    return bytes;
  }

  /** Brings these bytes into the page cache. Undefined: this process has them. */
  prefetch(offset: number, length: number): Promise<void> | undefined {
    const { cache, disk } = this.parts;
    const end = Math.min(offset + length, this.#dirtyFrom * BLOCK_BYTES);
    for (let at = offset - offset % BLOCK_BYTES; at < end; at += BLOCK_BYTES) {
      const isCached = length <= CACHED_BYTES_MAX && cache.get(this.id, at / BLOCK_BYTES) !== undefined;
      if (!isCached) return disk.prefetch(this.path, at, end - at);
    }
    return undefined;
  }

  /** As {@link read}, but only until the next call: they may be a view of a block. */
  peek(offset: number, length: number): Uint8Array {
    const at = offset % BLOCK_BYTES;
    if (at + length > BLOCK_BYTES) return this.readAside(offset, length);
    return this.#block((offset - at) / BLOCK_BYTES).subarray(at, at + length);
  }

  /** A copy of the bytes past the cache, see {@link fill}. */
  readAside(offset: number, length: number): Uint8Array {
    const bytes = newBytes(length);
    this.fill(bytes, offset);
    return bytes;
  }

  /** Fills `bytes` from `offset` on, past the cache; zeros where the file on the disk, or all of it, ends. */
  fill(bytes: Uint8Array, offset: number): void {
    const storedBytes = Math.max(0, this.#dirtyFrom * BLOCK_BYTES - offset);
    const stored = storedBytes < bytes.length ? bytes.subarray(0, storedBytes) : bytes;
    const readBytes = this.#file?.read(stored, offset) ?? 0;
    if (readBytes === bytes.length) return;
    bytes.fill(0, readBytes);
    for (const [i, block] of this.#dirty.entries()) {
      const number = this.#dirtyFrom + i;
      const start = Math.max(offset, number * BLOCK_BYTES);
      const end = Math.min(offset + bytes.length, (number + 1) * BLOCK_BYTES);
      if (start < end) {
        const from = start - number * BLOCK_BYTES;
        bytes.set(block.subarray(from, from + end - start), start - offset);
      }
    }
  }

  /** The same, with zeros also for blocks that the disk cannot read; returns their numbers. */
  fillReadable(bytes: Uint8Array, offset: number): number[] {
    if (tryTo(() => this.fill(bytes, offset))) return [];
    const unreadable: number[] = [];
    for (let at = offset; at < offset + bytes.length;) {
      const number = Math.floor(at / BLOCK_BYTES);
      const part = bytes.subarray(at - offset, (number + 1) * BLOCK_BYTES - offset);
      if (!tryTo(() => this.fill(part, at))) {
        part.fill(0);
        unreadable.push(number);
      }
      at += part.length;
    }
    return unreadable;
  }

  /** Writes all that is in memory alone. Throws DiskError `full` when there is no room; then nothing is lost. */
  flush(): void {
    this.#write(this.#dirty.length);
  }

  /** Brings all to stable storage; without room for it as {@link flush}. Once one has failed all do. */
  async sync(): Promise<void> {
    if (this.unsyncedBytes === 0) return;
    this.flush();
    const size = this.#size;
    const file = known(this.#file, "the file, which has been written");
    this.#syncing = this.#syncing.then(() => file.sync());
    await this.#syncing;
    this.#syncedSize = size;
    assert(this.#syncedSize <= this.#size, "syncedSize <= size");
  }

  close(): void {
    this.#file?.close();
    this.#file = undefined;
  }

  #openAt(size: number): void {
    const file = this.parts.disk.open(this.path, "if-missing");
    // To cut within a block, the system may have to read it.
    if (file.sizeBytes() > size && !tryTo(() => file.truncate(size))) {
      file.truncate(Math.ceil(size / BLOCK_BYTES) * BLOCK_BYTES);
    }
    this.#missing = Math.max(0, size - file.sizeBytes());
    this.#file = file;
    const tail = size % BLOCK_BYTES;
    this.#dirtyFrom = (size - tail) / BLOCK_BYTES;
    if (tail === 0) return;
    const block = new Uint8Array(BLOCK_BYTES);
    if (tryTo(() => file.read(block.subarray(0, tail), size - tail))) this.#dirty.push(block);
    else this.#size = ++this.#dirtyFrom * BLOCK_BYTES; // a disk cannot write a part of a block that it cannot read
  }

  /** The block that is to be appended to, the last one or the next. */
  #dirtyBlock(number: number): Uint8Array {
    const at = number - this.#dirtyFrom;
    if (at === this.#dirty.length) this.#dirty.push(this.parts.cache.take());
    return this.#dirty[at]!;
  }

  #block(number: number): Uint8Array {
    const { cache } = this.parts;
    const held = this.#dirty[number - this.#dirtyFrom] ?? cache.get(this.id, number);
    if (held !== undefined) return held;
    const block = cache.take();
    block.fill(0, known(this.#file, "the file of a complete block").read(block, number * BLOCK_BYTES));
    cache.put(this.id, number, block);
    return block;
  }

  #writeComplete(): void {
    const complete = Math.floor(this.#size / BLOCK_BYTES) - this.#dirtyFrom;
    if (complete < TOGETHER_BLOCKS) return;
    try {
      this.#write(complete);
    } catch (error) {
      if (!isRefusal(error)) throw error;
    }
  }

  #create(): DiskFile {
    const file = this.parts.disk.open(this.path, "if-missing");
    file.truncate(0);
    this.created = true;
    return file;
  }

  /** Writes the first blocks of what is dirty. */
  #write(blocks: number): void {
    if (blocks === 0) return;
    const dirtyEnd = this.#dirtyFrom + this.#dirty.length;
    assert(BLOCK_BYTES * dirtyEnd >= this.#size, "BLOCK_BYTES * (dirtyFrom + dirty.length) >= size");
    const { cache } = this.parts;
    const file = this.#file ??= this.#create();
    for (const end = this.#dirtyFrom + blocks; this.#dirtyFrom < end;) {
      const start = this.#dirtyFrom * BLOCK_BYTES;
      const room = Math.min(together.length, end * BLOCK_BYTES - start);
      const bytes = Math.min(room, this.#size - start);
      for (let at = 0; at < bytes; at += BLOCK_BYTES) together.set(this.#dirty[at / BLOCK_BYTES]!, at);
      file.write(together.subarray(0, bytes), start);
      const complete = Math.floor(bytes / BLOCK_BYTES);
      for (const block of this.#dirty.splice(0, complete)) cache.put(this.id, this.#dirtyFrom++, block);
      if (bytes < room) return;
    }
  }
}

/** Returns whether the disk could read what that takes. */
function tryTo(step: () => void): boolean {
  try {
    step();
    return true;
  } catch (error) {
    if (!(error instanceof DiskError && error.fault === "io")) throw error;
    return false;
  }
}

const NONE = -1;

/** More than are written and pushed out at once need not be kept. */
const SPARES_MAX = 16;

/**
 * Keeps the blocks that were read or written last, by the clock algorithm (Corbató, 1968). If a block was
 * used since the hand last passed it, it is spared once. Complete blocks never change, so none is ever out of
 * date. The memory of a block is used again, so nobody may keep a view of it after the call.
 *
 * It is a hash table with chains in typed arrays. A Map in order of use would leave 200 KB of garbage every
 * few thousand reads, which V8 collects late.
 */
export class BlockCache {
  /** Each holds a block. */
  readonly #frames: Uint8Array[] = [];
  readonly #framesMax: number;
  /** For each frame: the block that it holds, whether that was used lately, and the next frame of its chain. */
  readonly #files: Uint32Array;
  readonly #numbers: Uint32Array;
  readonly #used: Uint8Array;
  readonly #next: Int32Array;
  /** First frame of each chain. A power of two of them, at least #framesMax. */
  readonly #first: Int32Array;
  /** The frame looked at last when room was made. */
  #hand = NONE;
  /** Memory of blocks that were pushed out, for the next ones. */
  readonly #spares: Uint8Array[] = [];

  constructor(bytesMax: number) {
    this.#framesMax = Math.max(1, Math.floor(bytesMax / BLOCK_BYTES));
    this.#files = new Uint32Array(this.#framesMax);
    this.#numbers = new Uint32Array(this.#framesMax);
    this.#used = new Uint8Array(this.#framesMax);
    this.#next = new Int32Array(this.#framesMax);
    this.#first = new Int32Array(2 ** Math.ceil(Math.log2(this.#framesMax))).fill(NONE);
  }

  /** @param file id of the `DataFile` @param number of the block in it, below 2^32 */
  get(file: number, number: number): Uint8Array | undefined {
    for (let frame = this.#first[this.#chain(file, number)]!; frame !== NONE; frame = this.#next[frame]!) {
      if (this.#numbers[frame] !== number || this.#files[frame] !== file) continue;
      this.#used[frame] = 1;
      return this.#frames[frame];
    }
    return undefined;
  }

  /** Takes over a block that is not there yet. */
  put(file: number, number: number, bytes: Uint8Array): void {
    const frame = this.#frames.length < this.#framesMax ? this.#frames.length : this.#makeRoom();
    const chain = this.#chain(file, number);
    this.#frames[frame] = bytes;
    this.#files[frame] = file;
    this.#numbers[frame] = number;
    this.#used[frame] = 0;
    this.#next[frame] = this.#first[chain]!;
    this.#first[chain] = frame;
  }

  /** Memory for a block, with anything in it. */
  take(): Uint8Array {
    return this.#spares.pop() ?? new Uint8Array(BLOCK_BYTES);
  }

  /** Empties a frame; returns it. */
  #makeRoom(): number {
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
    const mixed = Math.imul(number ^ Math.imul(file, 0x85ebca6b), 0x9e3779b1);
    return (mixed ^ (mixed >>> 15)) & (this.#first.length - 1);
  }
}
