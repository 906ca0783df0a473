/** Writes one version of a document into the tables of an index. */

import { byteAt } from "../../../platform/bytes.ts";
import type { Pace } from "../../pace.ts";
import type { Steps } from "../../steps.ts";
import type { Field } from "../definition.ts";
import type { Language } from "../language_names.ts";
import { stemFuelOf, STEMMED_BYTES_MIN, stemOf } from "../stems.ts";
import { folded, hasSigma, lowered, partsOf } from "../text.ts";
import { Arena } from "./arena.ts";
import { Dictionary } from "./dictionary.ts";
import type { Allowance, FieldContents } from "./extract.ts";
import { bitOf, missingMark, SHARED_BIT, spellingMark, wordMark } from "./marks.ts";
import { PackedText } from "./packed_text.ts";
import { Occurrences, type Postings } from "./postings.ts";
import type { FieldIndex, Tables } from "./tables.ts";
import { WordReader } from "./word_reader.ts";

const TAG_FUEL = 1;
const TEXT_FUEL = 0.3;
const STEP_WORDS = 256;
/** Storing this many bytes of a vector costs 1 fuel. */
const VECTOR_BYTES_PER_FUEL = 256;
/** About what each different term of a document takes in memory while it is indexed, and what each word takes. */
const TERM_BYTES = 96;
const WORD_BYTES = 12;
/** The words of a document are collected in lists of this length, so that no long list is ever copied. */
const SEQUENCE_PART_WORDS = 1 << 14;

/**
 * Two values in `Tables.stemEndings`. Any other is 256 times the stem's length plus its last byte; the bytes before are
 * those of the word.
 */
const UNKNOWN_STEM = 0;
const OWN_STEM = 1;

/** Encodes a word's stem for `Tables.stemEndings`. One that differs before its last byte cannot be cached. */
function endingOf(text: string, stem: string): number {
  if (stem === text) return OWN_STEM;
  if (stem === "" || !text.startsWith(stem.slice(0, -1))) return UNKNOWN_STEM;
  return stem.length << 8 | byteAt(stem, stem.length - 1);
}

/** The word that is being added. No step ends within a word, so all insertions share it. */
const word = new PackedText();
const stopWordDictionaries = new WeakMap<ReadonlySet<string>, Dictionary>();

function dictionaryOf(stopWords: ReadonlySet<string>): Dictionary {
  let dictionary = stopWordDictionaries.get(stopWords);
  if (dictionary === undefined) {
    dictionary = new Dictionary(new Arena());
    for (const each of stopWords) dictionary.add(each);
    stopWordDictionaries.set(stopWords, dictionary);
  }
  return dictionary;
}

/** How the text of one document becomes terms. */
interface TextRules {
  readonly language: Language;
  /** Whether that is the index's own language, the only one whose stems are cached. */
  readonly isIndexLanguage: boolean;
  readonly stopWords: ReadonlySet<string>;
}

/** How the words of one TEXT field are counted. */
interface TextField {
  /** The number of TEXT fields before it. */
  readonly ordinal: number;
  readonly frequency: number;
  readonly hasStems: boolean;
  readonly stopWords: Dictionary;
  readonly foundWords: Occurrences;
  readonly foundStems: Occurrences;
}

/** The insertion of one document. Its terms go straight into the dictionaries, and only their IDs are collected. */
export class Insertion {
  readonly #found = new Map<Postings, Occurrences>();
  /** The items for `Tables.sequences`, in parts. */
  readonly #sequence: number[][] = [];
  #sequenceLength = 0;
  /** The document's length for scoring: the number of its words, each counted with its field's weight. */
  #length = 0;
  /** The number of words that have gone through the stemmer in this step. */
  #stemmed = 0;

  constructor(
    private readonly tables: Tables,
    private readonly id: number,
    private readonly pace: Pace,
    private readonly allowance: Allowance,
    private readonly rules: TextRules,
  ) {}

  /** Adds the contents of all fields. Throws `BadDocument` beyond the allowance; the caller must then remove the ID. */
  *run(contents: readonly FieldContents[]): Steps<void> {
    const { tables, pace, id } = this;
    tables.setLanguage(id, this.rules.language);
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
    if (numbers.length > 0) yield* (index.numbers ?? index.geohashes!).add(pace, id, numbers);
    for (const vector of vectors) {
      yield* index.vectors!.add(pace, id, vector);
      if (pace.isDueAfter(1 + vector.bytes.length / VECTOR_BYTES_PER_FUEL)) yield;
    }
    if (texts.length > 0) index.sortTexts?.set(id, flags.includes("UNF") ? texts[0]! : lowered(texts[0]!));
    if (flags.includes("NOINDEX")) return;
    for (let i = 0; i < texts.length; i++) {
      if (type === "TAG") yield* this.#addTags(field, index.tags!, texts[i]!);
      if (type !== "TEXT") continue;
      if (i > 0) this.#append(0);
      yield* this.#addWords(field, ordinal, texts[i]!);
      if (pace.isDueAfter(TEXT_FUEL)) yield;
    }
  }

