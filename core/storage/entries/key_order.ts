import { assert } from "../../platform/assert.ts";
import type { Places } from "./key_index.ts";

/** A new key moves so many rows aside, at most; fewer would take more blocks. */
const BLOCK_ROWS = 128;

/** Some neighbouring keys, in order. */
interface Block {
  /** No key of the block is below, and all keys of the blocks before are. */
  from: string;
  readonly rows: Uint32Array;
  /** size <= BLOCK_ROWS */
  size: number;
}

/**
 * The keys of a slot in the order of their bytes, as rows of {@link Places}. So a list costs what it returns, and a walk
 * over all keys can rest wherever it likes.
 *
 * It is made when the slot is listed for the first time, in steps; until then it costs nothing.
 */
export class KeyOrder {
  /** There is always one. */
  readonly #blocks: Block[] = [newBlock("")];
  #state: "none" | "growing" | "complete" = "none";
  /** While it grows: the rows at the beginning, and those that have come or gone since. */
  #rows = new Uint32Array(0);
  #next = 0;
  readonly #changed = new Set<number>();

  constructor(private readonly places: Places) {}

  get isComplete(): boolean {
    return this.#state === "complete";
  }

  /** Takes in `max` more of the slot's keys; `rows` tells all, once. True: it is complete. */
  grow(rows: () => Uint32Array<ArrayBuffer>, max: number): boolean {
    if (this.#state === "none") {
      this.#state = "growing";
      this.#rows = rows();
    }
    const end = Math.min(this.#next + max, this.#rows.length);
    for (; this.#next < end; this.#next++) {
      const row = this.#rows[this.#next]!;
      if (!this.#changed.has(row)) this.#put(this.places.key(row), row);
    }
    if (this.#next < this.#rows.length) return false;
    this.#state = "complete";
    this.#rows = new Uint32Array(0);
    this.#changed.clear();
    return true;
  }

  /** The slot has a new key; its row already holds it. */
  add(key: string, row: number): void {
    if (this.#state === "none") return;
    if (this.#state === "growing") this.#changed.add(row);
    this.#put(key, row);
  }

  #put(key: string, row: number): void {
    const at = this.#blockOf(key);
    const block = this.#blocks[at]!;
    const place = this.#placeIn(at, key);
    if (block.size === BLOCK_ROWS) {
      this.#split(at, place);
      return this.#put(key, row);
    }
    block.rows.copyWithin(place + 1, place, block.size++);
    block.rows[place] = row;
  }

  /** The slot has the key no more. */
  delete(key: string, row: number): void {
    if (this.#state === "none") return;
    if (this.#state === "growing") this.#changed.add(row);
    const at = this.#blockOf(key);
    const block = this.#blocks[at]!;
    const place = block.rows.subarray(0, block.size).indexOf(row);
    if (place < 0) return assert(this.#state === "growing", "a complete order has all keys");
    block.rows.copyWithin(place, place + 1, block.size);
    if (--block.size > 0 || this.#blocks.length === 1) return;
    this.#blocks.splice(at, 1);
    this.#blocks[0]!.from = "";
  }

  /** The keys that are not below `from`, and below `until`; "": no bound. To be taken before any key changes. */
  *keysFrom(from: string, until: string): Generator<string> {
    assert(this.isComplete, "only a complete order is listed");
    let at = this.#blockOf(from);
    for (let place = this.#placeIn(at, from); at < this.#blocks.length; place = 0) {
      for (const { rows, size } = this.#blocks[at++]!; place < size; place++) {
        if (until !== "" && this.places.compare(rows[place]!, until) >= 0) return;
        yield this.places.key(rows[place]!);
      }
    }
  }

  /** How many keys are not below `from`. */
  countFrom(from: string): number {
    const first = this.#blockOf(from);
    let count = -this.#placeIn(first, from);
    for (let at = first; at < this.#blocks.length; at++) count += this.#blocks[at]!.size;
    return count;
  }

  /** The block in which the key is, or would be. */
  #blockOf(key: string): number {
    return firstWhere(this.#blocks.length, (at) => this.#blocks[at]!.from > key) - 1;
  }

  /** How many keys of the block are below. */
  #placeIn(at: number, key: string): number {
    const { rows, size } = this.#blocks[at]!;
    return firstWhere(size, (place) => this.places.compare(rows[place]!, key) >= 0);
  }

  /** Makes two of a full block, for a key at this place. If keys come in order, full blocks stay behind them. */
  #split(at: number, place: number): void {
    const isLast = at === this.#blocks.length - 1 && place === BLOCK_ROWS;
    const { rows } = this.#blocks[at]!;
    const staying = isLast ? BLOCK_ROWS - 1 : BLOCK_ROWS / 2;
    const next = newBlock(this.places.key(rows[staying]!));
    next.rows.set(rows.subarray(staying));
    next.size = BLOCK_ROWS - staying;
    this.#blocks[at]!.size = staying;
    this.#blocks.splice(at + 1, 0, next);
  }
}

function newBlock(from: string): Block {
  return { from, rows: new Uint32Array(BLOCK_ROWS), size: 0 };
}

/** The first number below `count` for which it is true, as for all behind it; `count` when there is none. */
function firstWhere(count: number, isTrue: (at: number) => boolean): number {
  let [low, high] = [0, count];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isTrue(middle)) high = middle;
    else low = middle + 1;
  }
  return low;
}
