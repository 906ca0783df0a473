/**
 * Sorts rows by their keys with a most-significant-byte radix sort. It creates no string per key, and its time is linear in
 * the keys' bytes.
 *
 * A slot's keys are scattered over the memory of all slots, so each visit is a cache and TLB miss. The sort therefore visits
 * each key once, to copy it, and then works on the compact copy.
 */

import { KEY_BYTES_MAX } from "../../platform/limits.ts";
import type { Places } from "./key_index.ts";

/** Work that can be paused. It yields the cost of each step, in units of about one comparison of two short keys. */
export type Steps<Result = void> = Generator<number, Result>;

/** The number of rows that one step visits. */
export const STEP_ROWS = 256;
/** The cost of a CPU cache miss, in units of about one comparison of two short keys. */
const MISS_COST = 4;
/**
 * Copying or comparing this many adjacent bytes costs about as much as one comparison of two short keys, the unit of a
 * sort's work.
 */
const BYTES_PER_UNIT = 8;
/** The radix sort leaves ranges of up to this many keys to an insertion sort, which is faster for them. */
const SMALL_GROUP_KEYS = 12;
/**
 * The number of buckets of the radix sort. Bucket 0 holds the key that has ended, and bucket b + 1 the keys with byte
 * b.
 */
const BUCKETS = 257;

/** Compact copies of the keys to sort. Key i is `bytes` from `starts[i]` to `starts[i + 1]`. */
interface KeyCopies {
  readonly bytes: Uint8Array;
  readonly starts: Uint32Array | Float64Array;
}

/**
 * Returns the indexes into `rows` in the order of the rows' keys. Between two steps a row may be released or get another key.
 * Such a row ends up anywhere, but it does not disturb the order of the others.
 */
export function* sortRows(places: Places, rows: Uint32Array): Steps<Uint32Array> {
  const addresses = new Float64Array(STEP_ROWS);
  // Integer offsets are faster, but reach only 4 GiB. Half of that is left for keys that are written between the steps.
  const starts = new (places.liveBytes < 2 ** 31 ? Uint32Array : Float64Array)(rows.length + 1);
  const order = new Uint32Array(rows.length);
  yield* inSteps(0, rows.length, (start, end) => {
    for (let i = start; i < end; i++) order[i] = i;
    for (let i = start; i < end; i++) starts[i + 1] = starts[i]! + places.keyBytes(rows[i]!);
    return (end - start) * MISS_COST;
  });
  const bytes = new Uint8Array(starts[rows.length]!);
  yield* inSteps(0, rows.length, (start, end) => {
    for (let i = start; i < end; i++) addresses[i - start] = places.keyAddress(rows[i]!);
    places.copyKeys(addresses.subarray(0, end - start), bytes, starts.subarray(start, end + 1));
    return (end - start) * MISS_COST + (starts[end]! - starts[start]!) / BYTES_PER_UNIT;
  });
  yield* new RadixSort({ bytes, starts }, order).run();
  return order;
}

/**
 * Calls `step` for each piece of STEP_ROWS indexes from `start` to `end`, and yields the cost that it returns, so that
 * the caller can pause in between.
 */
export function* inSteps(start: number, end: number, step: (start: number, end: number) => number): Steps {
  for (let at = start; at < end; at += STEP_ROWS) yield step(at, Math.min(at + STEP_ROWS, end));
}

/** A range of the array being sorted, from `start` to `end`, whose keys are equal in their first `depth` bytes. */
interface Group {
  readonly start: number;
  readonly end: number;
  readonly depth: number;
}

class RadixSort {
  readonly #unsorted: Group[] = [];
  readonly #words: DataView;
  /**
   * The bucket of each key in the range that the current pass of the radix sort distributes. #moved receives the
   * range's new order.
   */
  readonly #buckets: Uint16Array;
  readonly #moved: Uint32Array;
  /**
   * The counters of one pass of the radix sort: first the number of keys in each bucket, and then the position for the
   * bucket's next key. All are 0 between passes.
   */
  readonly #positions = new Uint32Array(BUCKETS);

  constructor(private readonly keys: KeyCopies, private readonly order: Uint32Array) {
    this.#words = new DataView(keys.bytes.buffer);
    this.#buckets = new Uint16Array(order.length);
    this.#moved = new Uint32Array(order.length);
    if (order.length > 1) this.#unsorted.push({ start: 0, end: order.length, depth: 0 });
  }

