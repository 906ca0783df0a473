/** The definition of an index: what FT.CREATE and FT.ALTER say, and the words in which it is stored. */

import { CommandError } from "../protocol/reply.ts";
import { parseExpression } from "./aggregate/expression.ts";
import { checkPath } from "./documents.ts";
import { DEFAULT_LANGUAGE, type Language, parseLanguage } from "./language_names.ts";
import { DIMENSIONS_MAX, FIELDS_MAX } from "./limits.ts";
import { folded, unfolded } from "./text.ts";
import { amountOf, refuse, shown, unsupported, Words } from "./words.ts";

const FIELD_TYPES = ["TEXT", "TAG", "NUMERIC", "VECTOR", "GEO"] as const;
const ELEMENT_TYPES = ["FLOAT32", "FLOAT64", "FLOAT16", "BFLOAT16", "INT8", "UINT8"] as const;
const METRICS = ["L2", "IP", "COSINE"] as const;
/** The flags of a field, in the order in which FT.INFO lists them. */
const FLAGS = [
  "CASESENSITIVE",
  "SORTABLE",
  "UNF",
  "NOSTEM",
  "NOINDEX",
  "WITHSUFFIXTRIE",
  "INDEXEMPTY",
  "INDEXMISSING",
] as const;
/** The options of FT.CREATE by which Redis stores less about words, in the order in which FT.INFO lists them. */
const OPTIONS = ["NOFREQS", "NOFIELDS", "NOOFFSETS"] as const;
/** The options of FT.CREATE that change nothing, since kv stores nothing for highlighting, and any field may be TEXT. */
const HINTS = ["NOHL", "MAXTEXTFIELDS"] as const;
/** Redis gives an index with more TEXT fields than this the option MAXTEXTFIELDS. */
const NARROW_TEXT_FIELDS = 32;

export type FieldType = typeof FIELD_TYPES[number];
export type ElementType = typeof ELEMENT_TYPES[number];
export type Flag = typeof FLAGS[number];

/** The flags that may directly follow each type of field in the schema of FT.CREATE. */
const TYPE_FLAGS: Readonly<Record<FieldType, readonly Flag[]>> = {
  TEXT: ["NOSTEM", "WITHSUFFIXTRIE", "INDEXEMPTY", "INDEXMISSING"],
  TAG: ["CASESENSITIVE", "WITHSUFFIXTRIE", "INDEXEMPTY", "INDEXMISSING"],
  NUMERIC: ["INDEXMISSING"],
  GEO: ["INDEXMISSING"],
  VECTOR: ["INDEXMISSING"],
};
/** The flags that may come last in the definition of a field in FT.CREATE, unless its type is VECTOR. */
const CLOSING_FLAGS: readonly Flag[] = ["SORTABLE", "UNF", "NOINDEX"];
/**
 * The tuning options of a VECTOR field, by its algorithm. They have no effect, since kv builds no graph.
 */
const TUNING = {
  FLAT: ["INITIAL_CAP", "BLOCK_SIZE"],
  HNSW: ["INITIAL_CAP", "M", "EF_CONSTRUCTION", "EF_RUNTIME", "EPSILON"],
};
/** The options of FT.CREATE that kv lacks and refuses, since ignoring them would change answers. */
const LACKING_OPTIONS = new Set(["SCORE_FIELD", "PAYLOAD_FIELD", "SKIPINITIALSCAN", "INDEXALL"]);
/** The word in a stored definition whose filter is not lenient. Clients cannot send it. */
const STRICT_FILTER = "STRICT_FILTER";

/** The shape of a field's vectors. */
export interface VectorOptions {
  readonly algorithm: keyof typeof TUNING;
  readonly elementType: ElementType;
  readonly dimensions: number;
  readonly metric: typeof METRICS[number];
  /** The algorithm's tuning options. They are kept only to be reported and exported. */
  readonly tuning: Readonly<Record<string, number>>;
}

