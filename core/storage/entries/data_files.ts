import { assert, known } from "../../platform/assert.ts";
import type { Disk } from "../../platform/ports.ts";
import { fileCount, fileIndex, fileIndexPath } from "../../ring/keys.ts";
import { BLOCK_BYTES, BlockCache, DataFile } from "./data_file.ts";
import { seedOf } from "./data_record.ts";

/** A prime-sharded file: its lock, and its one or two generations. */
export interface Shard {
  readonly index: number;
  readonly lock: FileLock;
  /** Takes all appends. */
  current: DataFile | undefined;
  /** Being compacted into `current`; current.generation > older.generation. */
  older: DataFile | undefined;
}

/** Small records within such a stretch of a file are read together. */
export const STRETCH_BYTES = 64 << 10;

/** Reads small records together if they are asked for stretch by stretch: one by one, each costs a call or two. */
class StretchReader {
  readonly #bytes = new Uint8Array(STRETCH_BYTES);
  #file: DataFile | undefined;
  /** #bytes hold what the file has from #start to #end. */
  #start = 0;
  #end = 0;

  /** Returns the bytes. They last until the next call. */
  readonly read = (file: DataFile, offset: number, length: number): Uint8Array => {
    const at = offset % STRETCH_BYTES;
    if (length > BLOCK_BYTES || at + length > STRETCH_BYTES) return file.readAside(offset, length);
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

/** The prime-sharded files of a node. A file is rewritten under a new generation: `files/2/0.7`. */
export class DataFiles {
  readonly shards: readonly Shard[];
  readonly #byHash: readonly Shard[];
  readonly #byId: (DataFile | undefined)[] = [];
  readonly #cache: BlockCache;
  readonly stretches = new StretchReader();
  /** Out of use, but perhaps still named by a checkpoint. */
  readonly #dropped: DataFile[] = [];

  constructor(
    readonly disk: Disk,
    readonly folder: string,
    readonly salt: number,
    readonly levels: number,
    cacheBytesMax: number,
  ) {
    this.#cache = new BlockCache(cacheBytesMax);
    const none = { current: undefined, older: undefined };
    this.shards = Array.from(
      { length: fileCount(levels) },
      (_, index) => ({ index, lock: new FileLock(), ...none }),
    );
    // The file depends on the hash modulo their number alone.
    this.#byHash = this.shards.map((_, hash) => this.shards[fileIndex(hash, levels)]!);
    this.#makeFolders();
  }

  byId(id: number): DataFile {
    return this.#byId[id]!;
  }

  /** Whether it has not been compacted away. */
  isInUse(id: number): boolean {
    return this.#byId[id] !== undefined;
  }

  shardOf(hash: number): Shard {
    return this.#byHash[hash % this.#byHash.length]!;
  }

  /** The file that takes the shard's appends. */
  currentOf(shard: Shard): DataFile {
    return shard.current ??= this.#newFile(shard.index, 1, 0);
  }

  /** Takes over a file of the last checkpoint; generations of a shard in rising order, at most two. */
  restore(index: number, generation: number, size: number): DataFile {
    const shard = this.shards[index]!;
    const file = this.#newFile(index, generation, size);
    shard.older = shard.current;
    shard.current = file;
    return file;
  }

  /** Appends go to a new generation from now on. Returns the older one, which is to be compacted into it. */
  renew(shard: Shard): DataFile {
    assert(shard.older === undefined, "a file is renewed when its older generation is gone");
    const older = shard.older = known(shard.current, "the generation to be renewed");
    shard.current = this.#newFile(shard.index, older.generation + 1, 0);
    return older;
  }

  /** The older generation has no live record left. It is removed once no checkpoint names it. */
  dropOlder(shard: Shard): void {
    const older = known(shard.older, "the generation that was compacted");
    shard.older = undefined;
    this.#byId[older.id] = undefined;
    this.#dropped.push(older);
  }

  /** All files in use, a shard's older generation before its current one. */
  *files(): Generator<DataFile> {
    for (const { older, current } of this.shards) {
      if (older !== undefined) yield older;
      if (current !== undefined) yield current;
    }
  }

  /** Removes the files that are neither in `kept` (paths) nor in use, such as older generations. */
  removeAllBut(named: ReadonlySet<string>): void {
    const kept = new Set(named);
    for (const { path } of this.files()) kept.add(path);
    for (const file of this.#dropped.splice(0)) {
      if (kept.has(file.path)) this.#dropped.push(file);
      else file.close();
    }
    for (const folder of this.#folders()) {
      for (const name of this.disk.list(folder)) {
        const path = `${folder}/${name}`;
        if (/^\d+\.\d+$/.test(name) && !kept.has(path)) this.disk.remove(path);
      }
    }
  }

  close(): void {
    for (const file of [...this.files(), ...this.#dropped.splice(0)]) file.close();
  }

  #newFile(index: number, generation: number, size: number): DataFile {
    const path = `${this.folder}/${fileIndexPath(index, this.levels)}.${generation}`;
    const seed = seedOf(this.salt, index, generation);
    const id = this.#byId.length;
    const file = new DataFile(
      { id, index, generation, path, seed, disk: this.disk, cache: this.#cache },
      size,
    );
    this.#byId.push(file);
    return file;
  }

  /** The folders that hold files. */
  #folders(): Set<string> {
    const paths = this.shards.map(({ index }) => `${this.folder}/${fileIndexPath(index, this.levels)}`);
    return new Set(paths.map((path) => path.slice(0, path.lastIndexOf("/"))));
  }

  #makeFolders(): void {
    const { disk, folder } = this;
    const made = new Set<string>();
    for (const leaf of this.#folders()) {
      const parts = leaf.slice(folder.length).split("/").filter((part) => part !== "");
      for (let depth = 0; depth <= parts.length; depth++) {
        made.add([folder, ...parts.slice(0, depth)].join("/"));
      }
    }
    const missing = [...made].filter((path) => !disk.exists(path));
    for (const path of missing) disk.makeFolder(path);
    // The parents' entries for the new folders, and the folder's own entry in the node's directory.
    const parents = new Set(missing.map((path) => path.slice(0, path.lastIndexOf("/"))));
    for (const path of parents) disk.syncFolderNow(path);
  }
}

/**
 * A read-write lock. The `try` methods take it at once or not at all. The others call back when it is taken, in the
 * order of the calls. A waiting writer holds back later readers, so nobody starves. If a callback throws, it must still
 * release the lock. The others get their turn before the first such error goes on.
 */
export class FileLock {
  /** readers > 0 => !writing; writing or readers > 0 or queue is empty. */
  #readers = 0;
  #writing = false;
  /** The first who waits is at `#head`. Empty when nobody waits. */
  #queue: { readonly write: boolean; readonly taken: () => void }[] = [];
  #head = 0;
  #waking = false;

  tryRead(): boolean {
    if (this.#writing || this.#queue.length > 0) return false;
    this.#readers++;
    return true;
  }

  tryWrite(): boolean {
    if (this.#writing || this.#readers > 0 || this.#queue.length > 0) return false;
    this.#writing = true;
    return true;
  }

  /** Calls `taken` when the lock is held for reading: at once, or from within a release. */
  read(taken: () => void): void {
    if (this.tryRead()) taken();
    else this.#queue.push({ write: false, taken });
  }

  /** Calls `taken` when the lock is held for writing: at once, or from within a release. */
  write(taken: () => void): void {
    if (this.tryWrite()) taken();
    else this.#queue.push({ write: true, taken });
  }

  releaseRead(): void {
    assert(this.#readers > 0, "a read lock is released by who holds it");
    this.#readers--;
    this.#wake();
  }

  releaseWrite(): void {
    assert(this.#writing, "a write lock is released by who holds it");
    this.#writing = false;
    this.#wake();
  }

  /** Holds the lock for writing until the work's promise settles. */
  async writing<T>(work: () => Promise<T> | T): Promise<T> {
    await new Promise<void>((taken) => this.write(taken));
    try {
      return await work();
    } finally {
      this.releaseWrite();
    }
  }

  /** A waiter may release within its call: the loop that is under way goes on then, however many wait. */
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

  /** Takes the lock for the one who is next, if it can be had. */
  #take(): (() => void) | undefined {
    const next = this.#queue[this.#head];
    if (next === undefined || this.#writing || (next.write && this.#readers > 0)) return undefined;
    if (++this.#head === this.#queue.length || this.#head > 4096) {
      this.#queue = this.#queue.slice(this.#head);
      this.#head = 0;
    }
    if (next.write) this.#writing = true;
    else this.#readers++;
    return next.taken;
  }
}
