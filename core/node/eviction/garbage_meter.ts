/** Measures the pages that wait for the collector. Counted as used, they would have further keys evicted in vain. */

import { sweep, type SweptPages } from "../../keyspace/tree/garbage.ts";
import { type Garbage, Space } from "../../keyspace/rows.ts";
import type { Engine } from "../../storage/engine.ts";
import { ROW_COST_BYTES } from "../../storage/entries/key_index.ts";
import { isFileFree } from "../../txn/slot.ts";
import type { SparedGarbage } from "../../txn/staged/spared_garbage.ts";

/**
 * The number of pages of deleted collections whose sizes are read in one turn. It is more than the background collector
 * deletes in a turn, so that none is missed.
 */
const STEP_PAGES = 8192;

export interface Measure {
  readonly bytes: number;
  readonly pages: number;
  /**
   * The subtrees of a deleted collection's pages whose sizes are not counted yet, encoded, or undefined once all are.
   */
  readonly rest: Uint8Array | undefined;
}

export interface Survey {
  /** For each slot, the bytes in pages to which no key leads. */
  readonly bySlot: ReadonlyMap<number, number>;
  /** The part of all those bytes that will not be freed, because running large units have stored them. */
  readonly sparedBytes: number;
}

export const NO_GARBAGE: Survey = { bySlot: new Map(), sparedBytes: 0 };

/**
 * Measures the bytes in the pages of deleted collections, which will be freed without evicting anything. Each row that
 * lists such pages keeps its first measured size until it is gone, so eviction errs on the side of keeping keys.
 */
export class GarbageMeter {
  /** The measured size of the pages that each row of `Space.Garbage` lists for deletion, by the row's slot and name. */
  #rows = new Map<string, Measure>();

  constructor(private readonly engine: Engine, private readonly spared: SparedGarbage) {}

  /**
   * Measures the pages that garbage rows list, or returns undefined if that needs another turn. It stops counting once
   * `enough` bytes will be freed. Throws KvError.
   */
  survey(slots: Iterable<number>, enough: number): Survey | undefined {
    const bySlot = new Map<number, number>();
    const seen = new Map<string, Measure>();
    let sparedBytes = 0;
    let pagesLeft = STEP_PAGES;
    for (const slot of slots) {
      if (this.engine.slot(slot).rowsIn(Space.Garbage) === 0) continue;
      for (const name of this.engine.scans.rowKeys(slot, Space.Garbage)) {
        if (enough <= 0) break;
        const id = `${slot} ${name}`;
        let known = this.#rows.get(id) ??
          { bytes: 0, pages: 0, rest: this.engine.readRow(slot, Space.Garbage, name)?.value };
        if (known.rest !== undefined) {
          const more = this.measure(slot, { name, value: known.rest }, pagesLeft);
          pagesLeft -= more.pages;
          this.#rows.set(id, known = { ...more, bytes: known.bytes + more.bytes });
          if (known.rest !== undefined) return undefined;
        }
        seen.set(id, known);
        bySlot.set(slot, (bySlot.get(slot) ?? 0) + known.bytes);
        if (this.spared.has(name)) sparedBytes += known.bytes;
        else enough -= known.bytes;
      }
    }
    this.#rows = seen;
    return { bySlot, sparedBytes };
  }

  measure(slot: number, garbage: Garbage, pagesMax: number): Measure {
    const { engine } = this;
    const from: SweptPages = {
      isFree: (name) => isFileFree(engine, name, "read"),
      sizeOf: (name) => engine.rowInfo(slot, Space.Pages, name)?.valueBytes,
      read: (name) => engine.readRow(slot, Space.Pages, name)?.value,
    };
    const { pages, rest } = sweep(garbage, pagesMax, from);
    const bytes = pages.reduce(
      (sum, name) => sum + ROW_COST_BYTES + name.length + (from.sizeOf(name) ?? 0),
      0,
    );
    return { bytes, pages: pages.length, rest };
  }
}
