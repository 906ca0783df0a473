/** Where a page that has grown too long is cut, and how its parts take its place. */

import { fits, sizeOfRange } from "./capacity.ts";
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
export function split(grown: AnyPage, growth: Growth): Part[] {
  if (fits(grown)) return [{ separator: "", page: grown }];
  const page = grown.encoded();
  const cuts = growth === "middle" ? halve(page, 0, page.length) : fill(page, growth);
  if (cuts.length === 0) return [{ separator: "", page }];
  return [0, ...cuts].map((from, i) => partOf(page, from, cuts[i] ?? page.length));
}

/**
 * Returns the pages that replace a changed page: none if it is empty, or several if it must be split. Undefined if it
 * stays one page.
 */
export function partsOf(page: AnyPage, growth: Growth): readonly Part[] | undefined {
  if (fits(page)) return page.length === 0 ? [] : undefined;
  const parts = split(page, growth);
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
export function halvesOf(page: Page): readonly Part[] | undefined {
  const cut = middleOf(page, 0, page.length);
  return cut === undefined ? undefined : [partOf(page, 0, cut), partOf(page, cut, page.length)];
}

function halve(page: Page, from: number, to: number): number[] {
  const cut = fits(sizeOfRange(page, from, to)) ? undefined : middleOf(page, from, to);
  return cut === undefined ? [] : [...halve(page, from, cut), cut, ...halve(page, cut, to)];
}

/** Returns the index that halves the bytes of a range of entries, or undefined if there are too few to cut. */
function middleOf(page: Page, from: number, to: number): number | undefined {
  const least = page.height === 0 ? 1 : 2;
  if (to - from < 2 * least) return undefined;
  const ends = page.offsetAt(from) + page.offsetAt(to);
  return firstWhere(from + least, to - least, (index) => 2 * page.offsetAt(index) >= ends);
}

/** Returns the indexes at which to cut a page so that its parts are full, starting from the end that has not grown. */
function fill(page: Page, growth: "front" | "back"): number[] {
  const least = page.height === 0 ? 1 : 3;
  const indexAt = (steps: number) => growth === "back" ? steps : page.length - steps;
  const cuts: number[] = [];
  for (let start = 0, steps = least; steps < page.length; steps++) {
    const first = indexAt(start);
    const last = indexAt(steps + 1);
    const size = sizeOfRange(page, Math.min(first, last), Math.max(first, last));
    if (!fits(size) && steps - start >= least) cuts.push(indexAt(start = steps));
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
export function beside(leaf: AnyPage, added: AnyPage, isBefore: boolean, growth: Growth): Part[] {
  const others = split(added, growth).map(({ page }) => page);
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
