/** How a page that has become thin is merged with a neighbor, or takes entries from it. */

import { newBytes } from "../../platform/bytes.ts";
import type { Capacity } from "./capacity.ts";
import { type Child, childEntry, Page } from "./page.ts";
import { type AnyPage, PageDraft } from "./page_draft.ts";
import type { Pages, Upcoming } from "./pages.ts";
import { halvesOf, type Part } from "./split.ts";

/**
 * A page is thin up to this share of its capacity. That is below the half that a split leaves, so a collection that
 * swings around a split does not undo it.
 */
const THIN_SHARE = 0.4;
/** Pages that together fill at most this share of one are merged, however long the entry is that has left them. */
const SPARSE_SHARE = 0.5;
/**
 * A leaf of one entry may be long, and only reading it tells. A command gives up on such leaves once it has read this
 * many bytes of them since its last merge.
 */
const VAIN_BYTES_MAX = 32 << 10;
/**
 * The fewest entries of a tree in which a write that removes nothing may merge leaves. A smaller one is mostly a record
 * whose short fields lie between long ones, and each write would read those in vain.
 */
const SPARSE_TREE_COUNT_MIN = 128;
const MERGE_FUEL = 4;

/** A place in an inner page where a child has changed and is thin, or has been deleted. */
export interface Loss {
  /** The index of the child, or of the one that has moved into its place. */
  readonly index: number;
  readonly isDeleted: boolean;
  /** The mean size of the entries that the child has lost, or else has. The next write may well bring one more. */
  readonly entryBytes: number;
}

/** Returns the loss of the child at `index`, which was `former`. Undefined unless it has shrunk, and is thin or empty. */
export function lossOf(capacity: Capacity, index: number, former: AnyPage, page: AnyPage): Loss | undefined {
  const bytes = former.isOutline ? Infinity : former.byteLength - page.byteLength;
  if (bytes <= 0 || !isThin(capacity, page)) return undefined;
  return {
    index,
    isDeleted: page.length === 0,
    entryBytes: bytes / Math.max(1, former.length - page.length),
  };
}

/**
 * Returns the loss of a changed leaf that was thin before, as are its siblings by their counts. Such leaves come from a
 * release that did not merge pages, or had narrower ones.
 *
 * @param treeCount the number of entries in the whole tree
 */
export function earlierLossOf(
  capacity: Capacity,
  index: number,
  leaf: AnyPage,
  above: AnyPage,
  treeCount: number,
): Loss | undefined {
  if (leaf.height > 0 || treeCount < SPARSE_TREE_COUNT_MIN || !isThin(capacity, leaf)) return undefined;
  const entryBytes = leaf.byteLength / leaf.length;
  const length = above.count / above.length;
  const siblings = capacity.fullness({ height: 0, length, byteLength: length * entryBytes });
  return siblings <= THIN_SHARE ? { index, isDeleted: false, entryBytes } : undefined;
}

function isThin(capacity: Capacity, page: AnyPage): boolean {
  return !page.isOutline && capacity.fullness(page) <= THIN_SHARE;
}

/** Merges the thin pages of one tree, during one command. */
export class Merger {
  #vainBytes = 0;

  constructor(private readonly pages: Pages) {}

  /**
   * Merges the thin children at these places, whose indexes must not descend. Returns the inner page that has them
   * then: it has the same count, and fits unless `above` did not.
   */
  mergeAll(above: AnyPage, losses: readonly Loss[], upcoming?: Upcoming): AnyPage {
    // Going from the right keeps the other indexes valid.
    for (const loss of losses.toReversed()) {
      let index = suspectOf(above, loss);
      while (index !== undefined) {
        const merged = this.#mergeChild(above, index, loss.entryBytes, upcoming);
        above = merged?.above ?? above;
        index = merged?.index;
      }
    }
    return above;
  }

