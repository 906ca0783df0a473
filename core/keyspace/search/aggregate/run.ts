/** FT.AGGREGATE: each slot runs the stages up to the first that needs all rows, and the merge runs the rest. */

import { Pace } from "../../pace.ts";
import type { Steps } from "../../steps.ts";
import { record } from "../info.ts";
import type { Row } from "../query/columns.ts";
import type { Matches } from "../query/matches.ts";
import type { Plan } from "../query/plan.ts";
import type { Order } from "../heap.ts";
import type { ReplyBuilder } from "../results/reply_builder.ts";
import { fieldsReply, longFieldsReply, packedRow, unpackedRow, valueIn } from "../results/rows.ts";
import { ChunkedList } from "../results/chunked_list.ts";
import { firstOf, ITEM_FUEL, merged, Top } from "../results/top.ts";
import { comparePackedSortValues } from "../values.ts";
import type { Fuel } from "../words.ts";
import { isTrue } from "./instructions.ts";
import { checkRowCount, Groups, type Keyed, type PackedGroup } from "./groups.ts";
import { type Arrangement, type Evaluation, type Pipeline, SCORE, type Stage } from "./pipeline.ts";

/** What one slot answers to FT.AGGREGATE: rows, or groups if it has begun a GROUPBY. */
export interface PartialAggregation {
  /** The number of rows before SORTBY or LIMIT has cut them. */
  readonly total: number;
  readonly rows: ChunkedList<Keyed>;
  readonly groups: ChunkedList<PackedGroup>;
}

/**
 * Returns the leading APPLY and FILTER stages, which each slot runs on its own results, and the stage after them, which
 * a slot can only begin. With KNN a slot runs no stage, since it cannot know which of its results are among the
 * nearest.
 */
function slotStagesOf({ query }: Plan, { stages }: Pipeline): [Evaluation[], Stage | undefined] {
  if (query.nearest !== undefined) return [[], undefined];
  const end = stages.findIndex(({ type }) => type !== "evaluate");
  return [(end < 0 ? stages : stages.slice(0, end)) as Evaluation[], stages[end]];
}

function* evaluate(pace: Pace, { expression, name }: Evaluation, row: Row): Steps<"kept" | "dropped"> {
  const evaluation = expression.start(row);
  let fuel = expression.fuel;
  while (!evaluation.isDone) {
    if (pace.isDueAfter(fuel + evaluation.advance())) yield;
    fuel = 0;
  }
  const value = evaluation.pop();
  if (name === undefined) return isTrue(value) ? "kept" : "dropped";
  row.set(name, value);
  return "kept";
}

function orderOf(fuel: Fuel, keys: Arrangement["keys"]): Order<Keyed> {
  return (a, b) => {
    for (const { property, isDescending } of keys) {
      fuel.spend((a.row.length + b.row.length) / 256);
      const order = comparePackedSortValues(valueIn(a.row, property), valueIn(b.row, property), isDescending);
      if (order !== 0) return order;
    }
    return a.key < b.key ? -1 : 1;
  };
}

/**
 * Runs the first stages of an FT.AGGREGATE on the matches in one slot's index. {@link mergeAggregations} combines the
 * results, and runs the rest.
 */
export function* aggregate(matches: Matches, plan: Plan, pipeline: Pipeline): Steps<PartialAggregation> {
  const { fuel } = matches.binding;
  const [evaluations, stage] = slotStagesOf(plan, pipeline);
  const groups = stage?.type === "group" ? new Groups(stage, fuel) : undefined;
  const top = stage?.type === "arrange"
    ? new Top(fuel, stage.offset + stage.count, orderOf(fuel, stage.keys))
    : undefined;
  const unsorted = new ChunkedList<Keyed>(fuel);
  const pace = new Pace(fuel);
  let total = 0;
  yield* matches.each(function* (document) {
    const row: Row = new Map();
    matches.addDistances(document, row);
    if (pipeline.hasScores) row.set(SCORE, matches.scoreOf(document));
    for (const field of pipeline.indexed) {
      const value = matches.indexedValueOf(document, field);
      if (value !== undefined) row.set(field.name, value);
    }
    if ((yield* matches.read(document, pipeline.columns, pipeline.loadsAll, row)) === "gone") return;
    for (const evaluation of evaluations) if ((yield* evaluate(pace, evaluation, row)) === "dropped") return;
    total++;
    if (groups !== undefined) return yield* groups.addRow(row);
    const keyed = { key: matches.keyOf(document), row: packedRow(row) };
    if (top === undefined) unsorted.push(keyed);
    else top.add(keyed);
    checkRowCount(top?.size ?? unsorted.length);
    if (top?.needsSpill) yield* top.spill();
  });
  return {
    total,
    rows: top === undefined ? unsorted : yield* sliceOf(fuel, yield* top.sorted()),
    groups: groups === undefined ? new ChunkedList(fuel) : yield* groups.packed(),
  };
}

