/** Matchers test and score one document at a time. The one with the fewest candidates proposes the documents. */

import { SHARED_BIT } from "../index/marks.ts";
import type { Numbers, Range } from "../index/numbers.ts";
import type { Postings } from "../index/postings.ts";
import type { Tables } from "../index/tables.ts";
import type { Vectors } from "../index/vectors.ts";
import { stemFuelOf, stemOf } from "../stems.ts";
import type { Fuel } from "../words.ts";
import type { Probe, Proximity } from "./tree.ts";

/** The two constants of BM25. */
const K1 = 1.2;
const B = 0.75;
/**
 * The unit to which a term's score is rounded. Sums of scores are then exact, in whatever order a replica's IDs put
 * them.
 */
const SCORE_UNIT = 2 ** -40;
/** The values of an array count as this many words apart, so that no phrase runs from one into the next. */
const VALUE_GAP = 100;
/**
 * The most terms of a matcher that are looked up one by one among a document's terms. With more, each of the document's
 * terms is looked up among the matcher's instead.
 */
const SEARCHED_TERMS_MAX = 4;
/** The fuel that one test of a document costs. */
export const TEST_FUEL = 0.03;
/** Comparing this many bytes of vectors costs 1 fuel. */
export const VECTOR_BYTES_PER_FUEL = 16_384;

/** One clause of a search query, prepared for one index. It finds, tests and scores documents. */
export interface Matcher {
  /** An upper bound on the number of documents that `candidates` yields. It is infinite if any document may match. */
  readonly estimate: number;
  /** True if the matcher is known to match every document. */
  readonly matchesAll?: boolean;
  /** The fuel that one call of `matches` costs. */
  readonly fuel: number;
  /**
   * Yields all documents that match, and perhaps others, some perhaps twice. It is called only if the estimate is
   * finite.
   */
  candidates(): Iterable<Uint32Array>;
  matches(document: number): boolean;
  /** Returns the score of a document, which must match. */
  score(document: number): number;
  /**
   * Whether this word of a document, encoded as in `Tables.sequences`, is one that the matcher searches for. It serves
   * to check phrases, and is undefined if the matcher is not for words.
   */
  readonly wants?: ((word: number, document: number) => boolean) | undefined;
  /** Reports the terms by which a document has matched, for HIGHLIGHT. The document must match. */
  report?(document: number, visit: TermVisitor): void;
}

type TermVisitor = (postings: Postings, term: number) => void;

/**
 * What all parts of a running query share: the search index's tables, the fuel account, and the statistics for scores.
 */
export interface Corpus {
  readonly tables: Tables;
  readonly fuel: Fuel;
  /** The mean length of the documents of all slots. */
  readonly meanLength: number;
  /** False with the option NOFREQS, by which a term counts once in a score, however often a document has it. */
  readonly hasFrequencies: boolean;
}

function bm25({ tables, meanLength }: Corpus, document: number, frequency: number): number {
  const length = meanLength > 0 ? tables.lengths.get(document) / meanLength : 0;
  return frequency * (K1 + 1) / (frequency + K1 * (1 - B + B * length));
}

/** Returns a matcher for all documents. It scores like a term that each has once. */
export function everything(corpus: Corpus): Matcher {
  const score = (document: number) => bm25(corpus, document, 1);
  return { estimate: Infinity, matchesAll: true, fuel: 0, candidates: () => [], matches: () => true, score };
}

/** Matches these documents. */
export function listed(documents: ReadonlySet<number>): Matcher {
  return {
    estimate: documents.size,
    fuel: TEST_FUEL,
    candidates: () => [Uint32Array.from(documents)],
    matches: (document) => documents.has(document),
    score: () => 0,
  };
}

/** The TEXT fields to which a query restricts the search for a word, as with `@title:word`. */
export interface Scope {
  readonly mask: number;
  /**
   * Whether the document has the term in one of the scope's fields that share the last bit of the field mask, which
   * cannot tell them apart. Undefined if all such fields count.
   */
  readonly isMarked?: (document: number, postings: Postings, term: number) => boolean;
}

/** Matches the documents that have any of some terms. */
export class AnyTerm implements Matcher {
  estimate = 0;
  readonly fuel = 4 * TEST_FUEL;
  readonly wants: Matcher["wants"];
  /** The weight of each term in scores. */
  readonly #weights = new Map<number, number>();
  readonly #terms: number[] = [];

  /** @param scored which of a document's terms make its score: all, or only the first in the order of their bytes */
  constructor(
    private readonly corpus: Corpus,
    private readonly postings: Postings,
    private readonly scope: Scope,
    private readonly scored: "all" | "first" = "all",
  ) {
    const { words, stems } = corpus.tables;
    if (postings === words) this.wants = (word) => this.#weights.has(word >>> 1);
    if (postings === stems) {
      this.wants = (word, document) => {
        if (word % 2 === 0) return false;
        const language = corpus.tables.languageOf(document);
        corpus.fuel.spend(stemFuelOf(language));
        return this.#weights.has(stems.terms.find(stemOf(words.terms.texts.get(word >>> 1), language)));
      };
    }
  }

