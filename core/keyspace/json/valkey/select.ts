/** Finds the values that a path has selected at a Valkey. Its filters, slices and negative indexes are not Redis'. */

import type { Steps } from "../../steps.ts";
import { compareScalars } from "../compare.ts";
import type { Container } from "../containers.ts";
import type { JsonDocument } from "../document.ts";
import { locationOf } from "../editor.ts";
import { type Key, type Match, range } from "../select.ts";
import { isContainer, type Json, kindOf } from "../text.ts";
import type { Comparison, Test, ValkeyCondition, ValkeyStep } from "./path.ts";

const VISIT_FUEL = 0.5;

/** The matches of a path. Valkey changes a value only once, so each is there once, even if the path reaches it twice. */
export function* selectAsValkey(document: JsonDocument, steps: readonly ValkeyStep[]): Steps<Match[]> {
  const search = new ValkeySearch(document, steps);
  yield* search.from(0, { value: document.root, parent: undefined, key: 0 });
  return [...search.matches.values()];
}

class ValkeySearch {
  /** The matches, by their locations. */
  readonly matches = new Map<string, Match>();
  /** A cache of the values of operands that are paths. */
  readonly #constants = new Map<readonly ValkeyStep[], Json | undefined>();

  constructor(private readonly document: JsonDocument, private readonly steps: readonly ValkeyStep[]) {}

  /** Applies the steps from `index` on to the value of `match`. */
  *from(index: number, match: Match): Steps<void> {
    const { document } = this;
    const step = this.steps[index];
    if (document.pace.isDueAfter(VISIT_FUEL)) yield;
    if (step === undefined) return void this.matches.set((yield* locationOf(document, match)).join(), match);
    if (step.type === "malformed") throw step.error;
    if (step.type === "root") {
      return match.parent === undefined ? yield* this.from(index + 1, match) : undefined;
    }
    // A filter tests the elements of an array, but any other value itself.
    if (step.type === "filter" && kindOf(match.value) !== "array") {
      if (yield* this.#holds(step.condition, match.value, false)) yield* this.from(index + 1, match);
      return;
    }
    if (!isContainer(match.value)) return;
    if (step.type === "descendants") yield* this.from(index + 1, match);
    for (const child of childrenOf(document.open(match.value), match, step)) {
      if (step.type === "filter" && !(yield* this.#holds(step.condition, child.value, true))) continue;
      yield* this.from(step.type === "descendants" ? index : index + 1, child);
    }
  }

  *#holds(condition: ValkeyCondition, value: Json, isElement: boolean): Steps<boolean> {
    if (this.document.pace.isDueAfter(VISIT_FUEL)) yield;
    if (condition.type === "test") {
      const { element, comparison } = condition;
      if (element !== undefined && !isElement) return false;
      for (const subject of this.#subjects(condition, value)) {
        if (comparison === undefined || (yield* this.#compares(subject, comparison))) return true;
      }
      return false;
    }
    const decisive = condition.type === "any";
    for (const part of condition.parts) {
      if ((yield* this.#holds(part, value, isElement)) === decisive) return decisive;
    }
    return !decisive;
  }

  /** Yields the values that a test is about, given that of `@`. */
  *#subjects({ name, element }: Test, value: Json): Generator<Json> {
    const { document } = this;
    if (name === undefined) return yield value;
    if (!isContainer(value)) return;
    const [member] = pick(document.open(value), undefined, [name]);
    if (member === undefined) return;
    if (element === undefined) return yield member.value;
    if (kindOf(member.value) !== "array") return;
    const array = document.open(member.value);
    const elements = element === "any"
      ? range(array, member, 0, array.length, 1)
      : pick(array, member, [element]);
    for (const { value } of elements) yield value;
  }

  /** Whether a comparison holds. None does between different types, not even `!=`, and nulls have no order. */
  *#compares(subject: Json, { signs, operand }: Comparison): Steps<boolean> {
    if (this.document.pace.isDueAfter(VISIT_FUEL)) yield;
    const other = typeof operand === "string" ? operand : yield* this.#constant(operand);
    if (other === undefined || (other === "null" && signs.length > 1)) return false;
    const order = yield* compareScalars(this.document, subject, other);
    return order !== undefined && signs.includes(Math.sign(order));
  }

  *#constant(steps: readonly ValkeyStep[]): Steps<Json | undefined> {
    if (!this.#constants.has(steps)) {
      this.#constants.set(steps, (yield* selectAsValkey(this.document, steps))[0]?.value);
    }
    return this.#constants.get(steps);
  }
}

function childrenOf(container: Container, parent: Match, step: ValkeyStep): Iterable<Match> {
  if (step.type === "names") return pick(container, parent, step.names);
  if (step.type === "indexes") return pick(container, parent, step.indexes);
  if (step.type === "slice") return pick(container, parent, indexesOf(step, container.length));
  return range(container, parent, 0, container.length, 1);
}

/** Yields the values that have these names or indexes. An index before the start selects nothing. */
function* pick(container: Container, parent: Match | undefined, keys: Iterable<Key>): Generator<Match> {
  const { isObject, length } = container;
  for (const key of keys) {
    if (isObject !== (typeof key === "string")) return;
    const place = typeof key === "string" ? container.placeOf(key) ?? length : fromEnd(key, length);
    if (place >= 0 && place < length) {
      yield { value: container.valueAt(place), parent, key: isObject ? key : place };
    }
  }
}

function* indexesOf(
  { start, end, stride }: ValkeyStep & { type: "slice" },
  length: number,
): Generator<number> {
  const bounded = (index: number) => Math.max(0, Math.min(length, fromEnd(index, length)));
  const to = bounded(end);
  for (let at = bounded(start); stride > 0 ? at < to : at > to; at += stride) yield at;
}

function fromEnd(index: number, length: number): number {
  return index < 0 ? length + index : index;
}
