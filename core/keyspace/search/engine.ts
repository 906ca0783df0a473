/** What other directories use of the search engine, and the phases of a query. */

import { assert } from "../../platform/assert.ts";
import type { Steps } from "../steps.ts";
import { aggregate, type PartialAggregation } from "./aggregate/run.ts";
import { IndexChanged, type SearchIndex } from "./index/search_index.ts";
import { Binding, type TermStatistics } from "./query/binding.ts";
import { list, type Paging, type PartialListing } from "./query/listing.ts";
import { Matches, type Source } from "./query/matches.ts";
import type { Plan } from "./query/plan.ts";
import type { Fuel } from "./words.ts";

export {
  covers,
  createWords,
  definingCalls,
  type Definition,
  type Field,
  parseAlter,
  parseCreate,
  parseStored,
} from "./definition.ts";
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
export { type Listing, type Plan, planQuery, timedOut } from "./query/plan.ts";
export { mergeAggregations } from "./aggregate/run.ts";
export { addHits, loadRow, type Page, pageOf } from "./query/listing.ts";
export { BytesBuilder, type ReplyBuilder, ValueBuilder } from "./results/reply_builder.ts";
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
export function* termStatistics(
  fuel: Fuel,
  index: SearchIndex,
  plan: Plan,
): Steps<TermStatistics> {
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
  paging?: Paging,
): Steps<PartialResult> {
  return atOneMoment(index, run(fuel, index, plan, source, statistics, paging));
}

function* run(
  fuel: Fuel,
  index: SearchIndex,
  plan: Plan,
  source: Source,
  statistics: TermStatistics | undefined,
  paging: Paging | undefined,
): Steps<PartialResult> {
  const { query, output } = plan;
  const binding = new Binding(fuel, index, plan, statistics);
  const matches = new Matches(binding, plan, yield* binding.bind(query.root), source);
  return "stages" in output
    ? yield* aggregate(matches, plan, output)
    : yield* list(matches, plan, output, paging);
}