/** Returns the tuning options that FT.INFO reports, with Redis' defaults for those that were not given. */
export function reportedTuning({ algorithm, tuning }: VectorOptions): Record<string, number> {
  if (algorithm !== "HNSW") return {};
  return { M: Math.trunc(tuning.M ?? 16), EF_CONSTRUCTION: Math.trunc(tuning.EF_CONSTRUCTION ?? 200) };
}

/** One field of a schema. */
export interface Field {
  /** Where a document has the value: a field of a hash, or a JSON path. */
  readonly identifier: string;
  /** The name by which queries refer to the field. */
  readonly name: string;
  readonly type: FieldType;
  readonly flags: readonly Flag[];
  readonly weight: number;
  /** The character at which a TAG field's value is split, or empty if it is not split. */
  readonly separator: string;
  readonly vector: VectorOptions | undefined;
}

/** The definition of a search index: which keys it covers, and which of their fields it indexes. */
export interface Definition {
  readonly name: string;
  readonly on: "HASH" | "JSON";
  /** The prefixes of the keys that the index covers. There is at least one, which may be empty. */
  readonly prefixes: readonly string[];
  /** The factor by which all scores are multiplied. */
  readonly score: number;
  /** The index's stop words in folded form, or undefined for the default list. */
  readonly stopWords: readonly string[] | undefined;
  /** The expression that a document must satisfy to be in the index, if there is one. */
  readonly filter: string | undefined;
  /**
   * Whether the filter admits more than in Redis, as in the indexes that 0.9 has stored: see `Place`. It means
   * nothing without a filter.
   */
  readonly isFilterLenient: boolean;
  /** The language of the documents that name none, and of queries. */
  readonly language: Language;
  /** Where a document may name its own language: a field of a hash, or a JSON path. */
  readonly languageField: string | undefined;
  readonly options: readonly typeof OPTIONS[number][];
  /** These are kept only to be reported and exported. Definitions that differ only in them count as equal. */
  readonly hints: readonly typeof HINTS[number][];
  /** The value of TEMPORARY, in an index that 0.9 has stored or a Redis has. kv deletes nothing for being idle. */
  readonly temporarySeconds: number | undefined;
  readonly fields: readonly Field[];
}

/** The words of a definition, as a client sends them. A word that can be an option of the field before it is one. */
class SchemaWords extends Words {
  /** Consumes the next word if it is this option of the current field. */
  acceptOption(name: string): boolean {
    return this.accept(name);
  }
}

/**
 * The words of a stored definition. Each field there begins with `identifier AS name TYPE`, which tells a field named
 * like an option, such as `weight`, from that option.
 */
class StoredWords extends SchemaWords {
  constructor(private readonly all: readonly string[]) {
    super(all);
  }

  override acceptOption(name: string): boolean {
    return this.peek() === name && !this.#isAtField() && this.accept(name);
  }

  #isAtField(): boolean {
    let at = this.all.length - this.left;
    // In `SORTABLE AS AS TAG TAG`, a field may begin at the first word or the second. Only one reading fits what follows.
    while (this.#looksLikeField(at) && this.#looksLikeField(at + 1)) at += 4;
    return this.#looksLikeField(at);
  }

  #looksLikeField(at: number): boolean {
    return this.all[at + 1] === "AS" && FIELD_TYPES.some((type) => type === this.all[at + 3]);
  }
}

/** Parses the arguments of FT.CREATE. */
export function parseCreate(args: readonly string[]): Definition {
  return parseDefinition(new SchemaWords(args));
}

/** Parses the words that {@link createWords} has made, or others that give each field a name with `AS`. */
export function parseStored(words: readonly string[]): Definition {
  return parseDefinition(new StoredWords(words));
}

