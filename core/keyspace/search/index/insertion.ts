/** Writes one version of a document into the tables of an index. */

import { byteAt } from "../../../platform/bytes.ts";
import type { Pace } from "../../json/work.ts";
import type { Steps } from "../../steps.ts";
import type { Field } from "../definition.ts";
import { folded, partsOf, STEMMED_BYTES_MIN, stemOf, wordsOf } from "../text.ts";
import type { Allowance, FieldContents } from "./extract.ts";
import { bitOf, missingMark, SHARED_BIT, wordMark } from "./marks.ts";
import { Occurrences, type Postings } from "./postings.ts";
import type { FieldIndex, Tables } from "./tables.ts";

const TAG_FUEL = 1;
const WORD_FUEL = 0.3;
/** Storing this many bytes of a vector costs 1 fuel. */
const VECTOR_BYTES_PER_FUEL = 256;
/** About what each different term of a document takes in memory while it is indexed, and what each word takes. */
const TERM_BYTES = 96;
const WORD_BYTES = 12;
/** The words of a document are collected in lists of this length, so that no long list is ever copied. */
const SEQUENCE_PART_WORDS = 1 << 14;

/** The insertion of one document. Its terms go straight into the dictionaries, and only their IDs are collected. */
export class Insertion {
  readonly #found = new Map<Postings, Occurrences>();
  /** The items for `Tables.sequences`, in parts. */
  readonly #sequence: number[][] = [];
  #sequenceLength = 0;
  /** The document's length for scoring: the number of its words, each counted with its field's weight. */
  #length = 0;

  constructor(
    private readonly tables: Tables,
    private readonly id: number,
    private readonly pace: Pace,
    private readonly allowance: Allowance,
    private readonly stopWords: ReadonlySet<string>,
  ) {}

  /** Adds the contents of all fields. Throws `BadDocument` beyond the allowance; the caller must then remove the ID. */
  *run(contents: readonly FieldContents[]): Steps<void> {
    const { tables, pace, id } = this;
    try {
      for (let i = 0, ordinal = 0; i < contents.length; i++) {
        yield* this.#addField(contents[i]!, tables.fields[i]!, ordinal);
        if (contents[i]!.field.type === "TEXT") ordinal++;
      }
    } finally {
      // A term leaves its dictionary with its last posting, so those of a failed document are posted too.
      for (const [postings, found] of this.#found) yield* postings.add(pace, id, found);
    }
    tables.sequences.create(id, this.#sequenceLength);
    for (const [i, part] of this.#sequence.entries()) {
      tables.sequences.view(id).set(part, i * SEQUENCE_PART_WORDS);
      if (pace.isDueAfter(part.length / 64)) yield;
    }
    if (this.#length > 0) tables.lengths.set(id, Math.min(this.#length, 2 ** 32 - 1));
  }

  /** @param ordinal the number of TEXT fields before this one */
  *#addField(contents: FieldContents, index: FieldIndex, ordinal: number): Steps<void> {
    const { pace, id } = this;
    const { field, texts, numbers, vectors } = contents;
    const { type, flags } = field;
    if (contents.isMissing && flags.includes("INDEXMISSING")) this.#mark(missingMark(field));
    if (numbers.length > 0) yield* index.numbers!.add(pace, id, numbers);
    for (const vector of vectors) {
      index.vectors!.add(id, vector);
      if (pace.isDueAfter(1 + vector.bytes.length / VECTOR_BYTES_PER_FUEL)) yield;
    }
    if (texts.length > 0) index.sortTexts?.set(id, flags.includes("UNF") ? texts[0]! : folded(texts[0]!));
    if (flags.includes("NOINDEX")) return;
    for (let i = 0; i < texts.length; i++) {
      if (type === "TAG") yield* this.#addTags(field, index.tags!, texts[i]!);
      if (type !== "TEXT") continue;
      if (i > 0) this.#append(0);
      yield* this.#addWords(field, ordinal, texts[i]!);
      if (pace.isDueAfter(WORD_FUEL)) yield;
    }
  }

  *#addTags({ separator, flags }: Field, tags: Postings, text: string): Steps<void> {
    const found = this.#foundIn(tags);
    for (const tag of separator === "" ? [text] : partsOf(text, separator)) {
      if (tag !== "" || flags.includes("INDEXEMPTY")) {
        this.#note(tags, found, flags.includes("CASESENSITIVE") ? tag : folded(tag));
      }
      if (this.pace.isDueAfter(TAG_FUEL)) yield;
    }
  }

  *#addWords({ flags, weight }: Field, ordinal: number, text: string): Steps<void> {
    const { words, stems, stemEndings } = this.tables;
    const foundWords = this.#foundIn(words);
    const foundStems = this.#foundIn(stems);
    const frequency = Math.max(1, Math.trunc(weight));
    const hasStems = !flags.includes("NOSTEM");
    const bit = bitOf(ordinal);
    for (const word of text === "" && flags.includes("INDEXEMPTY") ? [""] : wordsOf(text)) {
      if (this.pace.isDueAfter(WORD_FUEL)) yield;
      if (this.stopWords.has(word)) continue;

      this.#length += frequency;
      const known = words.terms.size;
      const term = this.#note(words, foundWords, word, frequency, bit);
      // A new word may have got the ID of a deleted one.
      if (words.terms.size > known) stemEndings.set(term, 0);
      if (bit === SHARED_BIT) this.#mark(wordMark(ordinal, words.name, word));
      const stem = hasStems && word.length >= STEMMED_BYTES_MIN ? this.#stemOf(word, term) : word;
      this.#append(2 * term + Number(stem !== word));
      if (stem === word) continue;
      this.#note(stems, foundStems, stem, 1, bit);
      if (bit === SHARED_BIT) this.#mark(wordMark(ordinal, stems.name, stem));
    }
  }

  #stemOf(word: string, term: number): string {
    const { stemEndings } = this.tables;
    const ending = stemEndings.get(term);
    if (ending !== 0) {
      const length = ending >>> 8;
      const last = ending & 0xff;
      if (byteAt(word, length - 1) === last) return word.slice(0, length);
      return word.slice(0, length - 1) + String.fromCharCode(last);
    }
    const stem = stemOf(word);
    const isCacheable = stem.length > 0 && stem.length < 2 ** 16 && word.startsWith(stem.slice(0, -1));
    if (isCacheable) stemEndings.set(term, stem.length << 8 | byteAt(stem, stem.length - 1));
    return stem;
  }

  #append(item: number): void {
    this.allowance.take(WORD_BYTES);
    if (this.#sequenceLength++ % SEQUENCE_PART_WORDS === 0) this.#sequence.push([]);
    this.#sequence.at(-1)!.push(item);
  }

  #mark(text: string): void {
    const { marks } = this.tables;
    this.#note(marks, this.#foundIn(marks), text);
  }

  #note(postings: Postings, found: Occurrences, text: string, frequency = 1, fields = 0): number {
    const { length } = found.terms;
    const term = postings.note(found, text, frequency, fields);
    if (found.terms.length > length) this.allowance.take(TERM_BYTES + text.length);
    return term;
  }

  #foundIn(postings: Postings): Occurrences {
    let found = this.#found.get(postings);
    if (found === undefined) this.#found.set(postings, found = new Occurrences());
    return found;
  }
}
