/** The reducers of GROUPBY. Each slot reduces its own rows, and the states of the slots are merged. */

import { Pace } from "../../pace.ts";
import { andThen, type Steps } from "../../steps.ts";
import { firstOf, ITEM_FUEL } from "../results/top.ts";
import { compareSortValues, numberOf, type Packed, packed, unpackedNumber, type Value } from "../values.ts";
import { amountOf, type Fuel, refuse, shown, unsupported } from "../words.ts";
import { distinctCount, distinctList } from "./distinct.ts";
import type { Reducer, State } from "./reducer.ts";

function append(a: State, b: State): State {
  for (const value of b) a.push(value);
  return a;
}

/**
 * Builds a REDUCE function, such as SUM, over the numeric values of one property. Its partial results are lists of
 * numbers.
 */
function ofNumbers(
  property: string,
  stateOf: (number: number) => number[],
  merge: (a: number[], b: number[]) => State,
  finish: (state: number[], fuel: Fuel) => Value | Steps<Value>,
): Reducer {
  return {
    properties: [property],
    stateOf(row) {
      const number = numberOf(row.get(property));
      return number === undefined ? [] : stateOf(number);
    },
    merge: (a, b) => merge(a as number[], b as number[]),
    finish: (state, fuel) => andThen(finish(state as number[], fuel), packed),
  };
}

const sums = (a: number[], b: number[]) => a.map((number, i) => number + b[i]!);
const alone = (number: number) => [number];

/** Merges two counts, means, and sums of squared deviations, by the formula of Chan, Golub and LeVeque. */
function mergeMoments([m, meanA, squaresA]: number[], [n, meanB, squaresB]: number[]): number[] {
  const count = m! + n!;
  const gap = meanB! - meanA!;
  return [count, meanA! + gap * n! / count, squaresA! + squaresB! + gap * gap * m! * n! / count];
}

function* quantile(numbers: number[], share: number, fuel: Fuel): Steps<Value> {
  const rank = Math.max(1, Math.ceil(share * numbers.length));
  const pace = new Pace(fuel);
  const order = (a: Packed, b: Packed) => unpackedNumber(a) - unpackedNumber(b) || 0;
  let last = NaN;
  for (const number of yield* firstOf(fuel, numbers.values().map(packed), rank, order)) {
    last = unpackedNumber(number);
    if (pace.isDueAfter(ITEM_FUEL)) yield;
  }
  return last;
}

function firstValue(property: string, [by, sorted, direction = "ASC", ...rest]: readonly string[]): Reducer {
  const isWellFormed = by?.toUpperCase() === "BY" && sorted !== undefined && /^(asc|desc)$/i.test(direction);
  if ((by !== undefined && !isWellFormed) || rest.length > 0) refuse("Bad arguments for FIRST_VALUE");
  const order = sorted === undefined ? undefined : propertyOf(sorted);
  const isDescending = direction.toUpperCase() === "DESC";
  return {
    properties: order === undefined ? [property] : [property, order],
    stateOf: (row) => [row.get(property) ?? null, order === undefined ? null : row.get(order) ?? null],
    merge: (a, b) => compareSortValues(a[1] ?? undefined, b[1] ?? undefined, isDescending) <= 0 ? a : b,
    finish: (state) => packed(state[0] ?? null),
  };
}

/** The name in an argument, which may begin with `@`. */
export function propertyOf(word: string): string {
  return word.startsWith("@") ? word.slice(1) : word;
}

/** The reducer with this name in upper case. */
export function reducerOf(name: string, args: readonly string[]): Reducer {
  const expect = (count: number) => {
    if (args.length !== count) refuse(`Bad arguments for ${name}: it takes ${count}`);
    return propertyOf(args[0] ?? "");
  };
  switch (name) {
    case "COUNT":
      expect(0);
      return {
        properties: [],
        stateOf: () => [1],
        merge: (a, b) => sums(a as number[], b as number[]),
        finish: (state) => state[0]!,
      };
    case "SUM":
      return ofNumbers(expect(1), alone, sums, ([sum]) => sum ?? NaN);
    case "AVG":
      return ofNumbers(expect(1), (number) => [number, 1], sums, ([sum, count]) => sum! / count!);
    case "MIN":
      return ofNumbers(expect(1), alone, (a, b) => a[0]! <= b[0]! ? a : b, ([min]) => min ?? Infinity);
    case "MAX":
      return ofNumbers(expect(1), alone, (a, b) => a[0]! >= b[0]! ? a : b, ([max]) => max ?? -Infinity);
    case "STDDEV": {
      const finish = ([count = 0, , squares]: number[]) => count < 2 ? 0 : Math.sqrt(squares! / (count - 1));
      return ofNumbers(expect(1), (number) => [1, number, 0], mergeMoments, finish);
    }
    case "QUANTILE": {
      // A third argument sizes Redis' sample. This quantile is exact.
      const property = expect(args.length === 3 ? 3 : 2);
      const share = amountOf(args[1]!, name);
      if (share > 1) refuse("Percentage must be between 0.0 and 1.0");
      return ofNumbers(property, alone, append, (numbers, fuel) => quantile(numbers, share, fuel));
    }
    case "COUNT_DISTINCT":
    case "COUNT_DISTINCTISH":
      return distinctCount(expect(1));
    case "TOLIST":
      return distinctList(expect(1));
    case "FIRST_VALUE":
      return firstValue(propertyOf(args[0] ?? expect(1)), args.slice(1));
    default:
      unsupported(`the reducer ${shown(name)}`);
  }
}
