/** Reads the leaves of a tree in their order, and names those ahead, so that they can be fetched together. */

import type { Steps } from "../steps.ts";
import { type Child, EMPTY_PAGE } from "./page.ts";
import type { AnyPage } from "./page_draft.ts";
import type { Pages } from "./pages.ts";
import { upcomingAfter } from "./upcoming.ts";

/** The largest lookahead of a scan: the most entries whose leaves it locates, and may prefetch, at once. */
export const LOOKAHEAD_MAX = 1 << 16;
/**
 * A search for a value looks further ahead the longer it runs. Once its lookahead has this many entries, it skims
 * leaves without decoding them. A leaf with a match is then read twice.
 */
export const SKIMMED_LOOKAHEAD_MIN = 1024;
/** A search or a measurement may pause each time that it has passed over this many leaves. */
const PASSED_PER_STEP = 16;
const NO_RANGE: LeafRange = { page: EMPTY_PAGE, from: 0, to: 0, rank: 0 };
/**
 * The fewest entries to be read from one leaf for which the whole leaf is converted to a string at once, instead of
 * each key and value.
 */
const SCAN_MIN = 4;

/** Where a search has found an entry: its leaf, its index in that leaf, and its position (rank) in the whole tree. */
export interface Found {
  readonly page: AnyPage;
  readonly index: number;
  readonly rank: number;
}

/** A subtree, and the rank of its first entry. */
interface Span extends Child {
  readonly rank: number;
}

/**
 * The entries of a leaf from index `from` to before `to`. The page is fully loaded, and later changes of its tree leave
 * it as it is.
 */
export interface LeafRange {
  readonly page: AnyPage;
  readonly from: number;
  readonly to: number;
  /** The rank of the page's first entry in the whole tree. */
  readonly rank: number;
}

/** An entry whose value is a view of its page's bytes. */
export interface EntryView {
  readonly key: string;
  readonly value: Uint8Array;
}

/** Prepares the range's page for its keys or values to be read as strings. */
export function expectStrings({ page, from, to }: LeafRange): void {
  if (to - from >= SCAN_MIN) page.expectScan();
}

/** The leaves that overlap a range. It goes level by level, so that each level can be fetched at once. */
export function leavesOf(pages: Pages, root: AnyPage, from: number, to: number): Span[] {
  let level: Span[] = [{ number: 0, height: root.height, count: root.count, rank: 0 }];
  for (let height = root.height; height > 0; height--) {
    const above = level;
    level = [];
    for (let i = 0; i < above.length; i++) {
      const span = above[i]!;
      const page = height === root.height ? root : pages.peek(span, upcomingAfter(above, i));
      const last = page.indexOfRank(to - 1 - span.rank);
      for (let index = page.indexOfRank(from - span.rank); index <= last; index++) {
        const { number, count } = page.childAt(index);
        level.push({ number, height: height - 1, count, rank: span.rank + page.rankAt(index) });
      }
    }
  }
  return level;
}

/** See `Tree.leafRanges`. */
export function* leafRangesOf(
  pages: Pages,
  root: AnyPage,
  from: number,
  to: number,
  isReverse: boolean,
  sought: string | undefined,
): Generator<LeafRange, void> {
  from = Math.max(from, 0);
  to = Math.min(to, root.count);
  // The lookahead grows with what has been consumed: a scan that stops early stays cheap, and a long one needs few fetches.
  for (let ahead = 64; from < to; ahead = Math.min(4 * ahead, LOOKAHEAD_MAX)) {
    const spans = isReverse
      ? leavesOf(pages, root, Math.max(from, to - ahead), to).reverse()
      : leavesOf(pages, root, from, Math.min(to, from + ahead));
    const skims = sought !== undefined && ahead >= SKIMMED_LOOKAHEAD_MIN;
    for (let i = 0; i < spans.length; i++) {
      const span = spans[i]!;
      const upcoming = upcomingAfter(spans, i);
      const low = Math.max(from - span.rank, 0);
      const high = Math.min(to - span.rank, span.count);
      if (isReverse) to = span.rank;
      else from = span.rank + span.count;
      if (skims && !pages.mayHaveValue(span, sought, upcoming)) {
        if (i % PASSED_PER_STEP === 0) yield NO_RANGE;
        continue;
      }
      const page = root.height === 0 ? root : pages.peek(span, upcoming);
      // The bytes count, so that the budget also bounds the memory of a reply. Those of an outline count when it is loaded.
      const bytes = page.isOutline
        ? 0
        : high - low === page.length
        ? page.byteLength
        : page.bytesBetween(low, high);
      pages.source.spend(1 + ((high - low) >> 3) + (bytes >> 7));
      yield { page: page.isOutline ? page.encoded().whole() : page, from: low, to: high, rank: span.rank };
    }
  }
}

/** See `Tree.views`. */
export function* viewsOf(pages: Pages, root: AnyPage, from: number, to: number): Generator<EntryView, void> {
  const spans = from < to ? leavesOf(pages, root, from, to) : [];
  for (const [i, span] of spans.entries()) {
    const page = root.height === 0 ? root : pages.peek(span, upcomingAfter(spans, i));
    for (let at = Math.max(from - span.rank, 0); at < Math.min(to - span.rank, span.count); at++) {
      yield { key: page.keyAt(at), value: page.encoded().valueBytesAt(at) };
    }
  }
}

/** See `Tree.takesAtMost`. */
export function* takesAtMost(
  pages: Pages,
  root: AnyPage,
  bytes: number,
  from: number,
  to: number,
): Steps<boolean> {
  if (root.height === 0) return root.bytesBetween(from, to) <= bytes;
  const spans = from < to ? leavesOf(pages, root, from, to) : [];
  for (const [i, span] of spans.entries()) {
    const page = pages.peek(span, upcomingAfter(spans, i));
    bytes -= page.bytesBetween(Math.max(from - span.rank, 0), Math.min(to - span.rank, span.count));
    if (bytes < 0 || page.isOutline) return false;
    if ((i + 1) % PASSED_PER_STEP === 0) yield;
  }
  return true;
}

/** See `Tree.search`. */
export function searchLeaves(pages: Pages, root: AnyPage, key: string, skipped: number): Found | undefined {
  pages.source.spend(1 + (root.count >> 6));
  if (root.height === 0) return searchLeaf(root, 0, key, skipped);
  const spans = leavesOf(pages, root, 0, root.count);
  for (let i = 0; i < spans.length; i++) {
    const span = spans[i]!;
    const found = searchLeaf(pages.get(span, upcomingAfter(spans, i)), span.rank, key, skipped);
    if (found !== undefined) return found;
  }
  return undefined;
}

/** Searches a leaf linearly for a key. `rank` is that of the leaf's first entry. */
function searchLeaf(page: AnyPage, rank: number, key: string, skipped: number): Found | undefined {
  const index = page.search(key, skipped);
  return index < 0 ? undefined : { page, index, rank: rank + index };
}
