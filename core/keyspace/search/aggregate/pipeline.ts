/** Reads the stages of FT.AGGREGATE, and works out which values they need of each document. */

import { type Definition, type Field, fieldNamed } from "../definition.ts";
import { CURSOR_IDLE_MS_MAX, QUERY_BYTES_MAX, ROWS_MAX, STAGES_MAX } from "../limits.ts";
import { type Column, columnOf, namedSources } from "../query/columns.ts";
import { asciiLowered } from "../text.ts";
import { refuse, shown, type Words } from "../words.ts";
import { type Expression, parseExpression } from "./expression.ts";
import { propertyOf, reducerOf } from "./reducers.ts";
import type { Reducer } from "./reducer.ts";

/** As in Redis, SORTBY keeps this many rows unless MAX or LIMIT says otherwise. */
const SORTED_ROWS = 10;
/** The rows on a page of a cursor, unless COUNT says otherwise. */
export const PAGE_ROWS = 1000;
/** The name under which ADDSCORES adds the score. */
export const SCORE = "__score";

/**
 * A stage of FT.AGGREGATE that evaluates an expression for each result: APPLY, which stores the value under `name`, or
 * FILTER if `name` is undefined.
 */
export interface Evaluation {
  readonly type: "evaluate";
  readonly expression: Expression;
  readonly name: string | undefined;
}

/** The stage GROUPBY, with its reducers. */
export interface Grouping {
  readonly type: "group";
  readonly properties: readonly string[];
  readonly reducers: readonly { readonly name: string; readonly reducer: Reducer }[];
}

/** A stage that sorts and cuts the rows: SORTBY, LIMIT, or both. */
export interface Arrangement {
  readonly type: "arrange";
  keys: readonly { readonly property: string; isDescending: boolean }[];
  offset: number;
  count: number;
}

export type Stage = Evaluation | Grouping | Arrangement;

/** The values of WITHCURSOR. */
export interface CursorOptions {
  readonly pageRows: number;
  readonly idleMs: number;
}

/** What FT.AGGREGATE does with the matches. */
export interface Pipeline {
  /**
   * The values that each result of FT.AGGREGATE loads from its document. `indexed` lists those that come from the
   * search index instead.
   */
  readonly columns: readonly Column[];
  readonly indexed: readonly Field[];
  readonly loadsAll: boolean;
  readonly hasScores: boolean;
  readonly stages: readonly Stage[];
  readonly cursor: CursorOptions | undefined;
}

/** Collects the options of a pipeline. */
export class PipelineParser {
  readonly #stages: Stage[] = [];
  readonly #loads: [string, string | undefined][] = [];
  #loadsAll = false;
  #hasScores = false;
  #expressionBytes = 0;
  #cursor: CursorOptions | undefined;
  /** The last stage whose count the query has given, by LIMIT or MAX. */
  #limited: Arrangement | undefined;

  constructor(private readonly definition: Definition, private readonly words: Words) {}

  /**
   * Reads the values of a pipeline's option, whose name is given in upper case. Returns `unknown` for any other option.
   */
  read(option: string): "read" | "unknown" {
    if (option === "ADDSCORES") this.#hasScores = true;
    else if (option === "WITHCURSOR") this.#readCursor();
    else if (option === "LOAD") this.#load();
    else if (option === "GROUPBY") this.#group();
    else if (option === "SORTBY") this.#sort();
    else if (option === "APPLY" || option === "FILTER") this.#evaluate(option);
    else return "unknown";
    if (this.#stages.length > STAGES_MAX) refuse(`an aggregation has at most ${STAGES_MAX} stages`);
    return "read";
  }

  limit(limit: Pick<Arrangement, "offset" | "count">): void {
    this.#limited = Object.assign(this.#lastArrangement() ?? this.#addArrangement(), limit);
  }

  #readCursor(): void {
    const { words } = this;
    const read = (option: string, max: number) =>
      Math.min(words.count(option), max) || refuse(`Bad arguments for ${option}: it must be at least 1`);
    let pageRows = PAGE_ROWS;
    let idleMs = CURSOR_IDLE_MS_MAX;
    for (;;) {
      if (words.accept("count")) pageRows = read("COUNT", ROWS_MAX);
      else if (words.accept("maxidle")) idleMs = read("MAXIDLE", CURSOR_IDLE_MS_MAX);
      else break;
    }
    this.#cursor = { pageRows, idleMs };
  }

