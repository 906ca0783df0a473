/** What other directories use of the search engine, and the phases of a query. */

import type { Steps } from "../steps.ts";
import { aggregate, type PartialAggregation } from "./aggregate/run.ts";
import type { IndexSnapshot } from "./index/versions.ts";
import { Binding, type TermStatistics } from "./query/binding.ts";
import { list, type Paging, type PartialListing } from "./query/listing.ts";
import { Matches, type Source } from "./query/matches.ts";
import type { Plan } from "./query/plan.ts";
import { listTags, type PartialTags } from "./query/tag_values.ts";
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
  reportedTuning,
} from "./definition.ts";
export { type Document, READING_LIMITS } from "./documents.ts";
export { IndexFilter } from "./filter.ts";
export { DueKeys } from "./index/due_keys.ts";
export { estimateBytes, isIndexable, SearchIndex } from "./index/search_index.ts";
export type { CursorCounts, IndexStatistics, LeftOut } from "./index/statistics.ts";
export type { IndexSnapshot } from "./index/versions.ts";
export { addsFieldsTo, canRunOn } from "./query/altered.ts";
export { infoReply } from "./info.ts";
export { type Language, LANGUAGES } from "./language_names.ts";
export { CURSOR_IDLE_MS_MAX, CURSORS_MAX, DOCUMENT_SHARE, ROWS_MAX } from "./limits.ts";
export { sumStatistics, type TermStatistics } from "./query/binding.ts";
export type { Source } from "./query/matches.ts";
export { cursorOf, type Listing, type Plan, planQuery, timedOut, VALKEY_OPTION } from "./query/plan.ts";
export type { CursorOptions } from "./aggregate/pipeline.ts";
export { addRows, type Aggregation, mergeAggregations } from "./aggregate/run.ts";
export { addHits, loadRow, type Page, pageOf } from "./query/listing.ts";
export { BytesBuilder, type ReplyBuilder, ValueBuilder } from "./results/reply_builder.ts";
export { mergeTags } from "./query/tag_values.ts";
export { ChunkedList } from "./results/chunked_list.ts";
export type { Fuel } from "./words.ts";

/** One slot's result of a query. It consists of numbers and chunked lists, so it can be sent to another node. */
export type PartialResult = PartialListing | PartialAggregation | PartialTags;

/**
 * Counts the documents of one slot's index, their total length, and how many have each term of the query. Scores need
 * these counts, summed over all slots.
 */
export function* termStatistics(fuel: Fuel, snapshot: IndexSnapshot, plan: Plan): Steps<TermStatistics> {
  const binding = new Binding(fuel, snapshot, plan);
  const terms = binding.counts = {};
  yield* binding.bind(plan.query.root);
  return { documents: snapshot.size, totalLength: snapshot.totalLength, terms };
}

/** Runs the plan on one index, which must have the fields that the plan needs. `statistics` are those of all slots. */
export function* execute(
  fuel: Fuel,
  snapshot: IndexSnapshot,
  plan: Plan,
  source: Source,
  statistics?: TermStatistics,
  paging?: Paging,
): Steps<PartialResult> {
  const { query, output } = plan;
  const binding = new Binding(fuel, snapshot, plan, statistics);
  if ("tagField" in output) return yield* listTags(binding, output, source);
  const matches = new Matches(binding, plan, yield* binding.bind(query.root), source);
  return "stages" in output
    ? yield* aggregate(matches, plan, output)
    : yield* list(matches, plan, output, paging);
}
