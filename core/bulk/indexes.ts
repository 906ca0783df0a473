/** The definitions of search indexes on their way into a cluster: from a backup, an RDB file or a live Redis. */

import type { Entry } from "./entry.ts";
import type { Client } from "../client/api.ts";
import type { Args } from "../keyspace/protocol/args.ts";
import { CommandError } from "../keyspace/protocol/reply.ts";
import {
  type Catalog,
  CatalogEntry,
  decodeCatalog,
  type StoredIndex,
} from "../keyspace/redis/search/catalog.ts";
import { INDEXES_KEY } from "../keyspace/redis/search/row.ts";
import { readBinary } from "../platform/bytes.ts";
import { excerpt } from "../platform/text.ts";
import { createWords, definingCalls, parseStored, reportedTuning } from "../keyspace/search/engine.ts";

/** What every index has that FT.CREATE makes. A stored one of 0.9, or one of a Redis, may differ. */
const AS_CREATED = { temporarySeconds: undefined, isFilterLenient: false };

/** Whether this row of `Space.System` has the definitions of the search indexes. */
export function isIndexesRow({ key }: Pick<Entry, "key">): boolean {
  return readBinary(key) === INDEXES_KEY;
}

/** Returns the definitions of the search indexes among these rows of `Space.System`. */
export function savedIndexes(rows: readonly Pick<Entry, "key" | "value">[]): Catalog {
  const row = rows.find(isIndexesRow);
  return decodeCatalog(row === undefined ? "" : readBinary(row.value));
}

/**
 * The indexes that kv can create, in the form in which FT.CREATE stores them. Each other one gets a warning, and so does
 * one that loses the option TEMPORARY.
 */
export function supportedIndexes(indexes: readonly StoredIndex[], warn: (text: string) => void): Catalog {
  return indexes.flatMap(({ words, aliases }) => {
    try {
      const definition = parseStored(words);
      if (definition.temporarySeconds !== undefined) {
        warn(`the search index ${excerpt(words[0]!)} is copied without TEMPORARY: give its documents a TTL`);
      }
      return new CatalogEntry(createWords({ ...definition, ...AS_CREATED }), aliases);
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      warn(`the search index ${excerpt(words[0]!)} is left out: ${error.message}`);
      return [];
    }
  });
}

/** Returns the index without the option TEMPORARY. That is the same object if it has no such option. */
export function madePermanent(index: CatalogEntry): CatalogEntry {
  if (index.problem !== undefined || index.definition.temporarySeconds === undefined) return index;
  return new CatalogEntry(createWords({ ...index.definition, temporarySeconds: undefined }), index.aliases);
}

/**
 * Returns the index without what a copy does not keep, for comparisons. Not every source keeps hints, the order of stop words
 * or all tuning of a vector field, and FT.INFO adds defaults.
 */
export function withoutHints(index: CatalogEntry): CatalogEntry {
  if (index.problem !== undefined) return index;
  const { definition } = index;
  const fields = definition.fields.map(({ vector, ...field }) => ({
    ...field,
    vector: vector && { ...vector, tuning: reportedTuning(vector) },
  }));
  const stopWords = definition.stopWords && [...new Set(definition.stopWords)].sort();
  return new CatalogEntry(
    createWords({ ...definition, ...AS_CREATED, fields, stopWords, hints: [] }),
    index.aliases,
  );
}

/** The calls that create the index and its aliases. A definition that kv cannot read goes as it is, for the target to judge. */
export function creatingCalls({ words, aliases }: StoredIndex): Args[] {
  const entry = new CatalogEntry(words);
  const defining = entry.problem === undefined ? definingCalls(entry.definition) : [["ft.create", ...words]];
  return [...defining, ...aliases.map((alias) => ["ft.aliasupdate", alias, words[0]!])];
}

/** Warns that the search indexes are left out, for a kind of copy that cannot hold their definitions. */
export function warnOfUnsavedIndexes(indexes: Catalog, warn: (text: string) => void): void {
  const names = indexes.map(({ name }) => excerpt(name));
  if (names.length === 0) return;
  warn(`the search indexes are left out (${names.join(", ")}): kv backup and --format rdb save them`);
}

/** Returns the definitions of the search indexes that the cluster has now. */
export async function presentIndexes(client: Client): Promise<Catalog> {
  return decodeCatalog(readBinary(await client.databases.indexes(INDEXES_KEY)));
}
