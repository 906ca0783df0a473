/** Builds the rows of a new key from its items, without running commands. They have the format that commands give them. */

import type { Item, Part } from "../transit/parts.ts";
import { newBytes, newFloats, writeBinary } from "../../platform/bytes.ts";
import type { Context } from "../context.ts";
import { encodedValue } from "../drafts.ts";
import { sortedOrder } from "../order.ts";
import { flipped, MemberEntries, MemberList } from "../tree/member_list.ts";
import { doubleOf } from "../protocol/numbers.ts";
import { type Row, RowType } from "../rows.ts";
import type { Steps } from "../steps.ts";
import { flatBytesMax } from "../thresholds.ts";
import { capacityOf } from "../tree/capacity.ts";
import { Collection, encodeHead } from "../tree/collection.ts";
import { HASH_BYTES, HASHED, hashOf, hashOfBytes, isShort, LISTED_MAX } from "../tree/member_map.ts";
import { writeUint32 } from "../tree/page.ts";
import type { PageSource } from "../tree/pages.ts";

export type BuildLimits = Pick<Context["limits"], "pieceBytes" | "valueBytesMax">;

/** All rows of one key, but for its name and its expiry time. */
export interface BuiltValue extends Pick<Row, "type" | "value"> {
  /** The rows of its pages, under an ID that is new. */
  readonly pages: readonly { readonly name: string; readonly value: Uint8Array }[];
}

/** A key that is ready to be stored. */
export interface BuiltKey {
  readonly space: number;
  readonly key: string;
  /** The Unix time at which the key expires, if it has a TTL. */
  readonly expiresMs: number | undefined;
  readonly built: BuiltValue;
}

const NO_PAGES: BuiltValue["pages"] = [];
/** Nothing limits the work of a load. */
const NO_FUEL = { spend: () => {} };
/** The number of items that one step looks at. */
const STEP_ITEMS = 2048;

/** Whether {@link buildCollection} takes the part's items. Streams, modules and TTLs on fields need commands. */
export function isBuildable({ type, items }: Part): boolean {
  return type in BUILDS && (type !== "hash" || items.every(({ expiresMs }) => expiresMs === undefined));
}

/** Returns the row of a string, or undefined if it is so long that it must be paged. */
export function buildString(value: Uint8Array, limits: BuildLimits): BuiltValue | undefined {
  const { pieceBytes, valueBytesMax } = limits;
  if (value.length > Math.min(valueBytesMax, flatBytesMax(pieceBytes))) return undefined;
  return { type: RowType.String, value, pages: NO_PAGES };
}

/**
 * Builds the rows of a collection from all items of its {@link isBuildable} parts. Returns undefined if they need the
 * rules of a command after all, as a member does that occurs twice.
 */
export function* buildCollection(
  name: Part["type"],
  items: readonly Item[],
  source: PageSource,
): Steps<BuiltValue | undefined> {
  const { type, fill } = BUILDS[name]!;
  const collection = new NewCollection(source, type);
  return (yield* fill(collection, items)) ? collection.built() : undefined;
}

/** The source of new collections, whose pages are all in memory. */
export function newPagesSource({ pieceBytes }: BuildLimits, random: () => number): PageSource {
  return { pieceBytes, random, read: () => undefined, spend: NO_FUEL.spend };
}

class NewCollection extends Collection {
  constructor(source: PageSource, private readonly type: RowType) {
    super(source, undefined, capacityOf(type, source.pieceBytes));
  }

  built(): BuiltValue {
    const { type, header, tree, index } = this;
    const pages: BuiltValue["pages"][number][] = [];
    this.pages.save((name, value) => pages.push({ name, value: encodedValue(value!) }));
    const { id, nextNumber } = this.pages;
    return { type, value: encodeHead({ id, nextNumber, header, roots: [tree.root, index.root] }), pages };
  }
}

interface Build {
  readonly type: RowType;
  readonly fill: (collection: Collection, items: readonly Item[]) => Steps<boolean>;
}

const BUILDS: Partial<Record<Part["type"], Build>> = {
  hash: { type: RowType.Hash, fill: fillMembers },
  set: { type: RowType.Set, fill: fillMembers },
  list: { type: RowType.List, fill: fillList },
  zset: { type: RowType.SortedSet, fill: fillSortedSet },
};

function* fillList({ tree }: Collection, items: readonly Item[]): Steps<boolean> {
  const valueAt = (index: number) => items[index]!.words[0]!;
  yield* tree.fill({
    length: items.length,
    keyBytes: () => 0,
    valueBytes: (index) => valueAt(index).length,
    write: (index, into, at) => writeText(valueAt(index), into, at),
  });
  return true;
}

function* fillMembers(collection: Collection, items: readonly Item[]): Steps<boolean> {
  const hashes = newFloats(items.length);
  let isListed = items.length <= LISTED_MAX;
  for (let i = 0; i < items.length; i++) {
    const { words } = items[i]!;
    isListed &&= isShort({ name: words[0]!, value: words[1] ?? "" });
    hashes[i] = hashOf(words[0]!);
    if ((i + 1) % STEP_ITEMS === 0) yield;
  }
  const order = yield* sortedOrder(
    NO_FUEL,
    hashes,
    (a, b) => compareTexts(items[a]!.words[0]!, items[b]!.words[0]!),
  );
  if (yield* hasRepeats(items, order)) return false;
  if (!isListed) collection.header = HASHED;
  const wordsAt = (index: number) => items[isListed ? index : order[index]!]!.words;
  yield* collection.tree.fill({
    length: items.length,
    keyBytes: (index) => (isListed ? 0 : HASH_BYTES) + wordsAt(index)[0]!.length,
    valueBytes: (index) => wordsAt(index)[1]?.length ?? 0,
    write: (index, into, at) => {
      if (!isListed) at = writeUint32(hashes[order[index]!]!, into, at);
      for (const word of wordsAt(index)) at = writeText(word, into, at);
      return at;
    },
  });
  return true;
}

function* fillSortedSet({ tree, index }: Collection, items: readonly Item[]): Steps<boolean> {
  const members = new MemberList(NO_FUEL);
  const bytes = newBytes(items.reduce((sum, { words }) => sum + words[0]!.length, 0));
  let nameAt = 0;
  for (const { words } of items) {
    const score = doubleOf(words[1]!)!;
    // Whether such a score keeps its sign depends on the other members.
    if (Object.is(score, -0)) return false;
    const nameEnd = writeText(words[0]!, bytes, nameAt);
    members.add({ bytes, nameAt, nameEnd, order: flipped(hashOfBytes(bytes, nameAt, nameEnd)) }, score);
    nameAt = nameEnd;
    if (members.length % STEP_ITEMS === 0) yield;
  }
  const byHash = yield* MemberEntries.of(members, "index");
  if (yield* hasRepeats(items, byHash.order)) return false;
  yield* tree.fill(yield* MemberEntries.of(members, "by-score"));
  if (tree.root.height > 0) yield* index.fill(byHash);
  return true;
}

/** Whether two items have the same name. In `order`, such items are neighbors. */
function* hasRepeats(items: readonly Item[], order: Int32Array): Steps<boolean> {
  for (let i = 1; i < order.length; i++) {
    if (items[order[i - 1]!]!.words[0] === items[order[i]!]!.words[0]) return true;
    if (i % STEP_ITEMS === 0) yield;
  }
  return false;
}

function compareTexts(a: string, b: string): number {
  return a < b ? -1 : Number(a > b);
}

/** Writes a binary string, and returns the offset after it. */
function writeText(text: string, into: Uint8Array, at: number): number {
  writeBinary(text, into, at);
  return at + text.length;
}