function parseDefinition(words: SchemaWords): Definition {
  let definition: Definition = {
    name: words.value("FT.CREATE"),
    on: "HASH",
    prefixes: [""],
    score: 1,
    stopWords: undefined,
    filter: undefined,
    isFilterLenient: false,
    language: DEFAULT_LANGUAGE,
    languageField: undefined,
    options: [],
    hints: [],
    temporarySeconds: undefined,
    fields: [],
  };
  while (!words.accept("schema")) {
    if (!words.hasMore) refuse("No schema found");
    definition = { ...definition, ...parseOption(words, definition) };
  }
  const { on, score, filter, languageField } = definition;
  if (score > 1) refuse("SCORE must be between 0 and 1");
  const filtered = filter === undefined ? [] : parseExpression(filter).properties;
  if (on === "JSON") filtered.filter((name) => name.startsWith("$")).forEach(checkPath);
  if (on === "JSON" && languageField !== undefined) checkPath(languageField);
  return withFields(definition, words);
}

/** Parses one of the options before SCHEMA, and returns what it changes in the definition. */
function parseOption(words: Words, { options, hints }: Definition): Partial<Definition> {
  const isStored = words instanceof StoredWords;
  const option = words.next().toUpperCase();
  switch (option) {
    case "ON":
      return { on: words.choice(option, ["HASH", "JSON"]) };
    case "PREFIX": {
      const prefixes = words.list(option);
      return { prefixes: prefixes.length === 0 ? [""] : prefixes };
    }
    case "SCORE":
      return { score: amountOf(words.value(option), option) };
    case "STOPWORDS":
      return { stopWords: [...new Set(words.list(option).map(folded))].sort() };
    case "FILTER":
      return {
        filter: words.value(option),
        isFilterLenient: isStored && !words.accept(STRICT_FILTER.toLowerCase()),
      };
    case "LANGUAGE":
      return { language: parseLanguage(words.value(option)) };
    case "LANGUAGE_FIELD":
      return { languageField: words.value(option) };
    case "TEMPORARY":
      if (!isStored) {
        refuse(
          "kv does not support TEMPORARY, since it drops no idle index; leave it out, and give the documents a TTL",
        );
      }
      return { temporarySeconds: Math.min(words.count(option), Number.MAX_SAFE_INTEGER) };
    case "NOFREQS":
    case "NOFIELDS":
    case "NOOFFSETS":
      return { options: OPTIONS.filter((each) => each === option || options.includes(each)) };
    case "NOHL":
    case "MAXTEXTFIELDS":
      return { hints: HINTS.filter((each) => each === option || hints.includes(each)) };
  }
  if (LACKING_OPTIONS.has(option)) unsupported(`the option ${option} of FT.CREATE`);
  refuse(`Unknown argument ${shown(option)}`);
}

/**
 * Parses the arguments of FT.ALTER after the index's name, and returns the new definition. The caller builds the index
 * anew.
 */
export function parseAlter(definition: Definition, args: readonly string[]): Definition {
  const words = new SchemaWords(args);
  if (words.accept("skipinitialscan")) unsupported("the option SKIPINITIALSCAN of FT.ALTER");
  if (!words.accept("schema") || !words.accept("add")) {
    refuse("FT.ALTER needs SCHEMA ADD behind the index's name");
  }
  return withFields(definition, words);
}

function withFields(definition: Definition, words: SchemaWords): Definition {
  if (!words.hasMore) refuse("Fields arguments are missing");
  const fields = [...definition.fields];
  while (words.hasMore) {
    const field = parseField(words, definition.on);
    if (fields.some(({ name }) => name === field.name)) {
      refuse(`Duplicate field in schema - ${shown(field.name)}`);
    }
    if (fields.push(field) > FIELDS_MAX) refuse(`Schema is limited to ${FIELDS_MAX} fields`);
  }
  return { ...definition, fields };
}