  add(term: number, weight: number): void {
    const former = this.#weights.get(term);
    this.#weights.set(term, weight + (former ?? 0));
    if (former !== undefined) return;
    this.#terms.push(term);
    this.estimate += this.postings.countOf(term);
  }

  *candidates(): Iterable<Uint32Array> {
    // The postings may change while the query pauses.
    for (const term of this.#terms) yield this.postings.documentsOf(term).slice();
  }

  matches(document: number): boolean {
    return this.#sum(document, false) > 0;
  }

  score(document: number): number {
    return this.#sum(document, true);
  }

  report(document: number, visit: TermVisitor): void {
    this.#sum(document, true, visit);
  }

  /**
   * Returns the document's score if `isScored`, and shows each term that it has to `visit`. Otherwise it returns 1 as
   * soon as a term is found, and else 0.
   */
  #sum(document: number, isScored: boolean, visit?: TermVisitor): number {
    const { postings, scope } = this;
    const isSearched = this.#terms.length <= SEARCHED_TERMS_MAX;
    const count = isSearched ? this.#terms.length : postings.termCountOf(document);
    if (count > 16) this.corpus.fuel.spend(count * TEST_FUEL);
    let sum = 0;
    let first = 0;
    for (let i = 0; i < count; i++) {
      const term = isSearched ? this.#terms[i]! : postings.termAt(document, i);
      if (!isSearched && !this.#weights.has(term)) continue;
      const entry = isSearched ? postings.entryOf(document, term) : i;
      const fields = entry < 0 ? 0 : postings.fieldsAt(document, entry) & scope.mask;
      if (fields === 0) continue;
      if (fields === SHARED_BIT && scope.isMarked?.(document, postings, term) === false) continue;
      if (!isScored) return 1;
      visit?.(postings, term);
      if (this.scored === "first") {
        if (first !== 0 && postings.terms.texts.compare(first, term) < 0) continue;
        first = term;
        sum = 0;
      }
      const frequency = this.corpus.hasFrequencies ? postings.frequencyAt(document, entry) : 1;
      const score = this.#weights.get(term)! *
        bm25(this.corpus, document, frequency);
      sum += Math.round(score / SCORE_UNIT) * SCORE_UNIT;
    }
    return sum;
  }
}

/** Matches the documents with a number in the range. */
export function inRange(numbers: Numbers, range: Range): Matcher {
  return {
    estimate: numbers.estimate(range),
    fuel: TEST_FUEL,
    candidates: () => numbers.documentsIn(range),
    matches: (document) => numbers.isWithin(document, range),
    score: () => 0,
  };
}

/** Matches the documents with a vector within the radius. */
export class InRadius implements Matcher {
  readonly estimate = Infinity;
  readonly fuel: number;
  readonly #row = new Uint32Array(1);
  readonly #distance = new Float64Array(1);
  readonly #radius: number;

  constructor(private readonly vectors: Vectors, readonly probe: Probe, radius: number) {
    this.fuel = 4 * (TEST_FUEL + vectors.rowBytes / VECTOR_BYTES_PER_FUEL);
    this.#radius = vectors.options.elementType === "FLOAT64" ? radius : Math.fround(radius);
  }

  candidates(): Iterable<Uint32Array> {
    return [];
  }

