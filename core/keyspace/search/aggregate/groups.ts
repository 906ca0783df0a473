/** The groups of one GROUPBY, while rows or the groups of other slots are added. */

import { Pace } from "../../pace.ts";
import { asSteps, type Steps } from "../../steps.ts";
import { ROWS_MAX } from "../limits.ts";
import type { Row } from "../query/columns.ts";
import type { PackedRow } from "../results/rows.ts";
import { ChunkedList } from "../results/chunked_list.ts";
import { identityOf, type Packed, packed, unpacked, type Value } from "../values.ts";
import { type Fuel, refuse } from "../words.ts";
import { Identities } from "./identities.ts";
import type { Grouping } from "./pipeline.ts";
import type { State } from "./reducer.ts";

/** One group as it travels between slots: the `identityOf` the values that its rows share, and its packed states. */
export type PackedGroup = readonly [identity: string, states: Packed];

/**
 * One result of FT.AGGREGATE, with the string that breaks ties in sorting: its document's key, or the encoded values of
 * its GROUPBY group.
 */
export interface Keyed {
  readonly key: string;
  readonly row: PackedRow;
}

/** The most values of a reducer's state in one group that is sent. Only a state that is a list can be longer. */
const SENT_VALUES_MAX = 64;
/** The number of groups whose states exist as objects at one time. */
export const PARTITION_GROUPS = 4096;

/** Refuses an aggregation that would hold this many rows or groups. */
export function checkRowCount(count: number): void {
  if (count > ROWS_MAX) {
    refuse(`an aggregation holds at most ${ROWS_MAX} rows or groups; narrow it, or add LIMIT`);
  }
}

/**
 * Groups, numbered in the order in which they were first seen. Successive numbers form a _partition_. The rows of the
 * first partition are reduced as they come. Those of the others wait in chunked lists, and are reduced one partition
 * at a time.
 */
export class Groups {
  readonly #pace: Pace;
  readonly #identities: Identities;
  /** The reducers' states for each group of the first partition. */
  readonly #first: State[][] = [];
  /** For each later partition, the states that have been added, each with its group's place in the partition. */
  readonly #later: ChunkedList<readonly [place: number, states: Packed]>[] = [];

  constructor(private readonly grouping: Grouping, private readonly fuel: Fuel) {
    this.#pace = new Pace(fuel);
    this.#identities = new Identities(fuel);
  }

  /** Adds a row to its group. A row with a list among its values is added to one group for each element. */
  *addRow(row: Row): Steps<void> {
    const { properties, reducers } = this.grouping;
    const choices = properties.map((property): Value[] => {
      const value = row.get(property) ?? null;
      if (!Array.isArray(value)) return [value];
      return value.length === 0 ? [null] : value;
    });
    const combinations = choices.reduce((product, { length }) => product * length, 1);
    checkRowCount(combinations);
    for (let combination = 0; combination < combinations; combination++) {
      let rest = combination;
      const values = choices.map((choice) => {
        const value = choice[rest % choice.length]!;
        rest = Math.floor(rest / choice.length);
        return value;
      });
      this.#add(identityOf(values), reducers.map(({ reducer }) => reducer.stateOf(row)));
      if (this.#pace.isDueAfter(1 + (properties.length + reducers.length) / 4)) yield;
    }
  }

  /** Adds the groups of one slot. */
  *addPacked(groups: Iterable<PackedGroup>): Steps<void> {
    for (const [identity, states] of groups) {
      this.#add(identity, unpacked(states) as State[]);
      if (this.#pace.isDueAfter(4)) yield;
    }
  }

  /**
   * Returns the groups in the form in which they travel between slots. A long list of values is spread over several
   * groups with the same properties, so that none takes long to encode or to merge.
   */
  *packed(): Steps<ChunkedList<PackedGroup>> {
    const groups = new ChunkedList<PackedGroup>(this.fuel);
    const pace = this.#pace;
    yield* this.#each(function* (identity, states) {
      const longest = states.reduce((most, { length }) => Math.max(most, length), 1);
      for (let at = 0; at < longest; at += SENT_VALUES_MAX) {
        groups.push([identity, packed(states.map((state) => state.slice(at, at + SENT_VALUES_MAX)))]);
        if (pace.isDueAfter(1 + Math.min(longest, SENT_VALUES_MAX) / 8)) yield;
      }
    });
    return groups;
  }

  /** One row for each group. */
  *rows(): Steps<ChunkedList<Keyed>> {
    const { fuel, grouping: { properties, reducers } } = this;
    const rows = new ChunkedList<Keyed>(fuel);
    const pace = this.#pace;
    yield* this.#each(function* (identity, states) {
      const values: Packed[] = JSON.parse(identity);
      const row = new Map<string, Packed>(properties.map((property, i) => [property, values[i]!]));
      for (const [i, { name, reducer }] of reducers.entries()) {
        row.set(name, yield* asSteps(reducer.finish(states[i]!, fuel)));
      }
      rows.push({ key: identity, row: [...row].flat() });
      if (pace.isDueAfter(2 + row.size / 4)) yield;
    });
    return rows;
  }

  #add(identity: string, states: State[]): void {
    const number = this.#identities.numberOf(identity);
    checkRowCount(this.#identities.size);
    if (number < PARTITION_GROUPS) return this.#reduce(this.#first, number, states);
    const list = this.#later[Math.floor(number / PARTITION_GROUPS) - 1] ??= new ChunkedList(this.fuel, 0);
    list.push([number % PARTITION_GROUPS, packed(states)]);
  }

  /** Merges states into those of the group at this place of a partition. */
  #reduce(partition: State[][], place: number, added: State[]): void {
    const states = partition[place];
    if (states === undefined) {
      partition[place] = added;
      return;
    }
    added.forEach((state, i) => {
      if (state.length === 0) return;
      states[i] = states[i]!.length === 0
        ? state
        : this.grouping.reducers[i]!.reducer.merge(states[i]!, state);
    });
  }

  /** Calls `visit` for each group in order, with the states of all its rows. */
  *#each(visit: (identity: string, states: State[]) => Steps<void>): Steps<void> {
    let number = 0;
    const nextIdentity = () => this.#identities.at(number++);
    for (const states of this.#first) yield* visit(nextIdentity(), states);
    for (const list of this.#later) {
      const partition: State[][] = [];
      for (const [place, states] of list) {
        this.#reduce(partition, place, unpacked(states) as State[]);
        if (this.#pace.isDueAfter(1)) yield;
      }
      for (const states of partition) yield* visit(nextIdentity(), states);
    }
  }
}
