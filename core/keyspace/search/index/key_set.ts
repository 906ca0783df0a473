/** A set of keys outside the JavaScript heap. */

import { Arena } from "./arena.ts";
import { Dictionary } from "./dictionary.ts";

/** A set of keys that takes no memory while it is empty. */
export class KeySet {
  #stored: { readonly arena: Arena; readonly keys: Dictionary } | undefined;

  get size(): number {
    return this.#stored?.keys.size ?? 0;
  }

  get bytes(): number {
    return this.#stored?.arena.bytes ?? 0;
  }

  has(key: string): boolean {
    return this.#stored !== undefined && this.#stored.keys.find(key) !== 0;
  }

  /** Adds a key, unless the set has reached the largest size of an arena. */
  add(key: string): void {
    if (this.#stored === undefined) {
      const arena = new Arena();
      this.#stored = { arena, keys: new Dictionary(arena) };
    }
    if (!this.#stored.arena.isFull) this.#stored.keys.intern(key);
  }

  delete(key: string): void {
    const keys = this.#stored?.keys;
    const id = keys?.find(key) ?? 0;
    if (keys === undefined || id === 0) return;
    keys.delete(id);
    if (keys.size === 0) this.#stored = undefined;
  }
}
