/** The index of one set of documents, in memory. */

import { Pace } from "../../json/work.ts";
import type { Steps } from "../../steps.ts";
import type { Definition, Field } from "../definition.ts";
import type { Document } from "../documents.ts";
import { DEFAULT_STOP_WORDS } from "../text.ts";
import type { Fuel } from "../words.ts";
import { Arena, Column, Lists } from "./arena.ts";
import { Dictionary, Texts } from "./dictionary.ts";
import { paddedBytes } from "./elements.ts";
import { BadField, Contents } from "./extract.ts";
import { Numbers } from "./numbers.ts";
import { Postings } from "./postings.ts";
import { Vectors } from "./vectors.ts";

/** The approximate memory that an empty index takes for each field. */
const FIELD_BYTES = 1024;
/** The fuel of storing one word of a document's sequence. */
const PLACE_FUEL = 1 / 16;
/** Storing this many bytes of a vector costs 1 fuel. */
const VECTOR_BYTES_PER_FUEL = 256;

/** The statistics of one slot's index, as FT.INFO reports them. */
export interface IndexStatistics {
  readonly documents: number;
  /** How often a document has been kept out by a bad field. */
  readonly failures: number;
  readonly lastError: string | undefined;
  readonly lastErrorKey: string | undefined;
  /** The number of different words and stems. */
  readonly terms: number;
  readonly bytes: number;
  /** The part of `bytes` that vectors take. */
  readonly vectorBytes: number;
}

/** Thrown when the index has changed while a query was reading it. The query may run again. */
export class IndexChanged extends Error {
  override name = "IndexChanged";
}

/**
 * The data structures of a search index for one field of its schema. Those that the field does not need are undefined.
 */
export interface FieldIndex {
  readonly tags: Postings | undefined;
  readonly numbers: Numbers | undefined;
  readonly vectors: Vectors | undefined;
  readonly sortTexts: Texts | undefined;
}

/**
 * The tables of an index that grow with its documents. They are replaced when the last document goes, which frees their
 * memory.
 */
export class Tables {
  readonly arena = new Arena();
  /** The documents' keys. A key's ID also serves as its document's ID. */
  readonly keys = new Dictionary(this.arena);
  readonly words = new Postings(this.arena, "words", "text");
  readonly stems = new Postings(this.arena, "stems", "text");
  /** The postings of marks: terms that record a fact about a document, such as a missing field. */
  readonly marks = new Postings(this.arena, "marks", "tags");
  /**
   * Each document's words in order, for phrases. An item is twice the word's ID, plus 1 if the word has added a stem.
   * A 0 stands between the values of an array.
   */
  readonly sequences = new Lists(this.arena);
  readonly lengths = new Column(this.arena);
  /** The index of each field, in the order of the schema. */
  readonly fields: readonly FieldIndex[];
  /** The sum of all documents' lengths, in weighted words. */
  totalLength = 0;

  constructor(fields: readonly Field[]) {
    const { arena } = this;
    this.fields = fields.map(({ type, flags, vector }, i) => ({
      tags: type === "TAG" ? new Postings(arena, `tags${i}`, "tags") : undefined,
      numbers: type === "NUMERIC" ? new Numbers(arena) : undefined,
      vectors: vector === undefined ? undefined : new Vectors(vector),
      sortTexts: type !== "NUMERIC" && flags.includes("SORTABLE") ? new Texts(arena) : undefined,
    }));
  }

  /** Adds the contents of a document, which must have none yet. */
  *add(pace: Pace, id: number, contents: Contents): Steps<void> {
    if (contents.sequence.length > 0) yield* this.#addText(pace, id, contents);
    if (contents.marks.size > 0) yield* this.marks.add(pace, id, contents.marks);
    for (let i = 0; i < this.fields.length; i++) {
      const field = this.fields[i]!;
      const { tags, numbers, vectors, sortText } = contents.fields[i]!;
      if (tags !== undefined) yield* field.tags!.add(pace, id, tags);
      if (numbers !== undefined) yield* field.numbers!.add(pace, id, numbers);
      if (sortText !== undefined) field.sortTexts!.set(id, sortText);
      if (vectors === undefined) continue;
      for (const vector of vectors) {
        field.vectors!.add(id, vector);
        if (pace.isDueAfter(1 + vector.bytes.length / VECTOR_BYTES_PER_FUEL)) yield;
      }
    }
  }

