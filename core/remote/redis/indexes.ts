/** Turns what a live Redis says in `FT.INFO` into the words of `FT.CREATE`. Only kv's reply names an index's aliases. */

import type { StoredIndex } from "../../keyspace/redis/search/catalog.ts";

/** A reply of RESP2, with binary strings for all its scalars. */
type Words = string | readonly Words[];

/** The options of an index's field that take a value, and have the same name in `FT.INFO` and in `FT.CREATE`. */
const VALUED = new Set(["WEIGHT", "SEPARATOR"]);
const VECTOR_OPTIONS = {
  data_type: "TYPE",
  dim: "DIM",
  distance_metric: "DISTANCE_METRIC",
  M: "M",
  ef_construction: "EF_CONSTRUCTION",
};
/** The options without a value that a search index's field can have, in the order that `FT.CREATE` takes. */
const FLAGS = [
  "CASESENSITIVE",
  "NOSTEM",
  "WITHSUFFIXTRIE",
  "INDEXEMPTY",
  "INDEXMISSING",
  "SORTABLE",
  "UNF",
  "NOINDEX",
];
/**
 * The default names of the hash fields that hold a document's language, score and payload. Older versions of RediSearch
 * report them in `FT.INFO` even if the index has not named them.
 */
const DEFAULT_FIELDS = new Set(["__language", "__score", "__payload"]);

/**
 * Converts a reply of `FT.INFO` into an index's definition, as arguments of `FT.CREATE`. An option that kv lacks stays
 * among them, so that `FT.CREATE` refuses it by name.
 */
export function indexOfInfo(reply: unknown): StoredIndex {
  const info = membersOf(wordsOf(reply));
  const rule = membersOf(info.get("index_definition"));
  const words = [textOf(info.get("index_name")), "ON", textOf(rule.get("key_type"))];
  words.push("PREFIX", ...counted(rule.get("prefixes")), ...listOf(info.get("index_options")).map(textOf));
  if (rule.has("default_score")) words.push("SCORE", textOf(rule.get("default_score")));
  if (rule.has("default_language")) words.push("LANGUAGE", textOf(rule.get("default_language")));
  for (const name of ["filter", "language_field", "score_field", "payload_field"]) {
    const value = textOf(rule.get(name));
    // A version that reports the default for the language also reports that for the score.
    const isDefault = DEFAULT_FIELDS.has(value) && (name !== "language_field" || rule.has("score_field"));
    if (value !== "" && !isDefault) words.push(name.toUpperCase(), value);
  }
  if (info.has("temporary_seconds")) words.push("TEMPORARY", textOf(info.get("temporary_seconds")));
  if (info.has("stopwords_list")) words.push("STOPWORDS", ...counted(info.get("stopwords_list")));
  words.push("SCHEMA", ...listOf(info.get("attributes")).flatMap(fieldWords));
  return { words, aliases: listOf(info.get("aliases")).map(textOf) };
}

/** How far an index has got with its documents. */
export interface Build {
  readonly isDone: boolean;
  readonly share: number;
  readonly documents: number;
  /** Why the server has given the build up, if it has. */
  readonly failure: string | undefined;
}

/** Reads the state of the build from a reply of `FT.INFO`. Valkey has other names for it than Redis and kv. */
export function buildOfInfo(reply: unknown): Build {
  const info = membersOf(wordsOf(reply));
  const number = (name: string) => Number(textOf(info.get(name)));
  const status = textOf(membersOf(info.get("Index Errors")).get("background indexing status"));
  return {
    isDone: !number("indexing") && !number("backfill_in_progress"),
    share: number("percent_indexed") || number("backfill_complete_percent"),
    documents: number("num_docs"),
    failure: status === "" || status === "OK" ? undefined : status,
  };
}

/** Whether a reply of `FT.INFO` lists the index's aliases. */
export function listsAliases(reply: unknown): boolean {
  return membersOf(wordsOf(reply)).has("aliases");
}

/**
 * Converts a field's description into words of `FT.CREATE`. A description has pairs of a name and a value, and then
 * flags.
 */
function fieldWords(description: Words): string[] {
  const members = membersOf(description);
  const text = (name: string) => textOf(members.get(name));
  const words = [text("identifier"), "AS", text("attribute"), text("type")];
  for (const name of VALUED) if (text(name) !== "") words.push(name, text(name));
  if (text("type") === "VECTOR") {
    const options = Object.entries(VECTOR_OPTIONS).filter(([name]) => members.has(name));
    words.push(text("algorithm"), ...counted(options.flatMap(([name, option]) => [option, text(name)])));
  }
  const behindType = listOf(description).slice(6);
  // Valkey also lists a flag that is off, with a 0 behind it.
  const isSet = (flag: string) => behindType.some((word, i) => word === flag && behindType[i + 1] !== "0");
  return [...words, ...FLAGS.filter(isSet)];
}

function wordsOf(reply: unknown): Words {
  if (Array.isArray(reply)) return reply.map(wordsOf);
  return String(reply ?? "");
}

function listOf(words: Words | undefined): readonly Words[] {
  return typeof words === "object" ? words : [];
}

function textOf(words: Words | undefined): string {
  return typeof words === "string" ? words : "";
}

function membersOf(words: Words | undefined): Map<string, Words> {
  const list = listOf(words);
  return new Map(list.flatMap((name, i) => i % 2 === 0 ? [[textOf(name), list[i + 1] ?? ""] as const] : []));
}

function counted(words: Words | undefined): string[] {
  return [String(listOf(words).length), ...listOf(words).map(textOf)];
}