  /** The distance of the document's nearest vector, if that is within the radius. */
  distanceOf(document: number): number | undefined {
    const { vectors } = this;
    let least = Infinity;
    for (let row = vectors.firstRowOf(document); row !== 0; row = vectors.rowAfter(row)) {
      this.#row[0] = row;
      vectors.measure(this.probe.vector, this.#row, 1, this.#distance, this.#radius);
      least = Math.min(least, this.#distance[0]!);
    }
    return least <= this.#radius ? least : undefined;
  }

  matches(document: number): boolean {
    return this.distanceOf(document) !== undefined;
  }

  score(): number {
    return 0;
  }
}

function fuelOf(children: readonly Matcher[]): number {
  return children.reduce((sum, { fuel }) => sum + fuel, TEST_FUEL);
}

function wantsOf(children: readonly Matcher[]): Matcher["wants"] {
  if (children.every(({ wants }) => wants === undefined)) return undefined;
  return (word, document) => children.some(({ wants }) => wants?.(word, document));
}

/** Reports the terms of those children that match the document. */
function reportMatching(children: readonly Matcher[], document: number, visit: TermVisitor): void {
  for (const child of children) if (child.matches(document)) child.report?.(document, visit);
}

/** Matches what any child matches. */
export function union(all: readonly Matcher[]): Matcher {
  const children = all.filter(({ estimate }) => estimate > 0);
  if (children.length === 1) return children[0]!;
  return {
    estimate: children.reduce((sum, { estimate }) => sum + estimate, 0),
    fuel: fuelOf(children),
    *candidates() {
      for (const child of children) yield* child.candidates();
    },
    matches: (document) => children.some((child) => child.matches(document)),
    score: (document) =>
      children.reduce((sum, child) => sum + (child.matches(document) ? child.score(document) : 0), 0),
    report: (document, visit) => reportMatching(children, document, visit),
    wants: wantsOf(children),
  };
}

/** Matches what any child matches, and scores a document only by the first child that matches it. */
export function firstMatching(children: readonly Matcher[]): Matcher {
  const found = children.filter(({ estimate }) => estimate > 0);
  if (found.length === 1) return found[0]!;
  return {
    ...union(found),
    score: (document) => found.find((child) => child.matches(document))!.score(document),
  };
}

/** Matches what all children match, if their words are close enough. */
export function intersection(corpus: Corpus, children: readonly Matcher[], proximity: Proximity): Matcher {
  const { slop = Infinity, isInOrder = false } = proximity;
  const rarestFirst = children.toSorted((a, b) => a.estimate - b.estimate || a.fuel - b.fuel);
  const placed = slop < Infinity || isInOrder ? children.flatMap(({ wants }) => wants ?? []) : [];
  const isClose = (document: number) => {
    const words = corpus.tables.sequences.view(document);
    corpus.fuel.spend(placed.length * words.length * TEST_FUEL);
    const places = placed.map((wants) => placesOf(document, words, wants)).filter(({ length }) => length > 0);
    return places.length < 2 || (isInOrder ? followEachOther(places, slop) : lieTogether(places, slop));
  };
  return {
    estimate: rarestFirst[0]!.estimate,
    fuel: fuelOf(children),
    candidates: () => rarestFirst[0]!.candidates(),
    matches: (document) =>
      rarestFirst.every((child) => child.matches(document)) && (placed.length < 2 || isClose(document)),
    score: (document) => children.reduce((sum, child) => sum + child.score(document), 0),
    report: (document, visit) => children.forEach((child) => child.report?.(document, visit)),
    wants: wantsOf(children),
  };
}

function placesOf(document: number, words: Uint32Array, wants: NonNullable<Matcher["wants"]>): number[] {
  const places: number[] = [];
  let place = 0;
  for (const word of words) {
    if (word !== 0 && wants(word, document)) places.push(place);
    place += word === 0 ? VALUE_GAP - 1 : 1;
  }
  return places;
}

/**
 * Whether the query's words occur in a document in their order, with at most `slop` other words among them. `places`
 * has each word's positions in the document. As in Redis, a word that the query repeats may use one position twice.
 */
function followEachOther(places: readonly number[][], slop: number): boolean {
  const cursors = places.map(() => 0);
  for (const first of places[0]!) {
    let last = first;
    let isClose = true;
    for (let i = 1; i < places.length && isClose; i++) {
      while (places[i]![cursors[i]!]! < last) cursors[i]!++;
      if (cursors[i] === places[i]!.length) return false;
      last = places[i]![cursors[i]!]!;
      isClose = last - first - i <= slop;
    }
    if (isClose) return true;
  }
  return false;
}

/**
 * Whether the query's words occur in a document in any order, with at most `slop` other words among them. `places` has
 * each word's positions in the document.
 */
function lieTogether(places: readonly number[][], slop: number): boolean {
  const cursors = places.map(() => 0);
  for (;;) {
    const current = places.map((list, i) => list[cursors[i]!]!);
    const first = Math.min(...current);
    const last = Math.max(...current);
    if (last - first - (places.length - 1) <= slop) return true;
    const earliest = current.indexOf(first);
    if (++cursors[earliest]! === places[earliest]!.length) return false;
  }
}

/** Matches what the child does not. */
export function negation(child: Matcher): Matcher {
  const matches = (document: number) => !child.matches(document);
  return { estimate: Infinity, fuel: child.fuel, candidates: () => [], matches, score: () => 0 };
}

/** Matches all documents, and scores those that the child matches. */
export function optional(child: Matcher): Matcher {
  const score = (document: number) => child.matches(document) ? child.score(document) : 0;
  const report = (document: number, visit: TermVisitor) => reportMatching([child], document, visit);
  return { estimate: Infinity, fuel: child.fuel, candidates: () => [], matches: () => true, score, report };
}

/** Multiplies the child's scores. */
export function weighted(child: Matcher, weight: number): Matcher {
  return {
    estimate: child.estimate,
    fuel: child.fuel,
    candidates: () => child.candidates(),
    matches: (document) => child.matches(document),
    score: (document) => weight * child.score(document),
    report: (document, visit) => child.report?.(document, visit),
    wants: child.wants,
  };
}