/** Rows whose number is known. */
type Rows = Iterable<Keyed> & { readonly length: number };

/** The result of FT.AGGREGATE. */
export interface Aggregation {
  readonly rows: Rows;
  /** The number of rows before the last SORTBY or LIMIT has cut them. */
  readonly total: number;
}

/** Combines the results of all slots, and runs the remaining stages. */
export function* mergeAggregations(
  fuel: Fuel,
  plan: Plan,
  pipeline: Pipeline,
  parts: readonly PartialAggregation[],
): Steps<Aggregation> {
  const [{ length: done }, begun] = slotStagesOf(plan, pipeline);
  let rows = yield* rowsOf(fuel, plan, parts);
  let total = begun?.type === "arrange" ? parts.reduce((sum, part) => sum + part.total, 0) : undefined;
  for (const stage of pipeline.stages.slice(done)) {
    if (stage.type === "arrange") {
      if (stage !== begun) total = rows.length;
      const end = stage.offset + stage.count;
      const sorted = stage === begun
        ? yield* merged(fuel, parts.map((part) => part.rows), end, orderOf(fuel, stage.keys))
        : yield* sortedBy(fuel, stage, rows);
      rows = yield* sliceOf(fuel, sorted, stage.offset, end);
    } else if (stage.type === "evaluate") {
      rows = yield* evaluateAll(fuel, stage, rows);
    } else {
      const groups = new Groups(stage, fuel);
      for (const { row } of rows) yield* groups.addRow(unpackedRow(row));
      for (const part of stage === begun ? parts : []) yield* groups.addPacked(part.groups);
      rows = yield* groups.rows();
      total = undefined;
    }
  }
  return { rows, total: total ?? rows.length };
}

/** Adds rows of FT.AGGREGATE to a reply. */
export function* addRows(
  fuel: Fuel,
  rows: Iterable<Pick<Keyed, "row">>,
  builder: ReplyBuilder<unknown>,
): Steps<void> {
  const pace = new Pace(fuel);
  for (const { row } of rows) {
    const fields = row.some(Array.isArray) ? yield* longFieldsReply(fuel, row) : fieldsReply(row);
    builder.add(builder.protocol === 2 ? fields : record({ extra_attributes: fields, values: [] }));
    if (pace.isDueAfter(1 + row.length / 8)) yield* builder.pause();
  }
}

/**
 * Returns the results of FT.AGGREGATE that all slots have sent. With KNN it keeps only the nearest to the query
 * vector.
 */
function* rowsOf(
  fuel: Fuel,
  { query: { nearest } }: Plan,
  parts: readonly PartialAggregation[],
): Steps<Rows> {
  const rows: Rows = {
    length: parts.reduce((sum, part) => sum + part.rows.length, 0),
    [Symbol.iterator]: () => parts.values().flatMap((part) => part.rows),
  };
  checkRowCount(rows.length);
  if (nearest === undefined) return rows;
  const order = orderOf(fuel, [{ property: nearest.probe.alias!, isDescending: false }]);
  return yield* sliceOf(fuel, yield* firstOf(fuel, rows, nearest.count, order));
}

/** Sorts as many rows as the stage needs. A LIMIT without SORTBY keeps their order. */
function* sortedBy(fuel: Fuel, { keys, offset, count }: Arrangement, rows: Rows): Steps<Iterable<Keyed>> {
  return keys.length === 0 ? rows : yield* firstOf(fuel, rows, offset + count, orderOf(fuel, keys));
}

/** Runs an APPLY or FILTER, and returns the rows that are left. */
function* evaluateAll(fuel: Fuel, stage: Evaluation, rows: Rows): Steps<Rows> {
  const pace = new Pace(fuel);
  const kept = new ChunkedList<Keyed>(fuel);
  for (const keyed of rows) {
    const row = unpackedRow(keyed.row);
    if ((yield* evaluate(pace, stage, row)) === "kept") kept.push({ key: keyed.key, row: packedRow(row) });
    if (pace.isDueAfter(1 + row.size / 4)) yield;
  }
  return kept;
}

/** Collects the rows from position `start` to before `end`. */
function* sliceOf(fuel: Fuel, rows: Iterable<Keyed>, start = 0, end = Infinity): Steps<ChunkedList<Keyed>> {
  const pace = new Pace(fuel);
  const slice = new ChunkedList<Keyed>(fuel);
  let position = 0;
  for (const keyed of rows) {
    if (position === end) break;
    if (position >= start) slice.push(keyed);
    position++;
    if (pace.isDueAfter(ITEM_FUEL)) yield;
  }
  return slice;
}
