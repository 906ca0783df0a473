/** One append-only data file. */

import { assert, known } from "../../platform/assert.ts";
import { newBytes } from "../../platform/bytes.ts";
import { type Disk, DiskError, type DiskFile, isRefusal } from "../../platform/ports.ts";
import { type Buffer, bufferOf } from "../log/record.ts";

/** Data files are written in blocks of this size. */
export const BLOCK_BYTES = 4 << 10;

/** Complete blocks are written in batches of at least this size, because a system call costs more than copying them. */
const BATCH_BYTES = 4 * BLOCK_BYTES;

const NO_TAIL = bufferOf(new Uint8Array(0));

/** The identity and dependencies of a {@link DataFile}. */
interface DataFileParts {
  /** An ID that is unique among the data files of this process. */
  readonly id: number;
  /** The number of the data file. It stays the same when compaction rewrites the file as a new generation. */
  readonly index: number;
  readonly generation: number;
  readonly path: string;
  readonly seed: number;
  readonly disk: Disk;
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
  /**
   * Whether part of the file is corrupt. It is then kept unchanged while any slot is corrupt, and rewritten afterwards.
   */
  damaged = false;
  /** Whether the file is new, and its directory has not been synced since. */
  created = false;
  /** The bytes that were missing from the end of the file when it was opened. */
  #missing = 0;
  /** The length including appends that are not written yet. */
  #size: number;
  #file: DiskFile | undefined;
  /** The in-memory end of the file, from `#tailOffset` on. It is not written yet, or only by a flush. */
  #tail = NO_TAIL;
  /**
   * The file offset from which the file's end is buffered in memory, in `#tail`. It is a multiple of BLOCK_BYTES.
   * #tailOffset <= size <= #tailOffset + #tail.bytes.length
   */
  #tailOffset = 0;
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

  /** The bytes that the file really has: `size`, less those that were missing when it was opened. */
  get storedBytes(): number {
    return this.#size - this.#missing;
  }

  get liveBytes(): number {
    return this.#liveBytes;
  }

  get garbageBytes(): number {
    return this.#size - this.#liveBytes;
  }

