/** The sorted index of a slot's keys, for lists, counts and watches. */

import { firstWhere } from "../../platform/search.ts";
import { assert } from "../../platform/assert.ts";
import { TICKET_EXTRA_BYTES, TICKET_MARKER } from "../../ring/tickets.ts";
import type { KeyIndex, Places } from "./key_index.ts";
import { inSteps, sortRows, STEP_ROWS, type Steps } from "./key_sort.ts";

/** The capacity of a block, and so the most rows that an insert shifts. Smaller blocks would mean more of them. */
const BLOCK_ROWS = 128;
/**
 * The number of keys that each block gets when the sorted index is first built. That leaves space, or the first inserts
 * would split all blocks.
 */
const BUILT_BLOCK_ROWS = 112;
/** Two neighboring blocks are merged when they have no more keys than this. The margin keeps a split from following. */
const MERGED_BLOCK_ROWS = 96;
/** The cost of inserting one key into the sorted index, in units of about one comparison of two short keys. */
const INSERT_COST = 200;

/** A run of adjacent keys, in order. */
interface Block {
  /** The block's lower bound. No key of this block is below it, and all keys of earlier blocks are. */
  from: string;
  readonly rows: Uint32Array;
  /** The number of rows in use, at most BLOCK_ROWS. */
  size: number;
}

/** The writes that arrive while the index is being built. */
interface Backlog {
  /**
   * The rows that were added or deleted while the sorted index was being built. The build skips them, because their
   * keys may have changed during its sort.
   */
  readonly changed: Set<number>;
  /**
   * The rows of the keys that were added while the sorted index was being built, and that have yet to be inserted into
   * it.
   */
  readonly added: Set<number>;
}

/**
 * The sorted index of a slot: its keys in byte order, as row numbers of {@link Places}. Listing a range of keys takes
 * time in proportion to their number.
 *
 * The index is built when the slot is first listed. Until then it costs neither memory nor time.
 */
export class KeyOrder {
  /** The blocks in key order. There is always at least one. */
  readonly #blocks: Block[] = [newBlock("")];
  /** The writes that have arrived during the build, or undefined if no build is running. */
  #backlog: Backlog | undefined;
  /** Whether the initial build has put its sorted rows into the blocks, so that further keys can be inserted. */
  #isFilled = false;
  /** The rows in the blocks whose keys are tickets of lock waiters. */
  readonly #tickets = new Set<number>();
  private readonly places: Places;

  /** Creates a sorted index that is not built yet. The build leaves out the rows for which `isHidden` returns true. */
  constructor(private readonly index: KeyIndex, private readonly isHidden = (_row: number) => false) {
    this.places = index.places;
  }

  /** Returns a sorted index that is complete and empty, for a hash index whose rows are all hidden. */
  static empty(index: KeyIndex): KeyOrder {
    const order = new KeyOrder(index);
    order.#isFilled = true;
    return order;
  }

  get isComplete(): boolean {
    return this.#isFilled && this.#backlog === undefined;
  }

  /** Builds the index. Keys may be added and deleted between the steps. */
  *build(): Steps {
    assert(!this.#isFilled && this.#backlog === undefined, "the sorted index is built once");
    const { changed, added } = this.#backlog = { changed: new Set<number>(), added: new Set<number>() };
    const rows = yield* this.#collect(changed);
    const order = yield* sortRows(this.places, rows);
    yield* inSteps(0, rows.length, (start, end) => {
      this.#append(rows, order.subarray(start, end), changed);
      return end - start;
    });
    // From here on, add() inserts directly. So the backlog only shrinks, however fast clients write.
    this.#isFilled = true;
    for (const row of added) {
      added.delete(row);
      this.#put(this.places.key(row), row);
      yield INSERT_COST;
    }
    this.#backlog = undefined;
  }

  /** Returns the rows that have not changed since the build began. */
  *#collect(changed: ReadonlySet<number>): Steps<Uint32Array> {
    const rows = new Uint32Array(this.index.size);
    let count = 0;
    for (const batch of this.index.walk(STEP_ROWS)) {
      for (const row of batch) {
        if ((changed.size === 0 || !changed.has(row)) && !this.isHidden(row)) rows[count++] = row;
      }
      yield batch.length + 1;
    }
    assert(count <= rows.length, "unchanged rows were there when the build began");
    return rows.subarray(0, count);
  }

