/** Finds what a document adds to an index. This changes nothing, so a bad field can still keep the document out. */

import { endOfItem, isNumber, type Json, kindOf, unquoted } from "../../json/text.ts";
import { Pace } from "../../json/work.ts";
import { LargeMap } from "../../../platform/large_map.ts";
import { doubleOf } from "../../redis/numbers.ts";
import type { Steps } from "../../steps.ts";
import type { Field } from "../definition.ts";
import { type Document, JsonReader } from "../documents.ts";
import { folded, partsOf, STEMMED_BYTES_MIN, stemOf, wordsOf } from "../text.ts";
import { type Fuel, shown } from "../words.ts";
import { type Vector, vectorOf } from "./elements.ts";
import type { Occurrence } from "./postings.ts";

const TERM_FUEL = 1;
const ELEMENT_FUEL = 0.25;
const BYTES_PER_FUEL = 128;
/** The number of TEXT fields that have their own bit in a mask. All later ones share the last bit. */
const OWN_BITS = 31;

/**
 * Returns the bit that stands for a TEXT field in the bit mask that says in which fields of a document a word occurs.
 */
export function bitOf(ordinal: number): number {
  return 1 << Math.min(ordinal, OWN_BITS);
}

/**
 * The last bit of a mask of TEXT fields, which all fields without a bit of their own share. To tell those apart, their
 * words are also indexed under a {@link wordMark}.
 */
export const SHARED_BIT = bitOf(OWN_BITS);

/**
 * Returns the artificial term under which a search index lists the documents that have this word in the TEXT field
 * `ordinal`. `kind` is the `Postings.name` that tells words from stems.
 */
export function wordMark(ordinal: number, kind: string, word: string): string {
  return `${ordinal} ${kind} ${word}`;
}

/** Returns the term under which the index lists the documents that lack this field. */
export function missingMark(field: Field): string {
  return `missing ${field.name}`;
}

/** Thrown when a document's value does not fit the type of its field. */
export class BadField extends Error {
  override name = "BadField";

  constructor(field: Field) {
    super(`Invalid value for the ${field.type} field ${shown(field.name)}`);
  }
}

/** What one field of a document adds to an index, apart from words. */
export interface FieldContents {
  tags?: LargeMap<string, null>;
  numbers?: number[];
  vectors?: Vector[];
  sortText?: string;
}

/** What one document adds to an index. */
export class Contents {
  /** What each field adds, in the order of the schema. */
  readonly fields: FieldContents[] = [];
  readonly words = new LargeMap<string, Occurrence>();
  readonly stems = new LargeMap<string, Occurrence>();
  readonly marks = new LargeMap<string, null>();
  /** The words in order, without stop words. Null stands between the values of an array. */
  readonly sequence: (Occurrence | null)[] = [];
  /** The indexes in `sequence`, the document's words in order, of the words whose stem is indexed too. */
  readonly stemmed: number[] = [];
  /** The document's length for scoring: the number of its words, each counted with its field's weight. */
  length = 0;
  readonly #pace: Pace;

  constructor(private readonly fuel: Fuel, private readonly stopWords: ReadonlySet<string>) {
    this.#pace = new Pace(fuel);
  }