  /**
   * Adds to the count of the file's bytes that hold current records. The number is negative when a record has become
   * obsolete.
   */
  addLive(bytes: number): void {
    this.#liveBytes += bytes;
    assert(this.#liveBytes >= 0 && this.#liveBytes <= this.#size, "0 <= liveBytes <= size");
  }

  /** Whether the file has been written, and its path no longer leads to it. */
  isDeleted(): boolean {
    return this.#file?.isDeleted() ?? false;
  }

  /** The bytes appended since the last successful sync began. */
  get unsyncedBytes(): number {
    return this.#size - this.#syncedSize;
  }

  /** Appends the bytes and returns their offset. A full disk is not an error here, but a DiskError `io` is thrown. */
  append(bytes: Uint8Array): number {
    const offset = this.#size;
    const rest = bytes.length > BATCH_BYTES ? this.#writeThrough(bytes) : bytes;
    this.reserve(rest.length).bytes.set(rest, this.tailBytes);
    this.extend(rest.length);
    return offset;
  }

  get tailBytes(): number {
    return this.#size - this.#tailOffset;
  }

  /** Returns memory with room for `length` bytes at {@link tailBytes}. The caller fills it, and calls {@link extend}. */
  reserve(length: number): Buffer {
    const needed = this.tailBytes + length;
    const { bytes } = this.#tail;
    if (needed <= bytes.length) return this.#tail;
    this.#tail = bufferOf(new Uint8Array(Math.max(BLOCK_BYTES, 2 ** Math.ceil(Math.log2(needed)))));
    this.#tail.bytes.set(bytes);
    return this.#tail;
  }

  /** Appends the bytes that the caller has written after {@link reserve}. Throws like {@link append}. */
  extend(length: number): void {
    this.#size += length;
    const { tailBytes } = this;
    const rest = tailBytes % BLOCK_BYTES;
    // A full disk is tried again only once per block.
    if (tailBytes < BATCH_BYTES || rest >= length) return;
    try {
      this.#write(tailBytes - rest);
    } catch (error) {
      if (!isRefusal(error)) throw error;
    }
  }

  /** Loads the range into the page cache. Returns undefined if this process has it in memory. */
  prefetch(offset: number, length: number): Promise<void> | undefined {
    const end = Math.min(offset + length, this.#tailOffset);
    return offset < end ? this.parts.disk.prefetch(this.path, offset, end - offset) : undefined;
  }

  /** Reads a range of the file into new memory. Bytes beyond the end of the file are zeros. */
  read(offset: number, length: number): Uint8Array {
    const bytes = newBytes(length);
    this.fill(bytes, offset);
    return bytes;
  }

  /** Fills `bytes` from `offset` on. Bytes beyond the end of the file are zeros. */
  fill(bytes: Uint8Array, offset: number, isScan = false): void {
    const storedBytes = Math.max(0, this.#tailOffset - offset);
    const stored = storedBytes < bytes.length ? bytes.subarray(0, storedBytes) : bytes;
    const readBytes = storedBytes === 0 ? 0 : this.#file?.read(stored, offset, isScan) ?? 0;
    if (readBytes === bytes.length) return;
    bytes.fill(0, readBytes);
    const from = offset + storedBytes - this.#tailOffset;
    const to = Math.min(offset + bytes.length, this.#size) - this.#tailOffset;
    if (from < to) bytes.set(this.#tail.bytes.subarray(from, to), storedBytes);
  }

  /**
   * Fills `bytes` from `offset` on for a scan, with zeros for unreadable blocks. Returns the numbers of those blocks.
   */
  fillReadable(bytes: Uint8Array, offset: number): number[] {
    if (tryTo(() => this.fill(bytes, offset, true))) return [];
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

  /**
   * Writes the end of the file that is still in memory. Throws DiskError `full` if there is no space; those bytes then
   * stay in memory.
   */
  flush(): void {
    this.#write(this.tailBytes);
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
    this.#tailOffset = size - tail;
    if (tail === 0 || tryTo(() => file.read(this.reserve(0).bytes.subarray(0, tail), size - tail))) return;
    // An unreadable block cannot be appended to.
    this.#size = this.#tailOffset += BLOCK_BYTES;
  }

  /** Appends the bytes up to their last complete block without copying them, unless the disk is full. Returns the rest. */
  #writeThrough(bytes: Uint8Array): Uint8Array {
    const from = -this.tailBytes & BLOCK_BYTES - 1;
    const to = bytes.length - (bytes.length - from) % BLOCK_BYTES;
    this.reserve(from).bytes.set(bytes.subarray(0, from), this.tailBytes);
    this.#size += from;
    try {
      this.flush();
      (this.#file ??= this.#create()).write(bytes.subarray(from, to), this.#size);
    } catch (error) {
      if (!isRefusal(error)) throw error;
      return bytes.subarray(from);
    }
    this.#tailOffset = this.#size += to - from;
    return bytes.subarray(to);
  }

  #create(): DiskFile {
    const file = this.parts.disk.open(this.path, "if-missing");
    file.truncate(0);
    this.created = true;
    return file;
  }

  /**
   * Writes the first `length` bytes of the file's in-memory end, which include all its complete blocks, and drops those
   * blocks from memory.
   */
  #write(length: number): void {
    if (length === 0) return;
    const { bytes } = this.#tail;
    const { tailBytes } = this;
    const complete = length - length % BLOCK_BYTES;
    assert(length <= tailBytes && tailBytes <= bytes.length, "size <= tailOffset + tail.bytes.length");
    (this.#file ??= this.#create()).write(bytes.subarray(0, length), this.#tailOffset);
    this.#tailOffset += complete;
    // Shrink a buffer that has grown while the disk was full.
    if (bytes.length > 2 * BATCH_BYTES) this.#tail = bufferOf(bytes.slice(complete, tailBytes));
    else bytes.copyWithin(0, complete, tailBytes);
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
