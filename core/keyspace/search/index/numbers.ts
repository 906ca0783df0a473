/** The index of a NUMERIC field: all its values in order, and the values of each document. */

import type { Pace } from "../../pace.ts";
import type { Steps } from "../../steps.ts";
import { type Arena, ARRAY_BYTES, Lists } from "./arena.ts";

/** The most values in a leaf. A full leaf of this size is split. */
export const LEAF_MAX = 512;
/** Two neighboring leaves are merged when they have no more values than this. The margin keeps a split from following. */
const MERGED_MAX = 384;
const FIRST_LEAF = 8;
/** The fuel of adding or deleting one value. */
const VALUE_FUEL = 0.5;

/** A buffer that converts between a double and the two words in which the arena holds it. */
const double = new Float64Array(1);
const halves = new Uint32Array(double.buffer);

/** A range of numbers. */
export interface Range {
  readonly min: number;
  readonly max: number;
  readonly excludesMin: boolean;
  readonly excludesMax: boolean;
}

/**
 * One block of a NUMERIC field's index: pairs of a number and a document's ID, sorted by number and then by ID. It is
 * never empty.
 */
interface Leaf {
  readonly values: Float64Array;
  readonly documents: Uint32Array;
  length: number;
}

function isBefore(leaf: Leaf, at: number, value: number, document: number): boolean {
  const found = leaf.values[at]!;
  return found === value ? leaf.documents[at]! < document : found < value;
}

/** The index of a NUMERIC field. Its values are a sorted list, cut into leaves so that a change moves few of them. */
export class Numbers {
  readonly #leaves: Leaf[] = [];
  readonly #values: Lists;

  constructor(private readonly arena: Arena) {
    this.#values = new Lists(arena);
  }

  countOf(document: number): number {
    return this.#values.lengthOf(document) / 2;
  }

  valueAt(document: number, index: number): number {
    const address = this.#values.addressOf(document);
    halves[0] = this.arena.word(address, 1 + 2 * index);
    halves[1] = this.arena.word(address, 2 + 2 * index);
    return double[0]!;
  }

  /** Whether any value of the document lies in the range. */
  isWithin(document: number, { min, max, excludesMin, excludesMax }: Range): boolean {
    for (let i = this.countOf(document) - 1; i >= 0; i--) {
      const value = this.valueAt(document, i);
      const isAbove = excludesMin ? value > min : value >= min;
      const isBelow = excludesMax ? value < max : value <= max;
      if (isAbove && isBelow) return true;
    }
    return false;
  }

  /**
   * The documents in the range, once for each value, a leaf at a time. Values that are added or deleted meanwhile may
   * be missed.
   */
  *documentsIn(range: Range): Iterable<Uint32Array> {
    let value = range.min;
    let document = range.excludesMin ? Infinity : 0;
    while (this.#leaves.length > 0) {
      const [first, start] = this.#find(value, document);
      const [last, end] = this.#find(range.max, range.excludesMax ? 0 : Infinity);
      if (first > last) return;
      const { values, documents, length } = this.#leaves[first]!;
      if (first === last) return yield documents.slice(start, end);
      value = values[length - 1]!;
      document = documents[length - 1]! + 1;
      yield documents.slice(start, length);
    }
  }

  /** Returns an upper bound on the number of values in the range. */
  estimate(range: Range): number {
    const [first, start, last, end] = this.#span(range);
    return Math.max(0, (last - first) * LEAF_MAX + end - start);
  }

  /** Adds the values of a document, which must have none yet. */
  *add(pace: Pace, document: number, values: readonly number[]): Steps<void> {
    this.#values.create(document, 2 * values.length);
    for (let i = 0; i < values.length; i++) {
      double[0] = values[i]!;
      this.#values.setItem(document, 2 * i, halves[0]!);
      this.#values.setItem(document, 2 * i + 1, halves[1]!);
      this.#insert(values[i]!, document);
      if (pace.isDueAfter(VALUE_FUEL)) yield;
    }
  }

