/** The option FILTER of FT.CREATE, which decides whether a document under the index's prefixes belongs to it. */

import { CommandError } from "../redis/reply.ts";
import type { Steps } from "../steps.ts";
import { type Expression, isTrue, parseExpression } from "./aggregate/expression.ts";
import type { Definition, Field } from "./definition.ts";
import type { Document } from "./documents.ts";
import { type Column, columnOf, readColumns, type Row } from "./query/columns.ts";
import type { Fuel } from "./words.ts";

const filters = new WeakMap<Definition, IndexFilter>();

/** The parsed FILTER of an index. */
export class IndexFilter {
  readonly #expression: Expression;
  readonly #columns: readonly Column[];

  /** Returns the definition's filter, or undefined if it has none. */
  static of(definition: Definition): IndexFilter | undefined {
    if (definition.filter === undefined) return undefined;
    if (!filters.has(definition)) filters.set(definition, new IndexFilter(definition, definition.filter));
    return filters.get(definition);
  }

  private constructor(definition: Definition, text: string) {
    const columnNamed = (name: string) => columnOf(definition, [], name);
    const isNumericText = (name: string) => definition.on === "HASH" && columnNamed(name).isNumeric;
    this.#expression = parseExpression(text, "index", isNumericText);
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
    fuel.spend(this.#expression.fuel);
    try {
      return isTrue(this.#expression.evaluate(row, fuel));
    } catch (error) {
      if (error instanceof CommandError) return false;
      throw error;
    }
  }
}
