/** Tells the garbage rows that list the new pages of running large units from those whose pages will be freed. */

import { Space } from "../../keyspace/rows.ts";
import type { Engine } from "../../storage/engine.ts";

/**
 * The garbage rows of a node that are spared, because their unit may yet commit. Nobody may delete their pages, or count
 * on the memory and disk space that they take.
 */
export class SparedGarbage {
  /** For each spared row, whether its record has committed. */
  readonly #rows = new Map<string, boolean>();
  /** For each slot, the number of its committed rows that are spared. */
  readonly #counts: number[] = [];

  /** @param released is called when rows of the slot are no longer spared */
  constructor(private readonly engine: Engine, private readonly released: (slot: number) => void) {}

  has(name: string): boolean {
    return this.#rows.has(name);
  }

  /** Whether the slot has garbage rows that are not spared. */
  hasCollectable(slot: number): boolean {
    return this.engine.slot(slot).rowsIn(Space.Garbage) > (this.#counts[slot] ?? 0);
  }

  /** Spares rows that have just been appended. */
  add(names: readonly string[]): void {
    for (const name of names) this.#rows.set(name, false);
  }

  committed(slot: number, names: readonly string[]): void {
    for (const name of names) {
      if (this.#rows.get(name) !== false) continue;
      this.#rows.set(name, true);
      this.#counts[slot] = (this.#counts[slot] ?? 0) + 1;
    }
  }

  release(slot: number, names: readonly string[]): void {
    for (const name of names) {
      if (this.#rows.get(name) === true) this.#counts[slot]!--;
      this.#rows.delete(name);
    }
    if (names.length > 0) this.released(slot);
  }
}
