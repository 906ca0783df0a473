/**
 * What a front end asks the owners about an index, and their answers. Both travel as JSON in `Databases.Search`, between
 * releases too. So all members are declared here, apart from the engine's types: none may change its name or meaning, and
 * a new one must be optional. `tests/unit/search/wire_test.ts` replays the messages of the previous release.
 */

import type { ChunkedList, Language } from "../../search/engine.ts";
import type { Args } from "../../protocol/args.ts";

/** The limit on one node's answer. */
export const ANSWER_BYTES_MAX = 128 << 20;

export interface Query {
  readonly kind: "search" | "aggregate" | "tagvals";
  /** The command's arguments after the index's name. */
  readonly args: Args;
}

/** A value in a result. Text has one character per byte. A number that JSON lacks, such as `Infinity`, is spelled out. */
type Value = string | number | null | { readonly number: string } | Value[];

/** Names and values in turn. */
export type Row = readonly Value[];

/** A place in the order of the results of FT.SEARCH. */
interface Position {
  readonly key: string;
  readonly score: Value;
  /** The value of the SORTBY field, if there is one. */
  readonly sortValue?: Value | undefined;
  /** The distance by which KNN has chosen the document, or 0. */
  readonly distance: Value;
}

/** The counts from which scores are computed. */
export interface Terms {
  readonly documents: number;
  readonly totalLength: number;
  /** How many documents have each term, by names such as `words run`, `stems run` and `tags0 red`. */
  readonly terms: Readonly<Record<string, number>>;
}

/** The hits whose documents a slot loads: those of the page, all if there are few, or those in a range. */
export type Loading =
  | { readonly of: "page" }
  | { readonly of: "few"; readonly count: number }
  | { readonly of: "range"; readonly first?: Position | undefined; readonly last?: Position | undefined };

/** Asks for the counts of a query's terms. */
interface TermsTask {
  readonly phase: "terms";
  readonly query: Query;
}

/** Asks for a query's result. */
interface ExecuteTask {
  readonly phase: "execute";
  readonly query: Query;
  /** The counts of all slots together, if there are several and the query needs them. */
  readonly statistics?: Terms | undefined;
  /** Without it, a slot loads the documents of all its hits. */
  readonly loading?: Loading | undefined;
}

/** Asks for the documents of unloaded hits. A document that has changed since its LSN is left out. */
export interface LoadTask {
  readonly phase: "load";
  readonly query: Query;
  readonly keys: readonly (readonly [key: string, lsn: number])[];
}

/** One round of a query. */
export type QueryTask = TermsTask | ExecuteTask | LoadTask;

/**
 * What a front end asks an owner to do with a search index: a round of a query, or to report its statistics. `status` is
 * like `info`, but does not wait until the index is current.
 */
export type Task = QueryTask | { readonly phase: "info" | "status" };

export interface Question {
  /** The ID of the index's definition, as in `CatalogEntry.id`. */
  readonly id: string;
  readonly task: Task;
}

/** The figures of FT.INFO for one slot. */
interface Statistics {
  readonly documents: number;
  readonly failures: number;
  readonly lastError: string | undefined;
  readonly lastErrorKey: string | undefined;
  readonly terms: number;
  readonly bytes: number;
  readonly vectorBytes: number;
  /** The share of the build that is done, while the index is being built. */
  readonly indexedShare?: number | undefined;
  /** The open cursors of the node, in its first part, if it has any. */
  readonly cursors?: { readonly ofIndex: number; readonly all: number } | undefined;
}

/** The terms by which a document has matched a search with HIGHLIGHT, and the name of its language. */
interface Matched {
  readonly language: Language;
  readonly words: readonly string[];
  /** Empty for Dutch, whose stems travel as the document's words: see `travelsAsWords`. */
  readonly stems: readonly string[];
  /** Those of `words` that stand for such stems. */
  readonly inflected?: readonly string[] | undefined;
}

/** One slot's result of FT.SEARCH. */
export interface Hits {
  readonly total: number;
  /** True if `hits` has exactly those of the page. Otherwise it begins with the slot's first. */
  readonly isPage?: boolean;
  /** A hit whose document has not been loaded has the slot's LSN in `unloadedAt`. */
  readonly hits: ChunkedList<
    Position & { readonly row: Row; readonly unloadedAt?: number; readonly matched?: Matched | undefined }
  >;
}

export interface KeyedRow {
  readonly key: string;
  readonly row: Row;
}

/** One slot's result of FT.AGGREGATE: rows, or groups if it has begun a GROUPBY. */
export interface Aggregated {
  readonly total: number;
  readonly rows: ChunkedList<KeyedRow>;
  /** The JSON of each group's values, and the states of its reducers. */
  readonly groups: ChunkedList<readonly [identity: string, states: Value]>;
}

/** One slot's result of FT.TAGVALS: its different tags, in the order of their bytes. */
export interface Tags {
  readonly tags: ChunkedList<string>;
}

/** The type of a part of the answer to each `phase` of a {@link Task}. */
export interface Results {
  info: Statistics;
  status: Statistics;
  terms: Terms;
  execute: Hits | Aggregated | Tags;
  load: { readonly rows: ChunkedList<KeyedRow> };
}

/**
 * An owner's answer about an index. `parts` may leave out slots that have never had a document. `dropped` means that
 * the definition is no longer in the catalog.
 */
export type Answer<R> =
  | { readonly outcome: "done"; readonly parts: readonly R[] }
  | { readonly outcome: "error"; readonly text: string }
  | { readonly outcome: "dropped" };