  *#addText(pace: Pace, id: number, { words, stems, sequence, stemmed, length }: Contents): Steps<void> {
    yield* this.words.add(pace, id, words);
    yield* this.stems.add(pace, id, stems);
    this.sequences.create(id, sequence.length);
    for (let place = 0, stem = 0; place < sequence.length; place++) {
      const hasStem = stem < stemmed.length && stemmed[stem] === place;
      if (hasStem) stem++;
      this.sequences.setItem(id, place, 2 * (sequence[place]?.term ?? 0) + Number(hasStem));
      if (pace.isDueAfter(PLACE_FUEL)) yield;
    }
    if (length > 0) this.lengths.set(id, Math.min(length, 2 ** 32 - 1));
    this.totalLength += this.lengths.get(id);
  }

  /** Removes a document's contents, but not its key. */
  *clear(pace: Pace, id: number): Steps<void> {
    for (const postings of [this.words, this.stems, this.marks]) {
      if (postings.termCountOf(id) > 0) yield* postings.delete(pace, id);
    }
    this.sequences.delete(id);
    this.totalLength -= this.lengths.get(id);
    if (this.lengths.get(id) > 0) this.lengths.set(id, 0);
    for (const { tags, numbers, vectors, sortTexts } of this.fields) {
      if (tags !== undefined) yield* tags.delete(pace, id);
      if (numbers !== undefined) yield* numbers.delete(pace, id);
      if (vectors !== undefined) yield* vectors.delete(pace, id);
      sortTexts?.delete(id);
    }
  }
}

const stopWordSets = new WeakMap<readonly string[], ReadonlySet<string>>();

/** The words that the index leaves out. */
export function stopWordsOf({ stopWords = DEFAULT_STOP_WORDS }: Definition): ReadonlySet<string> {
  const set = stopWordSets.get(stopWords) ?? new Set(stopWords);
  stopWordSets.set(stopWords, set);
  return set;
}

function* contentsOf(fuel: Fuel, definition: Definition, document: Document): Steps<Contents | BadField> {
  const contents = new Contents(fuel, stopWordsOf(definition));
  try {
    yield* contents.read(definition.fields, document);
    return contents;
  } catch (error) {
    if (error instanceof BadField) return error;
    throw error;
  }
}

/** Whether an index of this definition takes the document, which it does unless that has a bad field. */
export function* isIndexable(fuel: Fuel, definition: Definition, document: Document): Steps<boolean> {
  return (yield* contentsOf(fuel, definition, document)) instanceof Contents;
}

/** The in-memory search index of one set of documents. `README.md` says how changes and queries may interleave. */
export class SearchIndex {
  /** The index's data. Nothing outside the search engine reads it. */
  tables: Tables;
  /** A counter that rises with each change of the index. */
  version = 0;
  /** The rest of a change that has begun. It stays here if its put or delete is dropped, and the next one finishes it. */
  #change: Steps<void> | undefined;
  #failures = 0;
  #lastError: string | undefined;
  #lastErrorKey: string | undefined;

  constructor(readonly definition: Definition) {
    this.tables = new Tables(definition.fields);
  }

  get bytes(): number {
    return this.tables.arena.bytes + this.#vectorBytes() + emptyBytes(this.definition);
  }

  /** The part of `bytes` that deletes have freed, and that later documents will use. */
  get freeBytes(): number {
    let bytes = this.tables.arena.freeBytes;
    for (const { vectors } of this.tables.fields) bytes += vectors?.freeBytes ?? 0;
    return bytes;
  }

  /** Whether the index has less than half of the documents for which its tables have grown. */
  get hasShrunk(): boolean {
    const { size, end } = this.tables.keys;
    return 2 * size < end - 1;
  }

  /** Whether a put or a delete has changed only a part of the tables so far. No query may read them meanwhile. */
  get isChanging(): boolean {
    return this.#change !== undefined;
  }

