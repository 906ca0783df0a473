/** Binds a query to an index: looks its terms up, expands its patterns, and weighs them by their rarity. */

import { Pace } from "../../pace.ts";
import type { Steps } from "../../steps.ts";
import { type Field, suffixFieldsOf } from "../definition.ts";
import { bitOf, missingMark, SHARED_BIT, wordMark } from "../index/marks.ts";
import type { Postings } from "../index/postings.ts";
import type { FieldIndex, Tables } from "../index/tables.ts";
import type { IndexSnapshot } from "../index/versions.ts";
import { EXPANSIONS_MAX } from "../limits.ts";
import { stemFuelOf, stemOf } from "../stems.ts";
import { type Fuel, refuse } from "../words.ts";
import { FuzzyWord } from "./fuzzy.ts";
import { inCircle } from "./geo.ts";
import {
  AnyTerm,
  type Corpus,
  everything,
  firstMatching,
  InRadius,
  inRange,
  intersection,
  listed,
  type Matcher,
  negation,
  optional,
  type Scope,
  TEST_FUEL,
  union,
  weighted,
} from "./matchers.ts";
import type { Plan } from "./plan.ts";
import type { Node, Term } from "./tree.ts";
import { wildcardOf } from "./wildcard.ts";

/** The shortest prefix, suffix or infix that a query can use. As in Redis, a shorter one matches nothing. */
const AFFIX_BYTES_MIN = 2;
const ANYWHERE: Scope = { mask: -1 };

/** The counts over all documents of a search index from which relevance scores (BM25) are computed. */
export interface TermStatistics {
  readonly documents: number;
  readonly totalLength: number;
  /** The number of documents that have each of the query's terms. A key is the name of the postings and the term. */
  readonly terms: Readonly<Record<string, number>>;
}

/** The statistics of several slots together. */
export function sumStatistics(parts: readonly TermStatistics[]): TermStatistics {
  const sum = { documents: 0, totalLength: 0, terms: {} as Record<string, number> };
  for (const { documents, totalLength, terms } of parts) {
    sum.documents += documents;
    sum.totalLength += totalLength;
    for (const term in terms) sum.terms[term] = (sum.terms[term] ?? 0) + terms[term]!;
  }
  return sum;
}

function isPattern({ form }: Term): boolean {
  return form !== "word" && form !== "exact";
}

function common(fields: readonly Field[], others: readonly Field[] | undefined): readonly Field[] {
  return others === undefined ? fields : fields.filter((field) => others.includes(field));
}

/** Binds one query to one index, which turns its nodes into matchers. */
export class Binding implements Corpus {
  readonly tables: Tables;
  readonly meanLength: number;
  readonly hasFrequencies: boolean;
  readonly pace: Pace;
  /** The matchers of the query's VECTOR_RANGE clauses whose distances have an alias, by which results can show them. */
  readonly radii: InRadius[] = [];
  /**
   * If the caller sets this, binding a query counts in it how many documents of this index have each term. See {@link
   * TermStatistics.terms}.
   */
  counts: Record<string, number> | undefined;
  #expansions = 0;

  /** @param statistics the statistics of all slots; without them, this index counts as the only one */
  constructor(
    readonly fuel: Fuel,
    readonly snapshot: IndexSnapshot,
    private readonly plan: Plan,
    private readonly statistics?: TermStatistics,
  ) {
    this.tables = snapshot.tables;
    this.hasFrequencies = !plan.definition.options.includes("NOFREQS");
    this.pace = new Pace(fuel);
    this.meanLength = (statistics ?? snapshot).totalLength /
      (statistics?.documents ?? snapshot.size);
  }

  /** Returns the search index's data structures for one field of its schema. */
  indexOf(field: Field): FieldIndex {
    return this.tables.fields[this.plan.definition.fields.indexOf(field)]!;
  }

