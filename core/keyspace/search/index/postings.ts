/** An inverted index: the documents of each term, and the terms of each document. */

import type { Pace } from "../../pace.ts";
import type { Steps } from "../../steps.ts";
import { type Arena, Column, Lists, offsetOf } from "./arena.ts";
import { Dictionary } from "./dictionary.ts";

/**
 * The offsets of the 32-bit words in a document's entry for one term. The term's ID comes first, and then `PLACE`: the
 * document's index in that term's postings. Only entries of text also have a frequency and a mask of fields.
 */
const PLACE = 1;
const FREQUENCY = 2;
const FIELDS = 3;
/** The fuel of looking up one term, or of changing its postings. */
const TERM_FUEL = 0.25;
/** A document with more different terms than this sorts them in steps. */
const SORTED_AT_ONCE_MAX = 16_384;
/** A document is added to the postings of this many terms in one step. */
const STEP_TERMS = 256;
const UINT32_MAX = 2 ** 32 - 1;

/** The different terms of a document that is being added. The three lists have one item for each. */
export class Occurrences {
  readonly terms: number[] = [];
  readonly frequencies: number[] = [];
  /** Masks with a bit for each TEXT field that has the term. */
  readonly fields: number[] = [];
}

/**
 * An inverted index. A term's postings are the IDs of its documents, in no order. A document has an _entry_ for each of
 * its terms, sorted by term, which says where in the postings it stands. So a deletion moves the last posting into the
 * gap, and leaves nothing to collect later.
 */
export class Postings {
  readonly terms: Dictionary;
  readonly #entries: Lists;
  readonly #entryWords: number;
  readonly #addresses: Column;
  readonly #counts: Column;
  readonly #capacities: Column;
  /** For each term of the document that is being added, its index in the {@link Occurrences}. Other items are stale. */
  readonly #noted: Column;
  /** The document whose entries are being written, or 0. It is the last of all postings that have it so far. */
  #adding = 0;

  /** @param name a prefix that tells these terms from those of the index's other postings in statistics */
  constructor(private readonly arena: Arena, readonly name: string, readonly kind: "text" | "tags") {
    this.terms = new Dictionary(arena);
    this.#entries = new Lists(arena);
    this.#entryWords = kind === "text" ? 4 : 2;
    this.#addresses = new Column(arena);
    this.#counts = new Column(arena);
    this.#capacities = new Column(arena);
    this.#noted = new Column(arena);
  }

  countOf(term: number): number {
    return this.#counts.get(term);
  }

