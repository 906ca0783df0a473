/** The set of a node's data files, their generations and their locks. */

import { assert, known } from "../../platform/assert.ts";
import type { Disk } from "../../platform/ports.ts";
import { fileCount, fileIndex, fileIndexPath } from "../../ring/keys.ts";
import { BLOCK_BYTES, DataFile } from "./data_file.ts";
import { seedOf } from "./data_record.ts";

/**
 * One of the parts into which a node's keys are divided by hash, across all slots. It has a lock, and one data file (a
 * generation), or two while it is being compacted.
 */
export interface Partition {
  readonly index: number;
  readonly lock: FileLock;
  /** The file on disk that receives all appends. */
  current: DataFile | undefined;
  /**
   * The previous file on disk, while compaction moves its live records into `current`. It has the lower generation
   * number.
   */
  older: DataFile | undefined;
}

/** The size of the aligned regions of a data file whose small records are fetched with one read. */
export const STRETCH_BYTES = 64 << 10;

/**
 * A read buffer for callers that go through a data file in order. It reads a region of STRETCH_BYTES at a time, since
 * otherwise each record costs a system call or two.
 */
class StretchReader {
  readonly #bytes = new Uint8Array(STRETCH_BYTES);
  #file: DataFile | undefined;
  /** The file offset at which the content of #bytes starts. It ends at #end. */
  #start = 0;
  #end = 0;

  /** Reads a range of the file. The returned bytes are valid until the next call. */
  readonly read = (file: DataFile, offset: number, length: number): Uint8Array => {
    const at = offset % STRETCH_BYTES;
    if (length > BLOCK_BYTES || at + length > STRETCH_BYTES) return file.read(offset, length);
    if (file !== this.#file || offset < this.#start || offset + length > this.#end) {
      this.#file = undefined;
      this.#start = offset - at;
      this.#end = Math.min(file.size, this.#start + STRETCH_BYTES);
      file.fillReadable(this.#bytes, this.#start);
      this.#file = file;
    }
    return this.#bytes.subarray(at, at + length);
  };
}

/**
 * A node's data files. Compaction rewrites a file under a new generation: `files/2/0.7` is generation 7 of file 2/0.
 */
export class DataFiles {
  readonly partitions: readonly Partition[];
  readonly #byHash: readonly Partition[];
  readonly #byId: (DataFile | undefined)[] = [];
  readonly locks: LockCount = { held: 0 };
  readonly stretches = new StretchReader();
  /** Files that are no longer in use, but that the last checkpoint may still name. */
  readonly #dropped: DataFile[] = [];

  constructor(
    readonly disk: Disk,
    readonly directory: string,
    readonly salt: number,
    readonly levels: number,
  ) {
    const none = { current: undefined, older: undefined };
    this.partitions = Array.from(
      { length: fileCount(levels) },
      (_, index) => ({ index, lock: new FileLock(this.locks), ...none }),
    );
    // A key's file depends only on its hash modulo the number of files.
    this.#byHash = this.partitions.map((_, hash) => this.partitions[fileIndex(hash, levels)]!);
    this.#makeDirectories();
  }

  byId(id: number): DataFile {
    return this.#byId[id]!;
  }

  /** Whether the file with this ID still exists, and has not been compacted away. */
  isInUse(id: number): boolean {
    return this.#byId[id] !== undefined;
  }

  partitionOf(hash: number): Partition {
    return this.#byHash[(hash >>> 0) % this.#byHash.length >>> 0]!;
  }

  /** Returns the file to which the partition's records are appended, and creates it if there is none. */
  currentOf(partition: Partition): DataFile {
    return partition.current ??= this.#newFile(partition.index, 1, 0);
  }

  /**
   * Opens a data file that the last checkpoint names, at startup. If a compaction was under way, the file has two
   * generations, the old copy and the new: call this for the older one first.
   */
  restore(index: number, generation: number, size: number): DataFile {
    const partition = this.partitions[index]!;
    const file = this.#newFile(index, generation, size);
    partition.older = partition.current;
    partition.current = file;
    return file;
  }

  /**
   * Begins a compaction: creates a new file (the next generation) for the partition's appends. Returns the previous file,
   * whose live records must be moved into it.
   */
  renew(partition: Partition): DataFile {
    assert(partition.older === undefined, "a file is renewed when its older generation is gone");
    const older = partition.older = known(partition.current, "the generation to be renewed");
    partition.current = this.#newFile(partition.index, older.generation + 1, 0);
    return older;
  }

  /**
   * Ends a compaction: retires the partition's previous file, which has no live record left. It is deleted once no
   * checkpoint names it.
   */
  dropOlder(partition: Partition): void {
    const older = known(partition.older, "the generation that was compacted");
    partition.older = undefined;
    this.#byId[older.id] = undefined;
    this.#dropped.push(older);
  }

  /** Yields all files in use, each partition's older generation before its current one. */
  *files(): Generator<DataFile> {
    for (const { older, current } of this.partitions) {
      if (older !== undefined) yield older;
      if (current !== undefined) yield current;
    }
  }

  /** Returns the bytes of current records and of obsolete ones (garbage), summed over all data files in use. */
  usage(): { liveBytes: number; garbageBytes: number } {
    const sums = { liveBytes: 0, garbageBytes: 0 };
    for (const file of this.files()) {
      sums.liveBytes += file.liveBytes;
      sums.garbageBytes += file.garbageBytes;
    }
    return sums;
  }

  /** The size of the compacted files that the next checkpoint deletes. */
  get droppedBytes(): number {
    return this.#dropped.reduce((sum, { size }) => sum + size, 0);
  }

