/** A map that is bounded in bytes, and evicts the least recently used entries. */

/** Counted for each entry, so that tiny values are bounded too. */
const ENTRY_BYTES = 256;

export class LruCache<V> {
  /** Least recently used first. */
  readonly #entries = new Map<string, V>();
  /** The sum of the entries' sizes; at most `bytesMax`. */
  #bytes = 0;
  /** If it has an entry, that is the last one. */
  #newest: string | undefined;

  /** @param bytesOf must always return the same size for a value */
  constructor(private readonly bytesMax: number, private readonly bytesOf: (value: V) => number) {}

  get(key: string): V | undefined {
    const value = this.#entries.get(key);
    if (value === undefined || key === this.#newest) return value;
    this.#entries.delete(key);
    this.#entries.set(this.#newest = key, value);
    return value;
  }

  /** A value that exceeds the whole bound is not stored. */
  set(key: string, value: V): void {
    this.delete(key);
    const bytes = ENTRY_BYTES + this.bytesOf(value);
    if (bytes > this.bytesMax) return;
    for (const oldest of this.#entries.keys()) {
      if (this.#bytes + bytes <= this.bytesMax) break;
      this.delete(oldest);
    }
    this.#entries.set(this.#newest = key, value);
    this.#bytes += bytes;
  }

  clear(): void {
    this.#entries.clear();
    this.#bytes = 0;
  }

  delete(key: string): void {
    const value = this.#entries.get(key);
    if (value === undefined) return;
    this.#entries.delete(key);
    this.#bytes -= ENTRY_BYTES + this.bytesOf(value);
  }
}
