/** A map of binary strings that need not fit in memory, and is changed by whole layers: a small LSM tree. */

import { mergeRuns, RunIndex, writeRun } from "../runs.ts";
import { type Extent, ScratchFile } from "../scratch_file.ts";
import type { Steps } from "../../keyspace/steps.ts";
import { bytesFromBinary, readBinary } from "../../platform/bytes.ts";
import type { DiskFile } from "../../platform/ports.ts";

/** The value by which a layer marks an entry as deleted, and hides it in older layers. */
export const TOMBSTONE = "";
/** What an entry takes in memory beside its name and content. */
const ENTRY_BYTES = 100;

export interface Spilling {
  readonly open: () => DiskFile;
  /** The memory that each layer may take before it spills to its file. */
  readonly memoryBytes: number;
}

/**
 * One layer of {@link Layers}, a small LSM tree: a map of binary strings that spills to a file. It is first written,
 * and then read. It must be sealed before a name is looked up.
 */
export class Layer implements Disposable {
  /** The number of names. Until the layer is sealed, a name may count repeatedly. */
  size = 0;
  #contents = new Map<string, string>();
  #memoryBytes = 0;
  #spilledBytes = 0;
  readonly #runs: Extent[] = [];
  readonly #file: ScratchFile;
  /**
   * The index of the layer's temporary file. It is built when writing ends, if the layer has spilled. `#contents` is
   * then empty.
   */
  #index: RunIndex | undefined;

  constructor(private readonly spilling: Spilling) {
    this.#file = new ScratchFile(spilling.open);
  }

  get bytes(): number {
    return this.#spilledBytes + this.#memoryBytes;
  }

  set(name: string, content: string): void {
    const former = this.#contents.get(name);
    if (former === undefined) this.size++;
    this.#memoryBytes += content.length - (former?.length ?? -ENTRY_BYTES - name.length);
    this.#contents.set(name, content);
    if (this.#memoryBytes > this.spilling.memoryBytes) this.#spill();
  }

  *seal(): Steps<void> {
    if (this.#runs.length === 0) return;
    this.#spill();
    this.#index = new RunIndex(this.#file);
    this.size = yield* this.#index.fill(mergeRuns(this.#file, this.#runs));
  }

  has(name: string): boolean {
    return this.#contents.has(name) || this.#index?.find(name) !== undefined;
  }

  get(name: string): Uint8Array | undefined {
    const content = this.#contents.get(name);
    const extent = this.#index?.find(name);
    return content === undefined ? extent && this.#file.read(extent) : bytesFromBinary(content);
  }

  /** Yields all entries, sorted by name. */
  *entries(): Generator<[name: string, content: Uint8Array]> {
    if (this.#runs.length > 0) this.#spill();
    for (const name of [...this.#contents.keys()].sort()) yield [name, this.get(name)!];
    for (const record of mergeRuns(this.#file, this.#runs)) {
      yield [record.name, record.content ?? this.#file.read(record)];
    }
  }

  [Symbol.dispose](): void {
    this.#file[Symbol.dispose]();
  }

  #spill(): void {
    if (this.#contents.size === 0) return;
    this.#runs.push(writeRun(this.#file, this.#contents));
    this.#contents = new Map();
    this.#spilledBytes = this.bytes;
    this.#memoryBytes = 0;
  }
}

export class Layers implements Disposable {
  /** The layers, newest first. After a compaction, each has less than half the bytes of the next. */
  readonly #layers: Layer[] = [];

  constructor(private readonly spilling: Spilling) {}

  /**
   * Returns the newest content of a name, or undefined if it is absent or deleted. It ignores the `skipped` newest
   * layers.
   */
  get(name: string, skipped = 0): Uint8Array | undefined {
    for (let i = skipped; i < this.#layers.length; i++) {
      const content = this.#layers[i]!.get(name);
      if (content !== undefined) return content.length === TOMBSTONE.length ? undefined : content;
    }
  }

  /** Adds a layer as the newest, and takes over its disposal. */
  push(layer: Layer): Layer {
    this.#layers.unshift(layer);
    return layer;
  }

  *compact(): Steps<void> {
    const layers = this.#layers;
    while (layers.length > 1 && 2 * layers[0]!.bytes >= layers[1]!.bytes) {
      using newer = layers.shift()!;
      using older = layers.shift()!;
      const isOldest = layers.length === 0;
      const merged = this.push(new Layer(this.spilling));
      for (const layer of [older, newer]) {
        for (const [name, content] of layer.entries()) {
          const isOverwritten = layer === older && newer.has(name);
          const isNeedlessTombstone = isOldest && content.length === TOMBSTONE.length;
          if (!isOverwritten && !isNeedlessTombstone) merged.set(name, readBinary(content));
          yield;
        }
      }
      yield* merged.seal();
    }
  }

  [Symbol.dispose](): void {
    for (const layer of this.#layers.splice(0)) layer[Symbol.dispose]();
  }
}
