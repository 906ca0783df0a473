/** Keeps the first items of an order, and sorts them in steps. */

import { Pace } from "../../pace.ts";
import type { Steps } from "../../steps.ts";
import type { Fuel } from "../words.ts";
import { Heap, type Order } from "../heap.ts";
import { ChunkedList } from "./chunked_list.ts";

/** The fuel of handing one item on, without its comparisons and its encoding. */
export const ITEM_FUEL = 0.5;
const COMPARISON_FUEL = 0.125;
/** About this many items are sorted as objects. */
export const RUN_ITEMS = 8192;

/**
 * Keeps the first `capacity` items of an order. A few fit into a heap. More take an external merge sort: the heap is
 * spilled into sorted _runs_, each a {@link ChunkedList}, which are merged in the end. So items must survive
 * `JSON.stringify`.
 */
export class Top<T> {
  readonly #heap: Heap<T>;
  readonly #pace: Pace;
  #runs: ChunkedList<T>[] = [];
  /** The number of items in all runs. Between spills it is below twice the capacity. */
  #spilled = 0;
  #bar: T | undefined;

  constructor(
    private readonly fuel: Fuel,
    private readonly capacity: number,
    private readonly order: Order<T>,
  ) {
    this.#heap = new Heap(charged(fuel, order));
    this.#pace = new Pace(fuel);
  }

  /** The number of items that {@link sorted} will give. */
  get size(): number {
    return Math.min(this.capacity, this.#spilled + this.#heap.size);
  }

  /** An item that a new one must precede to be kept. It is undefined while any item may be kept. */
  get bar(): T | undefined {
    return this.#bar;
  }

  /** Whether the caller should run {@link spill} before it adds many more items. */
  get needsSpill(): boolean {
    return this.#heap.size > RUN_ITEMS;
  }

  add(item: T): void {
    const heap = this.#heap;
    if (this.capacity === 0) return;
    this.fuel.spend(COMPARISON_FUEL);
    if (this.#bar !== undefined && this.order(item, this.#bar) >= 0) return;
    if (heap.size < this.capacity) heap.add(item);
    else heap.replaceRoot(item);
    if (heap.size === this.capacity) this.#bar = heap.root;
  }

  /** Moves the items of the heap into a run. */
  *spill(): Steps<void> {
    yield* this.#addRun(yield* this.#heap.drain(this.#pace));
    if (this.#spilled < 2 * this.capacity) return;
    const kept = yield* merged(this.fuel, this.#runs, this.capacity, this.order);
    this.#runs = [];
    this.#spilled = 0;
    this.#bar = yield* this.#addRun(kept);
  }

  /** Ends the adding, and returns the kept items in order. They can be read once, which spends fuel. */
  *sorted(): Steps<Iterable<T>> {
    const unspilled = yield* this.#heap.drain(this.#pace);
    if (this.#runs.length === 0) return unspilled;
    return yield* merged(this.fuel, [...this.#runs, unspilled], this.capacity, this.order);
  }

  /** Stores sorted items as a run, and returns the last of them. */
  *#addRun(items: Iterable<T>): Steps<T | undefined> {
    const run = new ChunkedList<T>(this.fuel, 0);
    let last: T | undefined;
    for (last of items) {
      run.push(last);
      if (this.#pace.isDueAfter(ITEM_FUEL)) yield;
    }
    this.#runs.push(run);
    this.#spilled += run.length;
    return last;
  }
}

/** Returns the same order, which spends fuel on each comparison. */
function charged<T>(fuel: Fuel, order: Order<T>): Order<T> {
  return (a, b) => {
    fuel.spend(COMPARISON_FUEL);
    return order(a, b);
  };
}

/** The next item of a run that is being merged, and those behind it. */
interface Cursor<T> {
  item: T;
  readonly rest: Iterator<T>;
}

/** Returns the first `count` items of several sorted runs. They are merged as they are read, which spends fuel. */
export function* merged<T>(
  fuel: Fuel,
  runs: readonly Iterable<T>[],
  count: number,
  order: Order<T>,
): Steps<Iterable<T>> {
  const cursors = new Heap<Cursor<T>>(charged(fuel, (a, b) => order(b.item, a.item)));
  for (const run of runs) {
    const rest = run[Symbol.iterator]();
    const first = rest.next();
    if (!first.done) cursors.add({ item: first.value, rest });
    yield;
  }
  return itemsAt(cursors, count);
}

function* itemsAt<T>(cursors: Heap<Cursor<T>>, count: number): Iterable<T> {
  for (let left = count; left > 0 && cursors.root !== undefined; left--) {
    const cursor = cursors.root;
    yield cursor.item;
    const next = cursor.rest.next();
    cursor.item = next.value;
    if (next.done) cursors.takeRoot();
    else cursors.replaceRoot(cursor);
  }
}

/** Returns the first `count` items of an order, as {@link Top.sorted} does. */
export function* firstOf<T>(
  fuel: Fuel,
  items: Iterable<T>,
  count: number,
  order: Order<T>,
): Steps<Iterable<T>> {
  const pace = new Pace(fuel);
  const top = new Top(fuel, count, order);
  for (const item of items) {
    top.add(item);
    if (top.needsSpill) yield* top.spill();
    if (pace.isDueAfter(ITEM_FUEL)) yield;
  }
  return yield* top.sorted();
}
