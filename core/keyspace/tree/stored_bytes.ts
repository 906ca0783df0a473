/** Measures a range of a tree by the sizes of its leaves' rows, without reading a leaf. */

import type { Steps } from "../steps.ts";
import { pageName } from "./names.ts";
import type { Child } from "./page.ts";
import type { AnyPage } from "./page_draft.ts";
import type { Pages } from "./pages.ts";
import { STUB_BYTES, stubIn } from "./stub.ts";

/** Returns the size of the row of the page with this name, or 0 if it has none. */
export type PageSizes = (name: string) => number;

/** The entries with ranks from `from` to before `to`, without up to `omitted` of them, which may be any. */
export interface HeldRange {
  readonly from: number;
  readonly to: number;
  readonly omitted: number;
}

/** The entries of one collection's trees, measured. */
export class StoredBytes {
  constructor(private readonly pages: Pages, private readonly sizes: PageSizes) {}

  /** Guesses the result of {@link least} from the leaf in its middle. It costs O(log n). */
  guess(root: AnyPage, { from, to, omitted }: HeldRange): number {
    let rank = Math.floor((from + to) / 2);
    for (let page = root; page.height > 0;) {
      const index = page.indexOfRank(rank);
      const child = page.childAt(index);
      if (child.height === 0) return ((to - from) / child.count - omitted) * this.#bytesOf(child);
      rank -= page.rankAt(index);
      page = this.pages.peek(child);
    }
    return 0;
  }

  /**
   * Returns a lower bound on the bytes of a range: those of the leaves that lie wholly in it, less the largest of them
   * for each omitted entry. It stops once it has found more than `enoughBytes`.
   */
  *least(root: AnyPage, { from, to, omitted }: HeldRange, enoughBytes: number): Steps<number> {
    let bytes = 0;
    let largest = 0;
    for (const leaves of this.#leavesWithin(root, from, to)) {
      for (const leaf of leaves) {
        const leafBytes = this.#bytesOf(leaf);
        bytes += leafBytes;
        largest = Math.max(largest, leafBytes);
        if (bytes - omitted * largest > enoughBytes) return bytes - omitted * largest;
      }
      yield;
    }
    return Math.max(0, bytes - omitted * largest);
  }

  /** Yields, for each inner page, those of its children that are leaves and lie wholly in the range. */
  *#leavesWithin(page: AnyPage, from: number, to: number): Generator<Child[]> {
    const leaves: Child[] = [];
    for (let index = 0; page.height > 0 && index < page.length; index++) {
      const child = page.childAt(index);
      const start = page.rankAt(index);
      const end = start + child.count;
      if (child.height === 0 && start >= from && end <= to) leaves.push(child);
      if (child.height === 0 || end <= from || start >= to) continue;
      yield* this.#leavesWithin(this.pages.peek(child), from - start, to - start);
    }
    yield leaves;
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
