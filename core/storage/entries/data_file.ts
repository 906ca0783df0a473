/** One append-only data file. */

import { assert, known } from "../../platform/assert.ts";
import { copyOf, newBytes } from "../../platform/bytes.ts";
import { type Disk, DiskError, type DiskFile, isRefusal } from "../../platform/ports.ts";
import { BLOCK_BYTES, type BlockCache } from "./block_cache.ts";

/** Complete blocks are written in batches of at least this many, because a system call costs more than copying them. */
const BATCH_BLOCKS = 4;

/** Longer values bypass the cache, because they would evict many others. */
const CACHED_BYTES_MAX = 4 * BLOCK_BYTES;

const batch = new Uint8Array(16 * BLOCK_BYTES);

/** The identity and dependencies of a {@link DataFile}. */
interface DataFileParts {
  /** Unique among the files of this process. */
  readonly id: number;
  /** The number of the data file, and its generation. */
  readonly index: number;
  readonly generation: number;
  readonly path: string;
  readonly seed: number;
  readonly disk: Disk;
  readonly cache: BlockCache;
}

/**
 * An append-only file of records. Blocks are written once a few are complete; the last ones stay in memory until {@link
 * flush}. If the disk is full, blocks also stay in memory and are retried.
 */
export class DataFile {
  readonly id: number;
  readonly index: number;
  readonly generation: number;
  readonly path: string;
  readonly seed: number;
  /** The bytes of the records that the index points to. 0 <= liveBytes <= size */
  #liveBytes = 0;
  /** Part of the file is corrupt. It is kept unchanged while any slot is corrupt, and then rewritten. */
  damaged = false;
  /** The file is new, and its directory has not been synced since. */
  created = false;
  /** The bytes that were missing from the end of the file when it was opened. */
  #missing = 0;
  /** The length including appends that are not written yet. */
  #size: number;
  #file: DiskFile | undefined;
  /** The blocks that are not written yet. The last one is incomplete unless size is a multiple of BLOCK_BYTES. */
  readonly #dirty: Uint8Array[] = [];
  /** The number of the first dirty block. BLOCK_BYTES * (#dirtyFrom + #dirty.length) >= size */
  #dirtyFrom = 0;
  /** The length that is durable, or that existed when the file was opened. #syncedSize <= #size */
  #syncedSize: number;
  /** The latest sync. Syncs run one at a time, because the kernel reports a write error to only one of them. */
  #syncing: Promise<void> = Promise.resolve();

  /** Opens the file and truncates it to `size`. */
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

  /** `size`, less the bytes that were missing when the file was opened. */
  get storedBytes(): number {
    return this.#size - this.#missing;
  }

  get liveBytes(): number {
    return this.#liveBytes;
  }

  get garbageBytes(): number {
    return this.#size - this.#liveBytes;
  }

