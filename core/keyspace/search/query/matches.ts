/** The matches of a plan in one index, with all that a result may show of them. */

import { LargeMap } from "../../../platform/large_map.ts";
import type { Steps } from "../../steps.ts";
import type { Field } from "../definition.ts";
import type { Document } from "../documents.ts";
import { stemFuelOf, STEMMED_BYTES_MIN, stemOf, travelsAsWords } from "../stems.ts";
import { unpackedNumber, type Value } from "../values.ts";
import type { Binding } from "./binding.ts";
import { type Column, readColumns, readWhole, type Row } from "./columns.ts";
import type { MatchedTerms } from "./highlight.ts";
import type { Matcher } from "./matchers.ts";
import type { Plan } from "./plan.ts";
import { eachMatch, nearestMatches } from "./scan.ts";

const ROW_FUEL = 1;

/** Gives a query what the search index does not hold: the stored documents, and which keys may appear in the result. */
export interface Source {
  /** Whether the key may appear in the result, and count in its total. Without it, all keys may. */
  admits?(key: string): boolean;
  /** Opens the key's document, as it was when the snapshot of the index was taken. */
  load(key: string): Document | undefined;
}

/**
 * The documents of one search index that match a query. It iterates over them, and reads their scores, distances and
 * values.
 */
export class Matches {
  /** The distances of the nearest documents, if the query has KNN. */
  readonly #distances = new LargeMap<number, number>();

  constructor(
    readonly binding: Binding,
    private readonly plan: Plan,
    private readonly matcher: Matcher,
    private readonly source: Source,
  ) {}

  /** Calls `visit` for each match. With KNN, it visits only the nearest, in the order of their distances. */
  *each(visit: (document: number) => Steps<void> | undefined): Steps<void> {
    const { binding, matcher, source } = this;
    const { nearest } = this.plan.query;
    const admits = source.admits?.bind(source);
    if (nearest === undefined) return yield* eachMatch(binding, matcher, admits, visit);
    for (const { document, distance } of yield* nearestMatches(binding, matcher, admits, nearest)) {
      this.#distances.set(document, unpackedNumber(distance));
      const steps = visit(document);
      if (steps !== undefined) yield* steps;
      if (binding.pace.isDueAfter(ROW_FUEL + matcher.fuel)) yield;
    }
  }

  keyOf(document: number): string {
    return this.binding.tables.keys.texts.get(document);
  }

  /** Returns the document's score, or 0 if the plan needs no scores. */
  scoreOf(document: number): number {
    return this.plan.isScored ? this.plan.definition.score * this.matcher.score(document) : 0;
  }

  /** Returns the words and stems by which the document has matched. */
  *termsOf(document: number): Steps<MatchedTerms> {
    const { tables, fuel } = this.binding;
    const words = new Set<string>();
    const stems = new Set<string>();
    fuel.spend(ROW_FUEL + 2 * this.matcher.fuel);
    this.matcher.report?.(document, (postings, term) => {
      fuel.spend(ROW_FUEL);
      if (postings === tables.words) words.add(postings.terms.texts.get(term));
      if (postings === tables.stems) stems.add(postings.terms.texts.get(term));
    });
    const language = tables.languageOf(document);
    if (stems.size === 0 || !travelsAsWords(language)) {
      return { language, words: [...words], stems: [...stems] };
    }
    const inflected = (yield* this.#wordsWith(document, stems)).filter((word) => !words.has(word));
    return { language, words: [...words, ...inflected], stems: [], inflected };
  }

  /** Returns the document's words that are indexed under one of these stems. */
  *#wordsWith(document: number, stems: ReadonlySet<string>): Steps<string[]> {
    const { tables, pace } = this.binding;
    const { words } = tables;
    const language = tables.languageOf(document);
    const found: string[] = [];
    for (let entry = 0; entry < words.termCountOf(document); entry++) {
      const word = words.terms.texts.get(words.termAt(document, entry));
      const stem = word.length < STEMMED_BYTES_MIN ? word : stemOf(word, language);
      if (stem !== word && stems.has(stem)) found.push(word);
      if (pace.isDueAfter(stemFuelOf(language))) yield;
    }
    return found;
  }

  /** The distance by which KNN has chosen the document, or 0 without KNN. */
  nearnessOf(document: number): number {
    return this.#distances.get(document) ?? 0;
  }

  /** The distance with this alias, if the document has it. */
  distanceOf(document: number, alias: string): number | undefined {
    if (alias === this.plan.query.nearest?.probe.alias) return this.nearnessOf(document);
    return this.binding.radii.find(({ probe }) => probe.alias === alias)?.distanceOf(document);
  }

  /** The value of a NUMERIC or SORTABLE field, which the index has. Undefined if the document lacks it. */
  indexedValueOf(document: number, field: Field): Value | undefined {
    const { numbers, sortTexts } = this.binding.indexOf(field);
    if (numbers !== undefined) {
      return numbers.countOf(document) > 0 ? numbers.valueAt(document, 0) : undefined;
    }
    return sortTexts!.has(document) ? sortTexts!.get(document) : undefined;
  }

  /** Adds the document's vector distances to its result, each under the alias that the query has given it. */
  addDistances(document: number, row: Row): void {
    for (const { alias } of this.plan.query.probes) {
      const distance = alias === undefined ? undefined : this.distanceOf(document, alias);
      if (distance !== undefined) row.set(alias!, distance);
    }
  }

  /**
   * Adds columns to the row, and loads the document if they need it. Says `gone` if the source has no such document.
   *
   * @param isWhole whether all of the document follows the columns
   */
  *read(document: number, columns: readonly Column[], isWhole: boolean, row: Row): Steps<"read" | "gone"> {
    const { fuel } = this.binding;
    const key = this.keyOf(document);
    let needsDocument = isWhole;
    for (const { name, from, identifier } of columns) {
      const distance = from === "distance" ? this.distanceOf(document, identifier) : undefined;
      if (distance !== undefined) row.set(name, distance);
      if (from === "key") row.set(name, key);
      needsDocument ||= from === "document";
    }
    if (this.binding.pace.isDueAfter(ROW_FUEL)) yield;
    if (!needsDocument) return "read";
    const loaded = this.source.load(key);
    if (loaded === undefined) return "gone";
    if (columns.length > 0) yield* readColumns(fuel, loaded, columns, row);
    if (isWhole) yield* readWhole(fuel, this.plan.definition, loaded, row);
    return "read";
  }
}
