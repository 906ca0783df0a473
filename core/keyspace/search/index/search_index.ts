/** The index of one set of documents, in memory. */

import { Pace } from "../../pace.ts";
import type { Steps } from "../../steps.ts";
import type { Definition, Field } from "../definition.ts";
import type { Document } from "../documents.ts";
import { IndexFilter } from "../filter.ts";
import type { Language } from "../language_names.ts";
import { DEFAULT_STOP_WORDS } from "../text.ts";
import type { Fuel } from "../words.ts";
import { codeBytesOf, takesCodes } from "./codes/codes.ts";
import { paddedBytes } from "./elements.ts";
import { Allowance, BadDocument, contentsOf, type FieldContents, languageIn, readFields } from "./extract.ts";
import { type Fingerprint, fingerprintOf } from "./fingerprints.ts";
import { Insertion } from "./insertion.ts";
import { KeySet } from "./key_set.ts";
import type { IndexStatistics, LeftOut } from "./statistics.ts";
import { Tables } from "./tables.ts";
import { type IndexSnapshot, Versions } from "./versions.ts";

/** The approximate memory that an empty index takes for each field. */
const FIELD_BYTES = 1024;

const stopWordSets = new WeakMap<readonly string[], ReadonlySet<string>>();

/** The words that the index leaves out. */
export function stopWordsOf({ stopWords = DEFAULT_STOP_WORDS }: Definition): ReadonlySet<string> {
  const set = stopWordSets.get(stopWords) ?? new Set(stopWords);
  stopWordSets.set(stopWords, set);
  return set;
}

/** Whether an index of this definition takes the document, given enough memory. It must pass the filter, and have no bad field. */
export function* isIndexable(
  fuel: Fuel,
  definition: Definition,
  key: string,
  document: Document,
): Steps<boolean> {
  const filter = IndexFilter.of(definition);
  if (filter !== undefined && !(yield* filter.admits(fuel, key, document))) return false;
  const pace = new Pace(fuel);
  const allowance = new Allowance(Infinity);
  try {
    yield* contentsOf(pace, definition, yield* readFields(pace, definition, document, allowance), allowance);
    return true;
  } catch (error) {
    if (error instanceof BadDocument) return false;
    throw error;
  }
}

/** The in-memory search index of one set of documents. `README.md` says how changes and queries may interleave. */
export class SearchIndex {
  #versions: Versions;
  /** The rest of a change that has begun. It stays here if its steps are dropped, and the next change finishes it. */
  #change: Steps<void> | undefined;
  /** The keys whose documents are left out now because they have failed. None of them has a current version. */
  readonly #leftOut = new KeySet();
  #failures = 0;
  #lastError: string | undefined;
  #lastErrorKey: string | undefined;

  /**
   * @param documentBytesMax a document fails if indexing it would take more memory than this
   * @param isApproximate whether KNN on HNSW fields scans one-bit codes
   */
  constructor(
    readonly definition: Definition,
    private readonly documentBytesMax = Infinity,
    private readonly isApproximate = false,
  ) {
    this.#versions = new Versions(new Tables(definition.fields, isApproximate));
  }

  /** The index's data. Nothing outside the search engine reads it. */
  get tables(): Tables {
    return this.#versions.tables;
  }

  get bytes(): number {
    return this.tables.arena.bytes + this.#vectorBytes() + this.#leftOut.bytes + emptyBytes(this.definition);
  }

