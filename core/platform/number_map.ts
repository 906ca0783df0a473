/** A hash map with integer keys that does not burden the garbage collector. */

const CELLS_MIN = 8;

/**
 * A map from integers, for short-lived entries: open addressing with linear probing.
 *
 * A Map replaces its table after some deletions, and each former table points to the next. Once one of them is in V8's old
 * generation, all that passes through the Map outlives the young one. Then each collection takes 25 ms instead of one.
 */
export class NumberMap<T extends object | true> {
  /**
   * The hash table: pairs of a key and its value, which is undefined in a free cell. The number of pairs is a power of
   * two, and at most half are taken.
   */
  #cells: (number | T | undefined)[] = new Array(2 * CELLS_MIN).fill(undefined);
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get(key: number): T | undefined {
    return this.#cells[this.#find(key) + 1] as T | undefined;
  }

  /** Sets the key's value, and returns the value that it replaces. */
  set(key: number, value: T): T | undefined {
    const cells = this.#cells;
    const at = this.#find(key);
    const former = cells[at + 1] as T | undefined;
    if (former === undefined) this.#size++;
    cells[at] = key;
    cells[at + 1] = value;
    if (4 * this.#size > cells.length) this.#grow();
    return former;
  }

  /** Removes the entry, and returns its value. Later entries close the gap (Knuth, TAOCP vol. 3, 6.4, algorithm R). */
  take(key: number): T | undefined {
    const cells = this.#cells;
    const mask = cells.length - 1;
    let gap = this.#find(key);
    const value = cells[gap + 1] as T | undefined;
    if (value === undefined) return undefined;
    for (let at = (gap + 2) & mask; cells[at + 1] !== undefined; at = (at + 2) & mask) {
      if (((at - firstCell(cells[at] as number, mask)) & mask) < ((at - gap) & mask)) continue;
      cells[gap] = cells[at];
      cells[gap + 1] = cells[at + 1];
      gap = at;
    }
    cells[gap + 1] = undefined;
    this.#size--;
    return value;
  }

  /** The entries as they are now, in the order of their keys. */
  entries(): [key: number, value: T][] {
    return this.#unordered().sort(byKey);
  }

  /** The values, in the order of their keys. */
  values(): T[] {
    return this.entries().map((entry) => entry[1]);
  }

  /** The values that pass the test, in the order of their keys. Unlike `values`, it copies and sorts only those. */
  filter(test: (value: T) => boolean): T[] {
    return this.#unordered(test).sort(byKey).map((entry) => entry[1]);
  }

  /** The cell of the key, or the free one where it belongs. */
  #find(key: number): number {
    const cells = this.#cells;
    const mask = cells.length - 1;
    let at = firstCell(key, mask);
    while (cells[at + 1] !== undefined && cells[at] !== key) at = (at + 2) & mask;
    return at;
  }

  #unordered(test?: (value: T) => boolean): [number, T][] {
    const cells = this.#cells;
    const entries: [number, T][] = [];
    for (let at = 0, left = this.#size; left > 0; at += 2) {
      const value = cells[at + 1] as T | undefined;
      if (value === undefined) continue;
      left--;
      if (test === undefined || test(value)) entries.push([cells[at] as number, value]);
    }
    return entries;
  }

  #grow(): void {
    const entries = this.#unordered();
    this.#cells = new Array(2 * this.#cells.length).fill(undefined);
    this.#size = 0;
    for (const [key, value] of entries) this.set(key, value);
  }
}

function byKey(a: [number, unknown], b: [number, unknown]): number {
  return a[0] - b[0];
}

/** Where the search for a key begins in a table of pairs. Knuth's multiplicative hashing spreads similar keys. */
export function firstCell(key: number, mask: number): number {
  const mixed = Math.imul(key, 0x9e3779b1);
  return ((mixed ^ (mixed >>> 15)) << 1) & mask;
}
