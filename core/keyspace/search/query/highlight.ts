/**
 * The option HIGHLIGHT of FT.SEARCH. A slot tells by which terms each hit has matched, and whoever makes the reply finds
 * them in the returned text. So an index stores nothing for it, and only the hits of the page are read.
 */

import { size } from "../../../platform/quantities.ts";
import { Pace } from "../../pace.ts";
import type { Steps } from "../../steps.ts";
import { type Definition, type Field, fieldNamed } from "../definition.ts";
import { PackedText } from "../index/packed_text.ts";
import { stopWordsOf } from "../index/search_index.ts";
import { WordReader } from "../index/word_reader.ts";
import type { Language } from "../language_names.ts";
import { HIGHLIGHT_BYTES_MAX } from "../limits.ts";
import type { PackedRow } from "../results/rows.ts";
import { stemFuelOf, STEMMED_BYTES_MIN, stemOf } from "../stems.ts";
import { type Fuel, refuse, shown, type Words } from "../words.ts";
import type { Column } from "./columns.ts";

/** Matches how the value of a JSON field begins if it is an array. Tags within that could break its syntax. */
const JSON_ARRAY = /^\[(?:"|null[,\]])/;
const BYTES_PER_FUEL = 64;

/** What is put around a matched word. */
interface Tags {
  readonly open: string;
  readonly close: string;
}

/** The terms by which a document has matched, and the language in which it was indexed. */
export interface MatchedTerms {
  readonly language: Language;
  readonly words: readonly string[];
  readonly stems: readonly string[];
  /** Those of `words` that have matched only by a stem that is not among `stems`. */
  readonly inflected?: readonly string[] | undefined;
}

/** A value of each result that is highlighted. */
interface Target extends Tags {
  readonly field: Field;
}

/** What a search highlights. */
export interface Highlighting {
  readonly definition: Definition;
  /** The values that are highlighted, by their names in a result. */
  readonly targets: ReadonlyMap<string, Target>;
}

/** Collects the HIGHLIGHT options of a search. There may be several, with different tags for different fields. */
export class HighlightParser {
  readonly #named = new Map<string, Tags>();
  /** The tags of a HIGHLIGHT without FIELDS, which apply to all other fields. */
  #others: Tags | undefined;

  /** Reads what follows HIGHLIGHT. */
  read(words: Words): void {
    const names = words.accept("fields") ? words.list("FIELDS") : [];
    const tags = words.accept("tags")
      ? { open: words.value("TAGS"), close: words.value("TAGS") }
      : { open: "<b>", close: "</b>" };
    if (names.length === 0) this.#others = tags;
    for (const name of names) this.#named.set(name, tags);
  }

  /** @param columns those of RETURN, or undefined if whole documents are returned */
  finish(definition: Definition, columns: readonly Column[] | undefined): Highlighting {
    if (columns === undefined && definition.on === "JSON") {
      refuse("HIGHLIGHT cannot change a whole JSON document; name its TEXT fields with RETURN");
    }
    const returned = new Map(
      columns?.map(({ name, identifier }) => [name, identifier]) ??
        definition.fields.map(({ identifier }) => [identifier, identifier]),
    );
    for (const name of this.#named.keys()) {
      if (!returned.has(name) && !fieldNamed(definition, name)) {
        refuse(`Property ${shown(name)} is not in schema`);
      }
    }
    const searched = definition.fields.filter(({ type, flags }) =>
      type === "TEXT" && !flags.includes("NOINDEX")
    );
    const fields = new Map(searched.map((field) => [field.identifier, field]));
    const targets = new Map<string, Target>();
    for (const [name, identifier] of returned) {
      const field = fields.get(identifier);
      if (field === undefined) continue;
      const tags = this.#named.get(name) ?? this.#named.get(field.name) ?? this.#others;
      if (tags !== undefined) targets.set(name, { ...tags, field });
    }
    return { definition, targets };
  }
}

/** Highlights the results of one reply. */
export class Highlighter {
  readonly #pace: Pace;
  readonly #word = new PackedText();
  /** The size of all tags that have been added. */
  #addedBytes = 0;

  constructor(private readonly fuel: Fuel, private readonly highlighting: Highlighting) {
    this.#pace = new Pace(fuel);
  }

  /** Returns the row with tags around its matched words. */
  *row(row: PackedRow, matched: MatchedTerms): Steps<PackedRow> {
    const { definition, targets } = this.highlighting;
    const changed = [...row];
    for (let i = 0; i < row.length; i += 2) {
      const target = targets.get(row[i] as string);
      const text = row[i + 1];
      if (target === undefined || typeof text !== "string") continue;
      if (definition.on === "JSON" && JSON_ARRAY.test(text) && text.endsWith("]")) continue;
      changed[i + 1] = yield* this.#text(text, target, matched);
    }
    return changed;
  }

  *#text(text: string, { field, open, close }: Target, matched: MatchedTerms): Steps<string> {
    const isMatched = this.#testOf(field, matched);
    const reader = new WordReader(text, matched.language);
    // The parts are joined at each pause, since a string of millions of parts would take many times its size.
    const parts: string[] = [];
    let joined = "";
    let copied = 0;
    while (reader.next(this.#word)) {
      if (this.#word.length > 0 && isMatched(this.#word.toString())) {
        const [start, end] = reader.span();
        this.#charge(open.length + close.length);
        parts.push(text.slice(copied, start), open, text.slice(start, end), close);
        copied = end;
      }
      if (!this.#pace.isDueAfter(2 * reader.wordFuel + this.#word.length / BYTES_PER_FUEL)) continue;
      joined += parts.splice(0).join("");
      yield;
    }
    return joined + parts.join("") + text.slice(copied);
  }

  /** Returns the test for the words of a field that were indexed under one of the matched terms. */
  #testOf({ flags }: Field, matched: MatchedTerms): (word: string) => boolean {
    const words = new Set(matched.words);
    if (flags.includes("NOSTEM")) matched.inflected?.forEach((word) => words.delete(word));
    const stems = new Set(flags.includes("NOSTEM") ? [] : matched.stems);
    const stopWords = stopWordsOf(this.highlighting.definition);
    this.fuel.spend((words.size + stems.size) / 8);
    return (word) => {
      if (words.has(word)) return true;
      if (stems.size === 0 || word.length < STEMMED_BYTES_MIN || stopWords.has(word)) return false;
      this.fuel.spend(stemFuelOf(matched.language));
      const stem = stemOf(word, matched.language);
      return stem !== word && stems.has(stem);
    };
  }

  #charge(bytes: number): void {
    this.fuel.spend(bytes / BYTES_PER_FUEL);
    this.#addedBytes += bytes;
    if (this.#addedBytes <= HIGHLIGHT_BYTES_MAX) return;
    refuse(
      `HIGHLIGHT adds at most ${size(HIGHLIGHT_BYTES_MAX)} to a reply; use LIMIT, FIELDS or shorter TAGS`,
    );
  }
}
