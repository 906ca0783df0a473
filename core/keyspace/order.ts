/**
 * A stable sort that can be paused. It distributes the items over buckets by a number, such as a score or a hash, and
 * then sorts each bucket. That takes linear time if the numbers are spread evenly, and at worst that of a merge sort.
 */

import { newFloats, newInts } from "../platform/bytes.ts";
import type { Context } from "./context.ts";
import type { Steps } from "./steps.ts";

/** Compares two items by their indexes. The result is negative if the first is less, and positive if it is greater. */
type Comparison = (a: number, b: number) => number;

/** The number of items that one step handles. */
const STEP_ITEMS = 4096;
const FUEL_PER_MOVE = 1 / 64;
/** The most items that are sorted by insertion. It is also the length of the runs with which a merge sort begins. */
const INSERTED_MAX = 8;

/** Returns the number of each item, for {@link sortedOrder}. */
export function keysOf<T>(items: readonly T[], keyOf: (item: T) => number): Float64Array {
  const keys = newFloats(items.length);
  for (let i = 0; i < items.length; i++) keys[i] = keyOf(items[i]!);
  return keys;
}

/**
 * Returns the indexes of the items in their order. Items are compared by their numbers in `keys`, none of which is NaN.
 * Only those with equal numbers go to `compareTied`. Equal items keep their order.
 */
export function* sortedOrder(
  fuel: Pick<Context, "spend">,
  keys: Float64Array,
  compareTied: Comparison,
): Steps<Int32Array> {
  const { length } = keys;
  fuel.spend(length * FUEL_PER_MOVE);
  const sorter = new Sorter(keys, compareTied);
  for (let done = 0; done < length;) {
    if (done > 0) yield;
    const from = done;
    done = sorter.sortSmallBuckets(from);
    fuel.spend((done - from) * FUEL_PER_MOVE);
    if (done > from) continue;
    done = sorter.skipBucket();
    yield* mergeSort(fuel, sorter, from, done);
  }
  return sorter.order;
}

/** Sorts the places from `from` to before `to` of the sorter's order. */
function* mergeSort(fuel: Pick<Context, "spend">, sorter: Sorter, from: number, to: number): Steps<void> {
  const { order } = sorter;
  for (let at = from; at < to; at += INSERTED_MAX) {
    sorter.insertionSort(at, Math.min(at + INSERTED_MAX, to));
    if ((at - from + INSERTED_MAX) % STEP_ITEMS === 0) yield fuel.spend(STEP_ITEMS * FUEL_PER_MOVE);
  }
  const length = to - from;
  let runs = order.subarray(from, to);
  let merged = newInts(length);
  for (let width = INSERTED_MAX; width < length; width *= 2) {
    for (let at = 0; at < length; at += STEP_ITEMS) {
      if (at > 0) yield;
      const stop = Math.min(at + STEP_ITEMS, length);
      fuel.spend((stop - at) * FUEL_PER_MOVE);
      sorter.merge(runs, merged, width, at, stop);
    }
    [runs, merged] = [merged, runs];
  }
  order.set(runs, from);
}

/** The loops of a sort. They are outside the generators, which V8 is slow to optimize. */
class Sorter {
  /** The items' indexes, by bucket. No item belongs before one of an earlier bucket. */
  readonly order: Int32Array;
  /** The place in `order` at which each bucket ends. */
  readonly #ends: Int32Array;
  /** The bucket that {@link sortSmallBuckets} has come to. */
  #bucket = 0;
  /** The next place in the left run of the merge in which {@link merge} has stopped. */
  #left = 0;

  constructor(private readonly keys: Float64Array, private readonly compareTied: Comparison) {
    const { length } = keys;
    const buckets = bucketsOf(keys);
    const order = this.order = newInts(length);
    const ends = this.#ends = newInts(length + 1);
    for (let i = 0; i < length; i++) ends[buckets[i]! + 1]!++;
    for (let bucket = 0; bucket < length; bucket++) ends[bucket + 1]! += ends[bucket]!;
    // Each bucket's start moves on to its end.
    for (let i = 0; i < length; i++) order[ends[buckets[i]!]!++] = i;
  }

  /** Passes over the large bucket at which {@link sortSmallBuckets} has stopped, and returns its end. */
  skipBucket(): number {
    return this.#ends[this.#bucket++]!;
  }

  /** Sorts the buckets from the place `from` on, for one step or up to a large one. Returns the place that it has reached. */
  sortSmallBuckets(from: number): number {
    const ends = this.#ends;
    let bucket = this.#bucket;
    for (const stop = Math.min(from + STEP_ITEMS, this.order.length); from < stop; bucket++) {
      const end = ends[bucket]!;
      if (end - from > INSERTED_MAX) break;
      if (end - from > 1) this.insertionSort(from, end);
      from = end;
    }
    this.#bucket = bucket;
    return from;
  }

  insertionSort(from: number, to: number): void {
    const { order } = this;
    for (let next = from + 1; next < to; next++) {
      const item = order[next]!;
      let at = next;
      for (; at > from && !this.#isInOrder(order[at - 1]!, item); at--) order[at] = order[at - 1]!;
      order[at] = item;
    }
  }

  /**
   * Merges each two neighboring runs of `width` items, as far as they fill the places from `at` to before `stop`. A call
   * must begin at 0, or where the last has stopped.
   */
  merge(runs: Int32Array, into: Int32Array, width: number, at: number, stop: number): void {
    let left = this.#left;
    for (let start = at - at % (2 * width); at < stop; start += 2 * width) {
      const middle = Math.min(start + width, runs.length);
      const end = Math.min(middle + width, runs.length);
      if (at === start) left = start;
      let right = middle + at - left;
      for (const until = Math.min(end, stop); at < until; at++) {
        const isLeft = right === end || (left < middle && this.#isInOrder(runs[left]!, runs[right]!));
        into[at] = runs[isLeft ? left++ : right++]!;
      }
    }
    this.#left = left;
  }

  #isInOrder(a: number, b: number): boolean {
    const first = this.keys[a]!;
    const second = this.keys[b]!;
    return first < second || (first === second && this.compareTied(a, b) <= 0);
  }
}

/** Returns the bucket of each key. There are as many buckets as keys, and they divide the range of the finite ones evenly. */
function bucketsOf(keys: Float64Array): Int32Array {
  const { length } = keys;
  let least = Infinity;
  let most = -Infinity;
  for (let i = 0; i < length; i++) {
    const key = keys[i]!;
    if (key < least && key > -Infinity) least = key;
    if (key > most && key < Infinity) most = key;
  }
  const buckets = newInts(length);
  const scale = length / (most - least);
  // The range is empty, or too narrow or too wide for doubles. All keys then share the first bucket.
  if (!(scale > 0 && scale < Infinity)) return buckets;
  for (let i = 0; i < length; i++) buckets[i] = Math.max(0, Math.min((keys[i]! - least) * scale, length - 1));
  return buckets;
}
