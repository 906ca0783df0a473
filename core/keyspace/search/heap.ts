/** A binary heap, and a sort that can pause. */

import type { Pace } from "../pace.ts";
import type { Steps } from "../steps.ts";

/** The fuel that one item costs on its way into or out of a heap. */
const HEAP_FUEL = 0.5;

/** Compares two items. The result is negative if `a` comes first. */
export type Order<T> = (a: T, b: T) => number;

/** A binary heap whose root is the last of its items. */
export class Heap<T> {
  readonly #items: T[] = [];

  constructor(private readonly order: Order<T>) {}

  get size(): number {
    return this.#items.length;
  }

  get root(): T | undefined {
    return this.#items[0];
  }

  add(item: T): void {
    const items = this.#items;
    let at = items.length;
    for (; at > 0 && this.order(items[at - 1 >> 1]!, item) < 0; at = at - 1 >> 1) {
      items[at] = items[at - 1 >> 1]!;
    }
    items[at] = item;
  }

  /** Removes the root, and returns it. The heap must not be empty. */
  takeRoot(): T {
    const root = this.#items[0]!;
    const leaf = this.#items.pop()!;
    if (this.#items.length > 0) this.replaceRoot(leaf);
    return root;
  }

  /** Takes all items out, in order. */
  *drain(pace: Pace): Steps<T[]> {
    const items: T[] = [];
    while (this.size > 0) {
      items.push(this.takeRoot());
      if (pace.isDueAfter(HEAP_FUEL)) yield;
    }
    return items.reverse();
  }

  /** Replaces the root by `item`, and sifts that down to its place. */
  replaceRoot(item: T): void {
    const items = this.#items;
    let at = 0;
    for (let child = 1; child < items.length; child = 2 * at + 1) {
      if (child + 1 < items.length && this.order(items[child]!, items[child + 1]!) < 0) child++;
      if (this.order(item, items[child]!) >= 0) break;
      items[at] = items[child]!;
      at = child;
    }
    items[at] = item;
  }
}

/** Returns the items in order. */
export function* heapSort<T>(pace: Pace, items: Iterable<T>, order: Order<T>): Steps<T[]> {
  const heap = new Heap(order);
  for (const item of items) {
    heap.add(item);
    if (pace.isDueAfter(HEAP_FUEL)) yield;
  }
  return yield* heap.drain(pace);
}
