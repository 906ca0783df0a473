/** A minimal event emitter. */

import type { Cancel } from "./ports.ts";

/** Functions that are called when something happens, in the order in which they were added. */
export class Listeners<T extends readonly unknown[]> {
  readonly #all = new Set<(...what: T) => void>();

  /** Bound, so that it can be handed out alone: its holder can subscribe, but not emit. */
  readonly add = (listener: (...what: T) => void): Cancel => {
    this.#all.add(listener);
    return () => this.#all.delete(listener);
  };

  emit(...what: T): void {
    for (const listener of [...this.#all]) listener(...what);
  }
}