  /** Returns the IDs of the documents that have the term, as a view that is valid until the next change. */
  documentsOf(term: number): Uint32Array {
    return this.arena.view(this.#addresses.get(term), 0, this.#counts.get(term));
  }

  /** Whether {@link countOf} counts the document. It may be half added, or half deleted. */
  isPosted(document: number, term: number): boolean {
    const count = this.#counts.get(term);
    const isAt = (place: number) =>
      place < count && this.arena.word(this.#addresses.get(term), place) === document;
    if (document === this.#adding) return count > 0 && isAt(count - 1);
    const entry = this.entryOf(document, term);
    return entry >= 0 && isAt(this.#read(document, entry, PLACE));
  }

  termCountOf(document: number): number {
    return this.#entries.lengthOf(document) / this.#entryWords;
  }

  termAt(document: number, entry: number): number {
    return this.#read(document, entry, 0);
  }

  frequencyAt(document: number, entry: number): number {
    return this.kind === "text" ? this.#read(document, entry, FREQUENCY) : 1;
  }

  /** Returns the mask of the fields in which a document has an entry's term. A tag counts as being in all fields. */
  fieldsAt(document: number, entry: number): number {
    return this.kind === "text" ? this.#read(document, entry, FIELDS) : -1;
  }

  /** Returns the index of a term in the sorted list of a document's terms, or -1 if the document lacks it. */
  entryOf(document: number, term: number): number {
    const address = this.#entries.addressOf(document);
    if (address === 0) return -1;
    const page = this.arena.pageOf(address);
    const start = offsetOf(address);
    let low = 0;
    let high = page[start]! / this.#entryWords | 0;
    while (low < high) {
      const middle = low + high >>> 1;
      const found = page[start + 1 + middle * this.#entryWords]!;
      if (found === term) return middle;
      if (found < term) low = middle + 1;
      else high = middle;
    }
    return -1;
  }

  /**
   * Counts one occurrence of a term in the document that is being added, and returns whether it is the first. The caller must
   * pass `found` to {@link add} before any other change.
   */
  note(found: Occurrences, term: number, frequency: number, fields: number): boolean {
    const at = this.#noted.get(term);
    if (at < found.terms.length && found.terms[at] === term) {
      found.frequencies[at]! += frequency;
      found.fields[at]! |= fields;
      return false;
    }
    this.#noted.set(term, found.terms.length);
    found.terms.push(term);
    found.frequencies.push(frequency);
    found.fields.push(fields);
    return true;
  }

  /** Adds the terms of a document, which must have no entries yet. */
  *add(pace: Pace, document: number, found: Occurrences): Steps<void> {
    const { length } = found.terms;
    let terms: ArrayLike<number> = found.terms;
    if (length > SORTED_AT_ONCE_MAX) terms = yield* this.#sortInSteps(pace, found);
    else if (length > 1) terms = new Uint32Array(terms).sort();
    this.#adding = document;
    this.#entries.create(document, length * this.#entryWords);
    for (let from = 0; from < length; from += STEP_TERMS) {
      const to = Math.min(length, from + STEP_TERMS);
      this.#post(document, found, terms, from, to);
      if (pace.isDueAfter((to - from) * TERM_FUEL)) yield;
    }
    this.#adding = 0;
  }

  /** Sorts the terms of a document by picking them out of all terms. */
  *#sortInSteps(pace: Pace, found: Occurrences): Steps<Uint32Array> {
    const sorted = new Uint32Array(found.terms.length);
    for (let term = 1, count = 0; count < sorted.length; term++) {
      if (found.terms[this.#noted.get(term)] === term) sorted[count++] = term;
      if (term % 64 === 0 && pace.isDueAfter(1)) yield;
    }
    return sorted;
  }

  /** Appends the document to the postings of some of its sorted terms, and writes its entries for them. */
  #post(document: number, found: Occurrences, terms: ArrayLike<number>, from: number, to: number): void {
    const { arena } = this;
    const address = this.#entries.addressOf(document);
    const page = arena.pageOf(address);
    const isText = this.kind === "text";
    for (let entry = from; entry < to; entry++) {
      const term = terms[entry]!;
      const count = this.#counts.get(term);
      if (count === this.#capacities.get(term)) this.#resize(term, count + (count >>> 1) + 1);
      arena.setWord(this.#addresses.get(term), count, document);
      this.#counts.set(term, count + 1);
      const at = offsetOf(address) + 1 + entry * this.#entryWords;
      page[at] = term;
      page[at + PLACE] = count;
      if (!isText) continue;
      const noted = this.#noted.get(term);
      page[at + FREQUENCY] = Math.min(found.frequencies[noted]!, UINT32_MAX);
      page[at + FIELDS] = found.fields[noted]!;
    }
  }

  *delete(pace: Pace, document: number): Steps<void> {
    const { arena } = this;
    for (let entry = this.termCountOf(document) - 1; entry >= 0; entry--) {
      const term = this.termAt(document, entry);
      const place = this.#read(document, entry, PLACE);
      const count = this.#counts.get(term) - 1;
      const moved = arena.word(this.#addresses.get(term), count);
      const movedEntry = 1 + this.entryOf(moved, term) * this.#entryWords;
      arena.setWord(this.#addresses.get(term), place, moved);
      arena.setWord(this.#entries.addressOf(moved), movedEntry + PLACE, place);
      this.#counts.set(term, count);
      if (4 * count < this.#capacities.get(term)) this.#resize(term, 2 * count);
      if (count === 0) this.terms.delete(term);
      if (pace.isDueAfter(2 * TERM_FUEL)) yield;
    }
    this.#entries.delete(document);
  }

  #read(document: number, entry: number, word: number): number {
    return this.arena.word(this.#entries.addressOf(document), 1 + entry * this.#entryWords + word);
  }

  #resize(term: number, capacity: number): void {
    const { arena } = this;
    const former = this.#addresses.get(term);
    const address = capacity === 0 ? 0 : arena.allocate(capacity);
    if (address !== 0 && former !== 0) arena.pageOf(address).set(this.documentsOf(term), offsetOf(address));
    if (former !== 0) arena.free(former, this.#capacities.get(term));
    this.#addresses.set(term, address);
    this.#capacities.set(term, capacity);
  }
}