  /**
   * Extracts the contents of these fields from a document. Throws {@link BadField} if a value does not fit its field.
   */
  *read(fields: readonly Field[], document: Document): Steps<void> {
    const source = typeof document === "string" ? new JsonReader(this.fuel, document) : document;
    let ordinal = 0;
    for (const field of fields) {
      const values = source instanceof JsonReader
        ? yield* valuesOfJson(this.#pace, field, yield* source.matches(field.identifier))
        : valuesOfHash(source.get(field.identifier));
      const contents: FieldContents = {};
      this.fields.push(contents);
      if (values === undefined) {
        if (field.flags.includes("INDEXMISSING")) this.marks.set(missingMark(field), null);
      } else yield* this.#add(field, ordinal, values, contents);
      if (field.type === "TEXT") ordinal++;
    }
  }

  *#add(field: Field, ordinal: number, values: readonly Source[], contents: FieldContents): Steps<void> {
    const { type, flags } = field;
    const isIndexed = !flags.includes("NOINDEX");
    for (let i = 0; i < values.length; i++) {
      const value = values[i]!;
      if (this.#pace.isDueAfter(TERM_FUEL + value.length / BYTES_PER_FUEL)) yield;
      if (type === "VECTOR") (contents.vectors ??= []).push(vectorOf(field.vector!, value) ?? reject(field));
      if (typeof value !== "string") continue;
      if (type === "NUMERIC") (contents.numbers ??= []).push(doubleOf(value) ?? reject(field));
      else if (i === 0 && flags.includes("SORTABLE")) {
        contents.sortText = flags.includes("UNF") ? value : folded(value);
      }
      if (type === "TAG" && isIndexed) yield* this.#addTags(field, value, contents.tags ??= new LargeMap());
      if (type === "TEXT" && isIndexed) {
        if (i > 0) this.sequence.push(null);
        yield* this.#addWords(field, ordinal, value);
      }
    }
  }

  *#addTags({ separator, flags }: Field, text: string, tags: LargeMap<string, null>): Steps<void> {
    for (const tag of separator === "" ? [text] : partsOf(text, separator)) {
      if (tag !== "" || flags.includes("INDEXEMPTY")) {
        tags.set(flags.includes("CASESENSITIVE") ? tag : folded(tag), null);
      }
      if (this.#pace.isDueAfter(TERM_FUEL)) yield;
    }
  }

  *#addWords({ flags, weight }: Field, ordinal: number, text: string): Steps<void> {
    const frequency = Math.max(1, Math.trunc(weight));
    const hasStems = !flags.includes("NOSTEM");
    for (const word of text === "" && flags.includes("INDEXEMPTY") ? [""] : wordsOf(text)) {
      if (this.#pace.isDueAfter(TERM_FUEL)) yield;
      if (this.stopWords.has(word)) continue;

      this.length += frequency;
      this.sequence.push(this.#count("words", word, ordinal, frequency));
      const stem = hasStems && word.length >= STEMMED_BYTES_MIN ? stemOf(word) : word;
      if (stem === word) continue;
      this.#count("stems", stem, ordinal, 1);
      this.stemmed.push(this.sequence.length - 1);
    }
  }

  #count(kind: "words" | "stems", term: string, ordinal: number, frequency: number): Occurrence {
    let occurrence = this[kind].get(term);
    if (occurrence === undefined) this[kind].set(term, occurrence = { frequency: 0, fields: 0, term: 0 });
    occurrence.frequency += frequency;
    occurrence.fields |= bitOf(ordinal);
    if (bitOf(ordinal) === SHARED_BIT) this.marks.set(wordMark(ordinal, kind, term), null);
    return occurrence;
  }
}

/**
 * One value of an indexed field: text, as a hash stores it, or the numbers of a vector that was given as a JSON array.
 */
type Source = string | readonly number[];

function reject(field: Field): never {
  throw new BadField(field);
}

function valuesOfHash(value: string | undefined): Source[] | undefined {
  return value === undefined ? undefined : [value];
}

/** The values among the matches of the field's path. Undefined if the document lacks the field. */
function* valuesOfJson(pace: Pace, field: Field, matches: readonly Json[]): Steps<Source[] | undefined> {
  if (matches.length === 0) return undefined;
  const isOneArray = matches.length === 1 && kindOf(matches[0]!) === "array";
  const items = isOneArray ? yield* elementsOf(pace, matches[0]!) : matches;
  if (field.type === "VECTOR") return yield* vectorsOfJson(pace, field, items, isOneArray);
  const values: string[] = [];
  for (const item of items) {
    if (pace.isDueAfter(ELEMENT_FUEL)) yield;
    const kind = kindOf(item);
    if (kind === "null") continue;
    if (field.type === "NUMERIC") values.push(isNumber(item) ? item : reject(field));
    else if (kind === "string") values.push(unquoted(item));
    else if (kind === "boolean" && field.type === "TAG" && matches.length === 1 && !isOneArray) {
      values.push(item);
    } else reject(field);
  }
  return values;
}

/** The vectors among JSON values. Those are the elements of one vector, or else arrays that are a vector each. */
function* vectorsOfJson(
  pace: Pace,
  field: Field,
  items: readonly Json[],
  isOneArray: boolean,
): Steps<Source[]> {
  const numbersOf = (list: readonly Json[]) => {
    if (list.length !== field.vector!.dimensions) reject(field);
    return list.map((item) => isNumber(item) ? Number(item) : reject(field));
  };
  if (isOneArray || isNumber(items[0]!)) return [numbersOf(items)];
  const vectors: Source[] = [];
  for (const item of items) {
    if (item === "null") continue;
    vectors.push(kindOf(item) === "array" ? numbersOf(yield* elementsOf(pace, item)) : reject(field));
  }
  return vectors;
}

/** Splits a JSON array into its elements. */
function* elementsOf(pace: Pace, array: Json): Steps<Json[]> {
  const elements: Json[] = [];
  const last = array.length - 1;
  for (let at = 1; at < last;) {
    const end = endOfItem(array, at, last);
    elements.push(array.slice(at, end));
    if (pace.isDueAfter(ELEMENT_FUEL + (end - at) / BYTES_PER_FUEL)) yield;
    at = end + 1;
  }
  return elements;
}
