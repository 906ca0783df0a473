/** A set of keys that wait to be indexed, which knows how many documents they will add and remove. */

import { LargeMap } from "../../platform/large_map.ts";

/** What indexing a key will do to the number of documents in its index. */
export type Change = "adds" | "removes" | "keeps";

export class StaleKeys {
  /** The keys that remove a document, and all others. No key is in both. */
  readonly #removals = new LargeMap<string, null>();
  readonly #others = new LargeMap<string, Exclude<Change, "removes">>();
  #additions = 0;

  get size(): number {
    return this.#removals.size + this.#others.size;
  }

  get additions(): number {
    return this.#additions;
  }

  get removals(): number {
    return this.#removals.size;
  }

  has(key: string): boolean {
    return this.#others.has(key) || this.#removals.has(key);
  }

  get(key: string): Change | undefined {
    return this.#removals.has(key) ? "removes" : this.#others.get(key);
  }

  set(key: string, change: Change): void {
    if (change === "removes") {
      this.delete(key);
      return this.#removals.set(key, null);
    }
    this.discount(key);
    this.#removals.delete(key);
    this.#others.set(key, change);
    if (change === "adds") this.#additions++;
  }

  /** Stops counting the key among the additions. It keeps its place. */
  discount(key: string): void {
    if (this.#others.get(key) !== "adds") return;
    this.#others.set(key, "keeps");
    this.#additions--;
  }

  delete(key: string): void {
    this.discount(key);
    this.#removals.delete(key);
    this.#others.delete(key);
  }

  removedKeys(): Iterable<string> {
    return this.#removals.keys();
  }

  /** All keys. The removals come first, since they make room for the others. */
  *keys(): Generator<string, undefined> {
    yield* this.#removals.keys();
    yield* this.#others.keys();
  }
}
