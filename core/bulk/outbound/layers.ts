/** A map from names to bytes that need not fit in memory, and is changed by whole layers: a small LSM tree. */

import { known } from "../../platform/assert.ts";
import { RecordSorter, RunIndex } from "../runs.ts";
import { type Extent, ScratchFile } from "../scratch_file.ts";
import type { Steps } from "../../keyspace/steps.ts";
import type { DiskFile } from "../../platform/ports.ts";

/** The value by which a layer marks an entry as deleted, and hides it in older layers. */
export const TOMBSTONE = "";

export interface Spilling {
  readonly open: () => DiskFile;
  /** The memory that each layer may take before it spills to its file. */
  readonly memoryBytes: number;
}

/**
 * One layer of {@link Layers}, a small LSM tree: a map from names to bytes that spills to a file. It is first written,
 * and then read. It must be sealed before a name is looked up.
 */
export class Layer implements Disposable {
  /** The number of names. Until the layer is sealed, a name may count repeatedly. */
  size = 0;
  readonly #file: ScratchFile;
  readonly #sorter: RecordSorter;
  /** What finds a name once the layer is sealed: the index of its file if it has spilled, or else all its entries. */
  #lookup: RunIndex | Map<string, Uint8Array> | undefined;

  constructor({ open, memoryBytes }: Spilling) {
    this.#file = new ScratchFile(open);
    this.#sorter = new RecordSorter(this.#file, memoryBytes);
  }

  /** The size of all that was set, including what has been overwritten. */
  get bytes(): number {
    return this.#sorter.bytes;
  }

  /** Sets a name's content to `start` followed by `rest`. */
  set(name: string, start: Uint8Array | string, rest?: Uint8Array): void {
    this.size++;
    this.#sorter.add(name, start, rest);
  }

  *seal(): Steps<void> {
    if (this.#sorter.hasSpilled) {
      this.#lookup = new RunIndex(this.#file);
      this.size = yield* this.#lookup.fill(this.#sorter.inFile());
    } else {
      this.#lookup = new Map(this.#sorter.entries());
      this.size = this.#lookup.size;
    }
  }

  has(name: string): boolean {
    return this.#find(name) !== undefined;
  }

  get(name: string): Uint8Array | undefined {
    const found = this.#find(name);
    return found === undefined || found instanceof Uint8Array ? found : this.#file.read(found);
  }

  /** Yields all entries, sorted by name. */
  entries(): Iterable<[name: string, content: Uint8Array]> {
    return this.#lookup instanceof Map ? this.#lookup : this.#sorter.entries();
  }

  [Symbol.dispose](): void {
    this.#file[Symbol.dispose]();
  }

  #find(name: string): Uint8Array | Extent | undefined {
    const lookup = known(this.#lookup, "the lookup of a layer, which must be sealed");
    return lookup instanceof Map ? lookup.get(name) : lookup.find(name);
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
          if (!isOverwritten && !isNeedlessTombstone) merged.set(name, content);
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
