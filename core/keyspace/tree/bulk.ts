/** Changes of many entries of a tree at once. Each page on their paths is read once, and copied once. */

import { newBytes } from "../../platform/bytes.ts";
import {
  type Child,
  childEntry,
  childIn,
  type Entry,
  entryBytes,
  firstWhere,
  type Located,
  Page,
  writeEntry,
} from "./page.ts";
import { earlierLossOf, type Loss, lossOf, type Merger } from "./merge.ts";
import type { Pages } from "./pages.ts";
import { type Growth, partsOf, storeParts } from "./split.ts";
import { upcomingAfter } from "./upcoming.ts";

/** A new value for a key, or with an undefined value its deletion. */
export interface Change {
  readonly key: string;
  readonly value: string | undefined;
}

/** A change of one page: at `index`, entries may be deleted, and others are inserted. */
interface Splice {
  readonly index: number;
  readonly deletes: number;
  readonly entries: readonly Entry[];
}

/** A page below which some of an edit's targets lie: those from `from` to before `to`. */
interface Visit {
  readonly page: Page;
  /** The rank of the first entry at or below the page. */
  readonly rank: number;
  readonly from: number;
  readonly to: number;
}

/** A visit whose page is still to be read. It is the child at `index` of the visit number `parent` on the level above. */
interface Descent extends Child, Omit<Visit, "page"> {
  readonly parent: number;
  readonly index: number;
}

/** What has become of a visited page. It may be empty, or too long. */
export interface Edited {
  readonly page: Page;
  readonly growth: Growth;
}

/** What has become of the children of an inner page. */
interface ChildChanges {
  readonly splices: Splice[];
  growth: Growth;
  /** The number of children that the splices add. It is negative if they delete more. */
  added: number;
  /** The children that have become thin or empty, by their indexes after the splices. */
  readonly losses: Loss[];
  /** The neighbors of those children, which merges are likely to read. */
  readonly neighbors: Child[];
}

/** What to do at some places of a tree, its _targets_. They are numbered in the tree's order. */
export interface Edit {
  readonly length: number;
  /** Returns the index of the child of an inner page below which the target lies. */
  childOf(target: number, visit: Visit): number;
  /** Returns the changes of a leaf, in its order. The leaves are asked in the tree's order. */
  splicesOf(leaf: Visit): Splice[];
}

const NO_ENTRIES: readonly Entry[] = [];
const FUEL_PER_TARGET = 0.5;
const FUEL_PER_PAGE = 4;
const FUEL_PER_SIEVED_ENTRY = 1 / 16;

/** The edit that deletes the entries with these ranks, which must ascend and exist. `take` gets their keys in order. */
export function deletionOf(ranks: readonly number[], take: (key: string) => void): Edit {
  return {
    length: ranks.length,
    childOf: (target, { page, rank }) => page.indexOfRank(ranks[target]! - rank),
    splicesOf: ({ page, rank, from, to }) =>
      ranks.slice(from, to).map((each) => {
        take(page.keyAt(each - rank));
        return { index: each - rank, deletes: 1, entries: NO_ENTRIES };
      }),
  };
}

/** The edit that deletes chosen entries from whole leaves. It passes over a long leaf, which it would have to load. */
export class SieveEdit implements Edit {
  /** The size of the leaves that it has looked at. */
  bytes = 0;

  /** @param ranks the ranks at which the leaves begin, which must ascend */
  constructor(
    private readonly pages: Pages,
    private readonly ranks: readonly number[],
    private readonly isGone: (entry: Located) => boolean,
  ) {}

  get length(): number {
    return this.ranks.length;
  }

  childOf(target: number, { page, rank }: Visit): number {
    return page.indexOfRank(this.ranks[target]! - rank);
  }

  splicesOf({ page }: Visit): Splice[] {
    const splices: Splice[] = [];
    if (this.pages.isLong(page)) return splices;
    this.bytes += page.byteLength;
    this.pages.source.spend(FUEL_PER_SIEVED_ENTRY * page.length);
    for (let index = 0; index < page.length; index++) {
      const from = index;
      while (index < page.length && this.isGone(page.locate(index))) index++;
      if (index > from) splices.push({ index: from, deletes: index - from, entries: NO_ENTRIES });
    }
    return splices;
  }
}

/** The edit that makes changes by key. */
export class KeyEdit implements Edit {
  /** The changes that are left to the caller, since they belong into a long leaf. A copy of that would have to load it. */
  readonly deferred: Change[] = [];

  /**
   * @param changes the changes, whose keys must ascend
   * @param takeFormer a callback for each key that existed, and its former value
   */
  constructor(
    private readonly pages: Pages,
    private readonly changes: readonly Change[],
    private readonly takeFormer: ((key: string, value: string) => void) | undefined,
  ) {}

  get length(): number {
    return this.changes.length;
  }

  childOf(target: number, { page }: Visit): number {
    return page.indexOfKey(this.changes[target]!.key);
  }

  splicesOf({ page, from, to }: Visit): Splice[] {
    const splices: Splice[] = [];
    if (this.pages.isLong(page)) {
      this.deferred.push(...this.changes.slice(from, to));
      return splices;
    }
    for (let target = from; target < to; target++) {
      const { key, value } = this.changes[target]!;
      const index = page.indexOfKey(key);
      const exists = index < page.length && page.hasKeyAt(index, key);
      if (exists) this.takeFormer?.(key, page.valueAt(index));
      const isSame = value === undefined ? !exists : exists && page.hasValueAt(index, value);
      if (isSame) continue;
      splices.push({
        index,
        deletes: exists ? 1 : 0,
        entries: value === undefined ? NO_ENTRIES : [{ key, value }],
      });
    }
    return splices;
  }
}

