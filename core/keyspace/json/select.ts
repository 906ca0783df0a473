/** The path engine. It finds the values that a path selects, depth first, and opens only the containers on its way. */

import type { Steps } from "../steps.ts";
import { areEqual, compareScalars } from "./compare.ts";
import type { Container } from "./containers.ts";
import type { JsonDocument } from "./document.ts";
import type { Condition, Operand, Operator, Step } from "./path.ts";
import { Patterns } from "./patterns.ts";
import { isContainer, type Json, kindOf, nameOf } from "./text.ts";

const VISIT_FUEL = 0.25;
/** The fuel of one match. A match stays in memory until its command ends, which the fuel must bound too. */
const MATCH_FUEL = 1;
const TEST_FUEL = 0.5;

/** What leads from a container to one of its values: an index, or a name as canonical text. */
export type Key = number | string;

/** A value that a JSON path has reached, with the parent and the name or index through which it was reached. */
export interface Match {
  readonly value: Json;
  /** The match of the container that has this value. It is undefined for the root, whose key means nothing. */
  readonly parent: Match | undefined;
  readonly key: Key;
}

/**
 * The matches of a path, in the order of the document. A value that the path reaches twice is there twice.
 *
 * @param limit the search ends with this many matches
 */
export function* select(document: JsonDocument, steps: readonly Step[], limit = Infinity): Steps<Match[]> {
  const search = new Search(document, steps, document.root, limit, new Patterns(document.context));
  yield* search.from(0, { value: document.root, parent: undefined, key: 0 });
  return search.matches;
}

/** Like {@link select}, but follows the steps from the value `start`, and passes each value on as it is found. */
export function visitMatches(
  document: JsonDocument,
  start: Json,
  steps: readonly Step[],
  limit: number,
  visit: (value: Json) => void,
): Steps<void> {
  const search = new Search(document, steps, document.root, limit, new Patterns(document.context), visit);
  return search.from(0, { value: start, parent: undefined, key: 0 });
}

/**
 * Converts an array index to a place from 0 to `length`. A negative index counts from the end, and one before the start
 * means the first element.
 */
function placeOf(index: number, length: number): number {
  return index < 0 ? Math.max(0, length + index) : Math.min(index, length);
}

/**
 * One evaluation of a JSON path, or of a path within a filter expression. It collects the values that the path selects.
 */
class Search {
  readonly matches: Match[] = [];
  /**
   * A cache of the array or object that was opened last. After `..` in a path, the next step and the recursive descent
   * both open the same one.
   */
  #opened: { readonly match: Match; readonly container: Container } | undefined;
  /**
   * A cache of the values of a filter's operands that begin with `$`. They do not depend on the value that is being
   * tested.
   */
  #constants: Map<Operand, readonly Json[]> | undefined;

  /** @param root what `$` means in a filter */
  constructor(
    private readonly document: JsonDocument,
    private readonly steps: readonly Step[],
    private readonly root: Json,
    private readonly limit: number,
    private readonly patterns: Patterns,
    private readonly visit?: (value: Json) => void,
  ) {}