  *run(): Steps {
    let cost = 0;
    for (let group = this.#unsorted.pop(); group !== undefined; group = this.#unsorted.pop()) {
      if (group.end - group.start <= SMALL_GROUP_KEYS) cost += this.#insertionSort(group);
      else yield* this.#split(group.start, group.end, yield* this.#commonPrefix(group));
      if (cost < STEP_ROWS) continue;
      yield cost;
      cost = 0;
    }
    yield cost;
  }

  /**
   * Returns the length of the prefix that all keys of the group share. It compares windows that double in size, so a single
   * key that differs early cannot waste a full scan of all the others.
   */
  *#commonPrefix({ start, end, depth }: Group): Steps<number> {
    const first = this.order[start]!;
    for (let window = BYTES_PER_UNIT;; window *= 2) {
      let shared = depth + window;
      for (let at = start; at < end && shared > depth; at += STEP_ROWS) {
        const stop = Math.min(at + STEP_ROWS, end);
        shared = this.#sharedWith(first, at, stop, depth, shared);
        yield (stop - at) * (shared - depth) / BYTES_PER_UNIT;
      }
      if (shared < depth + window) return shared;
      depth = shared;
    }
  }

  /**
   * Returns the length of the prefix that key number `key` shares with all keys from `start` to `end` of the array
   * being sorted. It is at least `from`, and at most `until`.
   */
  #sharedWith(key: number, start: number, end: number, from: number, until: number): number {
    for (let at = start; at < end && until > from; at++) {
      until = this.#shared(key, this.order[at]!, from, until);
    }
    return until;
  }

  /** Returns the length of the prefix that two keys share: at least `from`, and at most `until`. */
  #shared(a: number, b: number, from: number, until: number): number {
    const { bytes, starts } = this.keys;
    const aStart = starts[a]!;
    const bStart = starts[b]!;
    const end = Math.min(until, starts[a + 1]! - aStart, starts[b + 1]! - bStart);
    let i = from;
    const words = this.#words;
    while (i + 4 <= end && words.getInt32(aStart + i, true) === words.getInt32(bStart + i, true)) i += 4;
    while (i < end && bytes[aStart + i] === bytes[bStart + i]) i++;
    return i;
  }

  #bucketOf(key: number, depth: number): number {
    const { bytes, starts } = this.keys;
    const at = starts[key]! + depth;
    return at < starts[key + 1]! ? bytes[at]! + 1 : 0;
  }

  /**
   * Runs one pass of the radix sort: orders the keys from `start` to `end` by their byte at `depth`, and queues each
   * range of keys with an equal byte for further sorting.
   */
  *#split(start: number, end: number, depth: number): Steps {
    for (let at = start; at < end; at += STEP_ROWS) {
      yield this.#count(at, Math.min(at + STEP_ROWS, end), depth);
    }
    this.#queueBuckets(start, end, depth);
    for (let at = start; at < end; at += STEP_ROWS) yield this.#move(at, Math.min(at + STEP_ROWS, end));
    this.order.set(this.#moved.subarray(start, end), start);
    this.#positions.fill(0);
  }

  #count(start: number, end: number, depth: number): number {
    for (let at = start; at < end; at++) this.#buckets[at] = this.#bucketOf(this.order[at]!, depth);
    for (let at = start; at < end; at++) this.#positions[this.#buckets[at]!]!++;
    return end - start;
  }

  #queueBuckets(start: number, end: number, depth: number): void {
    for (let bucket = 0; start < end; bucket++) {
      const size = this.#positions[bucket]!;
      this.#positions[bucket] = start;
      if (bucket > 0 && size > 1) this.#unsorted.push({ start, end: start + size, depth: depth + 1 });
      start += size;
    }
  }

  #move(start: number, end: number): number {
    for (let at = start; at < end; at++) {
      this.#moved[this.#positions[this.#buckets[at]!]!++] = this.order[at]!;
    }
    return (end - start) / 2;
  }

  /** Sorts a small group by insertion, and returns the cost of that. */
  #insertionSort({ start, end, depth }: Group): number {
    const { order } = this;
    const from = this.#sharedWith(order[start]!, start + 1, end, depth, KEY_BYTES_MAX);
    let compared = (end - start) * (from - depth);
    for (let next = start + 1; next < end; next++) {
      const key = order[next]!;
      let at = next;
      for (; at > start; at--) {
        const other = order[at - 1]!;
        const shared = this.#shared(other, key, from, KEY_BYTES_MAX);
        compared += shared - from + BYTES_PER_UNIT;
        if (this.#bucketOf(other, shared) <= this.#bucketOf(key, shared)) break;
        order[at] = other;
      }
      order[at] = key;
    }
    return compared / BYTES_PER_UNIT;
  }
}