  *delete(pace: Pace, document: number): Steps<void> {
    for (let i = this.countOf(document) - 1; i >= 0; i--) {
      const [index, at] = this.#find(this.valueAt(document, i), document);
      const leaf = this.#leaves[index]!;
      leaf.values.copyWithin(at, at + 1, leaf.length);
      leaf.documents.copyWithin(at, at + 1, leaf.length);
      leaf.length--;
      if (leaf.length === 0) this.#replace(index, []);
      else if (!this.#merge(index - 1) && !this.#merge(index) && 8 * leaf.length < leaf.values.length) {
        this.#replace(index, [copyOf(leaf, 0, leaf.length, 2 * leaf.length)]);
      }
      if (pace.isDueAfter(VALUE_FUEL)) yield;
    }
    this.#values.delete(document);
  }

  /** Merges the leaf at `index` with the next, if both are thin. Returns whether it has. */
  #merge(index: number): boolean {
    if (index < 0 || index + 1 >= this.#leaves.length) return false;
    const leaf = this.#leaves[index]!;
    const next = this.#leaves[index + 1]!;
    if (leaf.length + next.length > MERGED_MAX) return false;
    const both = copyOf(leaf, 0, leaf.length, Math.min(LEAF_MAX, 2 * (leaf.length + next.length)));
    both.values.set(next.values.subarray(0, next.length), leaf.length);
    both.documents.set(next.documents.subarray(0, next.length), leaf.length);
    both.length += next.length;
    this.#replace(index + 1, []);
    this.#replace(index, [both]);
    return true;
  }

  #span({ min, max, excludesMin, excludesMax }: Range): [number, number, number, number] {
    if (this.#leaves.length === 0) return [0, 0, -1, 0];
    return [...this.#find(min, excludesMin ? Infinity : 0), ...this.#find(max, excludesMax ? 0 : Infinity)];
  }

  /**
   * Searches the sorted pairs of value and document for the first that is not less than the given pair. Returns the
   * index of its leaf and its index there, or else the end of the last leaf.
   */
  #find(value: number, document: number): [number, number] {
    let index = 0;
    for (let high = this.#leaves.length - 1; index < high;) {
      const middle = index + high >>> 1;
      const leaf = this.#leaves[middle]!;
      if (isBefore(leaf, leaf.length - 1, value, document)) index = middle + 1;
      else high = middle;
    }
    const leaf = this.#leaves[index]!;
    let at = 0;
    for (let high = leaf.length; at < high;) {
      const middle = at + high >>> 1;
      if (isBefore(leaf, middle, value, document)) at = middle + 1;
      else high = middle;
    }
    return [index, at];
  }

  #insert(value: number, document: number): void {
    if (this.#leaves.length === 0) this.#replace(0, [newLeaf(FIRST_LEAF)]);
    const [index, at] = this.#find(value, document);
    const leaf = this.#leaves[index]!;
    const { length } = leaf;
    if (length === leaf.values.length) {
      // Times arrive in order, and would leave every leaf half empty.
      const cut = at === length ? length - 1 : length >>> 1;
      const parts = length < LEAF_MAX
        ? [copyOf(leaf, 0, length, Math.min(LEAF_MAX, 2 * length))]
        : [copyOf(leaf, 0, cut, LEAF_MAX), copyOf(leaf, cut, length, LEAF_MAX)];
      this.#replace(index, parts);
      return this.#insert(value, document);
    }
    leaf.values.copyWithin(at + 1, at, length);
    leaf.documents.copyWithin(at + 1, at, length);
    leaf.values[at] = value;
    leaf.documents[at] = document;
    leaf.length++;
  }

  #replace(index: number, leaves: readonly Leaf[]): void {
    const bytesOf = (leaf: Leaf) => leaf.values.byteLength + leaf.documents.byteLength + 2 * ARRAY_BYTES;
    for (const leaf of this.#leaves.splice(index, 1, ...leaves)) this.arena.bytes -= bytesOf(leaf);
    for (const leaf of leaves) this.arena.bytes += bytesOf(leaf);
  }
}

function newLeaf(capacity: number): Leaf {
  return { values: new Float64Array(capacity), documents: new Uint32Array(capacity), length: 0 };
}

function copyOf(leaf: Leaf, from: number, to: number, capacity: number): Leaf {
  const copy = newLeaf(capacity);
  copy.values.set(leaf.values.subarray(from, to));
  copy.documents.set(leaf.documents.subarray(from, to));
  copy.length = to - from;
  return copy;
}