  /** Applies the JSON path's steps from `index` on to the value of `match`, and adds what they select to `matches`. */
  *from(index: number, match: Match): Steps<void> {
    const step = this.steps[index];
    if (this.document.pace.isDueAfter(step === undefined ? MATCH_FUEL : VISIT_FUEL)) yield;
    if (step === undefined) {
      this.matches.push(match);
      return this.visit?.(match.value);
    }
    if (!isContainer(match.value)) return;
    if (step.type === "descendants") yield* this.from(index + 1, match);
    for (const child of this.#children(step, match)) {
      if (this.matches.length >= this.limit) return;
      if (step.type === "filter" && !(yield* this.#holds(step.condition, child.value))) continue;
      yield* this.from(step.type === "descendants" ? index : index + 1, child);
    }
  }

  #children(step: Step, parent: Match): Iterable<Match> {
    if (this.#opened?.match !== parent) {
      this.#opened = { match: parent, container: this.document.open(parent.value) };
    }
    const { container } = this.#opened;
    const { isObject, length } = container;
    switch (step.type) {
      case "names":
        return isObject ? this.#pick(container, parent, step.names) : [];
      case "indexes":
        return isObject ? [] : this.#pick(container, parent, step.indexes);
      case "slice":
        if (isObject) return [];
        return range(container, parent, placeOf(step.start, length), placeOf(step.end, length), step.stride);
      default:
        return range(container, parent, 0, length, 1);
    }
  }

  #pick(container: Container, parent: Match, keys: readonly Key[]): Match[] {
    this.document.context.spend(keys.length * VISIT_FUEL);
    const children: Match[] = [];
    for (const key of keys) {
      const place = typeof key === "string" ? container.placeOf(key) : placeOf(key, container.length);
      if (place === undefined || place === container.length) continue;
      children.push({ value: container.valueAt(place), parent, key: container.isObject ? key : place });
    }
    return children;
  }

  *#holds(condition: Condition, value: Json): Steps<boolean> {
    if (this.document.pace.isDueAfter(TEST_FUEL)) yield;
    if (condition.type === "exists") return (yield* this.#valuesOf(condition.operand, value)).length > 0;
    if (condition.type === "compare") return yield* this.#compares(condition, value);
    const decisive = condition.type === "any";
    for (const part of condition.parts) {
      if ((yield* this.#holds(part, value)) === decisive) return decisive;
    }
    return !decisive;
  }

  /**
   * Whether a filter's comparison holds, which it does if it holds for any pair of its operands' values. `!=` is the
   * opposite of `==`.
   */
  *#compares({ operator, left, right }: Condition & { type: "compare" }, value: Json): Steps<boolean> {
    if (operator === "=~" && left.from === "literal") return false;
    const lefts = yield* this.#valuesOf(left, value);
    const rights = yield* this.#valuesOf(right, value);
    for (const a of lefts) {
      for (const b of rights) {
        if (yield* this.#relates(a, operator === "!=" ? "==" : operator, b)) return operator !== "!=";
      }
    }
    return operator === "!=";
  }

  *#relates(a: Json, operator: Exclude<Operator, "!=">, b: Json): Steps<boolean> {
    const { document } = this;
    if (operator === "==") return yield* areEqual(document, a, b, "by-value");
    if (document.pace.isDueAfter(VISIT_FUEL)) yield;
    if (operator === "=~") {
      if (kindOf(a) !== "string" || kindOf(b) !== "string") return false;
      return this.patterns.isFound(yield* document.bytesOf(b), yield* document.bytesOf(a));
    }
    const order = yield* compareScalars(document, a, b);
    if (order === undefined) return false;
    if (order === 0) return operator.endsWith("=");
    return operator.startsWith(order < 0 ? "<" : ">");
  }

  *#valuesOf(operand: Operand, current: Json): Steps<readonly Json[]> {
    if (operand.from === "literal") return [operand.value];
    const known = this.#constants?.get(operand);
    if (known !== undefined) return known;
    const start = operand.from === "@" ? current : this.root;
    if (operand.steps.length === 0) return [start];
    // As in Redis, the start of an operand is the `$` of the filters within it.
    const search = new Search(this.document, operand.steps, start, Infinity, this.patterns);
    yield* search.from(0, { value: start, parent: undefined, key: 0 });
    const values = search.matches.map(({ value }) => value);
    if (operand.from === "$") (this.#constants ??= new Map()).set(operand, values);
    return values;
  }
}

/** Yields the values of a container at the places from `from` to before `to`. */
export function* range(
  container: Container,
  parent: Match,
  from: number,
  to: number,
  stride: number,
): Generator<Match> {
  if (stride > 1) {
    for (let key = from; key < to; key += stride) yield { value: container.valueAt(key), parent, key };
    return;
  }
  let place = from;
  for (const item of container.items(from, to)) {
    yield { value: container.valueIn(item), parent, key: container.isObject ? nameOf(item) : place++ };
  }
}
