/** A map that can grow to millions of entries without stalling the event loop. */

/** The most entries of one part. A `Map` rehashes all its entries at once, which takes a few milliseconds for this many. */
const PART_ENTRIES = 1 << 17;
const NO_PARTS: readonly never[] = [];

/**
 * A map in the order of insertion, which consists of several `Map`s once it is large. A lookup tries each of them, so
 * it suits up to some millions of entries. No value may be undefined.
 */
export class LargeMap<K, V extends NonNullable<unknown> | null> {
  /** The parts that have been full, oldest first. None of them is empty. */
  #older: readonly Map<K, V>[] = NO_PARTS;
  #newest = new Map<K, V>();

  get size(): number {
    let { size } = this.#newest;
    for (let i = 0; i < this.#older.length; i++) size += this.#older[i]!.size;
    return size;
  }

  get(key: K): V | undefined {
    return this.#partOf(key).get(key);
  }

  has(key: K): boolean {
    return this.#partOf(key).has(key);
  }

  set(key: K, value: V): void {
    this.#partOf(key).set(key, value);
    if (this.#newest.size < PART_ENTRIES) return;
    this.#older = [...this.#older, this.#newest];
    this.#newest = new Map();
  }

  delete(key: K): void {
    const part = this.#partOf(key);
    part.delete(key);
    if (part.size === 0 && part !== this.#newest) this.#older = this.#older.filter((each) => each !== part);
  }

  /** The keys in the order of insertion. Keys may be deleted meanwhile, but those that are added may be missed. */
  keys(): IteratorObject<K, undefined> {
    return this.#older.length === 0 ? this.#newest.keys() : this.#parts().flatMap((part) => part.keys());
  }

  /** The entries, as {@link keys} gives their keys. */
  entries(): IteratorObject<[K, V], undefined> {
    return this.#older.length === 0
      ? this.#newest.entries()
      : this.#parts().flatMap((part) => part.entries());
  }

  #parts(): IteratorObject<Map<K, V>, undefined> {
    return [...this.#older, this.#newest].values();
  }

  /** Returns the part that has the key, or else the one to which it would be added. */
  #partOf(key: K): Map<K, V> {
    for (let i = 0; i < this.#older.length; i++) if (this.#older[i]!.has(key)) return this.#older[i]!;
    return this.#newest;
  }
}