function parseField(words: SchemaWords, on: Definition["on"]): Field {
  const identifier = words.next();
  if (on === "JSON") checkPath(identifier);
  const name = words.accept("as") ? words.value("AS") : identifier;
  if (!words.hasMore) refuse(`Field ${shown(name)} does not have a type`);
  const type = words.choice(`the type of field ${shown(name)}`, FIELD_TYPES);
  const vector = type === "VECTOR" ? parseVector(words) : undefined;
  const flags = new Set<Flag>();
  const acceptsFlag = (allowed: readonly Flag[]) => {
    const flag = allowed.find((each) => words.acceptOption(each.toLowerCase()));
    if (flag !== undefined) flags.add(flag);
    return flag !== undefined;
  };
  let weight = 1;
  let separator = on === "HASH" ? "," : "";
  for (;;) {
    if (type === "TEXT" && words.acceptOption("weight")) weight = amountOf(words.value("WEIGHT"), "WEIGHT");
    else if (type === "TEXT" && words.acceptOption("phonetic")) unsupported("PHONETIC");
    else if (type === "TAG" && words.acceptOption("separator")) {
      separator = words.value("SEPARATOR");
      if (separator.length !== 1) refuse(`Tag separator must be a single character. Got ${shown(separator)}`);
    } else if (!acceptsFlag(TYPE_FLAGS[type])) break;
  }
  while (type !== "VECTOR" && acceptsFlag(flags.has("SORTABLE") ? CLOSING_FLAGS : ["SORTABLE", "NOINDEX"]));
  const sortsUnchanged = on === "JSON" || type === "NUMERIC" || flags.has("CASESENSITIVE");
  if (flags.has("SORTABLE") && sortsUnchanged) flags.add("UNF");
  if (flags.has("NOINDEX") && flags.has("INDEXMISSING")) {
    refuse(`Field ${shown(name)} cannot be defined with both NOINDEX and INDEXMISSING`);
  }
  return {
    identifier,
    name,
    type,
    flags: FLAGS.filter((flag) => flags.has(flag)),
    weight,
    separator,
    vector,
  };
}

function parseVector(outer: Words): VectorOptions {
  const algorithm = outer.choice("the vector algorithm", ["FLAT", "HNSW"]);
  const words = new Words(outer.list(algorithm));
  let elementType: ElementType | undefined;
  let dimensions: number | undefined;
  let metric: VectorOptions["metric"] | undefined;
  const tuning: Record<string, number> = {};
  while (words.hasMore) {
    const option = words.next().toUpperCase();
    if (option === "TYPE") elementType = words.choice(option, ELEMENT_TYPES);
    else if (option === "DIM") dimensions = words.count(option);
    else if (option === "DISTANCE_METRIC") metric = words.choice(option, METRICS);
    else if (TUNING[algorithm].includes(option)) tuning[option] = amountOf(words.value(option), option);
    else refuse(`Bad arguments for algorithm ${algorithm}: ${shown(option)}`);
  }
  if (elementType === undefined || dimensions === undefined || metric === undefined) {
    refuse("Missing mandatory parameter: a vector field needs TYPE, DIM and DISTANCE_METRIC");
  }
  if (dimensions < 1 || dimensions > DIMENSIONS_MAX) refuse(`DIM must be between 1 and ${DIMENSIONS_MAX}`);
  return { algorithm, elementType, dimensions, metric, tuning };
}

/** The stored form of a definition: the words from which {@link parseStored} makes the same one. */
export function createWords(definition: Definition): string[] {
  const { name, on, prefixes, score, stopWords, fields } = definition;
  const head = [name, "ON", on, "PREFIX", ...counted(prefixes), "SCORE", String(score)];
  const stops = stopWords === undefined ? [] : ["STOPWORDS", ...counted(stopWords)];
  return [...head, ...stops, ...optionWords(definition), "SCHEMA", ...fields.flatMap(fieldWords)];
}

