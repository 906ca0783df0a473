/** The data structures of an index. They hold every version of a document that some query may still read. */

import type { Pace } from "../../pace.ts";
import type { Steps } from "../../steps.ts";
import type { Field } from "../definition.ts";
import { type Language, LANGUAGES } from "../language_names.ts";
import { Arena, Column, Lists } from "./arena.ts";
import { Dictionary, Texts } from "./dictionary.ts";
import { Fingerprints } from "./fingerprints.ts";
import { Numbers } from "./numbers.ts";
import { Postings } from "./postings.ts";
import { Vectors } from "./vectors.ts";

/**
 * The data structures of a search index for one field of its schema. Those that the field does not need are undefined.
 */
export interface FieldIndex {
  readonly tags: Postings | undefined;
  readonly numbers: Numbers | undefined;
  /** The points of a GEO field. */
  readonly geohashes: Numbers | undefined;
  readonly vectors: Vectors | undefined;
  readonly sortTexts: Texts | undefined;
}

/**
 * The tables of an index that grow with its documents. They are replaced when the last document goes, which frees their
 * memory.
 */
export class Tables {
  readonly arena = new Arena();
  /** The documents' keys. A key has an ID for each version of its document, by which all tables name that version. */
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
  readonly fingerprints = new Fingerprints(this.arena);
  /** A cache of how each word's stem ends in the index's own language, which `insertion.ts` encodes. */
  readonly stemEndings = new Column(this.arena);
  /** The position of each document's language in `LANGUAGES`. It takes no memory while all are English. */
  readonly #languages = new Column(this.arena);

  constructor(fields: readonly Field[], isApproximate: boolean) {
    const { arena } = this;
    this.fields = fields.map(({ type, flags, vector }, i) => ({
      tags: type === "TAG" ? new Postings(arena, `tags${i}`, "tags") : undefined,
      numbers: type === "NUMERIC" ? new Numbers(arena) : undefined,
      geohashes: type === "GEO" ? new Numbers(arena) : undefined,
      vectors: vector === undefined ? undefined : new Vectors(vector, isApproximate),
      sortTexts: type !== "NUMERIC" && flags.includes("SORTABLE") ? new Texts(arena) : undefined,
    }));
  }

  languageOf(id: number): Language {
    return LANGUAGES[this.#languages.get(id)]!;
  }

  setLanguage(id: number, language: Language): void {
    if (language !== this.languageOf(id)) this.#languages.set(id, LANGUAGES.indexOf(language));
  }

  /** Removes a version of a document, and frees its ID. */
  *remove(pace: Pace, id: number): Steps<void> {
    for (const postings of [this.words, this.stems, this.marks]) {
      if (postings.termCountOf(id) > 0) yield* postings.delete(pace, id);
    }
    this.sequences.delete(id);
    if (this.lengths.get(id) > 0) this.lengths.set(id, 0);
    for (const { tags, numbers, geohashes, vectors, sortTexts } of this.fields) {
      if (tags !== undefined) yield* tags.delete(pace, id);
      if (numbers !== undefined) yield* numbers.delete(pace, id);
      if (geohashes !== undefined) yield* geohashes.delete(pace, id);
      if (vectors !== undefined) yield* vectors.delete(pace, id);
      sortTexts?.delete(id);
    }
    this.keys.delete(id);
  }
}
