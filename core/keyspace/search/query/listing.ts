/** FT.SEARCH: each slot lists its first hits, and their lists are merged into the reply. */

import { Pace } from "../../json/work.ts";
import { doubleReply } from "../../redis/numbers.ts";
import type { Reply } from "../../redis/reply.ts";
import type { Steps } from "../../steps.ts";
import { record } from "../info.ts";
import {
  comparePackedSortValues,
  numberText,
  type Packed,
  packed,
  textOf,
  unpacked,
  unpackedNumber,
  type Value,
} from "../values.ts";
import type { Row } from "./columns.ts";
import type { Matches } from "./matches.ts";
import type { Listing, Plan } from "./plan.ts";
import { compareDistances } from "./scan.ts";
import type { ReplyBuilder } from "../results/reply_builder.ts";
import { fieldsReply, type PackedRow, packedRow } from "../results/rows.ts";
import { ChunkedList } from "../results/chunked_list.ts";
import { firstOf, ITEM_FUEL, merged, Top } from "../results/top.ts";
import type { Fuel } from "../words.ts";

/** The values by which a result of FT.SEARCH is sorted. */
interface Rank {
  readonly score: Packed;
  /** The value of the SORTBY field. Undefined without SORTBY, or if the document lacks the field. */
  readonly sortValue: Packed | undefined;
  /** The document's KNN distance, or 0 without KNN. */
  readonly distance: Packed;
}

/** A match whose document has not been loaded yet. */
interface Candidate extends Rank {
  readonly document: number;
}

/** One document in a slot's result of FT.SEARCH. */
interface Hit extends Rank {
  readonly key: string;
  readonly row: PackedRow;
}

/** What one slot answers to FT.SEARCH. */
export interface PartialListing {
  readonly total: number;
  /** The slot's first matches, in the order of the reply. */
  readonly hits: ChunkedList<Hit>;
}

/**
 * Compares two results by sort value or score, then by distance. Callers break ties by key, so that pages fit together
 * on any replica and with any number of slots.
 */
function compareRanks({ sort }: Listing, a: Rank, b: Rank): number {
  const order = sort
    ? comparePackedSortValues(a.sortValue, b.sortValue, sort.isDescending)
    : unpackedNumber(b.score) - unpackedNumber(a.score);
  return order || compareDistances(a, b) || 0;
}

function compareKeys(a: Hit, b: Hit): number {
  return a.key < b.key ? -1 : 1;
}

/**
 * Returns one slot's best matches for an FT.SEARCH: those that may fall within its LIMIT once all slots' results are
 * merged.
 */
export function* list(matches: Matches, plan: Plan, listing: Listing): Steps<PartialListing> {
  const { sort, offset, count } = listing;
  const { fuel, pace, tables: { keys } } = matches.binding;
  const { nearest } = plan.query;
  const isNearestFirst = sort?.column.identifier === nearest?.probe.alias && sort?.isDescending === false;
  // Other slots may have nearer documents, which push any of these out. So in another order all of them are needed.
  const kept = nearest === undefined || isNearestFirst ? offset + count : nearest.count;
  const top = new Top<Candidate>(
    fuel,
    kept,
    (a, b) => compareRanks(listing, a, b) || keys.texts.compare(a.document, b.document),
  );
  const field = sort?.field;
  const isIndexed = field !== undefined && (field.type === "NUMERIC" || field.flags.includes("SORTABLE"));
  let total = 0;
  yield* matches.each((document) => {
    total++;
    if (kept === 0) return;
    let sortValue: Value | undefined;
    if (isIndexed) sortValue = matches.indexedValueOf(document, field);
    else if (sort?.column.from === "distance") {
      sortValue = matches.distanceOf(document, sort.column.identifier);
    }
    // A null in JSON is not indexed, but sorts before all numbers.
    const needsDocument = field !== undefined && !field.flags.includes("SORTABLE");
    if (needsDocument && sortValue === undefined) return addLoaded(matches, listing, document, top);
    top.add(candidateOf(matches, document, sortValue));
    if (top.needsSpill) return top.spill();
  });
  const hits = new ChunkedList<Hit>(fuel);
  for (const { document, score, sortValue, distance } of yield* top.sorted()) {
    const row: Row = new Map();
    if (listing.hasContent && count > 0) {
      const isWhole = listing.columns === undefined;
      if (isWhole) matches.addDistances(document, row);
      if (isWhole && sortValue !== undefined) row.set(sort!.column.name, unpacked(sortValue));
      if ((yield* matches.read(document, listing.columns ?? [], isWhole, row)) === "gone") {
        total--;
        continue;
      }
    }
    hits.push({ key: matches.keyOf(document), score, sortValue, distance, row: packedRow(row) });
    if (pace.isDueAfter(ITEM_FUEL)) yield;
  }
  return { total, hits };
}

