/** Finds the indexes that cover a key, at a cost that does not grow with their number. */

const NONE: readonly never[] = [];

/** Items by their prefixes. A key is looked up once for each length that some prefix has. */
export class PrefixTable<T> {
  readonly #items = new Map<string, T[]>();
  /** The lengths of the prefixes, by their first character. The empty prefix is not among them. */
  readonly #lengths = new Map<string, Set<number>>();

  add(prefix: string, item: T): void {
    const items = this.#items.get(prefix) ?? [];
    items.push(item);
    this.#items.set(prefix, items);
    if (prefix === "") return;
    this.#lengths.set(prefix[0]!, (this.#lengths.get(prefix[0]!) ?? new Set<number>()).add(prefix.length));
  }

  /** Returns each item once for each of its prefixes that the key has. */
  find(key: string): readonly T[] {
    let found: readonly T[] = this.#items.get("") ?? NONE;
    for (const length of this.#lengths.get(key.charAt(0)) ?? NONE) {
      const items = length <= key.length ? this.#items.get(key.slice(0, length)) : undefined;
      if (items !== undefined) found = found.length === 0 ? items : [...found, ...items];
    }
    return found;
  }
}
