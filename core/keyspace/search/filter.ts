/** The option FILTER of FT.CREATE, which decides whether a document under the index's prefixes belongs to it. */

import { Pace } from "../pace.ts";
import { CommandError } from "../protocol/reply.ts";
import type { Steps } from "../steps.ts";
import { type Expression, parseExpression } from "./aggregate/expression.ts";
import { isTrue } from "./aggregate/instructions.ts";
import type { Definition, Field } from "./definition.ts";
import type { Document } from "./documents.ts";
import { fingerprintOf } from "./index/fingerprints.ts";
import { type Column, columnOf, readColumns, type Row } from "./query/columns.ts";
import { identityOf, type Value } from "./values.ts";
import type { Fuel } from "./words.ts";

/** From this size of its values on, a filter remembers its verdict. */
const LONG_BYTES = 16 << 10;
const VERDICTS_MAX = 1024;

const filters = new WeakMap<Definition, IndexFilter>();

/** The parsed FILTER of an index. */
export class IndexFilter {
  readonly #expression: Expression;
  readonly #columns: readonly Column[];
  /**
   * A cache of the verdicts on long values, by their fingerprint. So a write to another field of a large document does
   * not evaluate the filter again.
   */
  readonly #verdicts = new Map<string, boolean>();

  /** Returns the definition's filter, or undefined if it has none. */
  static of(definition: Definition): IndexFilter | undefined {
    if (definition.filter === undefined) return undefined;
    if (!filters.has(definition)) filters.set(definition, new IndexFilter(definition, definition.filter));
    return filters.get(definition);
  }

  private constructor(definition: Definition, text: string) {
    const columnNamed = (name: string) => columnOf(definition, [], name);
    const isNumericText = (name: string) => definition.on === "HASH" && columnNamed(name).isNumeric;
    this.#expression = parseExpression(
      text,
      definition.isFilterLenient ? "lenient index" : "index",
      isNumericText,
    );
    // As in Redis, a filter gets the values of a hash as texts, whatever the schema says.
    this.#columns = this.#expression.properties.map((name) => ({ ...columnNamed(name), isNumeric: false }));
  }

  /** Whether the expression names this field. */
  reads(field: Field): boolean {
    return this.#columns.some(({ name }) => name === field.name || name === field.identifier);
  }

  /**
   * Whether the document belongs to the index. It does not if the expression fails on its values.
   *
   * @param charge is told of the memory that the values take as they are read, and may throw
   */
  *admits(fuel: Fuel, key: string, document: Document, charge?: (bytes: number) => void): Steps<boolean> {
    const row: Row = new Map([["__key", key]]);
    yield* readColumns(fuel, document, this.#columns, row, charge);
    const pace = new Pace(fuel);
    const values = this.#expression.properties.map((name) => row.get(name));
    const bytes = values.reduce<number>(
      (sum, value) => sum + (typeof value === "string" ? value.length : 0),
      0,
    );
    if (bytes < LONG_BYTES) return yield* this.#holds(pace, row);
    const { high, low } = yield* fingerprintOf(pace, values.map(textsOf));
    const fingerprint = `${high} ${low}`;
    const verdict = this.#verdicts.get(fingerprint) ?? (yield* this.#holds(pace, row));
    if (this.#verdicts.size === VERDICTS_MAX) this.#verdicts.clear();
    this.#verdicts.set(fingerprint, verdict);
    return verdict;
  }

  *#holds(pace: Pace, row: Row): Steps<boolean> {
    const evaluation = this.#expression.start(row);
    let { fuel } = this.#expression;
    while (!evaluation.isDone) {
      try {
        fuel += evaluation.advance();
      } catch (error) {
        if (error instanceof CommandError) return false;
        throw error;
      }
      // A command that runs out of fuel fails here. That must not pass for a failure of the expression.
      if (pace.isDueAfter(fuel)) yield;
      fuel = 0;
    }
    return isTrue(evaluation.pop());
  }
}

/** Spells a value, or its absence, as a list of texts that no other value has. */
function textsOf(value: Value | undefined): string[] {
  if (value === undefined) return [];
  return typeof value === "string" ? [value] : ["", identityOf(value)];
}
