/** Merges the sorted keys of several slots. */

/** One slot's input to the merge of sorted keys: its next key, and an iterator over the keys after that. */
interface Head {
  readonly slot: number;
  key: string;
  keys: Iterator<string>;
}

/** Iterates over the keys of several slots in sorted order. It reads one key ahead in each slot. */
export class KeyMerge {
  /** A binary heap with the earliest key first, once the iteration has begun. */
  readonly #heads: Head[] = [];

  /** With `isReverse`, the keys of each slot and the merged ones go from the highest down. */
  constructor(private readonly isReverse = false) {}

  add(slot: number, keys: Iterator<string>): void {
    const first = keys.next();
    if (!first.done) this.#heads.push({ slot, key: first.value, keys });
  }

  *[Symbol.iterator](): Generator<Readonly<Head>> {
    const heads = this.#heads;
    for (let at = (heads.length >> 1) - 1; at >= 0; at--) this.#siftDown(at);
    for (let head = heads[0]; head !== undefined; head = heads[0]) {
      yield head;
      const next = head.keys.next();
      if (!next.done) head.key = next.value;
      else if (heads.length > 1) heads[0] = heads.pop()!;
      else return;
      this.#siftDown(0);
    }
  }

  /** Replaces the remaining keys of the slot whose key was yielded last. By default there are none. */
  continueWith(keys: Iterator<string> = [].values()): void {
    this.#heads[0]!.keys = keys;
  }

  #precedes(a: Head, b: Head): boolean {
    return this.isReverse ? a.key > b.key : a.key < b.key;
  }

  #siftDown(at: number): void {
    const heads = this.#heads;
    const head = heads[at]!;
    for (let child = 2 * at + 1; child < heads.length; at = child, child = 2 * at + 1) {
      if (child + 1 < heads.length && this.#precedes(heads[child + 1]!, heads[child]!)) child++;
      if (this.#precedes(head, heads[child]!)) break;
      heads[at] = heads[child]!;
    }
    heads[at] = head;
  }
}