  /**
   * Combines the child with a neighbor, if it is thin. Returns undefined if nothing changes. Otherwise it returns the
   * new inner page, and the index of the resulting child if that may still be thin.
   */
  #mergeChild(
    above: AnyPage,
    index: number,
    entryBytes: number,
    upcoming: Upcoming | undefined,
  ): { above: AnyPage; index: number | undefined } | undefined {
    if (above.length < 2) return undefined;
    const page = this.#read(above.childAt(index), upcoming);
    if (page === undefined || !isThin(this.pages.capacity, page)) return undefined;
    for (const other of neighborsOf(above, index)) {
      const neighbor = this.#read(above.childAt(other), upcoming);
      if (neighbor === undefined) continue;
      const first = Math.min(index, other);
      const [left, right] = first === index ? [page, neighbor] : [neighbor, page];
      const changed = this.#combine(above, first, left, right, entryBytes);
      if (changed === undefined) continue;
      this.#vainBytes = 0;
      return { above: changed, index: changed.length < above.length ? first : undefined };
    }
    return undefined;
  }

  /** Reads a child. Returns undefined if it is, or may be, too long to be merged. */
  #read(child: Child, upcoming: Upcoming | undefined): AnyPage | undefined {
    const mayBeLong = child.height === 0 && child.count === 1;
    if (mayBeLong && this.#vainBytes >= VAIN_BYTES_MAX) return undefined;
    const { capacity } = this.pages;
    const page = this.pages.peek(child, upcoming);
    if (mayBeLong && !isThin(capacity, page)) this.#vainBytes += page.byteLength;
    return page.isOutline || !capacity.fits(page) ? undefined : page;
  }

  /**
   * Replaces the children at `index` and `index + 1` by one page, or by two of equal size. Returns the new inner page,
   * or undefined if they are best left as they are.
   */
  #combine(
    above: AnyPage,
    index: number,
    left: AnyPage,
    right: AnyPage,
    entryBytes: number,
  ): AnyPage | undefined {
    const { capacity, source } = this.pages;
    const both = joined(left.encoded(), above.keyAt(index + 1), right.encoded());
    source.spend(MERGE_FUEL + (both.byteLength >> 11));
    const parts = evenParts(capacity, both, entryBytes);
    if (parts === undefined) return undefined;
    const numbers = [above.childAt(index).number, above.childAt(index + 1).number];
    const entries = parts.map(({ separator, page }, i) =>
      childEntry(i === 0 ? above.keyAt(index) : separator, page.count, numbers[i]!)
    );
    const changed = PageDraft.spliced(above, index, index + 2, entries);
    // A longer separator must not make a delete grow the data: deletes are admitted when memory or disk is full.
    const growth = changed.byteLength - above.byteLength;
    if (growth > 0 && (growth > entryBytes || !capacity.fits(changed))) return undefined;
    let seam = left.length;
    for (const [i, { page }] of parts.entries()) {
      this.pages.set(numbers[i]!, this.#mergeAtSeam(page, seam));
      seam -= page.length;
    }
    if (parts.length === 1) this.pages.delete(numbers[1]!);
    return changed;
  }

  /** Merges the children on both sides of `seam`, which had different parents. A thin one may have had no neighbor. */
  #mergeAtSeam(page: AnyPage, seam: number): AnyPage {
    if (page.height === 0 || seam <= 0 || seam >= page.length) return page;
    return this.mergeAll(page, [seam - 1, seam].map((index) => ({ index, isDeleted: false, entryBytes: 0 })));
  }
}

/** Returns the index of the child that may be thin after a loss, if there is one. */
function suspectOf(above: AnyPage, { index, isDeleted }: Loss): number | undefined {
  if (index >= above.length) return undefined;
  if (!isDeleted) return index;
  // The deleted child may have kept two thin ones apart.
  if (index === 0) return undefined;
  return above.childAt(index - 1).count < above.childAt(index).count ? index - 1 : index;
}

/** Returns the indexes of a child's neighbors, the more promising first. One of a single entry may be long. */
function neighborsOf(above: AnyPage, index: number): number[] {
  const weightOf = (other: number) => {
    const { count } = above.childAt(other);
    return count === 1 ? above.count : count;
  };
  const neighbors = [index - 1, index + 1].filter((other) => other >= 0 && other < above.length);
  return neighbors.sort((a, b) => weightOf(a) - weightOf(b));
}

/**
 * Returns the pages among which the entries of two neighbors are best shared, or undefined if the next write could undo
 * that.
 */
function evenParts(capacity: Capacity, both: Page, entryBytes: number): readonly Part[] | undefined {
  if (capacity.hasRoomFor(entryBytes, both) || capacity.fullness(both) <= SPARSE_SHARE) {
    return [{ separator: "", page: both }];
  }
  const halves = halvesOf(capacity, both);
  return halves?.every(({ page }) => capacity.fits(page) && !isThin(capacity, page)) ? halves : undefined;
}

/** Returns one page with the entries of two neighbors. `separator` stands between them in their parent. */
function joined(left: Page, separator: string, right: Page): Page {
  // The separator of a first child is ignored, and so may be anything.
  if (right.height > 0) right = right.spliced(0, 1, [{ key: separator, value: right.valueAt(0) }]);
  const bytes = newBytes(left.byteLength + right.byteLength);
  right.writeTo(bytes, left.writeTo(bytes, 0));
  return new Page(left.height, left.length + right.length, left.count + right.count, bytes);
}
