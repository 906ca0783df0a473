/** FT.TAGVALS: each slot sorts the tags of its documents, and their lists are merged into the reply. */

import { Pace } from "../../pace.ts";
import type { Steps } from "../../steps.ts";
import { spellingMark } from "../index/marks.ts";
import type { Postings } from "../index/postings.ts";
import { ROWS_MAX } from "../limits.ts";
import { ChunkedList } from "../results/chunked_list.ts";
import type { ReplyBuilder } from "../results/reply_builder.ts";
import { ITEM_FUEL, merged, Top } from "../results/top.ts";
import { hasSigma } from "../text.ts";
import { type Fuel, refuse } from "../words.ts";
import type { Binding } from "./binding.ts";
import { TEST_FUEL } from "./matchers.ts";
import type { Source } from "./matches.ts";
import type { TagValues } from "./plan.ts";

const BYTES_PER_FUEL = 128;
/** Copying this many postings costs 1 fuel. */
const POSTINGS_PER_FUEL = 512;

/** What one slot answers to FT.TAGVALS. */
export interface PartialTags {
  /** The different tags, in the order of their bytes. */
  readonly tags: ChunkedList<string>;
}

function compareTags(a: string, b: string): number {
  return a < b ? -1 : Number(a > b);
}

function checkCount(count: number): void {
  if (count > ROWS_MAX) {
    refuse(`FT.TAGVALS lists at most ${ROWS_MAX} tags; use FT.AGGREGATE with a narrower query`);
  }
}

/** Lists the tags of those documents in one slot's snapshot that the source admits. */
export function* listTags(binding: Binding, { tagField }: TagValues, source: Source): Steps<PartialTags> {
  const { fuel, pace } = binding;
  const postings = binding.indexOf(tagField).tags!;
  const top = new Top(fuel, Infinity, compareTags);
  let hasSpellings = false;
  function* add(tag: string): Steps<void> {
    top.add(tag);
    checkCount(top.size);
    if (top.needsSpill) yield* top.spill();
  }
  yield* eachVisibleTerm(binding, source, postings, "", function* (tag) {
    if (hasSigma(tag) && !tagField.flags.includes("CASESENSITIVE")) hasSpellings = true;
    else yield* add(tag);
  });
  if (hasSpellings) {
    yield* eachVisibleTerm(binding, source, binding.tables.marks, spellingMark(postings.name, ""), add);
  }
  const tags = new ChunkedList<string>(fuel);
  for (const tag of yield* top.sorted()) {
    tags.push(tag);
    if (pace.isDueAfter(ITEM_FUEL)) yield;
  }
  return { tags };
}

/** Visits each term with this prefix that an admitted document of the snapshot has, without the prefix. */
function* eachVisibleTerm(
  binding: Binding,
  source: Source,
  postings: Postings,
  prefix: string,
  visit: (text: string) => Steps<void>,
): Steps<void> {
  const { fuel, pace } = binding;
  const { texts, end } = postings.terms;
  for (let term = 1; term < end; term++) {
    if (pace.isDueAfter(ITEM_FUEL + postings.countOf(term) / POSTINGS_PER_FUEL)) yield;
    if (postings.countOf(term) === 0 || !texts.startsWith(term, prefix)) continue;
    // The postings may change during a pause. A term keeps its ID for as long as a document of the snapshot has it.
    if (!(yield* isAnyVisible(binding, source, postings.documentsOf(term).slice()))) continue;
    fuel.spend(texts.lengthOf(term) / BYTES_PER_FUEL);
    yield* visit(texts.get(term).slice(prefix.length));
  }
}

function* isAnyVisible(
  { snapshot, tables, pace }: Binding,
  source: Source,
  documents: Uint32Array,
): Steps<boolean> {
  for (const document of documents) {
    if (snapshot.has(document) && source.admits?.(tables.keys.texts.get(document)) !== false) return true;
    if (pace.isDueAfter(8 * TEST_FUEL)) yield;
  }
  return false;
}

/** Adds the tags of all slots to `builder`, each once. */
export function* mergeTags(
  fuel: Fuel,
  parts: readonly PartialTags[],
  builder: ReplyBuilder<unknown>,
): Steps<void> {
  const pace = new Pace(fuel);
  let last: string | undefined;
  let count = 0;
  for (const tag of yield* merged(fuel, parts.map(({ tags }) => tags), Infinity, compareTags)) {
    if (pace.isDueAfter(ITEM_FUEL)) yield* builder.pause();
    if (tag === last) continue;
    checkCount(++count);
    builder.add(tag);
    last = tag;
  }
}
