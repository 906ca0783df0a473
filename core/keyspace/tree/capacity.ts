/** How much a page holds. Splits, merges and new trees all go by {@link fits}. */

import { type Page, PAGE_BYTES } from "./page.ts";

/** The measures of a page, or of one that could be made. */
export interface PageSize {
  readonly height: number;
  /** The number of its own entries. */
  readonly length: number;
  readonly byteLength: number;
}

/** Whether entries of this size fit into one page. If they do, so must any part of them. */
export function fits({ byteLength }: PageSize): boolean {
  return byteLength <= PAGE_BYTES;
}

/** Whether entries of this size fit into a share of a page. */
export function fitsShare(share: number, { height, length, byteLength }: PageSize): boolean {
  return fits({ height, length: length / share, byteLength: byteLength / share });
}

/** Whether there is room for one more entry, which takes `bytes`. */
export function hasRoomFor(bytes: number, { height, length, byteLength }: PageSize): boolean {
  return fits({ height, length: length + 1, byteLength: byteLength + bytes });
}

/** Returns the size of a page's entries from `from` to before `to`. */
export function sizeOfRange(page: Page, from: number, to: number): PageSize {
  return { height: page.height, length: to - from, byteLength: page.offsetAt(to) - page.offsetAt(from) };
}