  /** Deletes the files that are neither in use nor among the `named` paths. */
  removeAllBut(named: ReadonlySet<string>): void {
    const kept = new Set(named);
    for (const { path } of this.files()) kept.add(path);
    for (const file of this.#dropped.splice(0)) {
      if (kept.has(file.path)) this.#dropped.push(file);
      else file.close();
    }
    for (const directory of this.#directories()) {
      for (const name of this.disk.list(directory)) {
        const path = `${directory}/${name}`;
        if (/^\d+\.\d+$/.test(name) && !kept.has(path)) this.disk.remove(path);
      }
    }
  }

  close(): void {
    for (const file of [...this.files(), ...this.#dropped.splice(0)]) file.close();
  }

  #newFile(index: number, generation: number, size: number): DataFile {
    const path = `${this.directory}/${fileIndexPath(index, this.levels)}.${generation}`;
    const seed = seedOf(this.salt, index, generation);
    const id = this.#byId.length;
    const file = new DataFile({ id, index, generation, path, seed, disk: this.disk }, size);
    this.#byId.push(file);
    return file;
  }

  /** The directories that contain data files. */
  #directories(): Set<string> {
    const paths = this.partitions.map(({ index }) =>
      `${this.directory}/${fileIndexPath(index, this.levels)}`
    );
    return new Set(paths.map((path) => path.slice(0, path.lastIndexOf("/"))));
  }

  #makeDirectories(): void {
    const { disk, directory } = this;
    const made = new Set<string>();
    for (const leaf of this.#directories()) {
      const parts = leaf.slice(directory.length).split("/").filter((part) => part !== "");
      for (let depth = 0; depth <= parts.length; depth++) {
        made.add([directory, ...parts.slice(0, depth)].join("/"));
      }
    }
    const missing = [...made].filter((path) => !disk.exists(path));
    for (const path of missing) disk.makeDirectory(path);
    // Make the new directory entries durable, including this directory's own entry in the data directory.
    const parents = new Set(missing.map((path) => path.slice(0, path.lastIndexOf("/"))));
    for (const path of parents) disk.syncDirectoryNow(path);
  }
}

/** A counter that several file locks share, of how many holders they have in all. */
interface LockCount {
  held: number;
}

/**
 * A fair read-write lock. The `try` methods acquire it at once or fail. The others call back when they have acquired
 * it, in FIFO order, so a waiting writer blocks later readers.
 *
 * A callback that throws must still release the lock. The remaining waiters run before the first such error is
 * rethrown.
 */
export class FileLock {
  /** The number of holders of the read lock. It is 0 while #writing, and nobody waits while the lock is free. */
  #readers = 0;
  #writing = false;
  /** The waiters for the lock, starting at index `#head`. The array is empty if there are none. */
  #queue: { readonly write: boolean; readonly acquired: () => void }[] = [];
  #head = 0;
  #waking = false;

  constructor(private readonly count: LockCount = { held: 0 }) {}

  tryRead(): boolean {
    if (this.#writing || this.#queue.length > 0) return false;
    this.#readers++;
    this.count.held++;
    return true;
  }

  tryWrite(): boolean {
    if (this.#writing || this.#readers > 0 || this.#queue.length > 0) return false;
    this.#writing = true;
    this.count.held++;
    return true;
  }

  /** Calls `acquired` with the read lock held: at once, or from within a release. */
  read(acquired: () => void): void {
    if (this.tryRead()) acquired();
    else this.#queue.push({ write: false, acquired });
  }

  /** Calls `acquired` with the write lock held: at once, or from within a release. */
  write(acquired: () => void): void {
    if (this.tryWrite()) acquired();
    else this.#queue.push({ write: true, acquired });
  }

  releaseRead(): void {
    assert(this.#readers > 0, "a read lock is held when it is released");
    this.#readers--;
    this.count.held--;
    this.#wake();
  }

  releaseWrite(): void {
    assert(this.#writing, "a write lock is held when it is released");
    this.#writing = false;
    this.count.held--;
    this.#wake();
  }

  /** Holds the write lock until `work` has settled. */
  async writing<T>(work: () => Promise<T> | T): Promise<T> {
    await new Promise<void>((acquired) => this.write(acquired));
    try {
      return await work();
    } finally {
      this.releaseWrite();
    }
  }

  /** Runs the waiters in a loop. A waiter may release the lock in its callback, and that must not recurse. */
  #wake(): void {
    if (this.#waking) return;
    this.#waking = true;
    const errors: unknown[] = [];
    for (let next = this.#take(); next !== undefined; next = this.#take()) {
      try {
        next();
      } catch (error) {
        errors.push(error);
      }
    }
    this.#waking = false;
    const isRead = this.#readers > 0;
    assert(!isRead || !this.#writing, "readers > 0 => !writing");
    assert(isRead || this.#writing || this.#queue.length === 0, "writing or readers > 0 or queue is empty");
    if (errors.length > 0) throw errors[0];
  }

  /** Acquires the lock for the next waiter, if possible, and returns its callback. */
  #take(): (() => void) | undefined {
    const next = this.#queue[this.#head];
    if (next === undefined) return undefined;
    const mustWait = this.#writing || (next.write && this.#readers > 0);
    if (mustWait) return undefined;
    if (++this.#head === this.#queue.length || this.#head > 4096) {
      this.#queue = this.#queue.slice(this.#head);
      this.#head = 0;
    }
    if (next.write) this.#writing = true;
    else this.#readers++;
    this.count.held++;
    return next.acquired;
  }
}
