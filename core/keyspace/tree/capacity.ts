/** How much a page holds. Splits, merges and new trees all go by {@link Capacity.fullness}. */

import { RowType } from "../rows.ts";
import { wideLeafBytesMax } from "../thresholds.ts";
import { type Page, PAGE_BYTES, WIDE_LEAF } from "./page.ts";

/** The measures of a page, or of one that could be made. */
export interface PageSize {
  readonly height: number;
  /** The number of its own entries. */
  readonly length: number;
  readonly byteLength: number;
}

/**
 * What fits into the pages of one collection. It only guides changes: a tree is valid with pages of any size, so no
 * reader needs to know it.
 */
export class Capacity {
  /** @param leafBytesMax the size of the longest leaf that fits */
  constructor(readonly leafBytesMax: number) {}

  /** Returns the share of a page that entries of this size fill. No part of them fills more. */
  fullness({ height, length, byteLength }: PageSize): number {
    const asNarrow = byteLength / PAGE_BYTES;
    if (height > 0) return asNarrow;
    return Math.min(asNarrow, Math.max(length / WIDE_LEAF.entries, byteLength / this.leafBytesMax));
  }

  /** Whether entries of this size fit into one page. */
  fits(size: PageSize): boolean {
    return this.fullness(size) <= 1;
  }

  /** Whether there is room for one more entry, which takes `bytes`. */
  hasRoomFor(bytes: number, { height, length, byteLength }: PageSize): boolean {
    return this.fits({ height, length: length + 1, byteLength: byteLength + bytes });
  }
}

export const NARROW = new Capacity(PAGE_BYTES);
/** The largest capacity that any collection has. */
export const WIDE = new Capacity(WIDE_LEAF.bytes);

/**
 * Returns the capacity of a type's pages. Lists, sets and sorted sets have wide leaves, since bulk work pays for each
 * row. The other types overwrite values in place, and each such write logs its whole leaf.
 */
export function capacityOf(type: RowType, pieceBytes: number): Capacity {
  if (type !== RowType.List && type !== RowType.Set && type !== RowType.SortedSet) return NARROW;
  const bytes = wideLeafBytesMax(pieceBytes);
  return bytes >= WIDE_LEAF.bytes ? WIDE : new Capacity(Math.max(bytes, PAGE_BYTES));
}

/** Returns the size of a page's entries from `from` to before `to`. */
export function sizeOfRange(page: Page, from: number, to: number): PageSize {
  return { height: page.height, length: to - from, byteLength: page.bytesBetween(from, to) };
}
