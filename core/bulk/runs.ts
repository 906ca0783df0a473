/** Sorted runs of named records in a temporary file: the parts of an external merge sort, and an index over its result. */

import { CONTENT_LENGTH_AT, HEAD_BYTES, RecordBuffer } from "./record_buffer.ts";
import type { Extent, ScratchFile } from "./scratch_file.ts";
import { readBinary } from "../platform/bytes.ts";
import { LruCache } from "../platform/lru_cache.ts";
import { firstWhere } from "../platform/search.ts";
import type { Steps } from "../keyspace/steps.ts";

/**
 * The size of the read buffer for each sorted run in a merge. The runs share `total`, and each gets between `min` and
 * `max`. A buffer grows if a record's name does not fit.
 */
const WINDOW_BYTES = { max: 16 << 10, min: 512, total: 4 << 20 };
const INDEX_BLOCK_NAMES = 128;
const INDEX_CACHE_BYTES = 16 << 20;
/** The estimated bytes of memory that one record's entry takes in the cache of a {@link RunIndex}. */
const INDEXED_BYTES = 150;

/** A named record in a sorted run of a temporary file. `position` and `length` locate its content in the file. */
export interface RunRecord extends Extent {
  readonly name: string;
  /**
   * The record's content, or undefined if it did not fit into the read buffer. It is then read only if it is needed.
   */
  readonly content: Uint8Array | undefined;
}

/** Appends the records to the file as one run, sorted by name. Names and contents are binary strings. */
export function writeRun(file: ScratchFile, contents: ReadonlyMap<string, string>): Extent {
  const records = new RecordBuffer();
  return records.writeRun(file, Array.from(contents, ([name, content]) => records.add(name, content)));
}

/** An external merge sort of named records. Of those with the same name, the last one counts. */
export class RecordSorter {
  /** The memory that all records so far would need. */
  bytes = 0;
  readonly #runs: Extent[] = [];
  #records = new RecordBuffer();
  #offsets: number[] = [];

  constructor(private readonly file: ScratchFile, private readonly memoryBytesMax: number) {}

  get hasSpilled(): boolean {
    return this.#runs.length > 0;
  }

  /** Adds a record whose content is `start` followed by `rest`. Strings are binary. */
  add(name: string, start: Uint8Array | string, rest?: Uint8Array): void {
    const records = this.#records;
    const { memoryBytes } = records;
    this.#offsets.push(records.add(name, start));
    if (rest !== undefined) records.extend(rest);
    this.bytes += records.memoryBytes - memoryBytes;
    if (records.memoryBytes > this.memoryBytesMax) this.#spill();
  }

  /** Yields all records, sorted by name. Those that fit into memory need no file. */
  *entries(): Generator<[name: string, content: Uint8Array], undefined> {
    if (!this.hasSpilled) return yield* this.#records.entries(this.#offsets);
    for (const record of this.inFile()) yield [record.name, record.content ?? this.file.read(record)];
  }

  /** Moves all records to the file, and yields them sorted by name. */
  inFile(): Generator<RunRecord, undefined> {
    this.#spill();
    this.#records = new RecordBuffer();
    return mergeRuns(this.file, this.#runs);
  }

  #spill(): void {
    if (this.#offsets.length > 0) this.#runs.push(this.#records.writeRun(this.file, this.#offsets));
    this.#records.clear();
    this.#offsets = [];
  }
}

function* readRun(
  file: ScratchFile,
  run: Extent,
  usualBytes = WINDOW_BYTES.max,
): Generator<RunRecord, undefined> {
  const end = run.position + run.length;
  let windowBytes = usualBytes;
  for (let position = run.position; position < end;) {
    const window = file.read({ position, length: Math.min(windowBytes, end - position) });
    const view = new DataView(window.buffer);
    let at = 0;
    while (at + HEAD_BYTES <= window.length) {
      const contentAt = at + HEAD_BYTES + view.getUint32(at);
      const length = view.getUint32(at + CONTENT_LENGTH_AT);
      if (contentAt > window.length) break;
      const name = readBinary(window, at + HEAD_BYTES, contentAt);
      at = contentAt + length;
      const content = at <= window.length ? window.subarray(contentAt, at) : undefined;
      yield { name, position: position + contentAt, length, content };
    }
    windowBytes = usualBytes + (at === 0 ? view.getUint32(0) : 0);
    position += at;
  }
}

/** Yields the records of all runs, sorted by name. If several runs have a name, the last run wins. */
export function mergeRuns(file: ScratchFile, runs: readonly Extent[]): Generator<RunRecord, undefined> {
  const { max, min, total } = WINDOW_BYTES;
  return merged(file, runs, Math.max(min, Math.min(max, Math.floor(total / runs.length))));
}

function* merged(
  file: ScratchFile,
  runs: readonly Extent[],
  windowBytes: number,
): Generator<RunRecord, undefined> {
  if (runs.length <= 1) return runs.length === 0 ? undefined : yield* readRun(file, runs[0]!, windowBytes);
  const half = runs.length >> 1;
  const older = merged(file, runs.slice(0, half), windowBytes);
  let old = older.next().value;
  for (const record of merged(file, runs.slice(half), windowBytes)) {
    for (; old !== undefined && old.name <= record.name; old = older.next().value) {
      if (old.name !== record.name) yield old;
    }
    yield record;
  }
  for (; old !== undefined; old = older.next().value) yield old;
}

/**
 * An index that finds the sorted records of a temporary file by name. The index is stored in that file in blocks, and
 * memory has the first name of each block, and a cache.
 */
export class RunIndex {
  readonly #blocks: (Extent & { readonly first: string })[] = [];
  readonly #cache = new LruCache<Map<string, Extent>>(INDEX_CACHE_BYTES, ({ size }) => size * INDEXED_BYTES);

  constructor(private readonly file: ScratchFile) {}

  /** Builds the index from sorted records, and returns their number. Run it only once. */
  *fill(sorted: Iterable<RunRecord>): Steps<number> {
    let block = new Map<string, string>();
    for (const { name, position, length } of sorted) {
      block.set(name, `${position} ${length}`);
      if (block.size < INDEX_BLOCK_NAMES) continue;
      this.#write(block);
      block = new Map();
      yield;
    }
    const count = this.#blocks.length * INDEX_BLOCK_NAMES + block.size;
    if (block.size > 0) this.#write(block);
    return count;
  }

  /** Returns where the content of the record with this name lies in the file, or undefined if there is none. */
  find(name: string): Extent | undefined {
    const blocks = this.#blocks;
    const block = blocks[firstWhere(blocks.length, (at) => blocks[at]!.first > name) - 1];
    if (block === undefined) return undefined;
    let extents = this.#cache.get(block.first);
    if (extents === undefined) this.#cache.set(block.first, extents = this.#read(block));
    return extents.get(name);
  }

  #write(block: ReadonlyMap<string, string>): void {
    this.#blocks.push({ ...writeRun(this.file, block), first: block.keys().next().value! });
  }

  #read(block: Extent): Map<string, Extent> {
    return new Map(
      readRun(this.file, block).map((record) => {
        const [position, length] = readBinary(record.content ?? this.file.read(record)).split(" ");
        return [record.name, { position: Number(position), length: Number(length) }];
      }),
    );
  }
}