  /** The documents that are left out now because they have failed, and the cause of the latest failure. */
  get leftOut(): LeftOut | undefined {
    const documents = this.#leftOut.size;
    return documents === 0 ? undefined : { documents, cause: this.#lastError! };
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

  /** The number of replaced and deleted versions whose memory has not been freed yet. */
  get oldVersions(): number {
    return this.#versions.outdated.size;
  }

  /** Whether {@link sweep} has work to do. */
  get hasGarbage(): boolean {
    return this.#versions.hasGarbage;
  }

  /** Returns the documents as they are now, for a query. The caller must dispose of the snapshot. */
  snapshot(): IndexSnapshot {
    return this.#versions.snapshot(this);
  }

  /**
   * Replaces the key's document, of which it reads only the indexed fields. If one is bad, or they are too large, the
   * key is left without a document. So it is if the filter excludes the document, which is no failure.
   */
  *put(fuel: Fuel, key: string, document: Document): Steps<"indexed" | "unchanged" | "excluded" | "failed"> {
    while (this.#advanceChange() === "unfinished") yield;
    const { definition } = this;
    const pace = new Pace(fuel);
    const allowance = new Allowance(this.documentBytesMax);
    const failures = this.#failures;
    const filter = IndexFilter.of(definition);
    try {
      if (
        filter !== undefined && !(yield* filter.admits(fuel, key, document, (bytes) => allowance.take(bytes)))
      ) {
        yield* this.delete(fuel, key);
        return "excluded";
      }
      const fields = yield* readFields(pace, definition, document, allowance);
      const fingerprint = yield* fingerprintOf(pace, fields);
      const former = this.#versions.find(key);
      if (former !== 0 && this.tables.fingerprints.matches(former, fingerprint)) return "unchanged";
      const contents = yield* contentsOf(pace, definition, fields, allowance);
      this.#change = this.#replace(
        pace,
        key,
        contents,
        languageIn(fields, definition),
        fingerprint,
        allowance,
      );
    } catch (error) {
      this.#fail(key, error);
    }
    while (this.#advanceChange() === "unfinished") yield;
    if (this.hasGarbage) yield* this.sweep(fuel);
    return this.#failures === failures ? "indexed" : "failed";
  }

  *delete(fuel: Fuel, key: string): Steps<void> {
    while (this.#advanceChange() === "unfinished") yield;
    this.#versions.retire(key);
    this.#leftOut.delete(key);
    if (this.hasGarbage) yield* this.sweep(fuel);
  }

  /** Frees a few of the old versions that no snapshot has, the latest first. */
  *sweep(fuel: Fuel): Steps<void> {
    while (this.#advanceChange() === "unfinished") yield;
    this.#change = this.#versions.sweep(new Pace(fuel));
    while (this.#advanceChange() === "unfinished") yield;
    if (this.tables.keys.size === 0) {
      this.#versions = new Versions(new Tables(this.definition.fields, this.isApproximate));
    }
  }

  /** Takes one step of the change that has begun, if there is one. */
  #advanceChange(): "finished" | "unfinished" {
    if (this.#change?.next().done === false) return "unfinished";
    this.#change = undefined;
    return "finished";
  }

  *#replace(
    pace: Pace,
    key: string,
    contents: readonly FieldContents[],
    language: Language,
    fingerprint: Fingerprint,
    allowance: Allowance,
  ): Steps<void> {
    const { tables, definition } = this;
    const id = this.#versions.begin(key);
    const rules = {
      language,
      isIndexLanguage: language === definition.language,
      stopWords: stopWordsOf(definition),
    };
    try {
      yield* new Insertion(tables, id, pace, allowance, rules).run(contents);
    } catch (error) {
      this.#versions.abandon(id);
      return this.#fail(key, error);
    }
    tables.fingerprints.set(id, fingerprint);
    this.#versions.retire(key);
    this.#versions.publish(id);
    this.#leftOut.delete(key);
  }

  /** Leaves the key without a document because of this error. Throws it again if the document is not its cause. */
  #fail(key: string, error: unknown): void {
    if (!(error instanceof BadDocument)) throw error;
    this.#failures++;
    this.#lastError = error.message;
    this.#lastErrorKey = key;
    this.#leftOut.add(key);
    this.#versions.retire(key);
  }

  has(key: string): boolean {
    return this.#versions.find(key) !== 0;
  }

  /** Whether the key's document is left out because it has failed. */
  hasLeftOut(key: string): boolean {
    return this.#leftOut.has(key);
  }

  statistics(): IndexStatistics {
    const { words, stems } = this.tables;
    return {
      documents: this.#versions.size,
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
const ESTIMATES = { key: 92, TAG: 50, NUMERIC: 40, TEXT: 20, GEO: 40, VECTOR: 20 };
/** The index of prose takes about this many times the size of its text. */
const TEXT_FACTOR = 4;

/**
 * A guess at the size of an index before it is built. It takes all that is not a vector for text, if there is a TEXT field.
 *
 * @param documentBytes the size of all documents together
 */
export function estimateBytes(
  definition: Definition,
  documents: number,
  documentBytes: number,
  isApproximate = false,
): number {
  const { fields, on } = definition;
  const sum = (bytesOf: (field: Field) => number) =>
    fields.reduce((bytes, field) => bytes + bytesOf(field), 0);
  const vectorBytes = documents * sum(({ vector }) => vector === undefined ? 0 : paddedBytes(vector));
  // In JSON, the digits of a float take about five times its bytes.
  const otherBytes = Math.max(0, documentBytes - vectorBytes * (on === "JSON" ? 5 : 1));
  const textBytes = fields.some(({ type }) => type === "TEXT") ? TEXT_FACTOR * otherBytes : 0;
  const fixedBytes = documents * (ESTIMATES.key + sum(({ type }) => ESTIMATES[type]));
  const codesBytes = documents *
    sum(({ vector }) => isApproximate && vector && takesCodes(vector) ? codeBytesOf(vector) : 0);
  return Math.ceil(emptyBytes(definition) + fixedBytes + codesBytes + 1.1 * vectorBytes + textBytes);
}
