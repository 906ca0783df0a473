/** Compares two versions of a collection's tree. It reads the inner pages, but no leaf that they share. */

import type { Stored } from "../collections/stored.ts";
import { decodeHead } from "../../keyspace/tree/collection.ts";
import { pageName } from "../../keyspace/tree/names.ts";
import { DamagedCollection, type Entry, Page } from "../../keyspace/tree/page.ts";
import { readWholePage } from "../../keyspace/tree/stub.ts";

export interface Versions {
  readonly old: Stored;
  readonly now: Stored;
  /** Whether a page was written between the two versions. */
  readonly isWritten: (name: string) => boolean;
}

/**
 * An entry of a collection's B+tree that differs between two versions of the collection. `old` and `now` are its
 * values, or undefined in the version that lacks it.
 */
export interface Difference {
  readonly key: string;
  readonly old: string | undefined;
  readonly now: string | undefined;
}

/** A range of ranks in the old version of a tree, and the range that has taken its place in the new one. */
export interface Gap {
  readonly oldRank: number;
  readonly oldCount: number;
  readonly rank: number;
  readonly count: number;
}

/** A leaf, or all leaves of an inner page if neither that nor any of them was written. */
interface Span {
  /** The name of the page, or undefined if it is the root. */
  readonly name: string | undefined;
  /** The rank of the span's first entry in the tree. */
  readonly rank: number;
  readonly count: number;
  readonly leaves: () => Iterable<Page>;
}

/** Divides one version of a tree into spans. `untouched` caches, for both versions, which inner pages make one. */
function spansOf(
  { root, page }: Stored,
  tree: 0 | 1,
  isWritten: Versions["isWritten"],
  untouched: Map<string, boolean>,
): Span[] {
  const { id, roots } = decodeHead(root);
  const top = roots[tree].encoded();
  const read = (name: string | undefined, height: number): Page => {
    if (name === undefined) return top;
    const bytes = readWholePage(name, page);
    if (bytes === undefined) throw new DamagedCollection("a page is missing");
    return Page.decode(bytes, height);
  };
  const leafNames = (name: string) => read(name, 1).children().map(({ number }) => pageName(id, number));
  const spans: Span[] = [];
  let rank = 0;
  const add = (name: string | undefined, count: number, leaves: Span["leaves"]) => {
    spans.push({ name, rank, count, leaves });
    rank += count;
  };
  const visit = (name: string | undefined, { height, count }: Pick<Page, "height" | "count">): void => {
    if (height === 0) return add(name, count, () => [read(name, 0)]);
    if (height === 1 && name !== undefined) {
      if (!untouched.has(name)) untouched.set(name, !isWritten(name) && !leafNames(name).some(isWritten));
      if (untouched.get(name)) {
        return add(name, count, () => leafNames(name).values().map((leaf) => read(leaf, 0)));
      }
    }
    for (const child of read(name, height).children()) visit(pageName(id, child.number), child);
  };
  visit(undefined, top);
  return spans;
}

const countOf = (spans: readonly Span[]) => spans.reduce((sum, { count }) => sum + count, 0);

export class TreeDiff {
  readonly #old: readonly Span[];
  readonly #now: readonly Span[];
  /** The spans that are the same in both versions, each with the rank that its first entry had in the old one. */
  readonly #shared = new Map<Span["name"], number>();

  constructor({ old, now, isWritten }: Versions, tree: 0 | 1 = 0) {
    const untouched = new Map<string, boolean>();
    this.#old = spansOf(old, tree, isWritten, untouched);
    this.#now = spansOf(now, tree, isWritten, untouched);
    const names = new Set(this.#now.map(({ name }) => name));
    for (const { name, rank } of this.#old) {
      if (name !== undefined && names.has(name) && !isWritten(name)) this.#shared.set(name, rank);
    }
  }

  /** Yields the entries that differ, in the order of their keys. The tree must be sorted by key. */
  *differences(): Generator<Difference> {
    const olds = this.#unshared(this.#old);
    let old = olds.next().value;
    for (const { key, value } of this.#unshared(this.#now)) {
      for (; old !== undefined && old.key < key; old = olds.next().value) {
        yield { key: old.key, old: old.value, now: undefined };
      }
      const former = old?.key === key ? old.value : undefined;
      if (former !== undefined) old = olds.next().value;
      if (former !== value) yield { key, old: former, now: value };
    }
    for (; old !== undefined; old = olds.next().value) yield { key: old.key, old: old.value, now: undefined };
  }

  /** Yields the keys of the entries that only the old version has. */
  removed(): IteratorObject<string> {
    return this.differences().filter(({ now }) => now === undefined).map(({ key }) => key);
  }

  /** Yields the entries that are new or changed. */
  written(): IteratorObject<Entry> {
    return this.differences().flatMap(({ key, now }) => now === undefined ? [] : [{ key, value: now }]);
  }

  /**
   * Returns what lies before, between and behind the runs of shared leaves. The first and the last gap may be empty. It
   * serves to patch a list.
   */
  gaps(): Gap[] {
    const gaps: Gap[] = [];
    let oldEnd = 0;
    let end = 0;
    const addGapUntil = (oldRank: number, rank: number) =>
      gaps.push({ oldRank: oldEnd, oldCount: oldRank - oldEnd, rank: end, count: rank - end });
    for (const { name, rank, count } of this.#now) {
      const oldRank = this.#shared.get(name);
      if (oldRank === undefined || oldRank < oldEnd) continue;
      if (gaps.length === 0 || oldRank > oldEnd || rank > end) addGapUntil(oldRank, rank);
      oldEnd = oldRank + count;
      end = rank + count;
    }
    addGapUntil(countOf(this.#old), countOf(this.#now));
    return gaps;
  }

  *#unshared(spans: readonly Span[]): Generator<Entry, undefined> {
    for (const { name, leaves } of spans) {
      if (this.#shared.has(name)) continue;
      for (const page of leaves()) for (let i = 0; i < page.length; i++) yield page.entryAt(i);
    }
  }
}
