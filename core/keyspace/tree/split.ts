/** Where a page that has grown too long is cut, and how its parts take its place. */

import { type Capacity, sizeOfRange } from "./capacity.ts";
import { childEntry, type Entry, firstWhere, Page } from "./page.ts";
import type { AnyPage } from "./page_draft.ts";
import type { Pages } from "./pages.ts";

/**
 * Where in a B+tree an insertion has overfilled a page. At the front or back, the split leaves a full page behind, as
 * suits queues. In the middle it halves the page.
 */
export type Growth = "front" | "middle" | "back";

export interface Part {
  /** A key above all keys of the previous part, and not above any of this one. It is empty for the first part. */
  readonly separator: string;
  readonly page: AnyPage;
}

/**
 * Splits a page that is too long into parts. A page stays whole with fewer than 2 entries, or 4 if it is an inner page.
 */
export function split(capacity: Capacity, grown: AnyPage, growth: Growth): Part[] {
  if (capacity.fits(grown)) return [{ separator: "", page: grown }];
  const page = grown.encoded();
  const cuts = growth === "middle" ? halve(capacity, page, 0, page.length) : fill(capacity, page, growth);
  if (cuts.length === 0) return [{ separator: "", page }];
  return [0, ...cuts].map((from, i) => partOf(page, from, cuts[i] ?? page.length));
}

/**
 * Returns the pages that replace a changed page: none if it is empty, or several if it must be split. Undefined if it
 * stays one page.
 */
export function partsOf(capacity: Capacity, page: AnyPage, growth: Growth): readonly Part[] | undefined {
  if (capacity.fits(page)) return page.length === 0 ? [] : undefined;
  const parts = split(capacity, page, growth);
  return parts.length === 1 ? undefined : parts;
}

/** Stores several parts, or none, in place of a child, which was `former`. Returns their entries for the page above. */
export function storeParts(
  pages: Pages,
  above: AnyPage,
  index: number,
  parts: readonly Part[],
  former: AnyPage,
): Entry[] {
  const { number } = above.childAt(index);
  if (parts.length === 0) pages.delete(number);
  // A part that equals the former page keeps its row, unwritten: it may be one long entry.
  const same = parts.findIndex(({ page }) =>
    page.byteLength === former.byteLength && page.encoded().equals(former.encoded())
  );
  return parts.map(({ separator, page }, i) => {
    const inherits = i === Math.max(same, 0);
    if (inherits && same < 0) pages.set(number, page);
    const own = inherits ? number : pages.add(page);
    return childEntry(i === 0 ? above.keyAt(index) : separator, page.count, own);
  });
}

/** Cuts a page in the middle. Returns undefined if it has too few entries for that. */
export function halvesOf(capacity: Capacity, page: Page): readonly Part[] | undefined {
  const cut = middleOf(capacity, page, 0, page.length);
  return cut === undefined ? undefined : [partOf(page, 0, cut), partOf(page, cut, page.length)];
}

function halve(capacity: Capacity, page: Page, from: number, to: number): number[] {
  const cut = capacity.fits(sizeOfRange(page, from, to)) ? undefined : middleOf(capacity, page, from, to);
  if (cut === undefined) return [];
  return [...halve(capacity, page, from, cut), cut, ...halve(capacity, page, cut, to)];
}

/** Returns the index that cuts a range of entries into equally full parts, or undefined if there are too few to cut. */
function middleOf(capacity: Capacity, page: Page, from: number, to: number): number | undefined {
  const least = page.height === 0 ? 1 : 2;
  if (to - from < 2 * least) return undefined;
  const fullness = (start: number, end: number) => capacity.fullness(sizeOfRange(page, start, end));
  return firstWhere(from + least, to - least, (index) => fullness(from, index) >= fullness(index, to));
}

/** Returns the indexes at which to cut a page so that its parts are full, starting from the end that has not grown. */
function fill(capacity: Capacity, page: Page, growth: "front" | "back"): number[] {
  const least = page.height === 0 ? 1 : 3;
  const indexAt = (steps: number) => growth === "back" ? steps : page.length - steps;
  const cuts: number[] = [];
  for (let start = 0, steps = least; steps < page.length; steps++) {
    const first = indexAt(start);
    const last = indexAt(steps + 1);
    const size = sizeOfRange(page, Math.min(first, last), Math.max(first, last));
    if (!capacity.fits(size) && steps - start >= least) cuts.push(indexAt(start = steps));
  }
  return growth === "back" ? cuts : cuts.reverse();
}

function partOf(page: Page, from: number, to: number): Part {
  if (from === 0) return { separator: "", page: page.slice(0, to) };
  const first = page.keyAt(from);
  if (page.height > 0) {
    return {
      separator: first,
      page: page.slice(from, to).spliced(0, 1, [{ key: "", value: page.valueAt(from) }]),
    };
  }
  return { separator: separatorOf(page.keyAt(from - 1), first), page: page.slice(from, to) };
}

/**
 * Returns a long or full leaf as one part, with new entries as further parts before or after it. The leaf is neither
 * read nor copied.
 */
export function beside(
  capacity: Capacity,
  leaf: AnyPage,
  added: AnyPage,
  isBefore: boolean,
  growth: Growth,
): Part[] {
  const others = split(capacity, added, growth).map(({ page }) => page);
  const pages = (isBefore ? [...others, leaf] : [leaf, ...others]).map((page) => page.encoded());
  return pages.map((page, i, all) => ({ separator: separatorBetween(all[i - 1], page), page }));
}

/** Returns the separator of a leaf, given the leaf before it, if any. It reads long keys only if their starts are equal. */
export function separatorBetween(before: Page | undefined, leaf: Page): string {
  if (before === undefined) return "";
  const last = before.keyStartAt(before.length - 1);
  const first = leaf.keyStartAt(0);
  return last !== first
    ? separatorOf(last, first)
    : separatorOf(before.keyAt(before.length - 1), leaf.keyAt(0));
}

function separatorOf(last: string, first: string): string {
  let shared = 0;
  while (shared < last.length && last.charCodeAt(shared) === first.charCodeAt(shared)) shared++;
  return first.slice(0, shared + 1);
}