  /** Replaces the key's document. If it has a bad field, the key is left without one. */
  *put(fuel: Fuel, key: string, document: Document): Steps<"indexed" | "failed"> {
    const contents = yield* contentsOf(fuel, this.definition, document);
    if (contents instanceof BadField) {
      this.#failures++;
      this.#lastError = contents.message;
      this.#lastErrorKey = key;
      yield* this.delete(fuel, key);
      return "failed";
    }
    while (this.#advanceChange() === "unfinished") yield;
    this.#change = this.#replace(new Pace(fuel), key, contents);
    while (this.#advanceChange() === "unfinished") yield;
    return "indexed";
  }

  *delete(fuel: Fuel, key: string): Steps<void> {
    while (this.#advanceChange() === "unfinished") yield;
    const id = this.tables.keys.find(key);
    if (id !== 0) this.#change = this.#remove(new Pace(fuel), id);
    while (this.#advanceChange() === "unfinished") yield;
  }

  /** Takes one step of the change that has begun, if there is one. */
  #advanceChange(): "finished" | "unfinished" {
    if (this.#change === undefined) return "finished";
    this.version++;
    if (!this.#change.next().done) return "unfinished";
    this.#change = undefined;
    return "finished";
  }

  *#replace(pace: Pace, key: string, contents: Contents): Steps<void> {
    const { tables } = this;
    const { size } = tables.keys;
    const id = tables.keys.intern(key);
    if (tables.keys.size === size) yield* tables.clear(pace, id);
    yield* tables.add(pace, id, contents);
  }

  *#remove(pace: Pace, id: number): Steps<void> {
    const { tables } = this;
    yield* tables.clear(pace, id);
    tables.keys.delete(id);
    if (tables.keys.size === 0) this.tables = new Tables(this.definition.fields);
  }

  has(key: string): boolean {
    return this.tables.keys.find(key) !== 0;
  }

  /** Yields the keys of the indexed documents. Keys may be deleted meanwhile. */
  *keys(): Iterable<string> {
    const { keys } = this.tables;
    for (let id = 1; id < keys.end; id++) if (keys.texts.has(id)) yield keys.texts.get(id);
  }

  statistics(): IndexStatistics {
    const { keys, words, stems } = this.tables;
    return {
      documents: keys.size,
      failures: this.#failures,
      lastError: this.#lastError,
      lastErrorKey: this.#lastErrorKey,
      terms: words.terms.size + stems.terms.size,
      bytes: this.bytes,
      vectorBytes: this.#vectorBytes(),
    };
  }

  #vectorBytes(): number {
    let bytes = 0;
    for (const { vectors } of this.tables.fields) bytes += vectors?.bytes ?? 0;
    return bytes;
  }
}

function emptyBytes({ fields }: Definition): number {
  return (4 + fields.length) * FIELD_BYTES;
}

/** The approximate bytes that a document's key, and a field of each type, take in an index. */
const ESTIMATES = { key: 80, TAG: 50, NUMERIC: 40, TEXT: 20, GEO: 0, VECTOR: 20 };
/** The index of prose takes about this many times the size of its text. */
const TEXT_FACTOR = 4;

/**
 * A guess at the size of an index before it is built. It takes all that is not a vector for text, if there is a TEXT field.
 *
 * @param documentBytes the size of all documents together
 */
export function estimateBytes(definition: Definition, documents: number, documentBytes: number): number {
  const { fields, on } = definition;
  const sum = (bytesOf: (field: Field) => number) =>
    fields.reduce((bytes, field) => bytes + bytesOf(field), 0);
  const vectorBytes = documents * sum(({ vector }) => vector === undefined ? 0 : paddedBytes(vector));
  // In JSON, the digits of a float take about five times its bytes.
  const otherBytes = Math.max(0, documentBytes - vectorBytes * (on === "JSON" ? 5 : 1));
  const textBytes = fields.some(({ type }) => type === "TEXT") ? TEXT_FACTOR * otherBytes : 0;
  const fixedBytes = documents * (ESTIMATES.key + sum(({ type }) => ESTIMATES[type]));
  return Math.ceil(emptyBytes(definition) + fixedBytes + 1.1 * vectorBytes + textBytes);
}