  /**
   * Returns the matcher for a node of the query. `fields` are the TEXT fields in which words count, or undefined for
   * all.
   */
  *bind(node: Node, fields?: readonly Field[]): Steps<Matcher> {
    if (this.pace.isDueAfter(1)) yield;
    switch (node.type) {
      case "all":
        return everything(this);
      case "none":
        return listed(new Set());
      case "keys":
        this.fuel.spend(node.keys.length / 4);
        return listed(new Set(node.keys.map((key) => this.snapshot.find(key)).filter((id) => id !== 0)));
      case "text":
        return yield* this.#text(node.term, fields, 1);
      case "tags":
        return yield* this.#anyOf(this.indexOf(node.field).tags!, node.terms, ANYWHERE);
      case "missing": {
        const mark: Term = { form: "exact", text: missingMark(node.field) };
        return weighted(yield* this.#anyOf(this.tables.marks, [mark], ANYWHERE), 0);
      }
      case "numbers":
        if (node.field.flags.includes("NOINDEX")) return listed(new Set());
        return inRange(this.indexOf(node.field).numbers!, node.range);
      case "geo":
        if (node.field.flags.includes("NOINDEX")) return listed(new Set());
        return inCircle(this.fuel, this.indexOf(node.field).geohashes!, node.area);
      case "radius": {
        const matcher = new InRadius(this.indexOf(node.probe.field).vectors!, node.probe, node.radius);
        if (node.probe.alias !== undefined) this.radii.push(matcher);
        return matcher;
      }
      case "not":
        return negation(yield* this.bind(node.child, fields));
      case "optional":
        return optional(yield* this.bind(node.child, fields));
      case "weighted": {
        let inner = node.child;
        let scope = fields;
        for (; inner.type === "within"; inner = inner.child) scope = common(inner.fields, scope);
        if (inner.type === "text") return yield* this.#text(inner.term, scope, node.weight);
        return weighted(yield* this.bind(inner, scope), node.weight);
      }
      case "within":
        return yield* this.bind(node.child, common(node.fields, fields));
    }
    const children: Matcher[] = [];
    for (const child of node.children) children.push(yield* this.bind(child, fields));
    if (node.type === "or") return union(children);
    return intersection(this, children, { ...this.plan.proximity, ...node.proximity });
  }

  /**
   * Returns the matcher for a term of text. A word also finds its stem, and other words of that stem. As in Redis,
   * `weight` does not apply to those.
   */
  *#text(term: Term, fields: readonly Field[] | undefined, weight: number): Steps<Matcher> {
    const { words, stems } = this.tables;
    const { inFields, isVerbatim, language } = this.plan;
    const scope = this.#scopeOf(fields === undefined ? inFields : common(fields, inFields));
    if (isPattern(term)) return weighted(yield* this.#pattern(term, scope), weight);
    const literal = yield* this.#anyOf(words, [term], scope);
    const matchers = [weight === 1 ? literal : weighted(literal, weight)];
    if (term.form === "word" && !isVerbatim) {
      const stemmed = fields?.filter(({ flags }) => !flags.includes("NOSTEM"));
      const stemScope = stemmed === undefined ? scope : this.#scopeOf(common(stemmed, inFields));
      this.fuel.spend(stemFuelOf(language));
      const stem: Term = { form: "exact", text: stemOf(term.text, language) };
      matchers.push(yield* this.#anyOf(stems, [stem], stemScope));
      if (stem.text !== term.text) matchers.push(yield* this.#anyOf(words, [stem], stemScope));
    }
    return union(matchers);
  }

  /**
   * Returns the matcher for a pattern or a fuzzy word. As in Redis, a document scores by only one of the terms that fit:
   * the first in alphabetical order, with stems before words.
   */
  *#pattern(pattern: Term, scope: Scope): Steps<Matcher> {
    const { words, stems } = this.tables;
    const { form, text } = pattern;
    const endsWords = form === "suffix" || form === "infix";
    const declared = endsWords ? suffixFieldsOf(this.plan.definition) : [];
    if (declared.length > 0) return yield* this.#expand(words, pattern, scope, this.#scopeOf(declared));
    const matchers = [yield* this.#expand(words, pattern, scope)];
    // Redis keeps stems among the words, behind a plus sign. So a fuzzy word finds them too, as does a pattern that
    // begins with a star.
    if (endsWords || form === "fuzzy" || (form === "wildcard" && text.startsWith("*"))) {
      matchers.unshift(yield* this.#expand(stems, pattern, scope));
    }
    if (pattern.matchesEmpty) matchers.push(yield* this.#anyOf(words, [{ form: "exact", text: "" }], scope));
    return firstMatching(matchers);
  }

  /**
   * Whether a document of any slot has this word in one of the fields `declared`, which are those with WITHSUFFIXTRIE.
   * Suffix and infix queries expand only to such words.
   */
  *#isDeclared(word: number, declared: Scope): Steps<boolean> {
    const { words } = this.tables;
    const name = `declared ${words.terms.texts.get(word)}`;
    if (this.statistics?.terms[name] !== undefined) return true;
    const matcher = new AnyTerm(this, words, declared);
    matcher.add(word, 1);
    for (const document of words.documentsOf(word).slice()) {
      if (this.pace.isDueAfter(matcher.fuel)) yield;
      if (!this.snapshot.has(document) || !matcher.matches(document)) continue;
      if (this.counts !== undefined) this.counts[name] = 1;
      return true;
    }
    return false;
  }

  #scopeOf(fields: readonly Field[] | undefined): Scope {
    if (fields === undefined) return ANYWHERE;
    const textFields = this.plan.definition.fields.filter(({ type }) => type === "TEXT");
    const ordinals = fields.map((field) => textFields.indexOf(field));
    const sharing = ordinals.filter((ordinal) => bitOf(ordinal) === SHARED_BIT);
    const { marks } = this.tables;
    return {
      mask: ordinals.reduce((mask, ordinal) => mask | bitOf(ordinal), 0),
      isMarked: (document, { name, terms }, term) =>
        sharing.some((ordinal) =>
          marks.entryOf(document, marks.terms.find(wordMark(ordinal, name, terms.texts.get(term)))) >= 0
        ),
    };
  }

  *#anyOf(postings: Postings, terms: readonly Term[], scope: Scope): Steps<Matcher> {
    const literals = new AnyTerm(this, postings, scope);
    const patterns: Matcher[] = [];
    for (const term of terms) {
      if (isPattern(term)) patterns.push(yield* this.#expand(postings, term, scope));
      else {
        const id = postings.terms.find(term.text);
        if (id !== 0) literals.add(id, this.#rarityOf(postings, id));
      }
      if (this.pace.isDueAfter(1)) yield;
    }
    return patterns.length === 0 ? literals : union([literals, ...patterns]);
  }

  /**
   * Returns the matcher for the terms that fit a pattern or a fuzzy word. It reads all terms of the postings.
   *
   * @param declared if it is given, only words that occur in these fields count
   */
  *#expand(postings: Postings, pattern: Term, scope: Scope, declared?: Scope): Steps<Matcher> {
    const matcher = new AnyTerm(this, postings, scope, "first");
    const isAffix = pattern.form !== "wildcard" && pattern.form !== "fuzzy";
    if (isAffix && pattern.text.length < AFFIX_BYTES_MIN) return matcher;
    const { texts, end } = postings.terms;
    const fits = this.#testOf(postings, pattern);
    for (let id = 1; id < end; id++) {
      if (this.pace.isDueAfter(TEST_FUEL)) yield;
      if (!texts.has(id) || !fits(id)) continue;
      if (++this.#expansions > EXPANSIONS_MAX) {
        refuse(
          `the patterns and fuzzy words of the query match more than ${EXPANSIONS_MAX} terms; make them longer`,
        );
      }
      const rarity = this.#rarityOf(postings, id);
      if (declared === undefined || (yield* this.#isDeclared(id, declared))) matcher.add(id, rarity);
    }
    return matcher;
  }

  /** Returns the test for the IDs of the terms that fit a pattern or a fuzzy word. */
  #testOf(postings: Postings, { form, text, edits }: Term): (id: number) => boolean {
    const { texts } = postings.terms;
    if (form === "fuzzy") {
      const word = new FuzzyWord(this.fuel, text, edits!, postings === this.tables.stems ? "+" : "");
      return (id) => word.fits(texts, id);
    }
    const fitsWildcard = wildcardOf(text);
    return (id: number) => {
      if (form === "prefix") return texts.startsWith(id, text);
      const term = texts.get(id);
      this.fuel.spend(TEST_FUEL * (4 + term.length * (form === "wildcard" ? 1 + text.length / 8 : 1 / 8)));
      if (form === "wildcard") return fitsWildcard(term);
      return form === "suffix" ? term.endsWith(text) : term.includes(text);
    };
  }

  /** The inverse document frequency of BM25. */
  #rarityOf(postings: Postings, term: number): number {
    const { statistics, counts } = this;
    if (!this.plan.isScored && counts === undefined) return 1;
    let having = this.snapshot.countOf(this.fuel, postings, term);
    if (statistics !== undefined || counts !== undefined) {
      const name = `${postings.name} ${postings.terms.texts.get(term)}`;
      if (counts !== undefined) counts[name] = having;
      // The term may have come since the statistics were taken.
      having = statistics?.terms[name] ?? having;
    }
    const documents = Math.max(having, statistics?.documents ?? this.snapshot.size);
    return Math.log(1 + (documents - having + 0.5) / (having + 0.5));
  }
}
