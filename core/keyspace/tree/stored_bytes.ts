/** Measures a range of a tree by the sizes of its leaves' rows, without reading a leaf. */

import type { Steps } from "../steps.ts";
import { pageName } from "./names.ts";
import type { Child } from "./page.ts";
import type { AnyPage } from "./page_draft.ts";
import type { Pages } from "./pages.ts";
import { STUB_BYTES, stubIn } from "./stub.ts";

/** Returns the size of the row of the page with this name, or 0 if it has none. */
export type PageSizes = (name: string) => number;

/** The entries of one collection's trees, measured. Ranges of ranks are half-open. */
export class StoredBytes {
  constructor(private readonly pages: Pages, private readonly sizes: PageSizes) {}

  /** Guesses the bytes of a range from the leaf in its middle. It costs O(log n). */
  guess(root: AnyPage, from: number, to: number): number {
    let rank = Math.floor((from + to) / 2);
    for (let page = root; page.height > 0;) {
      const index = page.indexOfRank(rank);
      const child = page.childAt(index);
      if (child.height === 0) return (to - from) * this.#bytesOf(child) / child.count;
      rank -= page.rankAt(index);
      page = this.pages.peek(child);
    }
    return 0;
  }

  /**
   * Returns a lower bound on the bytes of a range: those of the leaves that lie wholly in it. It stops once it has
   * found more than `enoughBytes`.
   */
  *least(page: AnyPage, from: number, to: number, enoughBytes: number): Steps<number> {
    let bytes = 0;
    for (let index = 0; page.height > 0 && index < page.length && bytes <= enoughBytes; index++) {
      const child = page.childAt(index);
      const start = page.rankAt(index);
      const end = start + child.count;
      if (child.height === 0 && start >= from && end <= to) bytes += this.#bytesOf(child);
      if (child.height === 0 || end <= from || start >= to) continue;
      bytes += yield* this.least(this.pages.peek(child), from - start, to - start, enoughBytes - bytes);
      yield;
    }
    return bytes;
  }

  #bytesOf({ number }: Child): number {
    const { source, id } = this.pages;
    source.spend(1);
    const name = pageName(id, number);
    const bytes = this.sizes(name);
    const row = bytes === STUB_BYTES ? source.read(name, undefined, true) : undefined;
    return (row && stubIn(row))?.size ?? bytes;
  }
}