  *#addTags({ separator, flags }: Field, tags: Postings, text: string): Steps<void> {
    const found = this.#foundIn(tags);
    const keepsCase = flags.includes("CASESENSITIVE");
    for (const tag of separator === "" ? [text] : partsOf(text, separator)) {
      if (tag !== "" || flags.includes("INDEXEMPTY")) {
        const term = keepsCase ? tag : folded(tag);
        this.#note(tags, found, term);
        if (!keepsCase && hasSigma(term)) this.#mark(spellingMark(tags.name, lowered(tag)));
      }
      if (this.pace.isDueAfter(TAG_FUEL)) yield;
    }
  }

  *#addWords({ flags, weight }: Field, ordinal: number, text: string): Steps<void> {
    const field: TextField = {
      ordinal,
      frequency: Math.max(1, Math.trunc(weight)),
      hasStems: !flags.includes("NOSTEM"),
      stopWords: dictionaryOf(this.rules.stopWords),
      foundWords: this.#foundIn(this.tables.words),
      foundStems: this.#foundIn(this.tables.stems),
    };
    if (text === "" && flags.includes("INDEXEMPTY")) {
      word.set("");
      this.#addWord(field);
    }
    const { language } = this.rules;
    const reader = new WordReader(text, language);
    for (let count = STEP_WORDS; count === STEP_WORDS;) {
      this.#stemmed = 0;
      for (count = 0; count < STEP_WORDS && reader.next(word); count++) {
        if (word.length > 0) this.#addWord(field);
      }
      if (this.pace.isDueAfter(count * reader.wordFuel + this.#stemmed * stemFuelOf(language))) yield;
    }
  }

  #addWord(field: TextField): void {
    const { words, stems, stemEndings } = this.tables;
    const { ordinal, frequency } = field;
    let term = words.terms.find(word);
    if (term === 0) {
      if (field.stopWords.find(word) !== 0) return;
      term = words.terms.add(word);
      // The word may have got the ID of a deleted one.
      stemEndings.set(term, UNKNOWN_STEM);
    }
    const bit = bitOf(ordinal);
    this.#length += frequency;
    if (words.note(field.foundWords, term, frequency, bit)) this.allowance.take(TERM_BYTES + word.length);
    if (bit === SHARED_BIT) this.#mark(wordMark(ordinal, words.name, word.toString()));
    const hasStem = field.hasStems && word.length >= STEMMED_BYTES_MIN && this.#stem(term);
    this.#append(hasStem ? 2 * term + 1 : 2 * term);
    if (!hasStem) return;
    if (stems.note(field.foundStems, stems.terms.intern(word), 1, bit)) {
      this.allowance.take(TERM_BYTES + word.length);
    }
    if (bit === SHARED_BIT) this.#mark(wordMark(ordinal, stems.name, word.toString()));
  }

  /** Replaces `word`, whose ID is `term`, by its stem. Returns whether that differs from it. */
  #stem(term: number): boolean {
    const { stemEndings } = this.tables;
    const { language, isIndexLanguage } = this.rules;
    const ending = isIndexLanguage ? stemEndings.get(term) : UNKNOWN_STEM;
    if (ending === OWN_STEM) return false;
    if (ending !== UNKNOWN_STEM) {
      word.cut(ending >>> 8, ending & 0xff);
      return true;
    }
    const text = word.toString();
    const stem = stemOf(text, language);
    this.#stemmed++;
    if (isIndexLanguage) stemEndings.set(term, endingOf(text, stem));
    word.set(stem);
    return stem !== text;
  }

  #append(item: number): void {
    this.allowance.take(WORD_BYTES);
    if (this.#sequenceLength++ % SEQUENCE_PART_WORDS === 0) this.#sequence.push([]);
    this.#sequence[this.#sequence.length - 1]!.push(item);
  }

  #mark(text: string): void {
    const { marks } = this.tables;
    this.#note(marks, this.#foundIn(marks), text);
  }

  #note(postings: Postings, found: Occurrences, text: string): void {
    if (postings.note(found, postings.terms.intern(text), 1, 0)) {
      this.allowance.take(TERM_BYTES + text.length);
    }
  }

  #foundIn(postings: Postings): Occurrences {
    let found = this.#found.get(postings);
    if (found === undefined) this.#found.set(postings, found = new Occurrences());
    return found;
  }
}