  /** Adjusts the live bytes; a negative number turns them into garbage. */
  addLive(bytes: number): void {
    this.#liveBytes += bytes;
    assert(this.#liveBytes >= 0 && this.#liveBytes <= this.#size, "0 <= liveBytes <= size");
  }

  /** The bytes appended since the last successful sync began. */
  get unsyncedBytes(): number {
    return this.#size - this.#syncedSize;
  }

  /** Appends the record and returns its offset. A full disk is not an error here, but a DiskError `io` is thrown. */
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
   * Returns a copy of a range within the file, with zeros where the file on disk is too short. It cannot return a view,
   * because the cache soon reuses the block's memory.
   */
  read(offset: number, length: number): Uint8Array {
    const at = offset % BLOCK_BYTES, number = (offset - at) / BLOCK_BYTES;
    if (length > CACHED_BYTES_MAX || number < this.#dirtyFrom && !this.parts.cache.admits(this.id, number)) {
      return this.readUncached(offset, length);
    }
    if (at + length <= BLOCK_BYTES) return copyOf(this.peek(offset, length));
    const bytes = newBytes(length);
    let done = 0;
    while (done < length) {
      const from = (offset + done) % BLOCK_BYTES;
      const part = Math.min(length - done, BLOCK_BYTES - from);
      bytes.set(this.#block((offset + done - from) / BLOCK_BYTES).subarray(from, from + part), done);
      done += part;
    }
    return bytes;
  }

  /** Loads the range into the page cache. Returns undefined if this process already has it in memory. */
  prefetch(offset: number, length: number): Promise<void> | undefined {
    const { cache, disk } = this.parts;
    const end = Math.min(offset + length, this.#dirtyFrom * BLOCK_BYTES);
    for (let at = offset - offset % BLOCK_BYTES; at < end; at += BLOCK_BYTES) {
      const isCached = length <= CACHED_BYTES_MAX && cache.get(this.id, at / BLOCK_BYTES) !== undefined;
      if (!isCached) return disk.prefetch(this.path, at, end - at);
    }
    return undefined;
  }

  /** Like {@link read}, but may return a view of a block, which is valid only until the next call. */
  peek(offset: number, length: number): Uint8Array {
    const at = offset % BLOCK_BYTES;
    if (at + length > BLOCK_BYTES) return this.readUncached(offset, length);
    return this.#block((offset - at) / BLOCK_BYTES).subarray(at, at + length);
  }

  /** Like {@link read}, but bypasses the cache. */
  readUncached(offset: number, length: number): Uint8Array {
    const bytes = newBytes(length);
    this.fill(bytes, offset);
    return bytes;
  }

  /** Fills `bytes` from `offset` on, bypassing the cache. Bytes beyond the end of the file are zeros. */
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

  /** Like {@link fill}, but unreadable blocks become zeros too. Returns their numbers. */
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

  /** Writes all dirty blocks. Throws DiskError `full` if there is no space; the blocks then stay in memory. */
  flush(): void {
    this.#write(this.#dirty.length);
  }

  /** Flushes and syncs the file. After one sync has failed, all later ones fail. */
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
    // To truncate inside a block, the kernel may have to read it, which fails on a bad sector.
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
    else this.#size = ++this.#dirtyFrom * BLOCK_BYTES; // an unreadable block cannot be appended to
  }

  /** Returns the block to append to: the last dirty one, or a new one. */
  #dirtyBlock(number: number): Uint8Array {
    const at = number - this.#dirtyFrom;
    if (at === this.#dirty.length) this.#dirty.push(this.parts.cache.take());
    return this.#dirty[at]!;
  }

  #block(number: number): Uint8Array {
    const { cache } = this.parts;
    const held = number < this.#dirtyFrom
      ? cache.get(this.id, number)
      : this.#dirty[number - this.#dirtyFrom];
    if (held !== undefined) return held;
    const block = cache.take();
    block.fill(0, known(this.#file, "the file of a complete block").read(block, number * BLOCK_BYTES));
    cache.put(this.id, number, block);
    return block;
  }

  #writeComplete(): void {
    const complete = Math.floor(this.#size / BLOCK_BYTES) - this.#dirtyFrom;
    if (complete < BATCH_BLOCKS) return;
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

  /** Writes the first `blocks` dirty blocks. */
  #write(blocks: number): void {
    if (blocks === 0) return;
    const dirtyEnd = this.#dirtyFrom + this.#dirty.length;
    assert(BLOCK_BYTES * dirtyEnd >= this.#size, "BLOCK_BYTES * (dirtyFrom + dirty.length) >= size");
    const { cache } = this.parts;
    const file = this.#file ??= this.#create();
    for (const end = this.#dirtyFrom + blocks; this.#dirtyFrom < end;) {
      const start = this.#dirtyFrom * BLOCK_BYTES;
      const batchBytes = Math.min(batch.length, end * BLOCK_BYTES - start);
      const bytes = Math.min(batchBytes, this.#size - start);
      for (let at = 0; at < bytes; at += BLOCK_BYTES) batch.set(this.#dirty[at / BLOCK_BYTES]!, at);
      file.write(batch.subarray(0, bytes), start);
      const complete = Math.floor(bytes / BLOCK_BYTES);
      for (const block of this.#dirty.splice(0, complete)) cache.put(this.id, this.#dirtyFrom++, block);
      if (bytes < batchBytes) return;
    }
  }
}

/** Runs `step`, and returns false if it failed with an I/O error. */
function tryTo(step: () => void): boolean {
  try {
    step();
    return true;
  } catch (error) {
    if (!(error instanceof DiskError && error.fault === "io")) throw error;
    return false;
  }
}
