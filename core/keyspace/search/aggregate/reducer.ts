/** What GROUPBY needs of a reducer. */

import type { Steps } from "../../steps.ts";
import type { Row } from "../query/columns.ts";
import type { Packed, Value } from "../values.ts";
import type { Fuel } from "../words.ts";

/** A reducer's partial result for some rows of a group. It is empty if none of them has had a value. */
export type State = Value[];

/** The function of one REDUCE clause, such as SUM. */
export interface Reducer {
  /** The names of the properties that the reducer reads. */
  readonly properties: readonly string[];
  stateOf(row: Row): State;
  /** Combines the partial results for two subsets of a group's rows. Neither is empty, and `a` may be changed. */
  merge(a: State, b: State): State;
  finish(state: State, fuel: Fuel): Packed | Steps<Packed>;
}