function candidateOf(matches: Matches, document: number, sortValue: Value | undefined): Candidate {
  return {
    document,
    score: packed(matches.scoreOf(document)),
    sortValue: sortValue === undefined ? undefined : packed(sortValue),
    distance: packed(matches.nearnessOf(document)),
  };
}

/** Loads a match's document to read its SORTBY value, which the index does not hold, and adds the match to `top`. */
function* addLoaded(matches: Matches, { sort }: Listing, document: number, top: Top<Candidate>): Steps<void> {
  const row: Row = new Map();
  yield* matches.read(document, [sort!.column], false, row);
  top.add(candidateOf(matches, document, row.get(sort!.column.name)));
  if (top.needsSpill) yield* top.spill();
}

/** Adds the results of FT.SEARCH to `builder`, and returns the number of all matches. */
export function* mergeListings(
  fuel: Fuel,
  plan: Plan,
  listing: Listing,
  parts: readonly PartialListing[],
  builder: ReplyBuilder<unknown>,
): Steps<number> {
  const pace = new Pace(fuel);
  let position = 0;
  for (const hit of parts.length === 1 ? parts[0]!.hits : yield* mergeHits(fuel, plan, listing, parts)) {
    if (position === listing.offset + listing.count) break;
    if (position >= listing.offset) addHit(listing, hit, builder);
    position++;
    if (pace.isDueAfter(1 + hit.row.length / 8)) yield* builder.pause();
  }
  const total = parts.reduce((sum, part) => sum + part.total, 0);
  return Math.min(total, plan.query.nearest?.count ?? Infinity);
}

/** Returns the hits of several slots in the order of the reply, up to the end of its LIMIT. */
function* mergeHits(
  fuel: Fuel,
  { query: { nearest } }: Plan,
  listing: Listing,
  parts: readonly PartialListing[],
): Steps<Iterable<Hit>> {
  const end = listing.offset + listing.count;
  const order = (a: Hit, b: Hit) => compareRanks(listing, a, b) || compareKeys(a, b);
  const runs = parts.map(({ hits }) => hits);
  if (nearest === undefined) return yield* merged(fuel, runs, end, order);
  const all = runs.values().flatMap((hits) => hits);
  const near = yield* firstOf(
    fuel,
    all,
    nearest.count,
    (a, b) => compareDistances(a, b) || compareKeys(a, b),
  );
  return yield* firstOf(fuel, near, end, order);
}

function addHit(listing: Listing, { key, score, sortValue, row }: Hit, builder: ReplyBuilder<unknown>): void {
  const cells: Record<string, Reply> = { id: key };
  if (listing.hasScores) cells.score = doubleReply(unpackedNumber(score));
  if (listing.hasSortKeys) cells.sortkey = sortKeyOf(unpacked(sortValue ?? null));
  if (listing.hasContent) cells.extra_attributes = fieldsReply(row);
  if (builder.protocol === 3) builder.add(record({ ...cells, values: [] }));
  else for (const name in cells) builder.add(cells[name]!);
}

function sortKeyOf(value: Value): Reply {
  if (value === null) return null;
  return typeof value === "number" ? `#${numberText(value, 17)}` : `$${textOf(value)}`;
}