/** The words for the options that follow the stop words of a definition. An option at its default has none. */
function optionWords(definition: Definition): string[] {
  const { filter, language, languageField, options, hints, temporarySeconds } = definition;
  const words: string[] = [...options, ...hints];
  if (filter !== undefined) {
    words.push("FILTER", filter, ...definition.isFilterLenient ? [] : [STRICT_FILTER]);
  }
  if (language !== DEFAULT_LANGUAGE) words.push("LANGUAGE", language);
  if (languageField !== undefined) words.push("LANGUAGE_FIELD", languageField);
  if (temporarySeconds !== undefined) words.push("TEMPORARY", String(temporarySeconds));
  return words;
}

/** The options that FT.INFO lists. As in Redis, those that follow from the rest of the definition are among them. */
export function listedOptionsOf({ options, hints, fields }: Definition): string[] {
  const isImplied = {
    NOHL: options.includes("NOOFFSETS"),
    MAXTEXTFIELDS: fields.filter(({ type }) => type === "TEXT").length > NARROW_TEXT_FIELDS,
  };
  return [...options, ...HINTS.filter((hint) => hints.includes(hint) || isImplied[hint])];
}

/**
 * Returns the calls that make an index with this definition, in kv or in Redis. That is one FT.CREATE, and an FT.ALTER
 * from each field on that would otherwise be read as an option of the field before it.
 */
export function definingCalls(definition: Definition): string[][] {
  const { name, on, fields } = definition;
  const stopWords = definition.stopWords?.map(unfolded);
  // Only the words of a lenient filter are all Redis' own.
  const head = createWords({ ...definition, stopWords, isFilterLenient: true, fields: [] });
  const calls = [["ft.create", ...head]];
  for (const [i, field] of fields.entries()) {
    if (i > 0 && isOptionOf(fields[i - 1]!, field.identifier, on)) {
      calls.push(["ft.alter", name, "SCHEMA", "ADD"]);
    }
    calls.at(-1)!.push(...fieldWords(field));
  }
  return calls;
}

/** Whether FT.CREATE takes this word for an option if it follows the field. */
function isOptionOf(field: Field, word: string, on: Definition["on"]): boolean {
  const words = new SchemaWords([...fieldWords(field), word]);
  try {
    parseField(words, on);
    return !words.hasMore;
  } catch (error) {
    if (error instanceof CommandError) return true;
    throw error;
  }
}

function counted(words: readonly string[]): string[] {
  return [String(words.length), ...words];
}

function fieldWords({ identifier, name, type, flags, weight, separator, vector }: Field): string[] {
  const words = [identifier, "AS", name, type];
  if (type === "TEXT") words.push("WEIGHT", String(weight));
  if (type === "TAG" && separator !== "") words.push("SEPARATOR", separator);
  if (vector !== undefined) {
    const shape = ["TYPE", vector.elementType, "DIM", vector.dimensions, "DISTANCE_METRIC", vector.metric];
    words.push(vector.algorithm, ...counted([...shape, ...Object.entries(vector.tuning).flat()].map(String)));
  }
  return [...words, ...[...TYPE_FLAGS[type], ...CLOSING_FLAGS].filter((flag) => flags.includes(flag))];
}

/** Whether the key has one of the index's prefixes. */
export function covers({ prefixes }: Definition, key: string): boolean {
  return prefixes.some((prefix) => key.startsWith(prefix));
}

/**
 * Returns the TEXT fields with WITHSUFFIXTRIE. If there are any, a query for a suffix (`*abc`) or an infix (`*abc*`)
 * expands only to words that occur in these fields.
 */
export function suffixFieldsOf({ fields }: Definition): Field[] {
  return fields.filter(({ type, flags }) => type === "TEXT" && flags.includes("WITHSUFFIXTRIE"));
}

/** The field that queries call by this name. */
export function fieldNamed({ fields }: Definition, name: string): Field | undefined {
  return fields.find((field) => field.name === name);
}