  /** Appends `rows[i]`, for each `i` of `indexes`, to the end of the sorted index. It skips the rows in `changed`. */
  #append(rows: Uint32Array, indexes: Uint32Array, changed: ReadonlySet<number>): void {
    let block = this.#blocks.at(-1)!;
    for (let at = 0; at < indexes.length; at++) {
      const row = rows[indexes[at]!]!;
      if (changed.size > 0 && changed.has(row)) continue;
      if (block.size === BUILT_BLOCK_ROWS) this.#blocks.push(block = newBlock(this.places.key(row)));
      block.rows[block.size++] = row;
      this.#noteTicket(row);
    }
  }

  #noteTicket(row: number): void {
    const at = this.places.keyBytes(row) - TICKET_EXTRA_BYTES;
    if (at > 0 && this.places.hasAt(row, at, TICKET_MARKER)) this.#tickets.add(row);
  }

  /** Adds a new key of the slot. Its row must already hold it. */
  add(key: string, row: number): void {
    if (this.#isFilled) return this.#put(key, row);
    this.#backlog?.changed.add(row);
    this.#backlog?.added.add(row);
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
    this.#noteTicket(row);
  }

  /** Removes a key of the slot. */
  delete(key: string, row: number): void {
    if (!this.#isFilled && this.#backlog === undefined) return;
    this.#tickets.delete(row);
    this.#backlog?.changed.add(row);
    if (this.#backlog?.added.delete(row)) return;
    const at = this.#blockOf(key);
    const block = this.#blocks[at]!;
    const place = block.rows.subarray(0, block.size).indexOf(row);
    if (place < 0) return assert(!this.#isFilled, "the sorted index has every key");
    block.rows.copyWithin(place, place + 1, block.size);
    block.size--;
    if (!this.#merge(at - 1)) this.#merge(at);
  }

  /** Merges the block number `at` with the next, if one is empty or both are thin. Returns whether it has. */
  #merge(at: number): boolean {
    if (at < 0 || at + 1 >= this.#blocks.length) return false;
    const block = this.#blocks[at]!;
    const next = this.#blocks[at + 1]!;
    if (block.size > 0 && next.size > 0 && block.size + next.size > MERGED_BLOCK_ROWS) return false;
    block.rows.set(next.rows.subarray(0, next.size), block.size);
    block.size += next.size;
    this.#blocks.splice(at + 1, 1);
    return true;
  }

  /** The number of blocks, each of which takes the same memory. */
  get blocks(): number {
    return this.#blocks.length;
  }

  /** The keys in [from, until); "" means no bound. The iterator is valid until a key is added or deleted. */
  *keysFrom(from: string, until: string): Generator<string> {
    assert(this.isComplete, "only a complete index is listed");
    let at = this.#blockOf(from);
    for (let place = this.#placeIn(at, from); at < this.#blocks.length; place = 0) {
      for (const { rows, size } = this.#blocks[at++]!; place < size; place++) {
        if (until !== "" && this.places.compare(rows[place]!, until) >= 0) return;
        yield this.places.key(rows[place]!);
      }
    }
  }

  /** The same keys as {@link keysFrom}, from the highest down. */
  *keysDown(from: string, until: string): Generator<string> {
    assert(this.isComplete, "only a complete index is listed");
    const last = until === "" ? this.#blocks.length - 1 : this.#blockOf(until);
    for (let at = last; at >= 0; at--) {
      const { rows, size } = this.#blocks[at]!;
      const end = at === last && until !== "" ? this.#placeIn(at, until) : size;
      for (let place = end - 1; place >= 0; place--) {
        if (this.places.compare(rows[place]!, from) < 0) return;
        yield this.places.key(rows[place]!);
      }
    }
  }

  /** Counts the keys at or above `from`. */
  countFrom(from: string): number {
    const first = this.#blockOf(from);
    let count = -this.#placeIn(first, from);
    for (let at = first; at < this.#blocks.length; at++) count += this.#blocks[at]!.size;
    return count;
  }

  /** Counts the tickets of lock waiters in [from, until). */
  countTickets(from: string, until: string): number {
    let count = 0;
    for (const row of this.#tickets) {
      if (this.places.compare(row, from) >= 0 && (until === "" || this.places.compare(row, until) < 0)) {
        count++;
      }
    }
    return count;
  }

  /** Returns the number of the block, a run of adjacent keys in the sorted index, that has the key or would get it. */
  #blockOf(key: string): number {
    return firstWhere(this.#blocks.length, (at) => this.#blocks[at]!.from > key) - 1;
  }

  /** Counts the keys of the block that are below `key`. */
  #placeIn(at: number, key: string): number {
    const { rows, size } = this.#blocks[at]!;
    return firstWhere(size, (place) => this.places.compare(rows[place]!, key) >= 0);
  }

  /**
   * Splits the full block number `at` of the sorted index in two, before an insert at its position `place`. An insert
   * at the very end of the index splits off only one key, so that ascending inserts leave full blocks behind.
   */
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