/** Applies an edit to the tree with this root. Returns what has become of the root, or undefined if it is as it was. */
export function applyEdit(pages: Pages, merger: Merger, root: Page, edit: Edit): Edited | undefined {
  pages.source.spend(FUEL_PER_TARGET * edit.length);
  return editLevel(pages, merger, edit, root.count, [{ page: root, rank: 0, from: 0, to: edit.length }])[0];
}

/**
 * Edits the visited pages of one level, and returns what has become of each. Going level by level lets all pages of a
 * level be fetched at once.
 *
 * @param count the number of entries in the tree
 */
function editLevel(
  pages: Pages,
  merger: Merger,
  edit: Edit,
  count: number,
  visits: readonly Visit[],
): (Edited | undefined)[] {
  pages.source.spend(FUEL_PER_PAGE * visits.length);
  if (visits[0]!.page.height === 0) {
    return visits.map((leaf) => {
      const splices = edit.splicesOf(leaf);
      if (splices.length === 0) return undefined;
      return { page: withSplices(pages, leaf.page, splices), growth: growthOf(leaf, splices, count) };
    });
  }
  const descents = visits.flatMap((visit, parent) => descentsOf(edit, visit, parent));
  const below = descents.map((descent, i): Visit => {
    const page = pages.peek(descent, upcomingAfter(descents, i)).encoded();
    return { page, rank: descent.rank, from: descent.from, to: descent.to };
  });
  const changes = visits.map((): ChildChanges => (
    { splices: [], growth: "middle", added: 0, losses: [], neighbors: [] }
  ));
  editLevel(pages, merger, edit, count, below).forEach((edited, i) => {
    if (edited === undefined) return;
    const { parent, index } = descents[i]!;
    const above = visits[parent]!.page;
    const change = changes[parent]!;
    const loss = lossOf(pages.capacity, index + change.added, below[i]!.page, edited.page) ??
      earlierLossOf(pages.capacity, index + change.added, edited.page, above, count);
    if (loss !== undefined) {
      change.losses.push(loss);
      if (index > 0) change.neighbors.push(above.childAt(index - 1));
      if (index + 1 < above.length) change.neighbors.push(above.childAt(index + 1));
    }
    const entries = store(pages, above, index, below[i]!.page, edited);
    if (entries === undefined) return;
    change.growth = change.splices.length === 0 ? edited.growth : "middle";
    change.splices.push({ index, deletes: 1, entries });
    change.added += entries.length - 1;
  });
  return changes.map(({ splices, growth, losses }, i) => {
    const former = visits[i]!.page;
    const spliced = splices.length === 0 ? former : withSplices(pages, former, splices);
    const upcoming = () => changes.slice(i).flatMap(({ neighbors }) => neighbors);
    const page = merger.mergeAll(spliced, losses, upcoming).encoded();
    return page === former ? undefined : { page, growth };
  });
}

/** Shares the targets of an inner page out among its children. */
function descentsOf(edit: Edit, visit: Visit, parent: number): Descent[] {
  const { page } = visit;
  const descents: Descent[] = [];
  for (let from = visit.from; from < visit.to;) {
    const index = edit.childOf(from, visit);
    const isBeyond = (target: number) => edit.childOf(target, visit) > index;
    // Most children have few targets, so the search gallops.
    let reach = 1;
    while (from + reach < visit.to && !isBeyond(from + reach)) reach *= 2;
    const to = firstWhere(from + (reach >> 1) + 1, Math.min(from + reach, visit.to), isBeyond);
    const { number, height, count } = page.childAt(index);
    descents.push({ number, height, count, rank: visit.rank + page.rankAt(index), from, to, parent, index });
    from = to;
  }
  return descents;
}

/**
 * Stores what has become of a child, which was `former`. Returns the entries that take its place in the page above, or
 * undefined if its entry stays.
 */
function store(
  pages: Pages,
  above: Page,
  index: number,
  former: Page,
  { page, growth }: Edited,
): Entry[] | undefined {
  const parts = partsOf(pages.capacity, page, growth);
  if (parts !== undefined) return storeParts(pages, above, index, parts, former);
  const number = above.numberAt(index);
  pages.set(number, page);
  return page.count === former.count ? undefined : [childEntry(above.keyAt(index), page.count, number)];
}

function growthOf({ page, rank }: Visit, splices: readonly Splice[], count: number): Growth {
  if (rank + page.length === count && splices[0]!.index === page.length) return "back";
  return rank === 0 && splices.at(-1)!.index === 0 ? "front" : "middle";
}

/** Returns a copy of the page with all these changes, whose indexes must not descend. */
function withSplices(pages: Pages, page: Page, splices: readonly Splice[]): Page {
  let { byteLength, length, count } = page;
  for (const { index, deletes, entries } of splices) {
    byteLength -= page.offsetAt(index + deletes) - page.offsetAt(index);
    length += entries.length - deletes;
    count -= page.rankAt(index + deletes) - page.rankAt(index);
    for (const entry of entries) {
      byteLength += entryBytes(entry.key.length, entry.value.length);
      count += page.height === 0 ? 1 : childIn(entry).count;
    }
  }
  pages.source.spend(byteLength >> 10);
  const bytes = newBytes(byteLength);
  let at = 0;
  let kept = 0;
  for (const { index, deletes, entries } of splices) {
    at = page.copyEntries(kept, index, bytes, at);
    for (const entry of entries) at = writeEntry(entry, bytes, at);
    kept = index + deletes;
  }
  page.copyEntries(kept, page.length, bytes, at);
  return new Page(page.height, length, count, bytes);
}
