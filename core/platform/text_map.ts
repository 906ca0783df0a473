/** A map for keys that users choose, and that may be long. */

/** The longest string that V8 hashes. The hash of a longer one is its length. */
const HASHED_LENGTH_MAX = 16_383;

/** A node of a trie of long texts. Each edge is a chunk that V8 hashes. */
class Chunks extends Map<string, Chunks> {}

/**
 * A map by strings, in the order of insertion. In a `Map`, long keys of one length collide, so that 2,000 of them take
 * seconds. Here a long key is looked up chunk by chunk, and its node in the trie stands for it.
 */
export class TextMap<V> {
  readonly #values = new Map<string | Chunks, V>();
  #trie: Chunks | undefined;

  get size(): number {
    return this.#values.size;
  }

  get(text: string): V | undefined {
    if (text.length <= HASHED_LENGTH_MAX) return this.#values.get(text);
    let node = this.#trie;
    for (let at = 0; node !== undefined && at < text.length; at += HASHED_LENGTH_MAX) {
      node = node.get(text.slice(at, at + HASHED_LENGTH_MAX));
    }
    return node && this.#values.get(node);
  }

  set(text: string, value: V): void {
    this.#values.set(text.length <= HASHED_LENGTH_MAX ? text : this.#nodeOf(text), value);
  }

  values(): MapIterator<V> {
    return this.#values.values();
  }

  #nodeOf(text: string): Chunks {
    let node = this.#trie ??= new Chunks();
    for (let at = 0; at < text.length; at += HASHED_LENGTH_MAX) {
      const chunk = text.slice(at, at + HASHED_LENGTH_MAX);
      const next = node.get(chunk) ?? new Chunks();
      node.set(chunk, next);
      node = next;
    }
    return node;
  }
}
