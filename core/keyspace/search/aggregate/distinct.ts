/**
 * The reducers COUNT_DISTINCT and TOLIST, which need all values of a group. Their state is a list of texts, each with
 * the JSON of several values, so that a million values are not a million objects.
 */

import { Pace } from "../../pace.ts";
import type { Steps } from "../../steps.ts";
import { identityOf, type Packed } from "../values.ts";
import type { Fuel } from "../words.ts";
import { Identities } from "./identities.ts";
import type { Reducer, State } from "./reducer.ts";

/** A text of a state takes further values until it is this long. */
const TEXT_BYTES = 256;
/** What stands between the values of a text. JSON has no raw line break. */
const SEPARATOR = "\n";
/** The fuel of a group, beyond that of its values. */
const GROUP_FUEL = 4;

/** The reducer COUNT_DISTINCT. It does not count null. */
export function distinctCount(property: string): Reducer {
  return {
    properties: [property],
    stateOf(row) {
      const value = row.get(property) ?? null;
      return value === null ? [] : [identityOf(value)];
    },
    merge,
    finish: (state, fuel) => eachDistinct(state, fuel, () => {}),
  };
}

/** The reducer TOLIST. A value that is a list adds each of its elements. */
export function distinctList(property: string): Reducer {
  return {
    properties: [property],
    stateOf(row) {
      const value = row.get(property);
      if (value === undefined) return [];
      return Array.isArray(value) ? value.map(identityOf) : [identityOf(value)];
    },
    merge,
    *finish(state, fuel) {
      const list: Packed[] = [];
      yield* eachDistinct(state, fuel, (identity) => list.push(JSON.parse(identity)));
      return list;
    },
  };
}

function merge(state: State, added: State): State {
  for (const text of added) {
    const last = state.at(-1) as string;
    // Unlike `+`, `join` makes one flat string.
    if (last.length < TEXT_BYTES) state[state.length - 1] = [last, text].join(SEPARATOR);
    else state.push(text);
  }
  return state;
}

/** Calls `visit` once with the JSON of each different value of a state, and returns their number. */
function* eachDistinct(state: State, fuel: Fuel, visit: (identity: string) => void): Steps<number> {
  const pace = new Pace(fuel);
  const seen = new Identities(fuel);
  fuel.spend(GROUP_FUEL);
  for (const text of state as string[]) {
    for (const identity of text.split(SEPARATOR)) {
      const { size } = seen;
      if (seen.numberOf(identity) === size) visit(identity);
      if (pace.isDueAfter(1)) yield;
    }
  }
  return seen.size;
}
