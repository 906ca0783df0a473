/** What other directories use of the search engine, and the phases of a query. */

import { assert } from "../../platform/assert.ts";
import { isSteps, type Steps } from "../steps.ts";
import { aggregate, mergeAggregations, type PartialAggregation } from "./aggregate/run.ts";
import { IndexChanged, type SearchIndex } from "./index/search_index.ts";
import { Binding, type TermStatistics } from "./query/binding.ts";
import { list, mergeListings, type PartialListing } from "./query/listing.ts";
import { Matches, type Source } from "./query/matches.ts";
import type { Plan } from "./query/plan.ts";
import type { ReplyBuilder } from "./results/reply_builder.ts";
import type { Fuel } from "./words.ts";

export { covers, createWords, type Definition, type Field, parseAlter, parseCreate } from "./definition.ts";
export { type Document, READING_LIMITS } from "./documents.ts";
export { DueKeys } from "./index/due_keys.ts";
export {
  estimateBytes,
  IndexChanged,
  type IndexStatistics,
  isIndexable,
  SearchIndex,
} from "./index/search_index.ts";
export { infoReply } from "./info.ts";
export { sumStatistics, type TermStatistics } from "./query/binding.ts";
export type { Source } from "./query/matches.ts";
export { type Plan, planQuery } from "./query/plan.ts";
export { BytesBuilder, ValueBuilder } from "./results/reply_builder.ts";
export { ChunkedList } from "./results/chunked_list.ts";
export type { Fuel } from "./words.ts";

/** One slot's result of a query. It consists of numbers and chunked lists, so it can be sent to another node. */
export type PartialResult = PartialListing | PartialAggregation;

/** Runs pausable work that reads a search index. Throws {@link IndexChanged} if the index changes during a pause. */
function* atOneMoment<T>(index: SearchIndex, steps: Steps<T>): Steps<T> {
  const { version } = index;
  assert(!index.isChanging, "a query begins between two changes of its index");
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
    yield;
    if (index.version !== version) throw new IndexChanged("the index has changed during a query");
  }
}

/**
 * Counts the documents of one slot's index, their total length, and how many have each term of the query. Scores need
 * these counts, summed over all slots.
 */
export function* termStatistics(fuel: Fuel, index: SearchIndex, plan: Plan): Steps<TermStatistics> {
  const binding = new Binding(fuel, index, plan);
  const terms = binding.counts = {};
  yield* atOneMoment(index, binding.bind(plan.query.root));
  return { documents: index.tables.keys.size, totalLength: index.tables.totalLength, terms };
}

/** Runs the plan on one index, which must have the plan's definition. `statistics` are those of all slots. */
export function execute(
  fuel: Fuel,
  index: SearchIndex,
  plan: Plan,
  source: Source,
  statistics?: TermStatistics,
): Steps<PartialResult> {
  return atOneMoment(index, run(fuel, index, plan, source, statistics));
}

function* run(
  fuel: Fuel,
  index: SearchIndex,
  plan: Plan,
  source: Source,
  statistics: TermStatistics | undefined,
): Steps<PartialResult> {
  const { query, output } = plan;
  const binding = new Binding(fuel, index, plan, statistics);
  const matches = new Matches(binding, plan, yield* binding.bind(query.root), source);
  return "stages" in output ? yield* aggregate(matches, plan, output) : yield* list(matches, plan, output);
}

/** The reply of the command, from what {@link execute} has returned for each slot. */
export function* mergeResults<R>(
  fuel: Fuel,
  plan: Plan,
  parts: readonly PartialResult[],
  builder: ReplyBuilder<R>,
): Steps<R> {
  const total = "stages" in plan.output
    ? yield* mergeAggregations(fuel, plan, plan.output, parts as PartialAggregation[], builder)
    : yield* mergeListings(fuel, plan, plan.output, parts as PartialListing[], builder);
  const reply = builder.finish(total);
  return isSteps(reply) ? yield* reply : reply;
}
