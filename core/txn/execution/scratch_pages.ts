/**
 * Scratch pages: those of a collection that a run has both made and deleted, such as the temporary result of a
 * `ZINTERSTORE`. No stored row has ever led to them, so neither they nor their garbage rows are logged.
 */

import type { Value } from "../../keyspace/drafts.ts";
import { pagesIdOf } from "../../keyspace/tree/garbage.ts";
import { type Effect, Space } from "../../keyspace/rows.ts";
import { ID_BYTES } from "../../keyspace/tree/names.ts";
import { stubIn } from "../../keyspace/tree/stub.ts";

/** The IDs that a run has drawn for the pages of collections, and for the pieces of long pages. */
export class NewIds {
  readonly #ids = new Set<string>();
  /** The ID that was noted or found last. The pages of one ID come together, and then need no lookup. */
  #last: string | undefined;

  get isEmpty(): boolean {
    return this.#ids.size === 0;
  }

  /** Notes that the run has drawn the ID in this page's name. */
  note(page: string): void {
    if (!this.has(page)) this.#ids.add(this.#last = page.slice(0, ID_BYTES));
  }

  /** Whether the run has drawn the ID with which the name of this page or garbage row begins. */
  has(name: string): boolean {
    if (this.#last !== undefined && name.startsWith(this.#last)) return true;
    const id = name.slice(0, ID_BYTES);
    if (!this.#ids.has(id)) return false;
    this.#last = id;
    return true;
  }

  /** Whether the effect stores a new page, to which no already stored row refers. */
  isUnlinked({ space, key, row }: Effect<Value>): boolean {
    return space === Space.Pages && row !== undefined && this.has(key);
  }

  /**
   * Returns a test for the scratch pages and their garbage rows, or undefined if there are none.
   *
   * @param effects all net effects of the run, or of the run on one slot
   */
  scratchAmong(effects: readonly Effect<Value>[]): ((effect: Effect<Value>) => boolean) | undefined {
    const scratch = new Set(this.#ids);
    for (const { row } of effects) {
      const id = row && pagesIdOf(row);
      if (id !== undefined) scratch.delete(id);
    }
    if (scratch.size === 0) return undefined;
    // Pieces have an ID of their own, which no key's row names. They stay if their stub does.
    for (const { space, key, row } of effects) {
      const stub = space === Space.Pages && row !== undefined ? stubIn(row.value) : undefined;
      if (stub !== undefined && !scratch.has(key.slice(0, ID_BYTES))) scratch.delete(stub.id);
    }
    if (scratch.size === 0) return undefined;
    return ({ space, key }) =>
      (space === Space.Pages || space === Space.Garbage) && this.has(key) && scratch.has(this.#last!);
  }
}