  /**
   * Returns the stage that a further SORTBY or LIMIT joins, if any. As in Redis, they are one stage unless a GROUPBY
   * stands between them.
   */
  #lastArrangement(): Arrangement | undefined {
    const stage = this.#stages.findLast(({ type }) => type !== "evaluate");
    return stage?.type === "arrange" ? stage : undefined;
  }

  #addArrangement(): Arrangement {
    const stage: Arrangement = { type: "arrange", keys: [], offset: 0, count: SORTED_ROWS };
    this.#stages.push(stage);
    return stage;
  }

  #evaluate(option: string): void {
    const { words } = this;
    const text = words.value(option);
    this.#expressionBytes += text.length;
    if (this.#expressionBytes > QUERY_BYTES_MAX) {
      refuse(`all expressions have at most ${QUERY_BYTES_MAX} bytes`);
    }
    const name = option === "FILTER" ? undefined : words.accept("as") ? words.value("AS") : text;
    this.#stages.push({ type: "evaluate", expression: parseExpression(text), name });
  }

  #load(): void {
    if (this.#stages.some(({ type }) => type === "group")) {
      refuse("LOAD cannot be applied after projectors or reducers");
    }
    if (this.words.accept("*")) this.#loadsAll = true;
    else for (const load of namedSources(this.words.list("LOAD"), "LOAD")) this.#loads.push(load);
  }

  #sort(): void {
    const keys: Arrangement["keys"][number][] = [];
    for (const word of this.words.list("SORTBY")) {
      if (word.startsWith("@")) keys.push({ property: word.slice(1), isDescending: false });
      else if (keys.length > 0 && /^(asc|desc)$/i.test(word)) keys.at(-1)!.isDescending = /^desc/i.test(word);
      else refuse(`MISSING ASC or DESC after sort field (${shown(word)})`);
    }
    const max = this.words.accept("max") ? this.words.count("MAX") : undefined;
    // `SORTBY 0` neither sorts nor cuts.
    if (keys.length === 0 && !max) return;
    const last = this.#lastArrangement();
    const stage = last?.keys.length === 0 ? last : this.#addArrangement();
    stage.keys = keys;
    if (max !== undefined) stage.count = max || SORTED_ROWS;
    if (max) this.#limited = stage;
  }

  #group(): void {
    const { words } = this;
    const properties = words.list("GROUPBY").map((word) =>
      word.startsWith("@")
        ? word.slice(1)
        : refuse(`Bad arguments for GROUPBY: ${shown(word)} must begin with @`)
    );
    const reducers: Grouping["reducers"][number][] = [];
    const names = new Set(properties);
    while (words.accept("reduce")) {
      const kind = words.value("REDUCE").toUpperCase();
      const args = words.list("REDUCE");
      const reducer = reducerOf(kind, args);
      const generated = asciiLowered(`__generated_alias${kind}${args.map(propertyOf).join(",")}`);
      const name = words.accept("as") ? words.value("AS") : generated;
      if (names.has(name)) refuse(`Property ${shown(name)} specified more than once`);
      names.add(name);
      if (reducers.push({ name, reducer }) > STAGES_MAX) refuse(`GROUPBY has at most ${STAGES_MAX} reducers`);
    }
    this.#stages.push({ type: "group", properties, reducers });
  }

  /**
   * Returns the parsed pipeline of FT.AGGREGATE, and throws if a stage uses a property that is not available there.
   * `aliases` are the names that the query gives to vector distances.
   */
  finish(aliases: readonly string[]): Pipeline {
    const { definition } = this;
    const columns = this.#loads.map(([source, name]) =>
      columnOf(definition, aliases, propertyOf(source), name)
    );
    const indexed: Field[] = [];
    let known = new Set([...aliases, ...columns.map(({ name }) => name), ...this.#hasScores ? [SCORE] : []]);
    let isGrouped = false;
    const need = (property: string, mayLoad: boolean) => {
      if (known.has(property)) return;
      const field = isGrouped ? undefined : fieldNamed(definition, property);
      const isLoaded = this.#loadsAll && !isGrouped;
      if (field?.flags.includes("SORTABLE") && !isLoaded) indexed.push(field);
      else if (isLoaded || (field !== undefined && mayLoad)) {
        columns.push(columnOf(definition, aliases, property));
      } else refuse(`Property ${shown(property)} not loaded nor in pipeline`);
      known.add(property);
    };
    for (const stage of this.#stages) {
      if (stage.type === "arrange") stage.keys.forEach(({ property }) => need(property, true));
      else if (stage.type === "evaluate") {
        stage.expression.properties.forEach((property) => need(property, false));
        if (stage.name !== undefined) known.add(stage.name);
      } else {
        const { properties, reducers } = stage;
        for (const property of [...properties, ...reducers.flatMap(({ reducer }) => reducer.properties)]) {
          need(property, true);
        }
        known = new Set([...properties, ...reducers.map(({ name }) => name)]);
        isGrouped = true;
      }
    }
    const cursor = this.#cursor;
    const last = this.#lastArrangement();
    // A cursor walks all sorted rows. The extra row makes a result that is too long fail, instead of being cut.
    if (cursor !== undefined && last !== undefined && last !== this.#limited) last.count = ROWS_MAX + 1;
    return {
      cursor,
      columns,
      indexed,
      loadsAll: this.#loadsAll,
      hasScores: this.#hasScores,
      stages: this.#stages,
    };
  }
}
